//! Steering tables: they send the packets of a Service to the node that has their bucket.
//!
//! ```text
//!   table netdev kube-vip.dsr.a-svc/eth0 {
//!     set vips4 { type ipv4_addr; flags timeout; }
//!     map ports4 { type ipv4_addr . inet_proto . inet_service : verdict; }      # goto shares_…
//!     set shares_…_1 { typeof numgen inc mod 1024; }                            # the buckets of one node
//!     chain steer { type filter hook ingress device "eth0" priority 10;
//!       ip ttl 255 udp sport 2120 udp dport 2120 <magic> drop                   # probes; the packet socket has a copy
//!       ip daddr @vips4 goto steer4
//!     }
//!     chain steer4 {
//!       meta pkttype != host accept                                             # the switch has flooded it to all nodes
//!       ip ttl < 30 accept                                                      # steered already, or in the ring
//!       ip frag-off & 0x3fff != 0 accept
//!       ip daddr . meta l4proto . th dport vmap @ports4
//!       ip daddr vmap @answers4                                                 # egress: `answer_chains.rs`
//!     }
//!     chain shares_… {
//!       jhash ip saddr . th sport mod 1024 seed … @shares_…_1 goto to_192.0.2.12
//!       counter name "here"
//!     }
//!     chain to_192.0.2.12 { counter name "to_192.0.2.12" ip ttl set 30 fwd ip to 192.0.2.12 device "eth0" }
//!   }
//! ```
//!
//! Fragments have no ports, so a table of the family `ip` or `ip6` has the same for UDP after reassembly, with `dup` for `fwd`. That is
//! slower, and sets "don't fragment". Both lower the TTL by one, so a packet is steered once at most, whatever other tables say.
//!
//! Sets and chains never change; a change adds new ones and points the ports to them. Only `vips4` and `vips6` expire.

use crate::dsr::answer_chains;
use crate::dsr::answers::{AllAnswerRoutes, AnswerRoutes};
use crate::dsr::message::AddressId;
use crate::dsr::plan::InterfacePlan;
use crate::dsr::shares::{self, BUCKETS, Distribution};
use crate::model::forwarding_advert::{FIRST_ROUND_TTL, next_hop_name};
use crate::wire::dsr;
use crate::wire::ethernet::EtherType;
use crate::wire::nftables::rule::{
    ETHER_TYPE, FRAG_NEXTHDR, IIF, IP_FRAG_OFF, META_IIFTYPE, META_L4PROTO, META_PKTTYPE, Rule,
    TH_DPORT, daddr, saddr, th, ttl,
};
use crate::wire::nftables::uapi::{
    ARPHRD_ETHER, IPPROTO_NONE, IPPROTO_TCP, NF_INET_PRE_ROUTING, PACKET_HOST,
};
use crate::wire::nftables::{
    Batch, Element, ElementLifetime, Hook, KeyType, Set, TableFamily, TableName,
};
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;
use types::address::{Family, Vip};
use types::kubernetes::{NodeName, Protocol, ServicePort};

/// Name of the counter of packets that this node serves itself.
pub const HERE_COUNTER: &str = "here";
/// Packets with a lower TTL are not steered, and steered ones get this one before it is lowered.
pub const STEERING_TTL: u8 = FIRST_ROUND_TTL;

const BASE_CHAIN: &str = "steer";
/// After the fence and the translation of leased hardware addresses.
const DEVICE_PRIORITY: i32 = 10;
/// After reassembly, and before conntrack.
const IP_PRIORITY: i32 = -350;
/// Limit of the ports in one transaction.
const MAX_PORTS_PER_BATCH: usize = 500;

type Port = (Vip, ServicePort);

/// What the kernel has to steer on one interface.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct SteeringRules {
    /// Kernel index of the interface.
    pub interface_index: u32,
    /// Seed of the hash.
    pub seed: u32,
    /// The ports that are steered.
    pub ports: BTreeMap<Port, Arc<Distribution>>,
    /// The answers that are passed on.
    pub answers: AllAnswerRoutes,
}

impl SteeringRules {
    pub(super) fn new(
        plan: &InterfacePlan,
        answers: AllAnswerRoutes,
        distribution_of: impl Fn(AddressId) -> Option<Arc<Distribution>>,
    ) -> Self {
        let mut ports = BTreeMap::new();
        for (id, address) in &plan.addresses {
            let Some(distribution) = distribution_of(*id) else { continue };
            let entry = |port: &ServicePort| ((address.vip, *port), Arc::clone(&distribution));
            ports.extend(address.service.ports.iter().map(entry));
        }
        Self {
            interface_index: plan.interface_index,
            seed: shares::seed(plan.cluster),
            ports,
            answers,
        }
    }

    /// Returns the nodes that packets are passed to, by the names of their counters.
    #[must_use]
    pub fn nodes_by_counter(&self) -> BTreeMap<String, NodeName> {
        let shares = self.ports.values().flat_map(|distribution| &distribution.shares);
        let by_ip: BTreeMap<_, _> =
            shares.filter_map(|share| Some((share.next_hop?, &share.node))).collect();
        by_ip.into_iter().map(|(ip, node)| (next_hop_name(ip), node.clone())).collect()
    }
}

/// One table. It has to be installed anew if any of this changes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SteeringTable {
    /// Its name.
    pub name: TableName,
    /// `None` for the table of the device, which has both families.
    pub family: Option<Family>,
    /// Kernel index of the interface.
    pub interface_index: u32,
    /// The interface is a bridge. With br_netfilter, kube-proxy translates packets before the table of the device sees them.
    pub is_bridge: bool,
    /// UDP port of DSR messages.
    pub message_port: u16,
    /// Seed of the hash.
    pub seed: u32,
}

/// The part of the rules that one table has, by the names in the kernel.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct TableContents {
    ports: BTreeMap<Port, String>,
    distributions: BTreeMap<String, Arc<Distribution>>,
    answers: BTreeMap<String, (Vip, Arc<AnswerRoutes>)>,
}

impl TableContents {
    /// Returns the part of `rules` that belongs in a [`SteeringTable`] with this `family` and `is_bridge`.
    #[must_use]
    pub fn new(rules: &SteeringRules, family: Option<Family>, is_bridge: bool) -> Self {
        let (mut contents, mut names) = (Self::default(), BTreeMap::new());
        for (port @ (vip, ServicePort { protocol, .. }), distribution) in &rules.ports {
            let is_here = match family {
                None => *protocol == Protocol::Udp || !is_bridge,
                Some(family) => family == vip.family() && (*protocol == Protocol::Udp || is_bridge),
            };
            if is_here {
                let name =
                    names.entry(Arc::as_ptr(distribution)).or_insert_with(|| distribution.name());
                contents
                    .distributions
                    .entry(name.clone())
                    .or_insert_with(|| Arc::clone(distribution));
                contents.ports.insert(*port, name.clone());
            }
        }
        for (vip, routes) in
            rules.answers.iter().filter(|(vip, _)| family.is_none_or(|own| own == vip.family()))
        {
            contents.answers.insert(answer_chains::name(*vip, routes), (*vip, Arc::clone(routes)));
        }
        contents
    }

    /// Returns whether nothing is steered.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.ports.is_empty() && self.answers.is_empty()
    }

    fn next_hops(&self) -> BTreeSet<IpAddr> {
        let shares = self.distributions.values().flat_map(|distribution| &distribution.shares);
        shares.filter_map(|share| share.next_hop).collect()
    }
}

const fn vips_set(family: Family) -> Set<'static> {
    match family {
        Family::V4 => Set::expiring("vips4", 1, KeyType::Ipv4),
        Family::V6 => Set::expiring("vips6", 2, KeyType::Ipv6),
    }
}

const fn ports_map(family: Family) -> Set<'static> {
    let lifetime = ElementLifetime::Permanent;
    match family {
        Family::V4 => Set { name: "ports4", id: 3, key: KeyType::Ipv4Port, lifetime },
        Family::V6 => Set { name: "ports6", id: 4, key: KeyType::Ipv6Port, lifetime },
    }
}

const fn answers_map(family: Family) -> Set<'static> {
    let lifetime = ElementLifetime::Permanent;
    match family {
        Family::V4 => Set { name: "answers4", id: 5, key: KeyType::Ipv4, lifetime },
        Family::V6 => Set { name: "answers6", id: 6, key: KeyType::Ipv6, lifetime },
    }
}

/// Returns the name of the set with the buckets of a share.
fn buckets_name(chain: &str, share: usize) -> String {
    format!("{chain}_{share}")
}

impl SteeringTable {
    /// Returns the batches that create it, without contents. The first has the rules of the base chain alone: for other chains the kernel
    /// counts rules and references together.
    #[must_use]
    pub fn create_batches(&self) -> [Batch; 2] {
        let table = self.batch().replace_table().add_counter(HERE_COUNTER);
        let mut table = match self.family {
            None => table.add_ordered_device_chain(
                BASE_CHAIN,
                Hook::Ingress,
                self.name.interface(),
                DEVICE_PRIORITY,
            ),
            Some(_) => table.add_base_chain(BASE_CHAIN, "filter", NF_INET_PRE_ROUTING, IP_PRIORITY),
        };
        let mut with_rules = self.batch();
        for family in self.families() {
            let chain = if family == Family::V4 { "steer4" } else { "steer6" };
            let ip = || self.rule(family);
            let is_left_alone = match (self.family, family) {
                (None, Family::V4) => ip().ne(IP_FRAG_OFF.and(&[0x3f, 0xff]), [0, 0]),
                (None, Family::V6) => ip().ne(FRAG_NEXTHDR, [IPPROTO_NONE]),
                // Pods on this node are served by its own kube-proxy.
                (Some(_), _) => ip().ne(IIF, self.interface_index.to_ne_bytes()),
            };
            let port = [daddr(family), META_L4PROTO, TH_DPORT];
            let rules = [
                Rule::new().ne(META_PKTTYPE, [PACKET_HOST]).accept(),
                ip().lt(ttl(family), [STEERING_TTL]).accept(),
                is_left_alone.accept(),
                ip().concat_verdict_map(&port, &ports_map(family)),
                ip().concat_verdict_map(&[daddr(family)], &answers_map(family)),
            ];
            with_rules = with_rules
                .add_verdict_map(&ports_map(family))
                .add_verdict_map(&answers_map(family))
                .add_rules(chain, rules);
            table = table
                .add_set(&vips_set(family), None)
                .add_chain(chain)
                .add_rules(
                    BASE_CHAIN,
                    self.family.is_none().then(|| self.is_message(family).drop()),
                )
                .add_rules(BASE_CHAIN, [ip().in_set(daddr(family), &vips_set(family)).goto(chain)]);
        }
        [table, with_rules]
    }

    /// Matches DSR messages. The hook also sees the frames of VLANs, before their own sockets do; only the Ethernet header shows the tag.
    fn is_message(&self, family: Family) -> Rule {
        let ether_type = if family == Family::V4 { EtherType::IPV4 } else { EtherType::IPV6 };
        let packet = Rule::new()
            .eq(META_IIFTYPE, ARPHRD_ETHER.to_ne_bytes())
            .eq(ETHER_TYPE, ether_type.0.to_be_bytes());
        dsr::is_message(packet, family, self.message_port)
    }

    /// Returns the batches that change its contents, and let these last for `lifetime`. Each port is steered at all times.
    pub fn change_batches<'a>(
        &'a self,
        before: &'a TableContents,
        after: &'a TableContents,
        lifetime: Duration,
    ) -> impl Iterator<Item = Batch> {
        let (old_hops, new_hops) = (before.next_hops(), after.next_hops());
        let with_hops = new_hops
            .difference(&old_hops)
            .fold(self.batch(), |batch, ip| self.add_next_hop(batch, *ip));
        let without_hops = old_hops.difference(&new_hops).map(|ip| next_hop_name(*ip));
        let without_hops = without_hops
            .fold(self.batch(), |batch, name| batch.delete_chain(&name).delete_counter(&name));
        let only_in = |one: &'a TableContents, other: &'a TableContents| {
            one.distributions.iter().filter(|(name, _)| !other.distributions.contains_key(*name))
        };
        std::iter::once(with_hops)
            .chain(
                only_in(after, before)
                    .map(|(name, distribution)| self.add_distribution(name, distribution)),
            )
            .chain(self.port_batches(before, after))
            .chain(self.answer_batches(before, after))
            .chain([self.renew_batch(after, lifetime)])
            .chain(
                only_in(before, after)
                    .map(|(name, distribution)| self.delete_distribution(name, distribution)),
            )
            .chain([without_hops])
    }

    /// Returns the batch that lets `contents` last for `lifetime`.
    fn renew_batch(&self, contents: &TableContents, lifetime: Duration) -> Batch {
        self.families().fold(self.batch(), |batch, family| {
            let answered = contents.answers.values().map(|(vip, _)| *vip);
            let vips = contents.ports.keys().map(|(vip, _)| *vip).chain(answered);
            let vips: BTreeSet<Vip> = vips.filter(|vip| vip.family() == family).collect();
            let elements: Vec<_> = vips.iter().map(|vip| Element::from_address(vip.ip())).collect();
            batch.flush_set(&vips_set(family)).add_elements(
                &vips_set(family),
                &elements,
                Some(lifetime),
            )
        })
    }

    fn port_batches(&self, before: &TableContents, after: &TableContents) -> Vec<Batch> {
        let mut batches = Vec::new();
        for family in self.families() {
            let all = before
                .ports
                .keys()
                .chain(after.ports.keys())
                .filter(|(vip, _)| vip.family() == family);
            let changed: BTreeSet<_> =
                all.filter(|port| before.ports.get(port) != after.ports.get(port)).collect();
            for chunk in Vec::from_iter(changed).chunks(MAX_PORTS_PER_BATCH) {
                let element = |(vip, port): &Port| Element::with_service_port(vip.ip(), *port);
                let old = chunk.iter().filter(|port| before.ports.contains_key(port));
                let old: Vec<_> = old.map(|port| element(port)).collect();
                let new = chunk
                    .iter()
                    .filter_map(|port| Some((element(port), after.ports.get(port)?.as_str())));
                let map = ports_map(family);
                batches.push(
                    self.batch().delete_elements(&map, &old).add_gotos(&map, &Vec::from_iter(new)),
                );
            }
        }
        batches
    }

    /// Adds the new chains, points all addresses to them at once, and deletes the former ones.
    fn answer_batches(&self, before: &TableContents, after: &TableContents) -> Vec<Batch> {
        let (mut batches, mut switch, mut unused) = (Vec::new(), self.batch(), self.batch());
        for (name, (vip, _)) in
            before.answers.iter().filter(|(name, _)| !after.answers.contains_key(*name))
        {
            switch = switch
                .delete_elements(&answers_map(vip.family()), &[Element::from_address(vip.ip())]);
            unused = answer_chains::delete(unused, name);
        }
        for (name, (vip, routes)) in
            after.answers.iter().filter(|(name, _)| !before.answers.contains_key(*name))
        {
            let (ip, pass_on) = (|| self.rule(vip.family()), |rule, to| self.pass_on(rule, to));
            batches.push(answer_chains::add(self.batch(), *vip, routes, ip, pass_on));
            switch = switch
                .add_gotos(&answers_map(vip.family()), &[(Element::from_address(vip.ip()), name)]);
        }
        batches.into_iter().chain([switch, unused]).collect()
    }

    /// Ends `rule` with what sends the packet to `ip`.
    fn pass_on(&self, rule: Rule, ip: IpAddr) -> Rule {
        let marked = rule.set(ttl(Family::of(ip)), [STEERING_TTL]);
        match self.family {
            None => marked.fwd_to(ip, self.interface_index),
            Some(_) => marked.dup_to(ip, self.interface_index).drop(),
        }
    }

    fn add_next_hop(&self, batch: Batch, ip: IpAddr) -> Batch {
        let name = next_hop_name(ip);
        let rule = self.pass_on(self.rule(Family::of(ip)).counter(&name), ip);
        batch.add_counter(&name).add_chain(&name).add_rules(&name, [rule])
    }

    fn add_distribution(&self, chain: &str, distribution: &Distribution) -> Batch {
        let family = distribution.family;
        let source_port = (!distribution.has_affinity).then_some(th(0, 2));
        let hashed: Vec<_> = std::iter::once(saddr(family)).chain(source_port).collect();
        let mut batch = self.batch().add_chain(chain);
        for ((index, id), (share, buckets)) in (0..).zip(1..).zip(distribution.buckets()) {
            let Some(next_hop) = share.next_hop else { continue };
            let name = buckets_name(chain, index);
            let set =
                Set { name: &name, id, key: KeyType::Bucket, lifetime: ElementLifetime::Permanent };
            let element = |bucket: u16| Element(u32::from(bucket).to_ne_bytes().to_vec());
            let rule = self.rule(family).jhash_in_set(&hashed, BUCKETS.into(), self.seed, &set);
            batch = batch
                .add_set(&set, None)
                .add_elements(&set, &Vec::from_iter(buckets.into_iter().map(element)), None)
                .add_rules(chain, [rule.goto(&next_hop_name(next_hop))]);
        }
        // The table of the device has counted most datagrams.
        let uncounted =
            if self.family.is_some() { Rule::new().l4proto(IPPROTO_TCP) } else { Rule::new() };
        batch.add_rules(chain, [uncounted.counter(HERE_COUNTER)])
    }

    fn delete_distribution(&self, chain: &str, distribution: &Distribution) -> Batch {
        let passed_on =
            distribution.shares.iter().enumerate().filter(|(_, share)| share.next_hop.is_some());
        passed_on.fold(self.batch().delete_chain(chain), |batch, (index, _)| {
            batch.delete_set(&buckets_name(chain, index))
        })
    }

    fn batch(&self) -> Batch {
        Batch::new(self.family.map_or(TableFamily::Netdev, TableFamily::from), self.name.table())
    }

    fn families(&self) -> impl Iterator<Item = Family> {
        [Family::V4, Family::V6]
            .into_iter()
            .filter(|family| self.family.is_none_or(|own| own == *family))
    }

    /// Returns the beginning of a rule for packets of `family`.
    fn rule(&self, family: Family) -> Rule {
        match (self.family, family) {
            (None, Family::V4) => Rule::new().protocol(EtherType::IPV4),
            (None, Family::V6) => Rule::new().protocol(EtherType::IPV6),
            (Some(_), _) => Rule::new(),
        }
    }
}
