//! The test's own picture of a host, drawn from the monitor's events and from nothing else.

use announcer::net::addresses::AddressMark;
use announcer::net::link_monitor::{LinkMonitorMetrics, run_link_monitor};
use announcer_core::model::host_network::{HostNetwork, NetworkEvent};
use announcer_core::model::interface::{AddressOwner, HostAddress, Interface, InterfaceName};
use announcer_core::model::links::Links;
use announcer_core::model::on_link::OnLinkRoutes;
use prometheus_client::registry::Registry;
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::Arc;
use tests::netns::{Inside, Namespace, WAIT_TIMEOUT};
use tokio::sync::{mpsc, watch};
use tokio::time::timeout;
use types::address::Family;

/// A running monitor and what it has told.
pub(crate) struct View {
    events: mpsc::Receiver<NetworkEvent>,
    metrics: LinkMonitorMetrics,
    _monitor: Inside<()>,
    /// What the planner reads.
    pub(crate) network_rx: watch::Receiver<Arc<HostNetwork>>,
    pub(crate) links: BTreeMap<InterfaceName, Interface>,
    /// The same links with their masters and parents.
    pub(crate) stacked: Links,
    pub(crate) addresses: BTreeSet<HostAddress>,
    pub(crate) default: Option<InterfaceName>,
    gateways: BTreeMap<InterfaceName, BTreeSet<IpAddr>>,
    pub(crate) on_link_routes: OnLinkRoutes,
    pub(crate) default_families: BTreeSet<Family>,
    /// Every link that was ever told as gone.
    pub(crate) gone: BTreeSet<InterfaceName>,
    told_default: bool,
    listed: bool,
}

impl View {
    /// Starts a monitor in `namespace` whose queue holds `room` events, and waits for its first list.
    pub(crate) async fn of(namespace: &Namespace, room: usize) -> Self {
        let (events_tx, events) = mpsc::channel(room);
        let metrics = LinkMonitorMetrics::register(&mut Registry::default());
        let counted = metrics.clone();
        let (network_tx, network_rx) = watch::channel(Arc::default());
        let monitor = namespace
            .start(move || run_link_monitor(AddressMark::SERVICES, events_tx, network_tx, counted));
        let mut view = Self {
            events,
            metrics,
            _monitor: monitor,
            network_rx,
            links: BTreeMap::new(),
            stacked: Links::new(),
            addresses: BTreeSet::new(),
            default: None,
            gateways: BTreeMap::new(),
            on_link_routes: OnLinkRoutes::new(),
            default_families: BTreeSet::new(),
            gone: BTreeSet::new(),
            told_default: false,
            listed: false,
        };
        view.until("the first list is whole", |view| view.listed).await;
        assert!(view.told_default, "the default link is told before the list is called whole");
        view
    }

    /// Takes events until `holds`; ends the test when it does not in time.
    pub(crate) async fn until(&mut self, what: &str, holds: impl Fn(&Self) -> bool) {
        while !holds(self) {
            let event = timeout(WAIT_TIMEOUT, self.events.recv()).await;
            let event = event.unwrap_or_else(|_| {
                panic!("{what}: no event within {WAIT_TIMEOUT:?}; {}", self.summary())
            });
            self.take(event.expect("the monitor runs"));
        }
    }

    /// Overruns that the monitor has counted.
    pub(crate) fn overruns(&self) -> u64 {
        self.metrics.overruns()
    }

    /// The addresses of ours, as text.
    pub(crate) fn ours(&self) -> BTreeSet<IpAddr> {
        self.addresses
            .iter()
            .filter(|address| address.owner == AddressOwner::ThisProgram)
            .map(|address| address.ip)
            .collect()
    }

    /// Every address on `link` with its length.
    pub(crate) fn on(&self, link: &str) -> BTreeSet<(IpAddr, u8)> {
        let on_link = self.addresses.iter().filter(|address| address.interface.0 == link);
        on_link.map(|address| (address.ip, address.prefix_len)).collect()
    }

    /// A change must follow from what was told before it: nothing goes that was not there, nothing comes twice.
    fn take(&mut self, event: NetworkEvent) {
        match event {
            NetworkEvent::InterfaceUpdated(link) => {
                drop(self.links.insert(link.name.clone(), link))
            }
            NetworkEvent::InterfaceRemoved(name) => {
                assert!(self.links.remove(&name).is_some(), "{name} goes and was never there");
                assert!(
                    self.addresses.iter().all(|address| address.interface != name),
                    "{name} leaves addresses behind"
                );
                self.gone.insert(name);
            }
            NetworkEvent::AddressUpdated(address) => {
                assert!(
                    self.links.contains_key(&address.interface),
                    "{address:?} is on an unknown link"
                );
                assert!(self.addresses.insert(address.clone()), "{address:?} comes twice");
            }
            NetworkEvent::AddressRemoved(address) => {
                assert!(self.addresses.remove(&address), "{address:?} goes and was never there");
            }
            NetworkEvent::DefaultInterfaceChanged(name) => {
                assert!(!self.told_default || self.default != name, "{name:?} is told twice");
                self.told_default = true;
                self.default = name;
            }
            NetworkEvent::GatewaysChanged(gateways) => {
                assert_ne!(self.gateways, gateways, "told twice");
                self.gateways = gateways;
            }
            NetworkEvent::OnLinkRoutesChanged(routes) => {
                assert_ne!(self.on_link_routes, routes, "told twice");
                self.on_link_routes = routes;
            }
            NetworkEvent::DefaultRoutesChanged(families) => {
                assert_ne!(self.default_families, families, "told twice");
                self.default_families = families;
            }
            NetworkEvent::LinksChanged(links) => self.stacked = links,
            NetworkEvent::UplinkChanged(name) => {
                assert!(self.links.contains_key(&name), "{name} is unknown")
            }
            NetworkEvent::InterfacesSynced => {
                assert!(!self.listed, "the first list is called whole twice");
                self.listed = true;
            }
            other => panic!("the monitor has nothing to say about {other:?}"),
        }
    }

    fn summary(&self) -> String {
        let links: Vec<_> = self.links.values().collect();
        format!("links {links:?}, {} addresses, default {:?}", self.addresses.len(), self.default)
    }
}

/// Every address on `link` with its length, as `ip` shows it.
pub(crate) fn shown(namespace: &Namespace, link: &str) -> BTreeSet<(IpAddr, u8)> {
    let listed = namespace.addresses(link).into_iter().map(|address| {
        let ip = address["local"].as_str().and_then(|ip| ip.parse().ok());
        let length = address["prefixlen"].as_u64().and_then(|length| u8::try_from(length).ok());
        ip.zip(length)
            .unwrap_or_else(|| panic!("ip shows an address without address or length: {address}"))
    });
    listed.collect()
}
