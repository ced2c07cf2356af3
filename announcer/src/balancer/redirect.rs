//! Keeps the tables of [`announcer_core::balancer::redirect`] installed.

use crate::balancer::tables::{ALL_INTERFACES, Tables};
use crate::kernel_features;
use crate::net::conntrack::flush_udp_flows;
use crate::table_keeper::TableRules;
use announcer_core::balancer::redirect::{self, KEEPALIVE_PORT, Options, Redirect};
use announcer_core::kernel_features::KernelFeature;
use announcer_core::wire::nftables::{Batch, TableFamily, TableKind, TableName};
use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, UdpSocket};
use std::time::{Duration, Instant};
use types::address::Family;

/// Time limit for finding the UDP flows of changed redirects.
const FLUSH_TIMEOUT: Duration = Duration::from_secs(2);

#[derive(Debug, Clone, Default, PartialEq)]
struct RedirectRules {
    redirects: BTreeSet<Redirect>,
    /// The families that have ever had one. A table stays without rules: established connections are translated only while a
    /// chain for NAT exists.
    options: BTreeMap<Family, Options>,
    /// The addresses that the rules match.
    served: BTreeSet<IpAddr>,
}

impl TableRules for RedirectRules {
    const FEATURE: &str = "redirects";
    const WITHOUT_TABLE: &str = "load balancers on the port of a local server get no connections";
    const KINDS: [TableKind; 2] = [TableKind::Redirect; 2];
    const KERNEL_FEATURES: &[KernelFeature] = &[KernelFeature::Redirects];

    fn needs_table(&self, family: TableFamily) -> bool {
        family.address_family().is_some_and(|family| self.options.contains_key(&family))
    }

    /// Datagrams renew the addresses, not transactions.
    fn lifetime(&self) -> Option<Duration> {
        None
    }

    fn install_batches(&self, name: &TableName, family: TableFamily) -> Vec<Batch> {
        let Some(family) = family.address_family() else { return Vec::new() };
        let Some(options) = self.options.get(&family) else { return Vec::new() };
        let rules = redirect::install_batch(name, family, &self.redirects, *options);
        vec![rules.and(redirect::set_served_vips_batch(name, family, &self.served))]
    }

    fn change_batches(
        &self,
        before: &Self,
        name: &TableName,
        family: TableFamily,
    ) -> Option<Vec<Batch>> {
        if self.redirects != before.redirects || self.options != before.options {
            return None;
        }
        Some(vec![redirect::set_served_vips_batch(name, family.address_family()?, &self.served)])
    }
}

/// The tables of both families.
#[derive(Debug)]
pub(super) struct RedirectTables {
    tables: Tables<RedirectRules>,
    /// The rules that the kernel has accepted last.
    accepted: RedirectRules,
    /// Send the datagrams that keep the served addresses from expiring.
    keepalive_sockets: BTreeMap<Family, UdpSocket>,
}

impl RedirectTables {
    pub(super) fn new(instance: &str) -> Self {
        Self {
            tables: Tables::new(instance),
            accepted: RedirectRules::default(),
            keepalive_sockets: BTreeMap::new(),
        }
    }

    /// Installs the `wanted` redirects; `local_vips` are those that this host has. Has to be called at least once a second.
    pub(super) fn sync(
        &mut self,
        wanted: &BTreeSet<Redirect>,
        local_vips: &BTreeSet<IpAddr>,
    ) -> io::Result<()> {
        let rules = self.rules(wanted, local_vips)?;
        let keeper = &mut self.tables.keeper;
        let was_missing = !keeper.check().is_empty() || keeper.error(ALL_INTERFACES).is_some();
        keeper.set(ALL_INTERFACES, &rules);
        if let Some(error) = keeper.error(ALL_INTERFACES) {
            return Err(io::Error::other(error));
        }
        let before = std::mem::replace(&mut self.accepted, rules.clone());
        // Flows may have begun without their rule.
        let is_new = |redirect: &&Redirect| {
            let vip = redirect.from.ip();
            was_missing || (rules.served.contains(&vip) && !before.served.contains(&vip))
        };
        flush_udp(
            wanted.symmetric_difference(&before.redirects).chain(wanted.iter().filter(is_new)),
        );
        for vip in &rules.served {
            // The rule drops the datagram, which is reported as an error.
            let socket = self.keepalive_sockets.get(&Family::of(*vip));
            drop(socket.map(|socket| socket.send_to(&[], (*vip, KEEPALIVE_PORT))));
        }
        Ok(())
    }

    fn rules(
        &mut self,
        wanted: &BTreeSet<Redirect>,
        local_vips: &BTreeSet<IpAddr>,
    ) -> io::Result<RedirectRules> {
        let ports = self.bind_keepalive_ports(wanted)?;
        let has_fib = !ports.is_empty() && kernel_features::has(KernelFeature::RouteTypes);
        let mut options = BTreeMap::new();
        for (family, keepalive_port) in ports {
            options.insert(family, Options { keepalive_port, has_fib });
        }
        let vips = wanted.iter().map(|redirect| redirect.from.ip());
        let served = vips.filter(|vip| has_fib || local_vips.contains(vip)).collect();
        Ok(RedirectRules { redirects: wanted.clone(), options, served })
    }

    /// Opens the missing sockets for the families of `redirects`, and returns the ports of all.
    fn bind_keepalive_ports(
        &mut self,
        redirects: &BTreeSet<Redirect>,
    ) -> io::Result<BTreeMap<Family, u16>> {
        for ip in redirects.iter().map(|redirect| redirect.from.ip()) {
            if let Entry::Vacant(entry) = self.keepalive_sockets.entry(Family::of(ip)) {
                let any: IpAddr = if ip.is_ipv4() {
                    Ipv4Addr::UNSPECIFIED.into()
                } else {
                    Ipv6Addr::UNSPECIFIED.into()
                };
                entry.insert(UdpSocket::bind((any, 0))?).set_nonblocking(true)?;
            }
        }
        self.keepalive_sockets
            .iter()
            .map(|(family, socket)| Ok((*family, socket.local_addr()?.port())))
            .collect()
    }
}

fn flush_udp<'a>(changed: impl Iterator<Item = &'a Redirect>) {
    let udp = changed.filter(|redirect| i32::from(redirect.protocol) == libc::IPPROTO_UDP);
    let udp: BTreeSet<_> = udp.map(|redirect| redirect.from).collect();
    if let Err(error) = flush_udp_flows(&udp, Instant::now() + FLUSH_TIMEOUT) {
        tracing::warn!(%error, "failed to delete conntrack entries, old UDP flows may get no answer");
    }
}
