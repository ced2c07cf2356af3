//! Asks whether any host has an address, without taking part in the election: before a routed address, or that of a Service
//! without an owner, goes into a status, and for `doctor`.
//!
//! An answer need not come from a host. Routers with proxy ARP answer for any address (RFC 1027), and switches for hosts that are
//! gone (RFC 9161 section 3). With [`AnswerChecks`] such an answer counts only if the address replies to a ping, as in the election:
//!
//! ```text
//!   ask all --answer--> ask the gateways --no gateway--> ask nobody --answers--> ping --reply--> in use
//!      |                      `-- it is a gateway -----------|--------------------^ | none
//!      v none                                                v none                 v
//!    free                                                  in use        ask all again, without it
//! ```

pub mod inherited;

use crate::model::arp_budget::{ArpBudget, Permit, Purpose};
use crate::model::state::ownership::{AnswerChecks, ProbeResults};
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::time::Duration;
use types::address::{MacAddress, Vip};
use types::state_machine::Time;

/// Unanswered probes after which an address is free; three, so that a lost frame does not matter.
const PROBES: u32 = 3;
/// Limit of the addresses that are probed at once. More would be a burst that switches may drop.
const MAX_IN_PROGRESS: usize = 200;
/// Pause after a probe that the interface did not take.
const SEND_RETRY_DELAY: Duration = Duration::from_secs(1);
/// Answers to the probes to nobody that show a switch. A single one may be a late answer to an earlier probe.
const ANSWERS_OF_SWITCH: u32 = 2;
/// Time between two pings of a host that is known to be there. It must not lose its address by a short sleep.
const KNOWN_HOST_PING_INTERVAL: Duration = Duration::from_millis(500);

/// How addresses are probed.
#[derive(Debug, Clone, Copy)]
pub struct ProbeOptions {
    /// Time for which a probe waits for its answer.
    pub interval: Duration,
    /// Time after which an address that is in use is probed again; `None` if it is not.
    pub repeat_after: Option<Duration>,
}

/// A frame to send about an address.
#[derive(Debug, PartialEq, Eq)]
pub enum Question {
    /// A probe to all hosts.
    ToAll(Permit),
    /// A probe to a hardware address that no host has. Only a switch answers it.
    ToNobody(Permit),
    /// An ordinary request for the hardware address of a gateway.
    ForGateway {
        /// The address of the gateway.
        gateway: IpAddr,
        /// The address of this node.
        source: IpAddr,
        /// The right to send it.
        permit: Permit,
    },
    /// A ping of the address.
    Ping {
        /// The address of this node.
        source: IpAddr,
        /// Who has answered for the address.
        to: MacAddress,
    },
}

/// An ARP or NDP frame in which its sender names an address as its own.
#[derive(Debug, Clone, Copy)]
pub struct Answer {
    /// The address.
    pub ip: IpAddr,
    /// Where it is said to be.
    pub mac: MacAddress,
    /// That is a node of this cluster.
    pub is_from_node: bool,
}

/// Who is asked. The later rounds check the answer from `mac`, and send from the address `source`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Round {
    All,
    Gateways { mac: MacAddress, source: IpAddr },
    Nobody { mac: MacAddress, source: IpAddr, answers: u32 },
    Ping { mac: MacAddress, source: IpAddr },
}

/// The gateways, by the index of their interface and their address, each with its hardware address once it has answered.
type GatewayMacs = BTreeMap<(u32, IpAddr), Option<MacAddress>>;

/// The probes of one address.
#[derive(Debug)]
struct Probe {
    /// Index of the interface.
    index: u32,
    /// `None` until the first round has ended.
    is_in_use: Option<bool>,
    /// Probes of this round that have left.
    sent: u32,
    round_due_at: Time,
    /// `None` if the result is final.
    next_at: Option<Time>,
    checks: AnswerChecks,
    round: Round,
    /// The host that was found to answer by itself.
    host: Option<MacAddress>,
    /// Those who answer although the address replies to no ping.
    proxies: BTreeSet<MacAddress>,
}

impl Probe {
    fn new(index: u32, now: Time) -> Self {
        Self {
            index,
            is_in_use: None,
            sent: 0,
            round_due_at: now,
            next_at: Some(now),
            checks: AnswerChecks::default(),
            round: Round::All,
            host: None,
            proxies: BTreeSet::new(),
        }
    }

    const fn begin(&mut self, round: Round, now: Time) {
        self.round = round;
        self.sent = 0;
        self.next_at = Some(now);
    }

    fn mark_in_use(&mut self, now: Time, options: ProbeOptions) {
        self.is_in_use = Some(true);
        self.round = Round::All;
        self.sent = 0;
        self.next_at = options.repeat_after.map(|pause| now + pause);
        self.round_due_at = self.next_at.unwrap_or(now);
    }

    fn on_answer(&mut self, now: Time, answer: Answer, options: ProbeOptions) {
        let Answer { ip, mac, is_from_node } = answer;
        if (is_from_node && self.checks.ignores_nodes) || self.proxies.contains(&mac) {
            return;
        }
        let Some(source) = self.checks.source else { return self.mark_in_use(now, options) };
        // A gateway needs no ping to show that it has its own address.
        if self.host == Some(mac) || self.checks.gateways.contains(&ip) {
            return self.mark_in_use(now, options);
        }
        match &mut self.round {
            Round::All => self.begin(Round::Gateways { mac, source }, now),
            Round::Nobody { mac: asked_for, answers, .. } if *asked_for == mac => *answers += 1,
            Round::Gateways { .. } | Round::Nobody { .. } | Round::Ping { .. } => {}
        }
    }

    /// Returns the gateway to ask next, unless all have answered.
    fn unknown_gateway(&self, known: &GatewayMacs) -> Option<IpAddr> {
        let is_unknown = |ip: &&IpAddr| known.get(&(self.index, **ip)) == Some(&None);
        // They take turns, because one may be down.
        let mut turns = self.checks.gateways.iter().filter(is_unknown).cycle();
        turns.nth(usize::try_from(self.sent).ok()?).copied()
    }

    /// Ends the present round if further frames would not change its result. Returns whether it has.
    fn end_round(&mut self, now: Time, gateways: &GatewayMacs, options: ProbeOptions) -> bool {
        let is_gateway = |mac: MacAddress| {
            let mut own = self.checks.gateways.iter();
            own.any(|ip| gateways.get(&(self.index, *ip)) == Some(&Some(mac)))
        };
        let is_complete = self.sent == PROBES;
        match self.round {
            Round::All if is_complete => {
                self.is_in_use = Some(false);
                self.sent = 0;
                self.next_at = None;
            }
            Round::Gateways { mac, source } if is_gateway(mac) => {
                self.begin(Round::Ping { mac, source }, now);
            }
            Round::Gateways { mac, source }
                if is_complete || self.unknown_gateway(gateways).is_none() =>
            {
                self.begin(Round::Nobody { mac, source, answers: 0 }, now);
            }
            Round::Nobody { mac, source, answers } if answers >= ANSWERS_OF_SWITCH => {
                self.begin(Round::Ping { mac, source }, now);
            }
            Round::Nobody { mac, .. } if is_complete => {
                self.host = Some(mac);
                self.mark_in_use(now, options);
            }
            Round::Ping { mac, .. } if is_complete => {
                // A host may have answered beside the proxy.
                self.proxies.insert(mac);
                self.begin(Round::All, now);
            }
            Round::All | Round::Gateways { .. } | Round::Nobody { .. } | Round::Ping { .. } => {
                return false;
            }
        }
        true
    }

    /// Returns the next frame of the present round, or when to try again.
    fn next_question(
        &self,
        now: Time,
        vip: Vip,
        gateways: &GatewayMacs,
        budget: &ArpBudget,
    ) -> Result<Question, Time> {
        // An address in use is probed for ever, so it gets no frames of its own. Under a cap none
        // does: hundreds of Services without pods would hold up announcements and failovers.
        let can_wait = self.is_in_use.is_some() || budget.has_cap();
        let purpose = if can_wait { Purpose::Check } else { Purpose::NewAddress };
        let permit = || budget.on_interface(self.index).take(now, vip.family(), purpose);
        Ok(match self.round {
            Round::All => Question::ToAll(permit()?),
            Round::Gateways { source, .. } => {
                let gateway = self.unknown_gateway(gateways).ok_or(now)?;
                Question::ForGateway { gateway, source, permit: permit()? }
            }
            Round::Nobody { .. } => Question::ToNobody(permit()?),
            Round::Ping { mac, source } => Question::Ping { source, to: mac },
        })
    }

    fn interval(&self, options: ProbeOptions) -> Duration {
        if matches!(self.round, Round::Ping { .. }) && self.is_in_use == Some(true) {
            return KNOWN_HOST_PING_INTERVAL;
        }
        options.interval
    }
}

/// The probes of all addresses.
#[derive(Debug)]
pub struct AddressProbes {
    options: ProbeOptions,
    budget: ArpBudget,
    by_vip: BTreeMap<Vip, Probe>,
    gateways: GatewayMacs,
}

impl AddressProbes {
    /// Creates it without addresses.
    #[must_use]
    pub const fn new(options: ProbeOptions, budget: ArpBudget) -> Self {
        Self { options, budget, by_vip: BTreeMap::new(), gateways: GatewayMacs::new() }
    }

    /// Replaces the addresses. Each comes with the index of its interface, and every answer counts.
    pub fn set_wanted(&mut self, now: Time, wanted: impl IntoIterator<Item = (Vip, u32)>) {
        let wanted = wanted.into_iter().map(|(vip, index)| (vip, index, AnswerChecks::default()));
        self.set_wanted_with_checks(now, wanted);
    }

    /// Like [`Self::set_wanted`], with the checks that an answer has to pass.
    pub fn set_wanted_with_checks(
        &mut self,
        now: Time,
        wanted: impl IntoIterator<Item = (Vip, u32, AnswerChecks)>,
    ) {
        let mut before = std::mem::take(&mut self.by_vip);
        let gateways_before = std::mem::take(&mut self.gateways);
        for (vip, index, checks) in wanted {
            for gateway in &checks.gateways {
                let key = (index, *gateway);
                self.gateways.insert(key, gateways_before.get(&key).copied().flatten());
            }
            let known = before.remove(&vip).filter(|probe| probe.index == index);
            let probe = known.unwrap_or_else(|| Probe::new(index, now));
            self.by_vip.insert(vip, Probe { checks, ..probe });
        }
    }

    /// Returns the interfaces on which answers matter.
    #[must_use]
    pub fn interfaces(&self) -> BTreeSet<u32> {
        let unfinished = self.by_vip.values().filter(|probe| probe.next_at.is_some());
        unfinished.map(|probe| probe.index).collect()
    }

    /// Handles that a host on the interface `index` has `vip`, beyond doubt.
    pub fn on_answer(&mut self, now: Time, index: u32, vip: Vip) {
        let options = self.options;
        if let Some(probe) = self.unfinished_probe(index, vip) {
            probe.mark_in_use(now, options);
        }
    }

    /// Handles an answer on the interface `index` that still has to pass the checks.
    pub fn on_unchecked_answer(&mut self, now: Time, index: u32, answer: Answer) {
        if let Some(mac) = self.gateways.get_mut(&(index, answer.ip)) {
            *mac = Some(answer.mac);
        }
        let options = self.options;
        if let Ok(vip) = Vip::new(answer.ip)
            && let Some(probe) = self.unfinished_probe(index, vip)
        {
            probe.on_answer(now, answer, options);
        }
    }

    /// Handles that `vip` has replied to a ping on the interface `index`.
    pub fn on_echo(&mut self, now: Time, index: u32, vip: Vip) {
        let options = self.options;
        // Other parts of this program ping, too.
        if let Some(probe) = self.unfinished_probe(index, vip)
            && matches!(probe.round, Round::Ping { .. })
        {
            probe.mark_in_use(now, options);
        }
    }

    /// Once a free address is in the status, its owner may answer. So that result is final.
    fn unfinished_probe(&mut self, index: u32, vip: Vip) -> Option<&mut Probe> {
        self.by_vip.get_mut(&vip).filter(|probe| probe.index == index && probe.next_at.is_some())
    }

    /// Passes the probes that are due to `send`, as far as the budget permits. That returns whether
    /// the frame has left: only then does it count.
    pub fn send_due(&mut self, now: Time, mut send: impl FnMut(Vip, Question) -> bool) {
        let mut in_progress = self.by_vip.values().filter(|probe| probe.sent > 0).count();
        let is_due = |probe: &Probe| probe.next_at.is_some_and(|at| at <= now);
        let mut due = Vec::from_iter(self.by_vip.iter_mut().filter(|(_, probe)| is_due(probe)));
        // Where the budget is short, rounds that have begun end first, so that results come one by
        // one. Then come new addresses, and then those that have waited longest.
        due.sort_by_key(|(_, probe)| {
            (probe.sent == 0, probe.is_in_use.is_some(), probe.round_due_at)
        });
        for (vip, probe) in due {
            let was_in_progress = probe.sent > 0;
            if probe.end_round(now, &self.gateways, self.options) {
                in_progress -= usize::from(was_in_progress);
                continue;
            }
            probe.next_at = Some(now + probe.interval(self.options));
            if probe.sent == 0 && in_progress >= MAX_IN_PROGRESS {
                continue;
            }
            let question = match probe.next_question(now, *vip, &self.gateways, &self.budget) {
                Ok(question) => question,
                Err(retry_at) => {
                    probe.next_at = Some(retry_at);
                    continue;
                }
            };
            if !send(*vip, question) {
                probe.next_at = Some(now + SEND_RETRY_DELAY);
                continue;
            }
            if probe.sent == 0 {
                in_progress += 1;
            }
            probe.sent += 1;
        }
    }

    /// Returns when [`Self::send_due`] has to be called next.
    #[must_use]
    pub fn next_timeout(&self) -> Option<Time> {
        self.by_vip.values().filter_map(|probe| probe.next_at).min()
    }

    /// Returns for each address with a result whether a host answers.
    #[must_use]
    pub fn results(&self) -> ProbeResults {
        self.by_vip.iter().filter_map(|(vip, probe)| Some((*vip, probe.is_in_use?))).collect()
    }
}

#[cfg(test)]
mod tests;
