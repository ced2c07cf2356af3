//! The fence of an interface: an nftables table that lets the kernel answer for our addresses only while this process
//! sends hellos.
//!
//! ```text
//!   install -> add addresses, remove addresses, ... -> uninstall
//!                |
//!                +-- ChangeFenceError::Gone: somebody has removed the table; install it again
//! ```
//!
//! Rules and reasons are in [`protocols::nftables::self_fencing`]. Requires Linux 5.16 (the egress hook) with nf_tables, and
//! CAP_NET_ADMIN. Dropping the value leaves the table installed, which is its purpose. A process that shuts down in
//! order uninstalls it after its addresses are removed.
//!
//! Every call talks to the kernel and may wait for another process's nftables transaction, so it belongs on a thread
//! that may be late. Hellos must not bypass the queue of the interface: `PACKET_QDISC_BYPASS` also bypasses the egress
//! hook.

use crate::net::addresses::Lifetime;
use crate::net::nftables::{
    NetfilterError, NftablesTable, TableCondition, TableContents, TableHealth, address_from_key,
    interface_exists, is_not_found, netfilter_io_error, read_tables, remove_stale_tables,
};
use announcer_core::election::restart::RESTART_TIME;
use announcer_core::host_network::HostNetwork;
use announcer_core::interface::{InterfaceAddress, InterfaceName};
use announcer_core::vip_groups::OwnershipByInterface;
use ipnet::IpNet;
use prometheus_client::encoding::EncodeLabelSet;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::registry::Registry;
use protocols::hello::BOOT_ID_OFFSET;
use protocols::nftables::self_fencing::{
    ADDRESS_SETS, CHAINS, HelloMatch, MAX_ADDRESSES, OPEN_SET, OtherInterfaces,
};
use protocols::nftables::{Batch, TableKind, TableName, self_fencing};
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::net::IpAddr;
use std::time::{Duration, Instant};
use types::address::Vip;
use types::hello_message::BootId;

/// Addresses that [`Fence::install`] puts into the same transaction as the table.
const MAX_INITIAL_ADDRESSES: usize = 4_000;

/// An installed fence.
#[derive(Debug)]
pub struct Fence {
    table: NftablesTable,
    others: OtherInterfaces,
}

impl Fence {
    /// Creates the table; an older one of this name is replaced in the same transaction.
    ///
    /// The fence starts closed, with `addresses` in it for `lifetime`: these are addresses that a previous process left
    /// on the interface, which must not be answered for before this process sends hellos. The first hello opens the
    /// fence, and every hello keeps it open for `timeout`.
    ///
    /// # Errors
    /// [`InstallFenceError`]. The table is never installed in part; after [`InstallFenceError::Refused`] it may be
    /// installed in whole.
    pub fn install(
        name: TableName,
        others: OtherInterfaces,
        hello: &HelloMatch,
        timeout: Duration,
        addresses: &[IpAddr],
        lifetime: Duration,
    ) -> Result<Self, InstallFenceError> {
        let (first, more) = split_addresses(addresses);
        let batch = self_fencing::install(&name, &others, hello, timeout, first, lifetime);
        Self::create(name, others, &batch, more, lifetime)
    }

    /// Creates the table with `batch`, and adds `more` addresses.
    fn create(
        name: TableName,
        others: OtherInterfaces,
        batch: &Batch,
        more: &[IpAddr],
        lifetime: Duration,
    ) -> Result<Self, InstallFenceError> {
        // Linux 6.16 and later accept a chain for an interface that does not exist yet; older ones refuse it.
        if !interface_exists(name.interface()) {
            return Err(InstallFenceError::NoInterface { name });
        }
        let into_error = |error: NetfilterError| {
            InstallFenceError::from_io(name.clone(), netfilter_io_error(error))
        };
        let mut table = NftablesTable::create(name.clone(), batch).map_err(into_error)?;
        for chunk in more.chunks(MAX_ADDRESSES) {
            table
                .change(&self_fencing::add_addresses(&name, chunk, lifetime))
                .map_err(into_error)?;
        }
        Ok(Self { table, others })
    }

    /// Adds any number of `addresses` to the fence, or renews them, for `lifetime` from now.
    ///
    /// # Errors
    /// [`ChangeFenceError`]; some of them may have been added.
    pub fn add_addresses(
        &mut self,
        addresses: &[IpAddr],
        lifetime: Duration,
    ) -> Result<(), ChangeFenceError> {
        for chunk in addresses.chunks(MAX_ADDRESSES) {
            let result =
                self.table.change(&self_fencing::add_addresses(self.name(), chunk, lifetime));
            result.map_err(|error| self.error("add addresses to", error))?;
        }
        Ok(())
    }

    /// Removes any number of `addresses` from the fence; missing ones are ignored.
    ///
    /// # Errors
    /// [`ChangeFenceError`]; some of them may have been removed.
    pub fn remove_addresses(&mut self, addresses: &[IpAddr]) -> Result<(), ChangeFenceError> {
        for chunk in addresses.chunks(MAX_ADDRESSES) {
            let result = self.table.change(&self_fencing::remove_addresses(self.name(), chunk));
            result.map_err(|error| self.error("remove addresses from", error))?;
        }
        Ok(())
    }

    /// Checks that the table is as it was installed. Should be called every few seconds.
    ///
    /// # Errors
    /// [`ChangeFenceError::Refused`] if the kernel does not answer.
    pub fn check(&mut self) -> Result<TableCondition, ChangeFenceError> {
        let count = if self.others.names.is_empty() { CHAINS.len() - 1 } else { CHAINS.len() };
        let result = self.table.check(CHAINS.get(..count).unwrap_or_default());
        result.map_err(|error| self.error("check", error))
    }

    /// Returns whether hellos of this process have opened the fence and keep it open.
    ///
    /// # Errors
    /// [`ChangeFenceError`] if the kernel does not answer, or the table is gone.
    pub fn is_open(&mut self) -> Result<bool, ChangeFenceError> {
        self.table.has_elements(OPEN_SET).map_err(|error| self.error("check", error))
    }

    /// Removes the table, unless another process has replaced it.
    ///
    /// # Errors
    /// [`ChangeFenceError::Refused`]; it may still be installed.
    pub fn uninstall(mut self) -> Result<(), ChangeFenceError> {
        self.table.remove().map_err(|error| self.error("remove", error))
    }

    /// Returns the name of the table.
    #[must_use]
    pub const fn name(&self) -> &TableName {
        self.table.name()
    }

    fn error(&self, what: &'static str, error: NetfilterError) -> ChangeFenceError {
        let name = self.name().clone();
        match error {
            // The first request of a batch adds elements, which fails with ENOENT only if the table is missing.
            NetfilterError::Rejected { place: 1, source } if is_not_found(&source) => {
                ChangeFenceError::Gone { name }
            }
            error => ChangeFenceError::Refused { what, name, source: netfilter_io_error(error) },
        }
    }
}

/// Removes the fences that a previous process of `instance` left on interfaces, except those in `except`. Fences of other
/// instances stay. Returns the removed ones.
///
/// # Errors
/// [`UninstallStaleFencesError`]; some may have been removed.
pub fn uninstall_stale_fences(
    instance: &str,
    except: &[TableName],
) -> Result<Vec<TableName>, UninstallStaleFencesError> {
    Ok(remove_stale_tables(TableKind::Fence, instance, except)?)
}

/// Checks that this kernel accepts fences: installs `name` without addresses, and removes it.
///
/// # Errors
/// [`InstallFenceError`], as for any fence.
pub fn check_fence_support(name: TableName) -> Result<(), InstallFenceError> {
    let hello = HelloMatch { port: 0, boot: BootId(0), boot_offset: BOOT_ID_OFFSET };
    let timeout = Duration::from_secs(1);
    let fence = Fence::install(name, OtherInterfaces::default(), &hello, timeout, &[], timeout)?;
    // One that stays affects no packet, because it has no addresses.
    drop(fence.uninstall());
    Ok(())
}

// Errors of fences, derived from errno values.

/// Error when a fence is installed. Addresses then need short lifetimes, so that a dead process loses them soon.
#[derive(Debug, thiserror::Error)]
pub enum InstallFenceError {
    /// CAP_NET_ADMIN is missing.
    #[error("cannot install nftables fence {name}: the process needs CAP_NET_ADMIN")]
    Permission {
        /// Name of the fence.
        name: TableName,
    },
    /// The kernel is too old or lacks the required options.
    #[error(
        "cannot install nftables fence {name}: the kernel lacks nf_tables with ingress and egress hooks (Linux 5.16 or later, CONFIG_NF_TABLES_NETDEV, CONFIG_NETFILTER_EGRESS)"
    )]
    Unsupported {
        /// Name of the fence.
        name: TableName,
        /// Error of the kernel.
        #[source]
        source: io::Error,
    },
    /// The interface does not exist.
    #[error("cannot install nftables fence {name}, which silences VIPs if this process hangs: interface {} does not exist", .name.interface())]
    NoInterface {
        /// Name of the fence.
        name: TableName,
    },
    /// Any other error.
    #[error("cannot install nftables fence {name}; retrying")]
    Refused {
        /// Name of the fence.
        name: TableName,
        /// Error of the kernel.
        #[source]
        source: io::Error,
    },
}

/// Error when an installed fence is changed, checked or removed.
#[derive(Debug, thiserror::Error)]
pub enum ChangeFenceError {
    /// Somebody has removed the table, mostly together with all others (`nft flush ruleset`).
    #[error("nftables fence {name} was removed by another program")]
    Gone {
        /// Name of the fence.
        name: TableName,
    },
    /// Any other error.
    #[error("cannot {what} nftables fence {name}; retrying")]
    Refused {
        /// The operation that failed.
        what: &'static str,
        /// Name of the fence.
        name: TableName,
        /// Error of the kernel.
        #[source]
        source: io::Error,
    },
}

/// Error when fences of a previous process are removed; some may still be installed.
#[derive(Debug, thiserror::Error)]
#[error("cannot remove nftables fences of a previous process; retrying")]
pub struct UninstallStaleFencesError(#[from] io::Error);

impl InstallFenceError {
    /// Maps the kernel's error `source` for the fence `name`.
    fn from_io(name: TableName, source: io::Error) -> Self {
        match source.raw_os_error() {
            Some(libc::EPERM | libc::EACCES) => Self::Permission { name },
            // ENOENT means that either the interface or this kind of chain does not exist.
            Some(libc::ENOENT | libc::ENODEV) if !interface_exists(name.interface()) => {
                Self::NoInterface { name }
            }
            Some(
                libc::ENOENT
                | libc::ENODEV
                | libc::EOPNOTSUPP
                | libc::EAFNOSUPPORT
                | libc::EPROTONOSUPPORT
                | libc::EPFNOSUPPORT,
            ) => Self::Unsupported { name, source },
            _ => Self::Refused { name, source },
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use announcer_core::interface::{AddressOwner, HostAddress, Interface};
    use announcer_core::state::Event;
    use protocols::nftables::TableKind;

    /// Maps `errno` for an interface that exists.
    fn error_for(errno: i32) -> InstallFenceError {
        let name = TableName::new(TableKind::Fence, "svc", "lo").unwrap();
        InstallFenceError::from_io(name, io::Error::from_raw_os_error(errno))
    }

    #[test]
    fn the_fence_covers_interfaces_with_an_address_in_the_same_subnet() {
        let mut network = HostNetwork::default();
        let addresses = [
            ("eth0", "192.0.2.11", 24),
            ("eth0", "fe80::11", 64),
            ("eth1", "192.0.2.12", 25),
            ("eth2", "198.51.100.1", 24),
            ("cali1", "fe80::1", 64),
            ("kube-ipvs0", "192.0.2.7", 32),
        ];
        for (index, (name, ip, prefix_len)) in (2..).zip(addresses) {
            let interface = InterfaceName(name.to_owned());
            let mac = Some(types::address::MacAddress::new([2, 0, 0, 0, 0, 1]));
            network.apply(Event::InterfaceUpdated(Interface {
                name: interface.clone(),
                index,
                mac,
                carrier: true,
            }));
            network.apply(Event::AddressUpdated(HostAddress {
                interface,
                ip: ip.parse().unwrap(),
                prefix_len,
                owner: AddressOwner::OtherProgram,
                is_temporary: false,
            }));
        }
        let others = |name: &str| other_interfaces(&InterfaceName(name.to_owned()), &network);
        assert_eq!(others("eth0"), OtherInterfaces { fenced_index: 3, names: vec!["eth1".into()] });
        assert_eq!(others("eth2"), OtherInterfaces::default());
    }

    #[test]
    fn errors_of_the_kernel_are_distinguished() {
        assert!(matches!(error_for(libc::EPERM), InstallFenceError::Permission { .. }));
        for errno in [libc::EOPNOTSUPP, libc::EAFNOSUPPORT, libc::EPROTONOSUPPORT, libc::ENOENT] {
            assert!(matches!(error_for(errno), InstallFenceError::Unsupported { .. }), "{errno}");
        }
        for errno in [libc::ENOMEM, libc::EBUSY, libc::ENOBUFS] {
            assert!(matches!(error_for(errno), InstallFenceError::Refused { .. }), "{errno}");
        }
    }
}

// Fences of all interfaces: installed before the first address, and again when somebody removes them.

/// Whether the kernel answers before the first hello.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum InitialState {
    Open,
    Closed,
}

/// Returns the VIPs that the process before this one left to the kernel, by interface: those behind a fence that is still
/// open.
#[must_use]
pub fn vips_left_to_kernel(instance: &str) -> BTreeMap<InterfaceName, BTreeSet<Vip>> {
    let [vips4, vips6] = ADDRESS_SETS;
    let tables = match read_tables(TableKind::Fence, instance, &[OPEN_SET, vips4, vips6]) {
        Ok(tables) => tables,
        Err(error) => {
            tracing::debug!(%error, "cannot read the nftables fences of a previous process");
            return BTreeMap::new();
        }
    };
    let open = tables.into_iter().filter_map(|TableContents { name, mut sets }| {
        let is_open = !sets.first()?.is_empty();
        let addresses =
            sets.drain(1..).flatten().filter_map(|key| Vip::new(address_from_key(&key)?).ok());
        let addresses: BTreeSet<Vip> = addresses.collect();
        let interface = InterfaceName(name.interface().to_owned());
        (is_open && !addresses.is_empty()).then_some((interface, addresses))
    });
    open.collect()
}

/// Returns our addresses on `link`.
fn addresses_on(link: &InterfaceName, network: &HostNetwork) -> Vec<IpAddr> {
    let our_addresses = network.our_addresses().filter(|it| it.interface == *link);
    our_addresses.map(|address| address.ip).collect()
}

/// Splits off the addresses that do not fit into the transaction that creates a table.
fn split_addresses(addresses: &[IpAddr]) -> (&[IpAddr], &[IpAddr]) {
    addresses.split_at(addresses.len().min(MAX_INITIAL_ADDRESSES))
}

/// Returns the other Ethernet interfaces with an address in a subnet of `link`, such as a second network card or a macvlan.
fn other_interfaces(link: &InterfaceName, network: &HostNetwork) -> OtherInterfaces {
    let subnets = |of: &InterfaceName| -> Vec<IpNet> {
        let on_interface = network.addresses().iter().filter(|it| it.interface == *of);
        let subnets = on_interface.filter(|it| !it.is_host_prefix() && !is_link_local(it.ip));
        subnets.filter_map(|it| IpNet::new(it.ip, it.prefix_len).ok()).collect()
    };
    let own = subnets(link);
    let overlaps = |one: &IpNet| own.iter().any(|it| it.contains(one) || one.contains(it));
    let others = network.interfaces().filter(|it| it.name != *link && it.mac.is_some());
    let names = others.filter(|it| subnets(&it.name).iter().any(overlaps));
    let names: Vec<String> = names.map(|it| it.name.0.clone()).collect();
    let fenced_index = network.interface(link).map(|it| it.index).filter(|_| !names.is_empty());
    OtherInterfaces { fenced_index: fenced_index.unwrap_or_default(), names }
}

const fn is_link_local(ip: IpAddr) -> bool {
    match ip {
        IpAddr::V4(ip) => ip.is_link_local(),
        IpAddr::V6(ip) => ip.is_unicast_link_local(),
    }
}

/// Metrics of the fences.
#[derive(Debug, Clone, Default)]
pub struct FenceMetrics(Family<FenceLabels, Gauge>);

#[derive(Debug, Clone, PartialEq, Eq, Hash, EncodeLabelSet)]
struct FenceLabels {
    interface: String,
}

impl FenceMetrics {
    /// Creates the metrics and registers them in `registry`.
    #[must_use]
    pub fn register(registry: &mut Registry) -> Self {
        let metrics = Self::default();
        registry.register(
            "fence_installed",
            "1 if the kernel has the fence of an interface, 0 if it cannot be installed",
            metrics.0.clone(),
        );
        metrics
    }

    /// Records whether `interface` has its fence.
    pub fn set(&self, interface: &InterfaceName, installed: bool) {
        let labels = FenceLabels { interface: interface.0.clone() };
        self.0.get_or_create(&labels).set(installed.into());
    }

    fn remove(&self, interface: &InterfaceName) {
        self.0.remove(&FenceLabels { interface: interface.0.clone() });
    }
}

/// All fences of this process.
#[derive(Debug)]
pub(crate) struct FenceManager {
    instance: String,
    /// How fences recognise our hellos; without hellos there are no fences.
    own_hello: Option<HelloMatch>,
    timeout: Duration,
    /// Lifetime of addresses on an interface without fence.
    unfenced_lifetime: Lifetime,
    installed: BTreeMap<InterfaceName, Option<Fence>>,
    /// New fences that have not opened yet, and the number of checks that found them closed.
    unopened: BTreeMap<InterfaceName, u32>,
    /// Interfaces on which no hello opens a fence.
    blind: BTreeSet<InterfaceName>,
    /// Interfaces on which the kernel still answers for the process before this one.
    left_open: BTreeSet<InterfaceName>,
    started_at: Instant,
    table_health: TableHealth,
    error_logged: bool,
    metrics: FenceMetrics,
    /// Interfaces in the metrics.
    measured: BTreeSet<InterfaceName>,
}

/// Allowed lifetime of addresses, by interface.
#[derive(Debug)]
pub(crate) struct LifetimesByInterface(BTreeMap<InterfaceName, Lifetime>);

impl LifetimesByInterface {
    /// Returns the shortest lifetime of the interfaces of `addresses`.
    pub(crate) fn shortest(&self, addresses: &[InterfaceAddress]) -> Lifetime {
        let known = addresses.iter().filter_map(|address| self.0.get(&address.interface));
        known.min().copied().unwrap_or(Lifetime::MINIMUM)
    }
}

impl FenceManager {
    pub(crate) fn new(
        instance: String,
        own_hello: Option<HelloMatch>,
        timeout: Duration,
        unfenced_lifetime: Lifetime,
        left_open: BTreeSet<InterfaceName>,
        metrics: FenceMetrics,
    ) -> Self {
        Self {
            instance,
            own_hello,
            timeout,
            unfenced_lifetime,
            installed: BTreeMap::new(),
            unopened: BTreeMap::new(),
            blind: BTreeSet::new(),
            left_open,
            started_at: Instant::now(),
            table_health: TableHealth::new("fence"),
            error_logged: false,
            metrics,
            measured: BTreeSet::new(),
        }
    }

    /// Adds `addresses` to the fences of their interfaces, which has to happen before they are added or renewed.
    /// Returns their lifetimes.
    pub(crate) fn protect(
        &mut self,
        addresses: &[InterfaceAddress],
        network: &HostNetwork,
    ) -> LifetimesByInterface {
        let mut lifetimes = BTreeMap::new();
        let mut by_link: BTreeMap<&InterfaceName, Vec<IpAddr>> = BTreeMap::new();
        for address in addresses {
            by_link.entry(&address.interface).or_default().push(address.ip);
        }
        for (link, ips) in by_link {
            lifetimes.insert(link.clone(), self.protect_on(link, &ips, network));
        }
        LifetimesByInterface(lifetimes)
    }

    /// Installs fences on those of `links` that have none.
    pub(crate) fn ensure_installed<'a>(
        &mut self,
        links: impl Iterator<Item = &'a InterfaceName>,
        network: &HostNetwork,
    ) {
        for link in links {
            if !self.installed.contains_key(link)
                && !self.left_open.contains(link)
                && network.interface(link).is_some()
            {
                self.install(link, network, InitialState::Closed);
            }
        }
    }

    fn protect_on(
        &mut self,
        link: &InterfaceName,
        ips: &[IpAddr],
        network: &HostNetwork,
    ) -> Lifetime {
        self.ensure_installed(std::iter::once(link), network);
        let Some(Some(fence)) = self.installed.get_mut(link) else { return self.unfenced_lifetime };
        match fence.add_addresses(ips, Lifetime::FENCE_ENTRY_TIMEOUT) {
            Ok(()) => Lifetime::FENCED,
            Err(error) => {
                tracing::warn!(%error, "failed to update nftables fence, reinstalling it");
                self.installed.remove(link);
                self.metrics.set(link, false);
                self.unfenced_lifetime
            }
        }
    }

    /// Installs the fence of `link`, with all our addresses on it, or records that there is none.
    fn install(&mut self, link: &InterfaceName, network: &HostNetwork, state: InitialState) {
        let new_fence = self.new_fence(link, network, state);
        if self.own_hello.is_some() {
            self.metrics.set(link, new_fence.is_some());
            self.measured.insert(link.clone());
        }
        self.installed.insert(link.clone(), new_fence);
    }

    fn new_fence(
        &mut self,
        link: &InterfaceName,
        network: &HostNetwork,
        state: InitialState,
    ) -> Option<Fence> {
        let own_hello = self.own_hello.filter(|_| !self.blind.contains(link))?;
        let name = TableName::new(TableKind::Fence, &self.instance, &link.0)
            .inspect_err(
                |error| tracing::warn!(interface = %link, %error, "nftables fence not installed"),
            )
            .ok()?;
        let (addresses, others) = (addresses_on(link, network), other_interfaces(link, network));
        let (timeout, lifetime) = (self.timeout, Lifetime::FENCE_ENTRY_TIMEOUT);
        let installed = match network.interface(link).filter(|_| state == InitialState::Open) {
            Some(interface) => {
                let hello = &own_hello;
                let (first, more) = split_addresses(&addresses);
                let batch = self_fencing::install(&name, &others, hello, timeout, first, lifetime);
                let batch = self_fencing::hold_open(batch, &name, interface.index, timeout);
                Fence::create(name, others, &batch, more, lifetime)
            }
            None => Fence::install(name, others, &own_hello, timeout, &addresses, lifetime),
        };
        match installed {
            Ok(fence) => {
                self.error_logged = false;
                self.unopened.insert(link.clone(), 0);
                Some(fence)
            }
            Err(error) => {
                if !std::mem::replace(&mut self.error_logged, true) {
                    let cause = std::error::Error::source(&error).map(ToString::to_string);
                    tracing::warn!(
                        %error, cause,
                        lifetime = ?self.unfenced_lifetime.valid,
                        "nftables fence unavailable, using short address lifetimes"
                    );
                }
                None
            }
        }
    }

    /// Removes addresses from the fences after they were removed from the interfaces.
    pub(crate) fn remove_addresses(&mut self, addresses: &[InterfaceAddress]) {
        for (link, fence) in &mut self.installed {
            let Some(fence) = fence else { continue };
            let removed = addresses.iter().filter(|address| address.interface == *link);
            let removed: Vec<IpAddr> = removed.map(|address| address.ip).collect();
            if !removed.is_empty()
                && let Err(error) = fence.remove_addresses(&removed)
            {
                tracing::debug!(%error, "failed to remove addresses from nftables fence, they expire by themselves");
            }
        }
    }

    /// Returns the lifetime of addresses on `link`.
    pub(crate) fn lifetime(&self, link: &InterfaceName) -> Lifetime {
        match self.installed.get(link) {
            Some(Some(_)) => Lifetime::FENCED,
            _ => self.unfenced_lifetime,
        }
    }

    /// Installs fences again that somebody has removed, and adds missing ones on `links` and where a previous process left
    /// addresses.
    pub(crate) fn repair<'a>(
        &mut self,
        links: impl Iterator<Item = &'a InterfaceName>,
        network: &'a HostNetwork,
    ) {
        let Self { installed, measured, metrics, .. } = self;
        // Every fence that is still needed has been installed again since the last time, or could not be.
        for link in measured.extract_if(.., |link| !installed.contains_key(link)) {
            metrics.remove(&link);
        }
        let table_health = &mut self.table_health;
        self.installed.retain(|link, fence| {
            fence.as_mut().is_some_and(|fence| {
                fence.others == other_interfaces(link, network)
                    && table_health.is_healthy(link, fence.check())
            })
        });
        if !self.left_open.is_empty() && self.started_at.elapsed() > RESTART_TIME {
            self.left_open.clear();
            self.uninstall_stale();
        }
        let our_addresses = network.our_addresses().map(|address| &address.interface);
        self.ensure_installed(links.chain(our_addresses), network);
    }

    /// Removes new fences that do not open although this process sends hellos as an owner on `owning`: they would silence
    /// its VIPs for ever. Has to be called once a second.
    pub(crate) fn remove_unopened<'a>(&mut self, owning: impl Iterator<Item = &'a InterfaceName>) {
        // Longer than the time between two hellos, which is a tenth of the timeout at most.
        let max_checks =
            u32::try_from(self.timeout.as_secs()).unwrap_or(u32::MAX).saturating_add(2);
        for link in owning {
            let Some(checks) = self.unopened.get_mut(link) else { continue };
            let Some(Some(fence)) = self.installed.get_mut(link) else { continue };
            match fence.is_open() {
                Ok(true) => {
                    self.unopened.remove(link);
                    continue;
                }
                Ok(false) => *checks = checks.saturating_add(1),
                // A table that is gone is installed again.
                Err(_) => continue,
            }
            if *checks < max_checks {
                continue;
            }
            tracing::warn!(
                interface = %link,
                lifetime = ?self.unfenced_lifetime.valid,
                "nftables fence does not recognise hellos, removing it and using short address lifetimes"
            );
            self.unopened.remove(link);
            self.blind.insert(link.clone());
            self.metrics.set(link, false);
            if let Some(Some(fence)) = self.installed.insert(link.clone(), None)
                && let Err(error) = fence.uninstall()
            {
                tracing::warn!(%error, "failed to remove nftables fence, retrying");
                // Installed again, and found closed again.
                self.blind.remove(link);
                self.installed.remove(link);
            }
        }
    }

    /// Returns the interfaces that should have a fence and have none.
    pub(crate) fn unfenced_interfaces(&self) -> BTreeSet<InterfaceName> {
        let unfenced = self.installed.iter().filter(|(_, fence)| fence.is_none());
        unfenced.filter(|_| self.own_hello.is_some()).map(|(link, _)| link.clone()).collect()
    }

    /// Forgets an interface that is gone; its fence went with it.
    pub(crate) fn forget_interface(&mut self, link: &InterfaceName) {
        self.installed.remove(link);
        self.unopened.remove(link);
        self.blind.remove(link);
        self.left_open.remove(link);
    }

    /// Replaces the fences that the process before this one left open, where it is decided now what this node owns. Where it
    /// still owns something, the new one begins open, so that the kernel never stops answering.
    pub(crate) fn take_back(&mut self, ownership: &OwnershipByInterface, network: &HostNetwork) {
        for (link, owned) in ownership.iter().filter(|(_, it)| it.settled) {
            if self.left_open.remove(link) {
                let state =
                    if owned.groups.is_empty() { InitialState::Closed } else { InitialState::Open };
                self.install(link, network, state);
            }
        }
    }

    /// Leaves the fences of `restarting` interfaces open, and the addresses behind them to the kernel, and removes all
    /// others, also those of a previous process.
    pub(crate) fn shut_down(
        &mut self,
        restarting: &BTreeSet<InterfaceName>,
        network: &HostNetwork,
    ) {
        // Nothing is awaited any more that the process before this one has left.
        self.left_open.clear();
        restarting.iter().for_each(|link| self.leave_open(link, network));
        for fence in std::mem::take(&mut self.installed).into_values().flatten() {
            if let Err(error) = fence.uninstall() {
                tracing::warn!(%error, "failed to remove nftables fence, it is replaced at next start");
            }
        }
        self.uninstall_stale();
    }

    /// Leaves the fence of `link` open while this process restarts. Without a fence that closes by itself the kernel falls
    /// silent soon, and another node takes over.
    fn leave_open(&mut self, link: &InterfaceName, network: &HostNetwork) {
        let Some(Some(fence)) = self.installed.remove(link) else { return };
        let Some(index) = network.interface(link).map(|it| it.index) else { return };
        let (name, others) = (fence.name().clone(), fence.others);
        let addresses = addresses_on(link, network);
        let (first, more) = split_addresses(&addresses);
        let lifetime = Lifetime::FENCE_ENTRY_TIMEOUT;
        let batch = self_fencing::leave_open(&name, &others, index, RESTART_TIME, first, lifetime);
        match Fence::create(name, others, &batch, more, lifetime) {
            Ok(_) => drop(self.left_open.insert(link.clone())),
            Err(error) => tracing::warn!(
                interface = %link, %error,
                "failed to leave VIPs to the kernel for the restart, another node takes over"
            ),
        }
    }

    /// Removes fences of a previous process that this one does not use.
    pub(crate) fn uninstall_stale(&self) {
        let installed = self.installed.values().flatten().map(|fence| fence.name().clone());
        let left_open = self
            .left_open
            .iter()
            .filter_map(|link| TableName::new(TableKind::Fence, &self.instance, &link.0).ok());
        let in_use: Vec<TableName> = installed.chain(left_open).collect();
        if let Err(error) = uninstall_stale_fences(&self.instance, &in_use) {
            tracing::debug!(%error, "failed to remove old nftables fences");
        }
    }
}
