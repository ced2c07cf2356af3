//! Failover scenarios: a fault of the node that owns the VIPs, and the outage that clients on the segment measure. They run with
//! announcers on the cluster, with announcers on a segment alone, and with keepalived.
//!
//! ```text
//!   vip_owner       the process that owns the VIPs, and how it is killed, stopped or asked to end
//!   client_probes   two clients: one pings and connects, one asks by ARP who has the VIP
//!   e2e             the Service on the cluster that the scenarios use
//!   cable, planned, process, partition, outage, reboot   the scenarios
//!   api_servers     faults of API servers behind the control-plane VIP
//! ```

pub mod cable;
pub mod client_probes;
pub mod e2e;
pub mod outage;
pub mod partition;
pub mod planned;
pub mod process;
pub mod reboot;
pub mod vip_owner;

use crate::stats::written;
use std::net::IpAddr;
use std::time::Duration;

/// What clients saw of one scenario.
#[derive(Debug, Clone, Default)]
pub struct Verdict {
    /// The longest time without an answer to a ping, for each address.
    pub gaps: Vec<(IpAddr, Duration)>,
    /// What became of connections, for each address where some were made.
    pub visits: Vec<(IpAddr, ConnectionStats)>,
    /// Who owned the addresses, one after the other; the address that moved most often counts.
    pub owners: Vec<String>,
    /// How often they went to another node.
    pub moves: usize,
    /// The longest time through which two nodes answered for one address.
    pub overlap: Duration,
}

/// What became of connections to one address.
#[derive(Debug, Clone, Copy, Default)]
pub struct ConnectionStats {
    /// The longest time in which no new one succeeded.
    pub gap: Duration,
    /// New ones that came to nothing.
    pub failed: usize,
    /// Lasting ones that ended.
    pub broken: usize,
}

impl Verdict {
    /// One line of all of it.
    #[must_use]
    pub fn told(&self) -> String {
        let gaps = self.gaps.iter().map(|(address, gap)| format!("{address} {}", written(*gap)));
        let visits = self.visits.iter().map(|(address, visits)| {
            let (gap, failed, broken) = (written(visits.gap), visits.failed, visits.broken);
            format!("{address} {gap}, {failed} failed, {broken} broke")
        });
        let list = |all: Vec<String>| all.join("; ");
        format!(
            "{}; two for {}; no ping: {}; no connection: {}",
            self.owners.join(" > "),
            written(self.overlap),
            list(gaps.collect()),
            list(visits.collect())
        )
    }

    /// The longest gap for any address.
    #[must_use]
    pub fn gap(&self) -> Duration {
        self.gaps.iter().map(|(_, gap)| *gap).max().unwrap_or_default()
    }

    /// The longest gap for addresses of one family.
    #[must_use]
    pub fn gap_of(&self, ipv4: bool) -> Duration {
        let ours = self.gaps.iter().filter(|(address, _)| address.is_ipv4() == ipv4);
        ours.map(|(_, gap)| *gap).max().unwrap_or_default()
    }

    /// All connections together; the longest gap of any address.
    #[must_use]
    pub fn all_visits(&self) -> ConnectionStats {
        self.visits.iter().fold(ConnectionStats::default(), |all, (_, one)| ConnectionStats {
            gap: all.gap.max(one.gap),
            failed: all.failed.saturating_add(one.failed),
            broken: all.broken.saturating_add(one.broken),
        })
    }
}
