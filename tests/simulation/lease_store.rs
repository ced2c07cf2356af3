//! The API server as far as one Lease is concerned: compare-and-swap on one object, and outages.

use super::candidate::Wire;
use super::rng::Rng;
use std::time::Duration;
use types::kubernetes::ResourceVersion;
use types::leader_election::{HolderUpdate, LeaseInput, LeaseOutput, LeaseRecord};

/// The object, and when nobody can reach it.
#[derive(Debug)]
pub struct LeaseStore {
    lease: Option<LeaseRecord>,
    writes: u64,
    outages: Vec<(Duration, Duration)>,
}

impl LeaseStore {
    /// An empty store that is away now and then before `trouble` ends.
    #[must_use]
    pub fn new(rng: &mut Rng, trouble: Duration) -> Self {
        let outages = (0..rng.between(0, 2)).map(|_| {
            let from = rng.time(trouble);
            (from, (from + rng.time(Duration::from_secs(12))).min(trouble))
        });
        Self { lease: None, writes: 0, outages: outages.collect() }
    }

    /// Whether nobody can reach it at `now`.
    #[must_use]
    pub fn is_away(&self, now: Duration) -> bool {
        self.outages.iter().any(|(from, to)| (*from..*to).contains(&now))
    }

    /// Does what is asked, or refuses.
    ///
    /// # Errors
    /// What is asked must never be asked.
    pub fn answer(&mut self, wire: &Wire) -> Result<LeaseInput, String> {
        match &wire.output {
            LeaseOutput::Read => {
                Ok(self.lease.clone().map_or(LeaseInput::NotFound, LeaseInput::Read))
            }
            LeaseOutput::Create if self.lease.is_some() => Ok(LeaseInput::Conflict),
            LeaseOutput::Create => Ok(self.write(wire, HolderUpdate::Acquired, 0)),
            LeaseOutput::Replace { version, holder, transitions } => {
                let Some(lease) = &self.lease else { return Ok(LeaseInput::NotFound) };
                if lease.version != *version {
                    return Ok(LeaseInput::Conflict);
                }
                if *transitions < lease.transitions {
                    return Err(format!(
                        "leaseTransitions goes back from {} to {transitions}",
                        lease.transitions
                    ));
                }
                Ok(self.write(wire, *holder, *transitions))
            }
            output => Err(format!("{output:?} is no request")),
        }
    }

    fn write(&mut self, wire: &Wire, holder: HolderUpdate, transitions: i32) -> LeaseInput {
        self.writes = self.writes.saturating_add(1);
        let version = ResourceVersion(self.writes.to_string());
        let (holder, duration) = match holder {
            HolderUpdate::Released => (None, Duration::from_secs(1)),
            HolderUpdate::Acquired | HolderUpdate::Renewed => {
                (Some(wire.identity.clone()), wire.duration)
            }
        };
        self.lease = Some(LeaseRecord { holder, duration, version: version.clone(), transitions });
        LeaseInput::Written(version)
    }
}
