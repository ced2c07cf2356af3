//! What holds whenever the walk rests, in the simulation and with real processes: the network, the Services and the servers agree
//! with what the user asks for now.

use crate::edits::user::{Edit, Manifest, User, network_of};
use announcer_core::dhcp::plan::DEFAULT_NETWORK;
use announcer_core::dhcp::record::DhcpLeaseRecord;
use announcer_core::dhcp::services::default_macvlan;
use announcer_core::port_mapping::record::parse_record;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Debug;
use std::net::IpAddr;
use types::address::{Family, MacAddress, Vip};
use types::annotations::{
    DHCP_LEASE, FORWARD_UPNP, HOSTNAME, HWADDR, MACVLAN_NAME, PORT_MAPPINGS, REQUESTED_IP,
    SERVICE_INTERFACE, VIP_HOST,
};
use types::kubernetes::Service;

/// A Service as the API server has it.
#[derive(Debug, Clone)]
pub struct ObservedService {
    /// As the programs read it.
    pub service: Service,
    /// All its annotations.
    pub annotations: BTreeMap<String, String>,
}

impl ObservedService {
    fn record(&self) -> Option<DhcpLeaseRecord> {
        DhcpLeaseRecord::parse(self.annotations.get(DHCP_LEASE)?)
    }
}

/// All that can be seen from outside of the programs.
#[derive(Debug, Clone, Default)]
pub struct Observation {
    /// By name.
    pub services: BTreeMap<String, ObservedService>,
    /// VIPs on interfaces, with the node and the number of the network.
    pub addresses: Vec<(Vip, String, usize)>,
    /// Hardware addresses of the macvlan interfaces of all nodes.
    pub lease_interfaces: Vec<MacAddress>,
    /// Addresses that the DHCP servers have leased.
    pub leases: BTreeSet<Vip>,
    /// Addresses and ports that the routers forward to.
    pub mappings: BTreeSet<(Vip, u16)>,
}

fn in_status(service: &Service) -> Vec<Vip> {
    service.ingress.iter().flat_map(|entry| Vip::new(entry.ip)).collect()
}

fn expect_equal<T: PartialEq + Debug>(subject: &str, seen: &T, expected: &T) -> Result<(), String> {
    if seen == expected { Ok(()) } else { Err(format!("{subject} {seen:?}, not {expected:?}")) }
}

/// A Service with what its user asks for.
struct Subject<'a> {
    name: &'a str,
    manifest: &'a Manifest,
    pods: &'a [String],
    seen: &'a ObservedService,
    vips: Vec<Vip>,
}

impl<'a> Subject<'a> {
    fn all(user: &'a User, seen: &'a Observation) -> Vec<Self> {
        let subjects = user.manifests.iter().filter_map(|(name, manifest)| {
            let (pods, seen) =
                (user.pods.get(name).map_or(&[][..], Vec::as_slice), seen.services.get(name)?);
            Some(Self { name, manifest, pods, seen, vips: in_status(&seen.service) })
        });
        subjects.collect()
    }

    fn is_leased(&self) -> bool {
        self.manifest.addresses().iter().any(|ip| ip.is_unspecified())
    }

    fn is_announced(&self) -> bool {
        !self.pods.is_empty() && !self.manifest.is_internal
    }

    fn wanted_mappings(&self, user: &User) -> BTreeSet<(Vip, u16)> {
        let is_wanted =
            user.settings.maps_ports && self.manifest.annotations.contains_key(FORWARD_UPNP);
        let vips = self.vips.iter().filter(|_| is_wanted);
        vips.flat_map(|vip| self.manifest.ports.iter().map(|port| (*vip, *port))).collect()
    }

    fn check_status(&self) -> Result<(), String> {
        let asked = self.manifest.addresses();
        let is_met = asked.len() == self.vips.len()
            && asked.iter().zip(&self.vips).all(|(ip, vip)| {
                *ip == vip.ip() || ip.is_unspecified() && Family::of(*ip) == vip.family()
            });
        if !is_met {
            return Err(format!("asks for {asked:?}, and its status has {:?}", self.vips));
        }
        for entry in &self.seen.service.ingress {
            expect_equal(
                "has in its status the ports",
                &entry.ports.iter().map(|port| port.port).collect(),
                &self.manifest.ports,
            )?;
        }
        self.manifest.annotations.iter().try_for_each(|(name, value)| {
            expect_equal(&format!("has as {name}"), &self.seen.annotations.get(*name), &Some(value))
        })
    }

    fn check_lease(&self, all: &[Self]) -> Result<(), String> {
        let ours = |name: &str| {
            self.seen
                .annotations
                .get(name)
                .filter(|_| !self.manifest.annotations.contains_key(name))
        };
        if !self.is_leased() {
            return expect_equal(
                "has no lease, and of one",
                &[DHCP_LEASE, HWADDR, REQUESTED_IP].map(ours),
                &[None; 3],
            );
        }
        let record = self.seen.record().ok_or("has no record of its lease")?;
        let sharers: Vec<_> = all
            .iter()
            .filter(|other| other.seen.record().is_some_and(|theirs| theirs.mac == record.mac))
            .collect();
        self.check_choice_of_lease(&record, &sharers)?;
        let running = record
            .addresses
            .values()
            .filter(|recorded| recorded.expires_at > 0)
            .map(|recorded| recorded.address);
        let used: BTreeSet<Vip> =
            sharers.iter().flat_map(|other| other.vips.iter().copied()).collect();
        expect_equal("records the leases", &running.collect(), &used)?;
        if let Some(mac) = ours(HWADDR) {
            expect_equal("was given the hwaddr", mac, &record.mac.to_string())?;
        }
        if let Some(list) = ours(REQUESTED_IP)
            .filter(|list| self.vips.iter().any(|vip| !list.contains(&vip.to_string())))
        {
            return Err(format!("has {:?}, and was given the requestedIP {list}", self.vips));
        }
        if !sharers
            .iter()
            .any(|other| self.vips.iter().all(|vip| network_of(*vip) == other.manifest.network()))
        {
            return Err(format!(
                "has {:?}, on a network that no Service of its lease asks for",
                self.vips
            ));
        }
        match (self.manifest.annotations.get(HWADDR), sharers.len()) {
            (Some(text), 1) => {
                expect_equal("has a lease for", &Some(record.mac), &MacAddress::parse(text))
            }
            _ => Ok(()),
        }
    }

    fn requested_network(&self) -> &str {
        self.manifest.annotations.get(SERVICE_INTERFACE).map_or(DEFAULT_NETWORK, String::as_str)
    }

    /// Without this, the state before an edit that ends the sharing of a lease would pass for the one after it.
    fn check_choice_of_lease(
        &self,
        record: &DhcpLeaseRecord,
        sharers: &[&Self],
    ) -> Result<(), String> {
        let asked = |name| self.manifest.annotations.get(name);
        let own = asked(MACVLAN_NAME).cloned();
        let joined_as = self.seen.annotations[DHCP_LEASE].split_once(" joined=");
        let has_joined_by_name = own.is_none()
            && joined_as.is_some_and(|(_, name)| asked(HOSTNAME).is_some_and(|own| own == name));
        let has_joined_by_mac =
            asked(HWADDR).is_some_and(|text| MacAddress::parse(text) == Some(record.mac));
        if sharers.len() == 1 || !(has_joined_by_name || has_joined_by_mac) {
            let own = own.unwrap_or_else(|| default_macvlan(&self.seen.service.uid));
            expect_equal("has a lease on the interface", &record.macvlan, &own)?;
        }
        let network = record.network.as_deref();
        if sharers.iter().all(|other| network != Some(other.requested_network())) {
            return Err(format!("has a lease for {network:?}, which none of its Services names"));
        }
        Ok(())
    }

    fn check_owner(&self, all: &[Self], seen: &Observation) -> Result<(), String> {
        let named = self.seen.annotations.get(VIP_HOST);
        if !self.is_announced() {
            return expect_equal("is not announced, and names the node", &named, &None);
        }
        let is_alone = !all.iter().any(|other| {
            other.name != self.name && other.vips.iter().any(|vip| self.vips.contains(vip))
        });
        for (vip, node, _) in seen.addresses.iter().filter(|(vip, ..)| self.vips.contains(vip)) {
            expect_equal("names the node", &named, &Some(node))?;
            if self.manifest.is_local && is_alone && !self.pods.contains(node) {
                return Err(format!("has {vip} on {node}, and its pods on {:?}", self.pods));
            }
        }
        Ok(())
    }

    /// Without pods it may still show the mappings that return with one.
    fn check_mappings(&self, user: &User) -> Result<(), String> {
        let record = self
            .seen
            .annotations
            .get(PORT_MAPPINGS)
            .map(|text| parse_record(text))
            .unwrap_or_default();
        let recorded: BTreeSet<_> = record.keys().map(|key| (key.vip, key.port.port)).collect();
        let mut wanted = self.wanted_mappings(user);
        wanted.retain(|mapping| self.is_announced() || recorded.contains(mapping));
        expect_equal("records the mappings", &recorded, &wanted)?;
        let public = self
            .seen
            .service
            .proxy_ingress
            .iter()
            .flat_map(|entry| &entry.ports)
            .map(|port| port.port);
        let forwarded =
            wanted.iter().filter(|(vip, _)| vip.family() == Family::V4).map(|(_, port)| *port);
        expect_equal("shows the public ports", &public.collect::<Vec<_>>(), &forwarded.collect())
    }
}

/// Checks the Services and the nodes, apart from port mappings.
///
/// # Errors
/// The first disagreement.
pub fn check_cluster(user: &User, seen: &Observation) -> Result<(), String> {
    expect_equal(
        "the Services are",
        &Vec::from_iter(seen.services.keys()),
        &Vec::from_iter(user.manifests.keys()),
    )?;
    let all = Subject::all(user, seen);
    for subject in &all {
        let result = subject
            .check_status()
            .and_then(|()| subject.check_lease(&all))
            .and_then(|()| subject.check_owner(&all, seen));
        result.map_err(|sentence| format!("Service {} {sentence}", subject.name))?;
    }
    let announced =
        all.iter().filter(|subject| subject.is_announced()).flat_map(|subject| &subject.vips);
    let expected: BTreeSet<_> = announced.map(|vip| (*vip, network_of(*vip))).collect();
    let mut installed: Vec<_> =
        seen.addresses.iter().map(|(vip, _, network)| (*vip, *network)).collect();
    installed.sort();
    expect_equal("the nodes have, with the networks,", &installed, &Vec::from_iter(expected))?;
    let records = all
        .iter()
        .filter(|_| !user.settings.uses_node_mac)
        .filter_map(|subject| subject.seen.record());
    let expected: BTreeSet<_> = records.map(|record| record.mac).collect();
    let mut interfaces = seen.lease_interfaces.clone();
    interfaces.sort();
    expect_equal("the nodes have interfaces for", &interfaces, &Vec::from_iter(expected))
}

/// Checks that, the DHCP servers and the routers.
///
/// # Errors
/// The first disagreement.
pub fn check(user: &User, seen: &Observation) -> Result<(), String> {
    check_cluster(user, seen)?;
    let all = Subject::all(user, seen);
    let leased = all
        .iter()
        .filter(|subject| subject.is_leased())
        .flat_map(|subject| subject.vips.iter().copied());
    expect_equal("the servers have leased", &seen.leases, &leased.collect())?;
    let announced = all.iter().filter(|subject| subject.is_announced());
    expect_equal(
        "the routers forward to",
        &seen.mappings,
        &announced.flat_map(|subject| subject.wanted_mappings(user)).collect(),
    )?;
    all.iter().try_for_each(|subject| {
        subject
            .check_mappings(user)
            .map_err(|sentence| format!("Service {} {sentence}", subject.name))
    })
}

/// What a Service had at the last rest.
#[derive(Debug, Clone)]
struct Holding {
    vips: Vec<Vip>,
    is_announced: bool,
    /// The other Services of its lease, if it names another interface or `hwaddr` than that has. Its own apply when they change.
    overruled_by: Vec<String>,
}

/// The Services whose manifests have not changed since the last rest.
#[derive(Debug, Clone, Default)]
pub struct Unedited(BTreeMap<String, Holding>);

impl Unedited {
    /// Begins with all Services that were `seen`.
    #[must_use]
    pub fn new(user: &User, seen: &Observation) -> Self {
        let all = Subject::all(user, seen);
        let holding = |subject: &Subject<'_>| {
            let mac = subject.seen.record().map(|record| record.mac);
            let named = subject.requested_network();
            let is_overruled = subject
                .seen
                .record()
                .and_then(|record| record.network)
                .is_some_and(|network| network != named)
                || subject
                    .manifest
                    .annotations
                    .get(HWADDR)
                    .is_some_and(|text| MacAddress::parse(text) != mac);
            let sharers = all.iter().filter(|other| {
                is_overruled && mac.is_some() && other.seen.record().map(|record| record.mac) == mac
            });
            let overruled_by = sharers.map(|other| other.name.to_owned()).collect();
            (
                subject.name.to_owned(),
                Holding {
                    vips: subject.vips.clone(),
                    is_announced: subject.is_announced(),
                    overruled_by,
                },
            )
        };
        Self(all.iter().map(holding).collect())
    }

    /// Leaves out the Services that may lose an address by `edit`.
    pub fn note(&mut self, edit: &Edit) {
        match edit {
            Edit::Apply(edited, _) | Edit::Delete(edited) => {
                self.0.retain(|name, holding| {
                    name != edited && !holding.overruled_by.contains(edited)
                });
            }
            Edit::ServerTakesBack { address, .. } => {
                self.0.retain(|_, holding| !holding.vips.contains(address))
            }
            Edit::SetPods(name, nodes) if nodes.is_empty() => {
                self.0.get_mut(name).into_iter().for_each(|holding| holding.is_announced = false)
            }
            Edit::Restart(_) | Edit::Reconfigure(_) => {
                self.0.values_mut().for_each(|holding| holding.is_announced = false)
            }
            Edit::Replace(_) | Edit::SetPods(..) => {}
        }
    }

    /// Allows `addresses` to be on no node. They still have to stay in the statuses.
    pub(super) fn allow_gap(&mut self, addresses: &[IpAddr]) {
        for holding in self.0.values_mut() {
            if holding.vips.iter().any(|vip| addresses.contains(&vip.ip())) {
                holding.is_announced = false;
            }
        }
    }

    /// Checks a new version of a Service.
    ///
    /// # Errors
    /// It has lost an address.
    pub fn check(&self, service: &Service) -> Result<(), String> {
        let Some(holding) = self.0.get(&*service.key.name) else { return Ok(()) };
        expect_equal(
            &format!("Service {} was not edited, and has", service.key.name),
            &in_status(service),
            &holding.vips,
        )
    }

    /// Returns their addresses that have to stay on some node.
    pub(super) fn announced(&self) -> impl Iterator<Item = Vip> {
        self.0
            .values()
            .filter(|holding| holding.is_announced)
            .flat_map(|holding| holding.vips.iter().copied())
    }
}
