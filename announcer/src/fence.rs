//! The fence of an interface: an nftables table that lets the kernel answer for our addresses only while this process
//! sends hellos.
//!
//! ```text
//!   install -> add addresses, remove addresses, ... -> uninstall
//!                |
//!                +-- ChangeFenceError::Gone: somebody has removed the table; install it again
//! ```
//!
//! Rules and reasons are in [`announcer_core::fence::table`]. Requires nf_tables and
//! CAP_NET_ADMIN. Dropping the value leaves the table installed, which is its purpose. A process that shuts down in
//! order uninstalls it after its addresses are removed.
//!
//! Every call talks to the kernel and may wait for another process's nftables transaction, so it belongs on a thread
//! that may be late. Hellos must not bypass the queue of the interface: `PACKET_QDISC_BYPASS` also bypasses the egress
//! hook.

pub mod manager;

use crate::net::nftables::{
    NetfilterError, NftablesTable, TableCondition, TableContents, address_from_key,
    interface_exists, is_not_found, netfilter_io_error, read_tables, remove_stale_tables,
};
use announcer_core::fence::table::{
    self, ADDRESS_SETS, FAMILIES, HelloMatch, Layout, MAX_ADDRESSES, OPEN_SET,
};
use announcer_core::model::interface::InterfaceName;
use announcer_core::wire::nftables::{Batch, TableFamily, TableKind, TableName};
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::net::IpAddr;
use std::time::Duration;
use types::address::Vip;

/// Addresses that [`Fence::install`] puts into the same transaction as the table.
const MAX_INITIAL_ADDRESSES: usize = 4_000;

/// An installed fence.
#[derive(Debug)]
pub struct Fence {
    table: NftablesTable,
    layout: Layout,
}

/// What opens a fence.
#[derive(Debug, Clone, Copy)]
pub struct Opening {
    /// The hellos of this process.
    pub hello: HelloMatch,
    /// Time for which each of them keeps it open.
    pub timeout: Duration,
    /// Whether it is open for that time before the first one.
    pub begins_open: bool,
}

impl Fence {
    /// Creates the table; an older one of this name is replaced in the same transaction.
    ///
    /// The fence has `addresses` in it for `lifetime`. It starts closed, because a previous process may have left them on the
    /// interface, unless `opening` says otherwise.
    ///
    /// # Errors
    /// [`InstallFenceError`]. The table is never installed in part; after [`InstallFenceError::Refused`] it may be
    /// installed in whole.
    pub fn install(
        name: TableName,
        layout: Layout,
        opening: &Opening,
        addresses: &[IpAddr],
        lifetime: Duration,
    ) -> Result<Self, InstallFenceError> {
        let (first, more) = split_addresses(addresses);
        let Opening { hello, timeout, begins_open } = opening;
        let mut batch = table::install(&name, &layout, hello, *timeout, first, lifetime);
        if *begins_open {
            batch = batch.and(table::hold_open(&name, *timeout));
        }
        Self::create(name, layout, &batch, more, lifetime)
    }

    /// Creates the table with `batch`, and adds `more` addresses.
    fn create(
        name: TableName,
        layout: Layout,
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
        let mut table =
            NftablesTable::create(TableFamily::Netdev, name.clone(), batch).map_err(into_error)?;
        for chunk in more.chunks(MAX_ADDRESSES) {
            table
                .change(&table::add_addresses(&name, &layout, chunk, lifetime))
                .map_err(into_error)?;
        }
        Ok(Self { table, layout })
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
            let result = self.table.change(&table::add_addresses(
                self.name(),
                &self.layout,
                chunk,
                lifetime,
            ));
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
            let result =
                self.table.change(&table::remove_addresses(self.name(), &self.layout, chunk));
            result.map_err(|error| self.error("remove addresses from", error))?;
        }
        Ok(())
    }

    /// Checks that the table is as it was installed. Should be called every few seconds.
    ///
    /// # Errors
    /// [`ChangeFenceError::Refused`] if the kernel does not answer.
    pub fn check(&mut self) -> Result<TableCondition, ChangeFenceError> {
        let result = self.table.check();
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
        let senders = table::remove_sender_tables(self.name(), &self.layout);
        self.table.remove(senders).map_err(|error| self.error("remove", error))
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
    let mut removed = BTreeSet::new();
    for family in FAMILIES {
        removed.extend(remove_stale_tables(family, TableKind::Fence, instance, except)?);
    }
    Ok(removed.into_iter().collect())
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
            _ => Self::Refused { name, source },
        }
    }
}

/// What the fences of a previous process contain.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct PreviousFences {
    /// The VIPs that it left to the kernel, by interface: those behind a fence that is still open.
    pub left_to_kernel: BTreeMap<InterfaceName, BTreeSet<Vip>>,
    /// The addresses behind any of them.
    pub addresses: BTreeSet<(InterfaceName, IpAddr)>,
}

impl PreviousFences {
    /// Reads the fences of `instance`.
    #[must_use]
    pub fn read(instance: &str) -> Self {
        let [vips4, vips6] = ADDRESS_SETS;
        let tables = read_tables(TableKind::Fence, instance, &[OPEN_SET, vips4, vips6]);
        let tables = tables.inspect_err(|error| {
            tracing::debug!(%error, "cannot read the nftables fences of a previous process");
        });
        let mut found = Self::default();
        for TableContents { name, sets } in tables.unwrap_or_default() {
            let Some((open, addresses)) = sets.split_first() else { continue };
            let interface = InterfaceName(name.interface().to_owned());
            let addresses = addresses.iter().flatten().filter_map(|key| address_from_key(key));
            let vips: BTreeSet<Vip> = addresses.filter_map(|ip| Vip::new(ip).ok()).collect();
            found.addresses.extend(vips.iter().map(|vip| (interface.clone(), vip.ip())));
            if !open.is_empty() && !vips.is_empty() {
                found.left_to_kernel.insert(interface, vips);
            }
        }
        found
    }
}

/// Splits off the addresses that do not fit into the transaction that creates a table.
fn split_addresses(addresses: &[IpAddr]) -> (&[IpAddr], &[IpAddr]) {
    addresses.split_at(addresses.len().min(MAX_INITIAL_ADDRESSES))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Maps `errno` for an interface that exists.
    fn error_for(errno: i32) -> InstallFenceError {
        let name = TableName::new(TableKind::Fence, "svc", "lo").unwrap();
        InstallFenceError::from_io(name, io::Error::from_raw_os_error(errno))
    }

    #[test]
    fn errors_of_the_kernel_are_distinguished() {
        assert!(matches!(error_for(libc::EPERM), InstallFenceError::Permission { .. }));
        for errno in [libc::ENOENT, libc::ENOMEM, libc::EBUSY, libc::ENOBUFS] {
            assert!(matches!(error_for(errno), InstallFenceError::Refused { .. }), "{errno}");
        }
    }
}
