//! State of one mapping: which method is tried next, and when.
//!
//! A round tries the methods in turn until one maps the port. A round of removal goes through all that were ever tried,
//! because a request may have had its effect although the answer was lost.

use crate::port_mapping::attempt::{Finished, Goal, Task};
use crate::port_mapping::record::{Grant, MappingKey, MappingSpec, Method, Outcome, Problem};
use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;
use types::backoff::Backoff;
use types::kubernetes::Protocol;
use types::state_machine::Time;

const RETRY: Backoff = Backoff { first: Duration::from_secs(1), max: Duration::from_secs(120) };
const MAX_REMOVAL_ROUNDS: u32 = 10;
/// Delay of the second reading of a UPnP mapping.
const CHECK_DELAY: Duration = Duration::from_secs(10);
const MIN_RENEWAL_INTERVAL: Duration = Duration::from_secs(1);
/// Long and permanent leases are renewed as well: not every router shows that it has lost them.
const MAX_RENEWAL_INTERVAL: Duration = Duration::from_secs(1800);

#[derive(Debug)]
pub(super) struct Mapping {
    key: MappingKey,
    spec: MappingSpec,
    /// `None` until the first round for `spec` has ended.
    pub(super) outcome: Option<Outcome>,
    pub(super) grant: Option<Grant>,
    expires_at: Option<Time>,
    /// Methods that were tried, with what each has granted; `None` if not even a previous owner has told.
    tried: Option<BTreeMap<Method, Option<Grant>>>,
    /// The router has told this process of the grant, and has not restarted since. A record alone may be outdated or forged.
    pub(super) is_confirmed: bool,
    /// Remaining methods of the round, and its most specific problem.
    round: VecDeque<Method>,
    problem: Option<Problem>,
    pub(super) failed_rounds: u32,
    round_at: Option<Time>,
    check_at: Option<Time>,
}

impl Mapping {
    pub(super) fn new(key: MappingKey, spec: MappingSpec, now: Time) -> Self {
        let grant = spec.recorded;
        let mut mapping = Self {
            key,
            outcome: None,
            grant,
            expires_at: grant.filter(|grant| !grant.permanent).and(expiry(now, spec.lease_seconds)),
            tried: grant.map(|granted| [(granted.method, grant)].into()),
            is_confirmed: false,
            round: VecDeque::new(),
            problem: None,
            failed_rounds: 0,
            round_at: None,
            check_at: None,
            spec,
        };
        mapping.schedule_round(now);
        mapping
    }

    pub(super) fn set_spec(&mut self, spec: MappingSpec, now: Time) {
        // From here on, the record only repeats what this process has reported.
        let spec = MappingSpec { recorded: self.spec.recorded, ..spec };
        if spec != self.spec {
            self.spec = spec;
            self.outcome.take_if(|outcome| outcome.removed);
            self.failed_rounds = 0;
            self.schedule_round(now);
        }
    }

    /// Renews it at once, after the router may have lost it.
    pub(super) fn renew(&mut self, now: Time) {
        self.is_confirmed = false;
        self.check_at = None;
        self.round_at = self.round_at.map(|at| at.min(now));
    }

    /// Prepares a round that starts `at`. The method that has worked comes first.
    fn schedule_round(&mut self, at: Time) {
        let (is_ipv6, is_sctp) =
            (self.key.vip.ip().is_ipv6(), self.key.port.protocol == Protocol::Sctp);
        let mut methods = Method::ALL.to_vec();
        methods.retain(|method| match method {
            Method::Pcp => true,
            Method::NatPmp => !is_ipv6 && !is_sctp,
            Method::Upnp => is_ipv6 || !is_sctp,
        });
        (self.round_at, self.check_at, self.problem) = (Some(at), None, None);
        if self.goal() == Goal::Remove
            && let Some(tried) = &self.tried
        {
            methods.retain(|method| tried.contains_key(method));
        }
        methods.sort_by_key(|method| !self.is_granted_by(*method));
        self.round = methods.into();
    }

    pub(super) fn is_granted_by(&self, method: Method) -> bool {
        self.grant.is_some_and(|grant| grant.method == method)
    }

    pub(super) fn goal(&self) -> Goal {
        let has_other_port =
            self.grant.is_some_and(|grant| grant.external_port != self.key.port.port);
        if self.spec.remove || (has_other_port && !self.spec.allow_other_port) {
            Goal::Remove
        } else if self.check_at.is_some() {
            Goal::Check
        } else {
            Goal::Map
        }
    }

    pub(super) fn due_at(&self) -> Option<Time> {
        self.check_at.or(self.round_at)
    }

    /// Returns the method to try; `None` if the round has to be ended.
    pub(super) fn next_method(&self) -> Option<Method> {
        self.round.front().copied()
    }

    pub(super) fn start_attempt(&mut self, method: Method) -> Task {
        let goal = self.goal();
        let mut previous = self.tried.as_ref().and_then(|tried| *tried.get(&method)?);
        if goal != Goal::Remove {
            self.tried.get_or_insert_default().entry(method).or_default();
            // Adding a pinhole that exists renews it and tells its ID.
            previous = previous.map(|grant| Grant {
                pinhole: grant.pinhole.filter(|_| self.is_confirmed),
                ..grant
            });
        }
        Task {
            goal,
            key: self.key,
            spec: self.spec.clone(),
            previous,
            is_confirmed: self.is_confirmed,
        }
    }

    /// Passes over a method for which no router answers.
    pub(super) fn skip_method(&mut self, method: Method) {
        if self.check_at.take().is_some() {
            return;
        }
        self.round.pop_front();
        if self.is_granted_by(method) {
            self.problem.get_or_insert(Problem::NoAnswer);
        }
    }

    /// Takes the result of the attempt for `task`. `random` is uniformly distributed.
    pub(super) fn finish_attempt(
        &mut self,
        method: Method,
        task: &Task,
        finished: Finished,
        now: Time,
        random: u8,
    ) {
        match finished {
            Finished::Mapped { grant, lease, .. } => self.set_mapped(grant, lease, now, random),
            Finished::Unchanged => self.check_at = None,
            Finished::Removed => self.round.retain(|other| *other != method),
            Finished::Failed(problem) => self.set_failed(method, problem, now),
        }
        if task.spec != self.spec {
            self.schedule_round(now);
        }
    }

    fn set_mapped(&mut self, grant: Grant, lease: u32, now: Time, random: u8) {
        self.tried.get_or_insert_default().insert(grant.method, Some(grant));
        (self.grant, self.expires_at) = (Some(grant), expiry(now, lease));
        (self.is_confirmed, self.failed_rounds) = (true, 0);
        self.outcome = Some(Outcome { grant: self.grant, ..Outcome::default() });
        let half = self.expires_at.map_or(Duration::MAX, |at| at.since(now) / 2);
        let half = half.clamp(MIN_RENEWAL_INTERVAL, MAX_RENEWAL_INTERVAL);
        // From 1/2 to 5/8 of the lease (RFC 6887 section 11.2.1).
        let interval = half + half / 1024 * u32::from(random);
        self.schedule_round(now + interval);
        if grant.method == Method::Upnp && self.key.vip.ip().is_ipv4() && interval > CHECK_DELAY {
            self.check_at = Some(now + CHECK_DELAY);
        }
    }

    fn set_failed(&mut self, method: Method, problem: Problem, now: Time) {
        (self.round_at, self.check_at) = (Some(now), None);
        self.round.retain(|other| *other != method);
        if problem == Problem::NoAnswer {
            self.problem.get_or_insert(problem);
        } else if self.goal() != Goal::Remove {
            self.problem = Some(problem);
            let is_taken = matches!(problem, Problem::PortTaken(_));
            self.grant.take_if(|grant| {
                grant.method == method && (is_taken || problem == Problem::NotKept)
            });
            // NAT-PMP cannot refuse: it would open another port for a moment.
            self.round.retain(|other| !(is_taken && *other == Method::NatPmp));
        } else if self.is_granted_by(method) {
            self.problem = Some(problem);
        }
    }

    /// Ends a round that has not mapped the port.
    pub(super) fn end_round(&mut self, now: Time) {
        let removes = self.goal() == Goal::Remove;
        let may_be_open = self.grant.is_some() && self.expires_at.is_none_or(|at| at > now);
        if removes
            && (self.problem.is_none() || self.failed_rounds >= MAX_REMOVAL_ROUNDS && !may_be_open)
        {
            (self.grant, self.tried, self.round_at) = (None, Some(BTreeMap::new()), None);
            self.outcome = Some(Outcome {
                problem: self.problem,
                removed: self.spec.remove,
                ..Outcome::default()
            });
            if !self.spec.remove {
                self.schedule_round(now);
            }
            return;
        }
        if !removes {
            self.tried.get_or_insert_default();
            self.grant.take_if(|_| self.expires_at.is_some_and(|at| at <= now));
        }
        let only_by_pcp = self.key.port.protocol == Protocol::Sctp && self.key.vip.ip().is_ipv4();
        let unanswered = if only_by_pcp { Problem::ProtocolUnsupported } else { Problem::NoAnswer };
        self.outcome = Some(Outcome {
            grant: self.grant,
            problem: self.problem.or(Some(unanswered)),
            ..Outcome::default()
        });
        let retry_at = now + RETRY.delay(self.failed_rounds);
        self.failed_rounds = self.failed_rounds.saturating_add(1);
        self.schedule_round(
            self.expires_at.filter(|at| *at > now).map_or(retry_at, |at| at.min(retry_at)),
        );
    }
}

fn expiry(now: Time, lease_seconds: u32) -> Option<Time> {
    (lease_seconds != 0).then(|| now + Duration::from_secs(lease_seconds.into()))
}
