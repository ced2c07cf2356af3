//! The user of the walk: the manifests of four Services, their pods, the settings of the nodes, and the next edit of them. The walk
//! with real processes has the same one.

use crate::dhcp::server::address;
use crate::edits::NODES;
use crate::edits::invariants::Observation;
use crate::rng::Rng;
use std::collections::BTreeMap;
use std::net::IpAddr;
use types::address::{Family, Vip};
use types::annotations::{
    FORWARD_UPNP, HOSTNAME, HWADDR, LOADBALANCER_IPS, MACVLAN_NAME, REQUESTED_IP, SERVICE_INTERFACE,
};

const NAMES: [&str; 4] = ["a", "b", "c", POOL_SERVICE];
/// The Service that names no address, and gets `0.0.0.0` from the cloud provider.
pub const POOL_SERVICE: &str = "pool";

/// What the nodes are connected to.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Network {
    /// Both families on `eth0`, and on `eth1`, which n1 lacks.
    Modelled,
    /// IPv4 on `eth0`. A restart comes alone, and no lease is taken back, because nobody waits for one to expire.
    Real,
}

/// What a user says of a Service.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Manifest {
    /// Its type is ClusterIP.
    pub is_internal: bool,
    /// `externalTrafficPolicy: Local`.
    pub is_local: bool,
    /// For TCP.
    pub ports: Vec<u16>,
    /// Its annotations.
    pub annotations: BTreeMap<&'static str, String>,
}

impl Manifest {
    /// Returns the addresses that it asks for, of which the unspecified ones are to be leased.
    #[must_use]
    pub fn addresses(&self) -> Vec<IpAddr> {
        let text = self.annotations.get(LOADBALANCER_IPS).map_or("0.0.0.0", String::as_str);
        text.split(',').filter(|_| !self.is_internal).flat_map(str::parse).collect()
    }

    /// Returns the number of the network that it asks for.
    #[must_use]
    pub fn network(&self) -> usize {
        self.annotations.get(SERVICE_INTERFACE).is_some_and(|name| name == "eth1").into()
    }

    fn set(&mut self, name: &'static str, value: Option<String>) {
        self.annotations.remove(name);
        self.annotations.extend(value.map(|value| (name, value)));
    }
}

/// Settings of all nodes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Settings {
    /// `svc_election`
    pub elects_per_service: bool,
    /// `enable_upnp`
    pub maps_ports: bool,
    /// `dhcp_node_mac`
    pub uses_node_mac: bool,
}

/// One step of the walk.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Edit {
    /// `kubectl apply`, which also creates.
    Apply(String, Manifest),
    /// `kubectl replace` with the unchanged manifest.
    Replace(String),
    /// `kubectl delete`
    Delete(String),
    /// The pods of the Service are on these nodes now.
    SetPods(String, Vec<String>),
    /// The process on this node is killed, and starts again.
    Restart(usize),
    /// So are all, one after the other, with these settings.
    Reconfigure(Settings),
    /// The DHCP server forgets a lease.
    ServerTakesBack {
        /// Its address.
        address: Vip,
        /// It does not give that address again.
        for_good: bool,
    },
}

impl Edit {
    /// Returns whether a process ends.
    #[must_use]
    pub const fn restarts(&self) -> bool {
        matches!(self, Self::Restart(_) | Self::Reconfigure(_))
    }
}

/// All that the user has asked for.
#[derive(Debug, Clone)]
pub struct User {
    /// By the name of the Service.
    pub manifests: BTreeMap<String, Manifest>,
    /// Nodes with pods of each Service. n1 is the control plane, and has none.
    pub pods: BTreeMap<String, Vec<String>>,
    /// Of the nodes.
    pub settings: Settings,
    /// Static addresses are chosen more often, because only those are in named pools.
    pub(super) prefers_static: bool,
    network: Network,
}

pub(super) fn one_of<T: Clone>(rng: &mut Rng, choices: &[T]) -> T {
    choices[rng.between(0, choices.len() - 1)].clone()
}

impl User {
    /// Creates a user without Services.
    #[must_use]
    pub const fn new(network: Network) -> Self {
        let settings =
            Settings { elects_per_service: false, maps_ports: true, uses_node_mac: false };
        Self {
            manifests: BTreeMap::new(),
            pods: BTreeMap::new(),
            settings,
            prefers_static: false,
            network,
        }
    }

    /// Returns the edits that create all Services.
    pub fn first_edits(&mut self, rng: &mut Rng) -> Vec<Edit> {
        let create = |number: u8| {
            let name = NAMES[usize::from(number)].to_owned();
            [
                Edit::Apply(name.clone(), self.new_manifest(number, rng)),
                Edit::SetPods(name, vec!["n2".to_owned(), "n3".to_owned()]),
            ]
        };
        let edits: Vec<_> = (0..4).flat_map(create).collect();
        edits.iter().for_each(|edit| self.remember(edit));
        edits
    }

    /// Returns the next edit. What was `seen` at the last rest has the addresses that it may name.
    pub fn next_edit(&mut self, rng: &mut Rng, seen: &Observation) -> Edit {
        let number = one_of(rng, &[0_u8, 1, 2, 3]);
        let name = NAMES[usize::from(number)].to_owned();
        let leased: Vec<Vip> = seen.leases.iter().copied().collect();
        let edit = match (self.manifests.get(&name).cloned(), rng.between(0, 23)) {
            (None, _) => Edit::Apply(name, self.new_manifest(number, rng)),
            (_, 0) => Edit::Restart(rng.between(0, NODES - 1)),
            (_, 1) => Edit::Reconfigure(Settings {
                elects_per_service: rng.one_in(2),
                maps_ports: !rng.one_in(4),
                uses_node_mac: rng.one_in(4),
            }),
            (_, 2) if !leased.is_empty() && self.network == Network::Modelled => {
                Edit::ServerTakesBack { address: one_of(rng, &leased), for_good: !rng.one_in(3) }
            }
            (_, 3 | 4) => Edit::Delete(name),
            (_, 5 | 6) => Edit::Replace(name),
            (_, 7..=10) => {
                let nodes = ["n2", "n3"].into_iter().filter(|_| !rng.one_in(2));
                Edit::SetPods(name, nodes.map(str::to_owned).collect())
            }
            (Some(mut manifest), _) => {
                self.change(&mut manifest, number, rng, &leased);
                Edit::Apply(name, manifest)
            }
        };
        self.remember(&edit);
        edit
    }

    fn remember(&mut self, edit: &Edit) {
        match edit.clone() {
            Edit::Apply(name, manifest) => drop(self.manifests.insert(name, manifest)),
            Edit::Delete(name) => drop(self.manifests.remove(&name)),
            Edit::SetPods(name, nodes) => drop(self.pods.insert(name, nodes)),
            Edit::Reconfigure(settings) => self.settings = settings,
            Edit::Replace(_) | Edit::Restart(_) | Edit::ServerTakesBack { .. } => {}
        }
    }

    fn new_manifest(&self, number: u8, rng: &mut Rng) -> Manifest {
        let mut manifest = Manifest { ports: vec![80 + u16::from(number)], ..Manifest::default() };
        self.choose_address(&mut manifest, number, rng, &[]);
        manifest.set(FORWARD_UPNP, rng.one_in(2).then(|| "true".to_owned()));
        for _ in 0..3 {
            self.change(&mut manifest, number, rng, &[]);
        }
        Manifest { is_internal: false, ..manifest }
    }

    /// Changes one thing. No two Services have the same port or `hwaddr`.
    fn change(&self, manifest: &mut Manifest, number: u8, rng: &mut Rng, leased: &[Vip]) {
        let own = |prefix: &str| Some(format!("{prefix}{number}"));
        match rng.between(0, 11) {
            _ if manifest.is_internal && rng.one_in(2) => manifest.is_internal = false,
            0 => manifest.is_internal ^= true,
            1 => manifest.is_local ^= true,
            2 | 3 => self.choose_address(manifest, number, rng, leased),
            4 => {
                let other = if self.network == Network::Modelled { "eth1" } else { "eth0" };
                manifest.set(
                    SERVICE_INTERFACE,
                    one_of(rng, &[None, Some("eth0"), Some(other), Some(other)]).map(str::to_owned),
                );
                // A static address belongs to one network.
                if manifest.addresses().iter().all(|ip| !ip.is_unspecified()) {
                    self.choose_address(manifest, number, rng, leased);
                }
            }
            5 | 6 => manifest.set(
                FORWARD_UPNP,
                (!manifest.annotations.contains_key(FORWARD_UPNP)).then(|| "true".to_owned()),
            ),
            7 => manifest.set(
                HOSTNAME,
                one_of(
                    rng,
                    &[None, own("host"), Some("shared".to_owned()), Some("shared".to_owned())],
                ),
            ),
            8 => manifest.set(
                MACVLAN_NAME,
                one_of(
                    rng,
                    &[None, own("own"), Some("shared0".to_owned()), Some("shared0".to_owned())],
                ),
            ),
            9 => manifest.set(
                HWADDR,
                one_of(rng, &[None, own("02:00:00:00:aa:0"), own("02:00:00:00:BB:0")]),
            ),
            10 => manifest.set(REQUESTED_IP, one_of(rng, &[None, own("198.18.0.11")])),
            _ => {
                manifest.ports = one_of(rng, &[&[80][..], &[90], &[80, 90]])
                    .iter()
                    .map(|port| port + u16::from(number))
                    .collect()
            }
        }
    }

    /// Gives it a lease, an address of its own, one that others may have as well, or one that is `leased`.
    fn choose_address(&self, manifest: &mut Manifest, number: u8, rng: &mut Rng, leased: &[Vip]) {
        if NAMES[usize::from(number)] == POOL_SERVICE {
            return;
        }
        let on_network = |number| address(manifest.network() as u8, Family::V4, number).to_string();
        let leased = leased
            .iter()
            .filter(|vip| vip.family() == Family::V4 && network_of(**vip) == manifest.network());
        let both = if self.network == Network::Modelled { "0.0.0.0,::" } else { "0.0.0.0" };
        let mut choices = vec![
            "0.0.0.0".to_owned(),
            "0.0.0.0".to_owned(),
            both.to_owned(),
            on_network(50 + number),
            on_network(60),
        ];
        if self.prefers_static {
            choices.extend([50 + number, 50 + number, 50 + number, 60].map(on_network));
        }
        choices.extend(leased.take(2).map(ToString::to_string));
        manifest.set(LOADBALANCER_IPS, Some(one_of(rng, &choices)));
    }
}

/// Returns the number of the network that has `vip`.
pub(super) fn network_of(vip: Vip) -> usize {
    match vip.ip() {
        IpAddr::V4(ip) => ip.octets()[2].into(),
        IpAddr::V6(ip) => ip.segments()[2].into(),
    }
}
