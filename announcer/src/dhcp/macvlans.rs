//! The macvlan interface of each lease. It sends the frames of the DHCP client, and has the network card accept its hardware
//! address. Only the holder has it: elsewhere a network manager would bring it up, and switches would learn the address there.
//!
//! Its mode is `source`, without any source: nothing is received on it. So it needs no firewall rules, takes no router
//! advertisement, and costs no copy of each broadcast. Frames to its address arrive on the parent ([`super::translation`]).
//!
//! Our interfaces are in link groups of their own. No other interface is changed or deleted.

use crate::net::addresses::rtnetlink_io_error;
use crate::net::rtnetlink::rp_filter_option;
use announcer_core::dhcp::leases::{DhcpLease, Leases};
use announcer_core::dhcp::mac_translation::MacTranslations;
use announcer_core::dhcp::plan::{ParentInterface, WantedLease};
use announcer_core::dhcp::services::{default_macvlan, spare_macvlan};
use announcer_core::model::host_network::HostNetwork;
use announcer_core::model::interface::{Interface, InterfaceName};
use futures::TryStreamExt;
use nix::net::if_::if_nametoindex;
use rtnetlink::packet_route::link::{
    AfSpecInet6, AfSpecUnspec, In6AddrGenMode, LinkAttribute, MacVlanMode,
};
use rtnetlink::{Handle, LinkMacVlan, LinkUnspec};
use shared::clock::Clock;
use shared::tasks::AbortOnDrop;
use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;
use types::address::MacAddress;
use types::annotations::{DHCP_NODE_MAC, HWADDR, MACVLAN_NAME};
use types::dhcp::derived_mac;
use types::hash::hash64;
use types::state_machine::Time;

/// First of the link groups of this program; the low 24 bits stand for the instance.
const FIRST_GROUP: u32 = 0x6b00_0000;
const GROUP_MASK: u32 = 0xff00_0000;
/// Time for which an interface stays after its lease has moved: frames to it are on their way, and deleting it would hold
/// up the removal of addresses.
const DELETE_DELAY: Duration = Duration::from_secs(1);
/// Time until an interface that failed is tried again.
const RETRY_INTERVAL: Duration = Duration::from_secs(5);
/// Time for which interfaces are changed before the timers of the leases get their turn.
const MAX_SYNC_TIME: Duration = Duration::from_millis(100);
const NETLINK_TIMEOUT: Duration = Duration::from_secs(5);

/// What an interface is made of; another value needs another interface.
#[derive(Debug, Clone, PartialEq, Eq)]
struct LinkSpec {
    name: String,
    parent: ParentInterface,
    rp_filter: u8,
}

impl LinkSpec {
    fn for_lease(wanted: &WantedLease) -> Option<Self> {
        let parent = wanted.parent.clone().ok().filter(|_| !wanted.spec.uses_node_mac)?;
        Some(Self { name: wanted.spec.macvlan.clone(), parent, rp_filter: wanted.spec.rp_filter })
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
enum LinkState {
    Absent,
    /// With the time at which it is deleted.
    Up(u32, Option<Time>),
    /// kube-vip has left it here for this very Service. It is used as it is.
    Foreign(u32),
    /// With the time of the next attempt.
    Failed(String, Time),
}

/// The interfaces of all leases.
pub(super) struct Macvlans {
    handle: Handle,
    group: u32,
    links: BTreeMap<MacAddress, (LinkSpec, LinkState)>,
    network_rx: watch::Receiver<Arc<HostNetwork>>,
    next_timeout: Option<Time>,
    _connection: AbortOnDrop<()>,
}

async fn await_netlink_response(
    response: impl Future<Output = Result<(), rtnetlink::Error>>,
) -> io::Result<()> {
    tokio::time::timeout(NETLINK_TIMEOUT, response).await?.map_err(rtnetlink_io_error)
}

impl Macvlans {
    /// Opens a netlink socket, and deletes the interfaces that a crashed process has left.
    pub(super) async fn open(
        instance: &str,
        network_rx: watch::Receiver<Arc<HostNetwork>>,
    ) -> io::Result<Self> {
        let (connection, handle, _) = rtnetlink::new_connection()?;
        let group =
            FIRST_GROUP | u32::try_from(hash64(instance.as_bytes()) >> 40).unwrap_or_default();
        let _connection = AbortOnDrop::spawn("netlink", connection);
        let macvlans = Self {
            handle,
            group,
            links: BTreeMap::new(),
            network_rx,
            next_timeout: None,
            _connection,
        };
        macvlans.delete_all().await;
        Ok(macvlans)
    }

    /// Deletes the whole link group, which takes about as long as one interface.
    pub(super) async fn delete_all(&self) {
        let group = LinkUnspec::new_with_index(0).link_group(self.group).build();
        log_failed_deletion(
            await_netlink_response(self.handle.link().del_with_message(group).execute()).await,
        );
    }

    pub(super) const fn next_timeout(&self) -> Option<Time> {
        self.next_timeout
    }

    /// Returns the index of the interface that sends for a lease. It is set up first: somebody may have taken it down or deleted
    /// it, and a lease may be released by a node that does not hold it any more.
    pub(super) async fn ensure_sending_interface(&mut self, wanted: &WantedLease) -> Option<u32> {
        if wanted.spec.uses_node_mac {
            return wanted.parent.as_ref().ok().map(|parent| parent.index);
        }
        let state = match self.links.get(&wanted.spec.mac)? {
            (_, LinkState::Foreign(index)) => return Some(*index),
            (_, LinkState::Failed(..)) => return None,
            (spec, LinkState::Up(index, _)) => self.bring_up(wanted, spec, *index).await,
            (spec, LinkState::Absent) => self.create(wanted, spec).await,
        };
        let index = if let Ok(LinkState::Up(index, _)) = state { Some(index) } else { None };
        self.links.get_mut(&wanted.spec.mac)?.1 =
            state.unwrap_or_else(|error| LinkState::Failed(error, Time::START));
        index
    }

    /// Makes the interfaces match the leases, as far as there is time. Returns for active leases whether they can send.
    pub(super) async fn sync(
        &mut self,
        leases: &Leases,
        clock: Clock,
    ) -> Vec<(MacAddress, Result<(), String>)> {
        let now = clock.now();
        let has_time = || clock.now().since(now) < MAX_SYNC_TIME;
        let wanted_spec =
            |mac| leases.all().get(mac).and_then(|lease| LinkSpec::for_lease(lease.wanted()));
        let unwanted =
            self.links.iter().filter(|(mac, (spec, _))| wanted_spec(*mac).as_ref() != Some(spec));
        for mac in
            unwanted.map(|(mac, _)| *mac).collect::<Vec<_>>().into_iter().take_while(|_| has_time())
        {
            if let Some((_, LinkState::Up(index, _))) = self.links.remove(&mac) {
                self.delete(index).await;
            }
        }
        let (mut results, mut timeouts) = (Vec::new(), Vec::new());
        for (mac, lease) in leases.all().iter().take_while(|_| has_time()) {
            let Some(spec) = LinkSpec::for_lease(lease.wanted()) else {
                results.extend(lease.wanted().parent.is_ok().then_some((*mac, Ok(()))));
                continue;
            };
            let known = self.links.remove(mac).map(|(_, state)| state);
            // The former lease of a Service keeps the name until its port mappings are removed and the server is told.
            let is_up = |state: &LinkState| matches!(state, LinkState::Up(..));
            let is_name_taken = lease.is_active()
                && !known.as_ref().is_some_and(is_up)
                && self
                    .links
                    .values()
                    .any(|(other, state)| other.name == spec.name && is_up(state));
            let state = match is_name_taken {
                true => Ok(LinkState::Absent),
                false => self.reconcile_link(lease, &spec, known.clone(), now).await,
            };
            let state =
                state.unwrap_or_else(|error| LinkState::Failed(error, now + RETRY_INTERVAL));
            // A change leads to another pass, which reports it and takes the next step.
            timeouts.extend((known.as_ref() != Some(&state)).then_some(now));
            match &state {
                LinkState::Up(_, Some(delete_at)) => timeouts.push(*delete_at),
                LinkState::Up(..) | LinkState::Foreign(_) => results.push((*mac, Ok(()))),
                LinkState::Failed(error, retry_at) if lease.is_active() => {
                    timeouts.push(*retry_at);
                    results.push((*mac, Err(error.clone())));
                }
                LinkState::Failed(..) | LinkState::Absent => {}
            }
            self.links.insert(*mac, (spec, state));
        }
        self.next_timeout = if has_time() { timeouts.into_iter().min() } else { Some(now) };
        results
    }

    async fn reconcile_link(
        &self,
        lease: &DhcpLease,
        spec: &LinkSpec,
        state: Option<LinkState>,
        now: Time,
    ) -> Result<LinkState, String> {
        let is_gone = |index| if_nametoindex(spec.name.as_str()) != Ok(index);
        match (state, lease.is_active()) {
            (None, false) => {
                self.delete_link_of_former_instance(lease.wanted()).await;
                Ok(self.find_foreign_link(lease.wanted())?.unwrap_or(LinkState::Absent))
            }
            (None | Some(LinkState::Absent), true) => self.create(lease.wanted(), spec).await,
            (Some(LinkState::Failed(_, retry_at)), true) if now >= retry_at => {
                self.create(lease.wanted(), spec).await
            }
            (Some(LinkState::Foreign(index)), true) if is_gone(index) => {
                self.create(lease.wanted(), spec).await
            }
            (Some(LinkState::Up(index, _)), true) => {
                let is_listed = self.listed_link(lease.wanted()).is_some_and(|link| link.carrier);
                if is_listed {
                    Ok(LinkState::Up(index, None))
                } else {
                    self.bring_up(lease.wanted(), spec, index).await
                }
            }
            (Some(LinkState::Up(index, None)), false) => {
                Ok(LinkState::Up(index, Some(now + DELETE_DELAY)))
            }
            (Some(LinkState::Up(index, Some(delete_at))), false) if now >= delete_at => {
                self.delete(index).await;
                Ok(LinkState::Absent)
            }
            (Some(state), _) => Ok(state),
        }
    }

    /// Returns the interface with the hardware address of the lease and one of its two names, as the link monitor knows it.
    fn listed_link(&self, wanted: &WantedLease) -> Option<Interface> {
        let (spec, network) = (&wanted.spec, self.network_rx.borrow());
        let named = |name| {
            network.interface(&InterfaceName(name)).filter(|link| link.mac == Some(spec.mac))
        };
        named(spec.macvlan.clone()).or_else(|| named(spare_macvlan(spec.mac))).cloned()
    }

    /// Deletes the interface that a killed process with another instance name has left for this lease.
    async fn delete_link_of_former_instance(&self, wanted: &WantedLease) {
        // With another name and hardware address, it may be that of a process that runs.
        let spec = &wanted.spec;
        if !spec
            .service_uids
            .iter()
            .any(|uid| default_macvlan(uid) == spec.macvlan || derived_mac(uid) == spec.mac)
        {
            return;
        }
        let Some(other) = self.listed_link(wanted) else { return };
        let mut links = self.handle.link().get().match_index(other.index).execute();
        let Ok(Ok(Some(link))) = tokio::time::timeout(NETLINK_TIMEOUT, links.try_next()).await
        else {
            return;
        };
        let is_ours = |attribute: &LinkAttribute| matches!(attribute, LinkAttribute::Group(group) if group & GROUP_MASK == FIRST_GROUP);
        if link.attributes.iter().any(is_ours) {
            self.delete(other.index).await;
        }
    }

    /// Looks for an interface of another program that has the hardware address of the lease.
    fn find_foreign_link(&self, wanted: &WantedLease) -> Result<Option<LinkState>, String> {
        let (mac, network) = (wanted.spec.mac, self.network_rx.borrow());
        let same_mac = network.interfaces().find(|interface| interface.mac == Some(mac));
        // The link monitor may not know yet that we have deleted one.
        let Some(other) = same_mac
            .filter(|interface| if_nametoindex(interface.name.0.as_str()) == Ok(interface.index))
        else {
            return Ok(None);
        };
        if !wanted.spec.service_uids.iter().any(|uid| default_macvlan(uid) == other.name.0) {
            return Err(format!(
                "interface {} has the hardware address {mac}, change or remove {HWADDR}",
                other.name
            ));
        }
        tracing::warn!(interface = %other.name, "interface was left by kube-vip, delete it so that its address can move");
        Ok(Some(LinkState::Foreign(other.index)))
    }

    /// Creates the interface, and sets it up.
    async fn create(&self, wanted: &WantedLease, spec: &LinkSpec) -> Result<LinkState, String> {
        self.delete_link_of_former_instance(wanted).await;
        if let Some(foreign) = self.find_foreign_link(wanted)? {
            return Ok(foreign);
        }
        let (name, mac) = (spec.name.as_str(), wanted.spec.mac);
        let mut created = self.add_link(name, &spec.parent, mac).await;
        // An edit of the name, or a move to a node where it is taken, must not end a lease, which other Services may share.
        if let (Err(error), Some(_)) = (&created, &wanted.spec.record)
            && matches!(error.raw_os_error(), Some(libc::EEXIST | libc::EINVAL))
        {
            let spare = spare_macvlan(mac);
            if let Ok(index) = self.add_link(&spare, &spec.parent, mac).await {
                tracing::warn!(wanted = name, interface = spare, %error, "macvlan interface has another name, change {MACVLAN_NAME}");
                created = Ok(index);
            }
        }
        let index = created.map_err(|error| match error.kind() {
            io::ErrorKind::AlreadyExists => {
                format!("interface {name} belongs to another program, use another {MACVLAN_NAME}")
            }
            _ => format!(
                "cannot create the macvlan interface {name}: {error}; set dhcp_node_mac or \
                 {DHCP_NODE_MAC} to use DHCP without a macvlan"
            ),
        })?;
        // Over netlink, because /proc/sys is read-only in a pod. A kernel without IPv6 refuses the second.
        let no_link_local =
            AfSpecUnspec::Inet6(vec![AfSpecInet6::AddrGenMode(In6AddrGenMode::None)]);
        for option in [rp_filter_option(spec.rp_filter.into()), no_link_local] {
            let link = LinkUnspec::new_with_index(index)
                .append_extra_attribute(LinkAttribute::AfSpecUnspec(vec![option]));
            if let Err(error) =
                await_netlink_response(self.handle.link().set(link.build()).execute()).await
            {
                tracing::debug!(interface = name, %error, "failed to set an option of the macvlan interface");
            }
        }
        self.set_up(index).await
    }

    /// Adds an interface that is down, and returns its index.
    async fn add_link(
        &self,
        name: &str,
        parent: &ParentInterface,
        mac: MacAddress,
    ) -> io::Result<u32> {
        let link = LinkMacVlan::new(name, parent.index, MacVlanMode::Source)
            .address(mac.octets().to_vec());
        let request = self.handle.link().add(link.link_group(self.group).down().build());
        await_netlink_response(request.execute()).await?;
        Ok(if_nametoindex(name)?)
    }

    /// Sets an interface up, and creates it again if somebody has deleted it.
    async fn bring_up(
        &self,
        wanted: &WantedLease,
        spec: &LinkSpec,
        index: u32,
    ) -> Result<LinkState, String> {
        match self.set_up(index).await {
            Ok(state) => Ok(state),
            Err(_) => self.create(wanted, spec).await,
        }
    }

    /// Sets an interface up. One that refuses is deleted.
    async fn set_up(&self, index: u32) -> Result<LinkState, String> {
        let link = LinkUnspec::new_with_index(index).up();
        if let Err(error) =
            await_netlink_response(self.handle.link().set(link.build()).execute()).await
        {
            self.delete(index).await;
            return Err(format!("cannot change the macvlan interface, creating it again: {error}"));
        }
        Ok(LinkState::Up(index, None))
    }

    async fn delete(&self, index: u32) {
        log_failed_deletion(await_netlink_response(self.handle.link().del(index).execute()).await);
    }

    /// Returns the hardware addresses of the interfaces that are up, and the VIPs that belong to them.
    pub(super) fn translations(
        &self,
        leases: &Leases,
    ) -> BTreeMap<ParentInterface, MacTranslations> {
        let mut by_parent: BTreeMap<ParentInterface, MacTranslations> = BTreeMap::new();
        for (mac, (spec, state)) in &self.links {
            let LinkState::Up(_, delete_at) = state else { continue };
            let translations = by_parent.entry(spec.parent.clone()).or_default();
            translations.accepted.insert(*mac);
            let lease = leases.all().get(mac).filter(|_| delete_at.is_none());
            translations
                .announced
                .extend(lease.into_iter().flat_map(DhcpLease::addresses).map(|vip| (vip, *mac)));
        }
        by_parent
    }
}

/// Without the permission to delete interfaces, none was created.
fn log_failed_deletion(result: io::Result<()>) {
    if let Some(error) = result
        .err()
        .filter(|error| !matches!(error.raw_os_error(), Some(libc::ENODEV | libc::EPERM)))
    {
        tracing::warn!(%error, "failed to delete macvlan interfaces of DHCP leases");
    }
}
