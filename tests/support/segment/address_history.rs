//! What happens to addresses during one planned change, by order and counts: which nodes get and lose them, and how many requests for
//! them get no reply, or two. Kernels send these replies, so a busy machine loses none.

use super::reachability::{Reach, probe};
use crate::e2e_hosts::CLIENT;
use crate::lan::{JUDGE, Lan};
use crate::process::{Running, output};
use crate::stats::now;
use crate::wait::{self, SOON};
use anyhow::{Context, Result, ensure};
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

/// The namespace of the bridge. It has a cable to each node, and so an ID for the namespace of each.
const SWITCH: &str = "lan";
/// Limit of the requests without a reply, for an address that moves. A takeover that waits for a record to expire loses more.
const MAX_UNANSWERED: usize = 250;
/// Limit of the second replies, for an address that moves. The former owner serves until it hears that the next one does.
const MAX_DUPLICATES: usize = 80;

/// Observes addresses from [`Self::start`] to [`Self::finish`].
pub struct AddressRecorder {
    lan: Lan,
    first_holders: BTreeMap<IpAddr, String>,
    /// Nodes by the prefix of their lines in `monitor`.
    nodes: BTreeMap<String, String>,
    /// One netlink socket for all nodes, so its lines are in the order of the events.
    monitor: Running,
    /// ARP and NDP of a host that asks the whole segment each time.
    neighbor_capture: Running,
    /// Pings of a host that trusts its neighbor cache.
    ping_capture: Running,
    _asking: Running,
    _pings: Vec<Reach>,
}

/// What happened to one address.
#[derive(Debug)]
pub struct AddressHistory {
    /// The address.
    pub address: IpAddr,
    /// The nodes that had it at first, and after each change.
    pub holders: Vec<BTreeSet<String>>,
    neighbor_replies: ReplyCounts,
    ping_replies: ReplyCounts,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Packet {
    Request,
    Reply,
}

#[derive(Debug, Default, PartialEq, Eq)]
struct ReplyCounts {
    unanswered: usize,
    duplicates: usize,
}

/// Returns the node that has `address`.
///
/// # Errors
/// None has it, or several.
pub async fn only_holder(lan: &Lan, address: IpAddr) -> Result<String> {
    let mut holders = Vec::new();
    for node in lan.nodes() {
        if lan.addresses(node).await?.contains(&address) {
            holders.push(node.clone());
        }
    }
    ensure!(holders.len() <= 1, "{holders:?} have {address}");
    holders.pop().with_context(|| format!("no node has {address}"))
}

impl AddressRecorder {
    /// Starts to observe `addresses`, and returns when nothing can be missed any more.
    ///
    /// No other probe of these addresses may be running: tcpdump drops packets while it installs its filter, and a dropped
    /// reply would count as a lost one.
    ///
    /// # Errors
    /// One is not on exactly one node, or does not answer.
    pub async fn start(lan: &Lan, addresses: &[IpAddr]) -> Result<Self> {
        let mut first_holders = BTreeMap::new();
        for address in addresses {
            first_holders.insert(*address, only_holder(lan, *address).await?);
        }
        let mut monitor = lan.instrument(SWITCH, "ip");
        monitor.args(["-oneline", "monitor", "address", "all-nsid"]);
        let mut asking = lan.instrument(JUDGE, &probe()?.to_string_lossy());
        asking.arg("ask").args(addresses.iter().map(ToString::to_string));
        let pings = addresses.iter().map(|address| Reach::ping_from(lan, CLIENT, *address));
        let recorder = Self {
            lan: lan.clone(),
            first_holders,
            nodes: nodes_by_prefix(lan).await?,
            monitor: Running::start(monitor)?,
            neighbor_capture: capture(lan, JUDGE).await?,
            ping_capture: capture(lan, CLIENT).await?,
            _asking: Running::start(asking)?,
            _pings: pings.collect::<Result<_>>()?,
        };
        recorder.await_monitor("127.0.0.2/32").await?;
        recorder.await_replies().await?;
        Ok(recorder)
    }

    /// Waits until all addresses answer, and returns what has happened to each.
    ///
    /// # Errors
    /// One does not answer.
    pub async fn finish(self) -> Result<Vec<AddressHistory>> {
        self.await_replies().await?;
        self.await_monitor("127.0.0.3/32").await?;
        let neighbor_lines = self.neighbor_capture.lines();
        let ping_lines = self.ping_capture.lines();
        let history = |(address, first): (&IpAddr, &String)| AddressHistory {
            address: *address,
            holders: self.holders(*address, first),
            neighbor_replies: ReplyCounts::of(&neighbor_packets(&neighbor_lines, *address)),
            ping_replies: ReplyCounts::of(&ping_packets(&ping_lines, *address)),
        };
        Ok(self.first_holders.iter().map(history).collect())
    }

    /// Waits until the monitor prints a change of the address `marker`: then it listens, and has printed all earlier changes.
    async fn await_monitor(&self, marker: &str) -> Result<()> {
        wait::answer("the monitor of addresses", SOON, || async {
            let mut ip = self.lan.on(SWITCH, "ip");
            ip.args(["address", "replace", marker, "dev", "lo"]);
            output(ip).await?;
            let lines = self.monitor.lines();
            ensure!(lines.iter().any(|line| line.contains(marker)), "{lines:?}");
            Ok(())
        })
        .await
    }

    /// Waits until both captures have a new reply for each address.
    async fn await_replies(&self) -> Result<()> {
        let start = now().as_secs_f64();
        let is_new = |line: &String| {
            let time = line.split(' ').next().and_then(|word| word.parse::<f64>().ok());
            time.is_some_and(|time| time > start)
        };
        let new_lines = |capture: &Running| -> Vec<String> {
            capture.lines().into_iter().filter(is_new).collect()
        };
        wait::answer("replies from all addresses", SOON, || async {
            let neighbor_lines = new_lines(&self.neighbor_capture);
            let ping_lines = new_lines(&self.ping_capture);
            for address in self.first_holders.keys() {
                let packets = neighbor_packets(&neighbor_lines, *address);
                ensure!(last_exchange(&packets).is_some(), "no node answers for {address}");
                let packets = ping_packets(&ping_lines, *address);
                ensure!(last_exchange(&packets).is_some(), "{address} answers no ping");
            }
            Ok(())
        })
        .await
    }

    fn holders(&self, address: IpAddr, first: &str) -> Vec<BTreeSet<String>> {
        let mut current = BTreeSet::from([first.to_owned()]);
        let mut all = vec![current.clone()];
        let of_address = format!(" {address}/");
        for line in self.monitor.lines().iter().filter(|line| line.contains(&of_address)) {
            let sender = self.nodes.iter().find(|(prefix, _)| line.starts_with(*prefix));
            let Some((_, node)) = sender else { continue };
            if line.contains("Deleted") {
                current.remove(node);
            } else {
                current.insert(node.clone());
            }
            all.push(current.clone());
        }
        // Each renewal of an address is a line, too.
        all.dedup();
        all
    }
}

impl AddressHistory {
    /// How often a node got the address.
    #[must_use]
    pub fn moves(&self) -> usize {
        let changes = self.holders.iter().zip(self.holders.iter().skip(1));
        changes.filter(|(before, after)| after.len() > before.len()).count()
    }

    /// Checks that the address was served throughout, and is on one node. If it has not moved, each request must have had one reply.
    ///
    /// # Errors
    /// It was not, or has moved more than `max_moves` times.
    pub fn ensure_served(&self, max_moves: usize) -> Result<()> {
        ensure!(self.moves() <= max_moves, "more than {max_moves} moves: {self:?}");
        let is_on_one_node = self.holders.last().is_some_and(|last| last.len() == 1);
        ensure!(is_on_one_node, "not on one node: {self:?}");
        let (max_unanswered, max_duplicates) =
            if self.moves() == 0 { (0, 0) } else { (MAX_UNANSWERED, MAX_DUPLICATES) };
        for counts in [&self.neighbor_replies, &self.ping_replies] {
            ensure!(counts.unanswered <= max_unanswered, "lost: {self:?}");
            ensure!(counts.duplicates <= max_duplicates, "answered twice: {self:?}");
        }
        Ok(())
    }

    /// Checks that no node has removed the address before the next one had it.
    ///
    /// # Errors
    /// One has.
    pub fn ensure_always_held(&self) -> Result<()> {
        ensure!(self.holders.iter().all(|nodes| !nodes.is_empty()), "on no node: {self:?}");
        Ok(())
    }
}

impl ReplyCounts {
    fn of(packets: &[Packet]) -> Self {
        let complete = packets.iter().take(last_exchange(packets).unwrap_or(packets.len()));
        let mut counts = Self::default();
        for packet in complete.skip_while(|packet| **packet == Packet::Reply) {
            match packet {
                Packet::Request => counts.unanswered += 1,
                Packet::Reply if counts.unanswered > 0 => counts.unanswered -= 1,
                Packet::Reply => counts.duplicates += 1,
            }
        }
        counts
    }
}

/// Returns the index of the last request that follows a reply. From there on replies may still be on their way.
fn last_exchange(packets: &[Packet]) -> Option<usize> {
    let reply = packets.windows(2).rposition(|pair| pair == [Packet::Reply, Packet::Request]);
    reply.map(|index| index + 1)
}

fn neighbor_packets(lines: &[String], address: IpAddr) -> Vec<Packet> {
    if address.is_ipv4() {
        packets(lines, &format!("who-has {address} "), &format!("Reply {address} is-at"))
    } else {
        packets(lines, &format!("who has {address},"), &format!("tgt is {address},"))
    }
}

fn ping_packets(lines: &[String], address: IpAddr) -> Vec<Packet> {
    let echoes = lines.iter().filter(|line| line.contains(" echo "));
    packets(echoes, &format!("> {address}: "), &format!(" {address} >"))
}

/// Returns a packet for each line of tcpdump that has the text of a `request` or of a `reply`.
fn packets<'a>(
    lines: impl IntoIterator<Item = &'a String>,
    request: &str,
    reply: &str,
) -> Vec<Packet> {
    let packet = |line: &String| {
        if line.contains(request) {
            return Some(Packet::Request);
        }
        line.contains(reply).then_some(Packet::Reply)
    };
    lines.into_iter().filter_map(packet).collect()
}

/// Starts tcpdump for what `host` sends, and what is sent to it alone: announcements are no replies.
async fn capture(lan: &Lan, host: &str) -> Result<Running> {
    let mut tcpdump = lan.instrument(host, "tcpdump");
    tcpdump.args(["-i", "eth0", "-n", "-l", "-tt", "--immediate-mode", "--snapshot-length=128"]);
    tcpdump.arg(format!("ether host {} and (arp or icmp or icmp6)", lan.mac(host).await?));
    let mut running = Running::start(tcpdump)?;
    running.line(0, |line| line.contains("listening on").then_some(()), "its start", SOON).await?;
    Ok(running)
}

async fn nodes_by_prefix(lan: &Lan) -> Result<BTreeMap<String, String>> {
    let mut nodes = BTreeMap::new();
    for node in lan.nodes() {
        let mut ip = lan.on(SWITCH, "ip");
        ip.args(["-json", "link", "show", "dev", &format!("p-{node}")]);
        let links: Value = serde_json::from_str(&output(ip).await?)?;
        let id = links.pointer("/0/link_netnsid").with_context(|| format!("no ID in {links}"))?;
        nodes.insert(format!("[nsid {id}]"), node.clone());
    }
    Ok(nodes)
}

#[cfg(test)]
mod tests {
    use super::Packet::{Reply, Request};
    use super::*;

    #[test]
    fn late_reply_and_open_request_are_no_fault() {
        let packets = [Reply, Request, Request, Reply, Reply, Request];
        assert_eq!(ReplyCounts::of(&packets), ReplyCounts::default());
    }

    #[test]
    fn second_and_missing_replies_are_counted() {
        let packets = [Request, Reply, Reply, Request, Request, Request, Reply, Request];
        assert_eq!(ReplyCounts::of(&packets), ReplyCounts { unanswered: 2, duplicates: 1 });
    }
}
