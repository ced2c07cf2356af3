//! The nftables tables of this program: installed, verified, read and removed. No other module sends a batch.
//!
//! Every call may wait for a transaction of another program (see `netfilter.rs`). Closing a socket waits, too, until the kernel has
//! freed removed tables.

pub(crate) mod pairs;

use crate::net::netfilter::{NetfilterError, NetfilterSocket};
use announcer_core::model::interface::InterfaceName;
use announcer_core::wire::nftables::queries::{NftResponse, NftResponses, Query, ResponseBody};
use announcer_core::wire::nftables::{
    Batch, RuleCounts, TableFamily, TableKind, TableName, TableNameError,
};
use socket2::{Domain, Socket, Type};
use std::collections::{BTreeMap, BTreeSet};
use std::error::Error;
use std::io;
use std::net::IpAddr;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

/// Limit of the addresses that one transaction renews: each takes up to 100 bytes, and the batch must fit into the socket buffer.
const MAX_RENEWALS_PER_BATCH: usize = 1_000;

/// A table of this program. Dropping the value leaves it in the kernel.
#[derive(Debug)]
pub(crate) struct NftablesTable {
    socket: Arc<NetfilterSocket>,
    family: TableFamily,
    name: TableName,
    /// The kernel's handle of the table as it was installed; it distinguishes it from another table of the same name.
    handle: u64,
    rule_counts: RuleCounts,
    /// As [`Self::read_counter_increases`] has read them last.
    counters: BTreeMap<String, u64>,
}

/// Result of a check.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum TableCondition {
    /// The table is as it was installed.
    Intact,
    /// Chains or rules are missing: somebody has flushed the table, or the interface was created again on a kernel
    /// older than Linux 6.16. Install it again.
    Damaged,
    /// The table does not exist any more. Install it again.
    Gone,
    /// Another table has its name, such as that of a saved ruleset, which may be of a previous process. Install it again.
    Replaced,
}

impl NftablesTable {
    /// Installs a table, as [`Self::install`] does, on a socket of its own in the network namespace of this thread.
    pub(crate) fn create(
        family: TableFamily,
        name: TableName,
        batches: impl IntoIterator<Item = Batch>,
    ) -> Result<Self, NetfilterError> {
        let mut table = Self::new(Arc::new(NetfilterSocket::open()?), family, name);
        table.install(batches)?;
        Ok(table)
    }

    const fn new(socket: Arc<NetfilterSocket>, family: TableFamily, name: TableName) -> Self {
        Self {
            socket,
            family,
            name,
            handle: 0,
            rule_counts: RuleCounts::new(),
            counters: BTreeMap::new(),
        }
    }

    pub(crate) const fn name(&self) -> &TableName {
        &self.name
    }

    pub(crate) const fn family(&self) -> TableFamily {
        self.family
    }

    /// Applies `batches`, each in one transaction, up to the first error. The first replaces the table, and has the rules that
    /// [`Self::check`] looks for.
    pub(crate) fn install(
        &mut self,
        batches: impl IntoIterator<Item = Batch>,
    ) -> Result<(), NetfilterError> {
        let mut batches = batches.into_iter();
        let first = batches.next().unwrap_or_default();
        self.change(&first)?;
        let Some(ResponseBody::Table { handle, .. }) =
            self.query(Query::Table(self.name.table()))?.pop()
        else {
            return Err(NetfilterError::UnexpectedResponse);
        };
        (self.handle, self.rule_counts) = (handle, first.rule_counts());
        batches.try_for_each(|batch| self.change(&batch))
    }

    /// Applies all of `batch`, or nothing. After an error other than [`NetfilterError::Rejected`] it may have been applied.
    pub(crate) fn change(&self, batch: &Batch) -> Result<(), NetfilterError> {
        send_batch(&self.socket, batch, Batch::encode)
    }

    /// Checks that the table, and those of its name that the same batch created in other families, are as they were installed.
    pub(crate) fn check(&self) -> Result<TableCondition, NetfilterError> {
        let table = self.name.table();
        match default_if_not_found(self.query(Query::Table(table)))?.pop() {
            None => return Ok(TableCondition::Gone),
            Some(ResponseBody::Table { handle, .. }) if handle == self.handle => {}
            Some(_) => return Ok(TableCondition::Replaced),
        }
        for ((family, chain), &rules) in &self.rule_counts {
            let seen =
                default_if_not_found(query(&self.socket, *family, Query::Chain(table, chain)))?;
            if seen != [ResponseBody::Chain { rules }] {
                return Ok(TableCondition::Damaged);
            }
        }
        Ok(TableCondition::Intact)
    }

    /// Returns false if the table has to be installed again, and logs that. `purpose` names it in the log.
    pub(crate) fn verify(&self, purpose: &str) -> bool {
        let interface = self.name.interface();
        match self.check() {
            Ok(TableCondition::Intact) => true,
            Ok(TableCondition::Damaged | TableCondition::Gone | TableCondition::Replaced) => {
                tracing::warn!(%interface, table = purpose, "nftables table was removed by another program, reinstalling it");
                false
            }
            Err(error) => {
                tracing::warn!(%interface, table = purpose, %error, "failed to check nftables table");
                true
            }
        }
    }

    /// Returns the number of packets of each counter; nothing if the table is gone.
    pub(crate) fn read_counters(&self) -> Result<BTreeMap<String, u64>, NetfilterError> {
        let objects = self.query(Query::Counters(self.name.table()))?;
        let counters = objects.into_iter().filter_map(|object| match object {
            ResponseBody::Counter { name, packets } => Some((name, packets)),
            _ => None,
        });
        Ok(counters.collect())
    }

    /// Returns by how much each counter has grown since the last call.
    pub(crate) fn read_counter_increases(
        &mut self,
    ) -> Result<BTreeMap<String, u64>, NetfilterError> {
        let latest = self.read_counters()?;
        let before = std::mem::replace(&mut self.counters, latest);
        let increases = self.counters.iter().map(|(name, packets)| {
            (name.clone(), packets.saturating_sub(before.get(name).copied().unwrap_or(0)))
        });
        Ok(increases.collect())
    }

    /// Returns whether `set` has any element.
    pub(crate) fn has_elements(&self, set: &str) -> Result<bool, NetfilterError> {
        Ok(!self.read_set_keys(set)?.is_empty())
    }

    /// Returns the elements of a set of addresses.
    pub(crate) fn read_set_addresses(&self, set: &str) -> Result<Vec<IpAddr>, NetfilterError> {
        Ok(self.read_set_keys(set)?.iter().filter_map(|key| parse_address(key)).collect())
    }

    /// Returns the elements of a set of addresses with counters, each with its number of packets.
    pub(crate) fn read_set_counters(
        &self,
        set: &str,
    ) -> Result<Vec<(IpAddr, u64)>, NetfilterError> {
        let mut counters = Vec::new();
        for part in self.query(Query::Elements(self.name.table(), set))? {
            if let ResponseBody::Elements { keys, packets, .. } = part {
                counters.extend(keys.iter().filter_map(|key| parse_address(key)).zip(packets));
            }
        }
        Ok(counters)
    }

    /// The same; `None` if there is no such set.
    pub(crate) fn read_set_addresses_if_present(
        &self,
        set: &str,
    ) -> Result<Option<Vec<IpAddr>>, NetfilterError> {
        default_if_not_found(self.read_set_addresses(set).map(Some))
    }

    /// Lets the addresses that `set` has now last for `lifetime`, if they expire `within` that time.
    pub(crate) fn renew_set_if_expiring(
        &self,
        set: &str,
        within: Duration,
        lifetime: Duration,
    ) -> Result<(), NetfilterError> {
        // It is zero if the set is empty, or does not expire.
        let remaining = self.read_set_expiry(set)?;
        if remaining.is_zero() || remaining >= within {
            return Ok(());
        }
        for chunk in self.read_set_addresses(set)?.chunks(MAX_RENEWALS_PER_BATCH) {
            let batch = Batch::new(self.family, self.name.table());
            self.change(&batch.renew_addresses(set, chunk, lifetime))?;
        }
        Ok(())
    }

    /// Returns the time until the last element of `set` expires.
    pub(crate) fn read_set_expiry(&self, set: &str) -> Result<Duration, NetfilterError> {
        let parts = self.query(Query::Elements(self.name.table(), set))?;
        let times = parts.into_iter().filter_map(|part| match part {
            ResponseBody::Elements { expire_in, .. } => Some(expire_in),
            _ => None,
        });
        Ok(times.max().unwrap_or_default())
    }

    fn read_set_keys(&self, set: &str) -> Result<Vec<Vec<u8>>, NetfilterError> {
        let parts = self.query(Query::Elements(self.name.table(), set))?;
        let keys = parts.into_iter().flat_map(|part| match part {
            ResponseBody::Elements { keys, .. } => keys,
            _ => Vec::new(),
        });
        Ok(keys.collect())
    }

    /// Removes the table and applies `also`, unless the table is gone or another process has replaced it.
    pub(crate) fn remove(&self, also: Batch) -> Result<(), NetfilterError> {
        let delete = Batch::new(self.family, self.name.table()).delete_table_by_handle(self.handle);
        default_if_not_found(self.change(&delete.and(also)))
    }

    /// Removes the table of this name, also if another process installed it.
    pub(crate) fn remove_by_name(&self) -> Result<(), NetfilterError> {
        self.change(&Batch::new(self.family, self.name.table()).delete_table_if_present())
    }

    fn query(&self, request: Query) -> Result<Vec<ResponseBody>, NetfilterError> {
        query(&self.socket, self.family, request)
    }
}

/// The tables of one kind that belong to an instance of this program, whichever process has installed them.
#[derive(Debug)]
pub(crate) struct InstanceTables {
    kind: TableKind,
    instance: String,
    /// Shared by the tables of [`Self::table`] and [`Self::find`]. It stays open, so that dropping one of them waits for nothing.
    socket: Option<Arc<NetfilterSocket>>,
    error_logged: bool,
}

impl InstanceTables {
    pub(crate) const fn new(kind: TableKind, instance: String) -> Self {
        Self { kind, instance, socket: None, error_logged: false }
    }

    /// Returns the name of the table on `interface`.
    pub(crate) fn name(&self, interface: &str) -> Result<TableName, TableNameError> {
        TableName::new(self.kind, &self.instance, interface)
    }

    /// Returns the table on `interface`, which need not exist yet.
    pub(crate) fn table(
        &mut self,
        family: TableFamily,
        interface: &str,
    ) -> io::Result<NftablesTable> {
        let name = self.name(interface).map_err(io::Error::other)?;
        Ok(NftablesTable::new(self.socket()?, family, name))
    }

    /// Returns the tables of `family` that the kernel has.
    pub(crate) fn find(
        &mut self,
        family: TableFamily,
    ) -> Result<Vec<NftablesTable>, NetfilterError> {
        find_tables(&self.socket()?, family, self.kind, &self.instance)
    }

    /// Calls `install` with the name of the table on `interface`. Passes the first of several errors in a row to `log`, with its cause.
    pub(crate) fn install<T, E: Error>(
        &mut self,
        interface: &str,
        install: impl FnOnce(TableName) -> Result<T, E>,
        log: impl FnOnce(&dyn Error, Option<String>),
    ) -> Option<T> {
        let result = self.name(interface).map(install);
        let error: &dyn Error = match result {
            Ok(Ok(installed)) => {
                self.error_logged = false;
                return Some(installed);
            }
            Ok(Err(ref error)) => error,
            Err(ref error) => error,
        };
        if !std::mem::replace(&mut self.error_logged, true) {
            log(error, error.source().map(ToString::to_string));
        }
        None
    }

    /// Removes the tables of previous processes: all but those on the interfaces `in_use`.
    pub(crate) fn remove_stale<'a>(&self, in_use: impl IntoIterator<Item = &'a InterfaceName>) {
        let in_use: Vec<_> =
            in_use.into_iter().flat_map(|interface| self.name(&interface.0)).collect();
        if let Err(error) = remove_stale_tables(self.kind, &self.instance, &in_use) {
            tracing::debug!(kind = ?self.kind, %error, "failed to remove nftables tables of a previous process");
        }
    }

    fn socket(&mut self) -> io::Result<Arc<NetfilterSocket>> {
        let socket =
            self.socket.take().map_or_else(|| NetfilterSocket::open().map(Arc::new), Ok)?;
        Ok(Arc::clone(self.socket.insert(socket)))
    }
}

/// Removes the tables of `kind` that processes of `instance` have installed, except those in `except`. Those of other instances
/// stay. Returns the removed ones.
///
/// # Errors
/// The error of the kernel; some may have been removed.
pub fn remove_stale_tables(
    kind: TableKind,
    instance: &str,
    except: &[TableName],
) -> io::Result<Vec<TableName>> {
    let socket = Arc::new(NetfilterSocket::open()?);
    let mut removed = BTreeSet::new();
    for family in kind.families() {
        let found = find_tables(&socket, *family, kind, instance)?;
        for table in found.into_iter().filter(|table| !except.contains(&table.name)) {
            table.remove(Batch::default())?;
            removed.insert(table.name);
        }
    }
    Ok(removed.into_iter().collect())
}

/// Returns the names of all instances that have a table of `kind` in `family`.
pub(crate) fn list_instances(kind: TableKind, family: TableFamily) -> io::Result<BTreeSet<String>> {
    let mut instances = BTreeSet::new();
    for table in query(&NetfilterSocket::open()?, family, Query::Tables)? {
        if let ResponseBody::Table { name, .. } = table
            && let Some(instance) = TableName::instance_of(kind, &name)
        {
            instances.insert(instance.to_owned());
        }
    }
    Ok(instances)
}

fn find_tables(
    socket: &Arc<NetfilterSocket>,
    family: TableFamily,
    kind: TableKind,
    instance: &str,
) -> Result<Vec<NftablesTable>, NetfilterError> {
    let tables = query(socket, family, Query::Tables)?.into_iter().filter_map(|table| {
        let ResponseBody::Table { name, handle } = table else { return None };
        let name = TableName::parse(kind, instance, &name)?;
        Some(NftablesTable { handle, ..NftablesTable::new(Arc::clone(socket), family, name) })
    });
    Ok(tables.collect())
}

/// Removes a table of another program, if there is one.
pub(crate) fn remove_table(family: TableFamily, name: &str) -> io::Result<()> {
    let batch = Batch::new(family, name).delete_table_if_present();
    Ok(send_batch(&NetfilterSocket::open()?, &batch, Batch::encode)?)
}

/// Asks whether the kernel would accept `batch`, and changes nothing.
pub(crate) fn check_batch(batch: &Batch) -> io::Result<()> {
    Ok(send_batch(&NetfilterSocket::open()?, batch, Batch::encode_without_commit)?)
}

fn send_batch(
    socket: &NetfilterSocket,
    batch: &Batch,
    encode: fn(&Batch, u32) -> Vec<u8>,
) -> Result<(), NetfilterError> {
    if batch.is_empty() {
        return Ok(());
    }
    // The requests, BATCH_BEGIN and BATCH_END.
    let first = socket.reserve_sequences(batch.last_sequence(0).wrapping_add(2));
    let last = batch.last_sequence(first);
    let mut rejection = None;
    exchange(socket, &encode(batch, first), first, last, |response| {
        let place = response.sequence.wrapping_sub(first);
        if let ResponseBody::Error { errno } = response.body {
            rejection.get_or_insert(rejected(place, errno));
        }
        // An error of the batch as a whole comes alone, or before all others.
        response.sequence == last || place == 0
    })?;
    rejection.map_or(Ok(()), Err)
}

/// Returns the response to `request`, or all entries of a dump.
fn query(
    socket: &NetfilterSocket,
    family: TableFamily,
    request: Query,
) -> Result<Vec<ResponseBody>, NetfilterError> {
    let sequence = socket.reserve_sequences(1);
    let (mut entries, mut rejection) = (Vec::new(), None);
    exchange(socket, &request.encode(family, sequence), sequence, sequence, |response| {
        match response.body {
            ResponseBody::Error { errno } => {
                rejection = Some(rejected(0, errno));
                true
            }
            ResponseBody::End => true,
            entry => {
                entries.push(entry);
                !request.is_dump()
            }
        }
    })?;
    rejection.map_or(Ok(entries), Err)
}

/// Sends `datagram`, and passes the responses to the requests `first` to `last` to `is_complete`, until that returns true.
fn exchange(
    socket: &NetfilterSocket,
    datagram: &[u8],
    first: u32,
    last: u32,
    mut is_complete: impl FnMut(NftResponse) -> bool,
) -> Result<(), NetfilterError> {
    socket.exchange(datagram, |received| {
        for response in NftResponses::new(received) {
            let response = response?;
            // Ignore late responses to an earlier request that failed.
            let is_ours = response.sequence.wrapping_sub(first) <= last.wrapping_sub(first);
            if is_ours && is_complete(response) {
                return Ok(true);
            }
        }
        Ok(false)
    })
}

fn parse_address(key: &[u8]) -> Option<IpAddr> {
    let ipv4 = <[u8; 4]>::try_from(key).map(IpAddr::from);
    ipv4.or_else(|_| <[u8; 16]>::try_from(key).map(IpAddr::from)).ok()
}

fn rejected(place: u32, errno: i32) -> NetfilterError {
    NetfilterError::Rejected { place, source: io::Error::from_raw_os_error(errno) }
}

/// Takes it for an empty result if the object of a request does not exist.
fn default_if_not_found<T: Default>(
    result: Result<T, NetfilterError>,
) -> Result<T, NetfilterError> {
    match result {
        Err(NetfilterError::Rejected { source, .. })
            if source.kind() == io::ErrorKind::NotFound =>
        {
            Ok(T::default())
        }
        result => result,
    }
}

/// Returns whether this network namespace has `interface`; true if that cannot be determined.
pub(crate) fn interface_exists(interface: &str) -> bool {
    let probe = Socket::new(Domain::IPV4, Type::DGRAM, None)
        .and_then(|socket| socket.bind_device(Some(interface.as_bytes())));
    probe.err().and_then(|error| error.raw_os_error()) != Some(libc::ENODEV)
}

/// Returns whether `interface` is a bridge, whose packets pass other hooks.
pub(crate) fn is_bridge(interface: &str) -> bool {
    Path::new("/sys/class/net").join(interface).join("bridge").exists()
}
