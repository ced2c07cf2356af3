//! The port filter of an interface: an nftables table that lets traffic to its addresses pass only to allowed ports.
//!
//! Rules and reasons are in [`announcer_core::port_filter`]. Requires nf_tables with the ingress hook, and
//! CAP_NET_ADMIN. Dropping the value leaves the table installed, so that no port is open after a crash; the next
//! process replaces it, and one that shuts down in order removes it after its addresses.

use crate::kernel_features;
use crate::net::addresses::Lifetime;
use crate::net::nftables::{
    NetfilterError, NftablesTable, TableCondition, interface_exists, is_kept, netfilter_io_error,
    remove_stale_tables,
};
use announcer_core::kernel_features::KernelFeature;
use announcer_core::model::interface::InterfaceName;
use announcer_core::model::traffic_rules::{OpenPorts, TrafficRules};
use announcer_core::port_filter::{self, AllowedPorts};
use announcer_core::wire::nftables::{Batch, TableFamily, TableKind, TableName};
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::Arc;
use std::time::Duration;
use types::address::Vip;

/// An installed port filter.
#[derive(Debug)]
pub struct PortFilter {
    table: NftablesTable,
    rules: AllowedPorts,
}

/// Error of a port filter. One that could not be replaced stays as it was.
#[derive(Debug, thiserror::Error)]
pub enum PortFilterError {
    /// CAP_NET_ADMIN is missing.
    #[error("cannot {what} port filter {name}: the process needs CAP_NET_ADMIN")]
    Permission {
        /// The operation that failed.
        what: &'static str,
        /// Name of the table.
        name: TableName,
    },
    /// The kernel lacks the required options.
    #[error(
        "cannot {what} port filter {name}: the kernel lacks nf_tables with the ingress hook (CONFIG_NF_TABLES_NETDEV), all ports are open"
    )]
    Unsupported {
        /// The operation that failed.
        what: &'static str,
        /// Name of the table.
        name: TableName,
        /// Error of the kernel.
        #[source]
        source: io::Error,
    },
    /// Any other error.
    #[error("cannot {what} port filter {name}; retrying")]
    Refused {
        /// The operation that failed.
        what: &'static str,
        /// Name of the table.
        name: TableName,
        /// Error of the kernel.
        #[source]
        source: io::Error,
    },
}

impl PortFilterError {
    fn from_netfilter(what: &'static str, name: TableName, error: NetfilterError) -> Self {
        let source = netfilter_io_error(error);
        match source.raw_os_error() {
            Some(libc::EPERM | libc::EACCES) => Self::Permission { what, name },
            // ENOENT means that either the interface or this kind of chain does not exist.
            Some(libc::ENOENT | libc::EOPNOTSUPP | libc::EAFNOSUPPORT | libc::EPROTONOSUPPORT)
                if interface_exists(name.interface()) =>
            {
                Self::Unsupported { what, name, source }
            }
            _ => Self::Refused { what, name, source },
        }
    }
}

impl PortFilter {
    /// Creates the table; an older one of this name is replaced in the same transaction, so every packet is filtered by
    /// one of them. With more than about [`MAX_ELEMENTS_PER_BATCH`](announcer_core::port_filter::MAX_ELEMENTS_PER_BATCH) addresses, the rest is unfiltered for a moment.
    ///
    /// # Errors
    /// [`PortFilterError`]. If the first transaction fails, an older table stays as it was.
    pub fn install(name: TableName, rules: AllowedPorts) -> Result<Self, PortFilterError> {
        Self::install_for(None, name, rules)
    }

    /// Like [`Self::install`]; with a `lifetime`, the filter ends by itself.
    fn install_for(
        lifetime: Option<Duration>,
        name: TableName,
        rules: AllowedPorts,
    ) -> Result<Self, PortFilterError> {
        let into_error = |error| PortFilterError::from_netfilter("install", name.clone(), error);
        let mut batches = port_filter::install(&name, &rules, lifetime);
        let first = batches.next().unwrap_or_default();
        let mut table =
            NftablesTable::create(TableFamily::Netdev, name.clone(), &first).map_err(into_error)?;
        for more in batches {
            table.change(&more).map_err(into_error)?;
        }
        Ok(Self { table, rules })
    }

    /// Returns the allowed ports by address.
    #[must_use]
    pub const fn rules(&self) -> &AllowedPorts {
        &self.rules
    }

    /// Checks that the table is as it was installed. Should be called every few seconds.
    ///
    /// # Errors
    /// [`PortFilterError`] if the kernel does not answer.
    pub fn check(&mut self) -> Result<TableCondition, PortFilterError> {
        let result = self.table.check();
        result.map_err(|error| PortFilterError::from_netfilter("check", self.name().clone(), error))
    }

    /// Removes the table, unless another process has replaced it.
    ///
    /// # Errors
    /// [`PortFilterError`]; it may still be installed.
    pub fn uninstall(mut self) -> Result<(), PortFilterError> {
        let removed = self.table.remove(Batch::default());
        removed
            .map_err(|error| PortFilterError::from_netfilter("remove", self.name().clone(), error))
    }

    /// Returns the name of the table.
    #[must_use]
    pub const fn name(&self) -> &TableName {
        self.table.name()
    }
}

/// Removes the port filters that a previous process of `instance` left behind, except those in `except`. Those of other
/// instances stay. Returns the removed ones.
///
/// # Errors
/// The error of the kernel; some may have been removed.
pub fn uninstall_stale_port_filters(
    instance: &str,
    except: &[TableName],
) -> io::Result<Vec<TableName>> {
    remove_stale_tables(TableFamily::Netdev, TableKind::PortFilter, instance, except)
}

// Port filters of all interfaces: installed before the first address, again when somebody removes them, and removed
// after the last address.

/// All port filters of this process.
#[derive(Debug)]
pub(crate) struct PortFilterManager {
    instance: String,
    installed: BTreeMap<InterfaceName, PortFilter>,
    /// Whether every port filter could be installed with its current rules.
    all_installed: bool,
    /// Whether port filters of a previous process were removed.
    cleaned_up: bool,
    error_logged: bool,
}

impl PortFilterManager {
    pub(crate) const fn new(instance: String) -> Self {
        Self {
            instance,
            installed: BTreeMap::new(),
            all_installed: true,
            cleaned_up: false,
            error_logged: false,
        }
    }

    /// Filters exactly these `vips`, which are installed or about to be. The rules of an address that is not in
    /// `port_rules` any more, because it is about to be removed, stay as they are.
    pub(crate) fn sync<'a>(
        &mut self,
        vips: impl Iterator<Item = (&'a InterfaceName, Vip)>,
        port_rules: &TrafficRules,
    ) {
        let mut wanted: BTreeMap<InterfaceName, AllowedPorts> = BTreeMap::new();
        let nothing_to_filter = port_rules.open_ports.is_empty() && self.installed.is_empty();
        for (link, vip) in vips.filter(|_| !nothing_to_filter) {
            let allowed_ports = match port_rules.open_ports.get(&vip) {
                Some(OpenPorts::All) => None,
                Some(OpenPorts::Only(allowed_ports)) => Some(allowed_ports),
                None => self.installed.get(link).and_then(|it| it.rules().get(&vip.ip())),
            };
            if let Some(allowed_ports) = allowed_ports {
                let rules = wanted.entry(link.clone()).or_default();
                rules.insert(vip.ip(), Arc::clone(allowed_ports));
            }
        }
        self.uninstall_except(&wanted);
        self.all_installed = true;
        for (link, rules) in wanted {
            self.install(link, rules);
        }
        if !std::mem::replace(&mut self.cleaned_up, true) {
            let installed: Vec<_> = self.installed.values().map(|it| it.name().clone()).collect();
            self.uninstall_stale(&installed);
        }
    }

    fn install(&mut self, link: InterfaceName, rules: AllowedPorts) {
        if self.installed.get(&link).is_some_and(|it| *it.rules() == rules)
            || !kernel_features::has(KernelFeature::PortFilter)
        {
            return;
        }
        let name = match TableName::new(TableKind::PortFilter, &self.instance, &link.0) {
            Ok(name) => name,
            Err(error) => return self.install_failed(&error),
        };
        match PortFilter::install(name, rules) {
            Ok(port_filter) => {
                self.error_logged = false;
                self.installed.insert(link, port_filter);
            }
            Err(error) => self.install_failed(&error),
        }
    }

    /// Notes an error, and logs the first of several; failed changes are retried with every change and every second.
    fn install_failed(&mut self, error: &dyn std::error::Error) {
        self.all_installed = false;
        if !std::mem::replace(&mut self.error_logged, true) {
            let cause = error.source().map(ToString::to_string);
            tracing::error!(%error, cause, "failed to install port filter");
        }
    }

    fn uninstall_except(&mut self, wanted: &BTreeMap<InterfaceName, AllowedPorts>) {
        let unused = self.installed.extract_if(.., |link, _| !wanted.contains_key(link));
        unused.for_each(|(_, port_filter)| log_uninstall_error(port_filter.uninstall()));
    }

    /// Checks all port filters. Returns whether all are installed; [`PortFilterManager::sync`] installs missing ones
    /// again.
    pub(crate) fn verify(&mut self) -> bool {
        let count = self.installed.len();
        self.installed
            .retain(|link, port_filter| is_kept("port filter", link, port_filter.check()));
        self.all_installed && self.installed.len() == count
    }

    /// Forgets an interface that is gone; its port filter went with it.
    pub(crate) fn forget_interface(&mut self, link: &InterfaceName) {
        self.installed.remove(link);
    }

    /// Removes all port filters, also those of a previous process. Only those on `restarting` interfaces stay for as long as
    /// the kernel may have addresses there.
    pub(crate) fn uninstall_all(&mut self, restarting: &BTreeSet<InterfaceName>) {
        let mut left = Vec::new();
        for (link, port_filter) in std::mem::take(&mut self.installed) {
            if !restarting.contains(&link) {
                log_uninstall_error(port_filter.uninstall());
                continue;
            }
            left.push(port_filter.name().clone());
            let (name, rules) = (port_filter.name().clone(), port_filter.rules);
            if let Err(error) =
                PortFilter::install_for(Some(Lifetime::FENCE_ENTRY_TIMEOUT), name, rules)
            {
                tracing::warn!(%error, "failed to limit the lifetime of a port filter, it is replaced at next start");
            }
        }
        self.uninstall_stale(&left);
    }

    /// Removes the port filters of a previous process, except those with these names.
    fn uninstall_stale(&self, installed: &[TableName]) {
        if let Err(error) = uninstall_stale_port_filters(&self.instance, installed) {
            tracing::debug!(%error, "failed to remove old port filters");
        }
    }
}

fn log_uninstall_error(result: Result<(), PortFilterError>) {
    if let Err(error) = result {
        tracing::warn!(%error, "failed to remove port filter, it is replaced at next start");
    }
}
