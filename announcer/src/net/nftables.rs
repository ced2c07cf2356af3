//! Netlink socket for netfilter (netlink(7), NETLINK_NETFILTER): sends one request or batch at a time and reads its
//! response.
//!
//! The kernel processes a request while it is sent, so the response is there when sending returns. Sending blocks while
//! another process's transaction is running; so this must not be used on a thread that must not be late.

use announcer_core::model::interface::InterfaceName;
use announcer_core::wire::conntrack::DecodeConntrackError;
use announcer_core::wire::nftables::queries::{
    DecodeNftError, NftResponse, NftResponses, ResponseBody, dump_counters_request,
    dump_elements_request, dump_tables_request, get_chain_request, get_table_request,
};
use announcer_core::wire::nftables::{Batch, RuleCounts, TableFamily, TableKind, TableName};
use socket2::{Domain, Protocol, Socket, Type};
use std::collections::BTreeMap;
use std::error::Error;
use std::io::{self, Read};
use std::net::IpAddr;
use std::time::Duration;

/// Timeout for a response.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(2);
/// Receive buffer, larger than any response. Only an error message, which quotes the request, can be longer; cutting it
/// off does no harm.
const RECEIVE_BUFFER_LEN: usize = 32 << 10;
/// Datagrams that are read before a response has to be complete: errors of single requests, parts of a dump.
const MAX_DATAGRAMS: usize = 4_096;
/// The default limit of most kernels (`net.core.wmem_max`).
const SEND_BUFFER: usize = 208 << 10;

/// A socket for nftables and conntrack of this network namespace.
#[derive(Debug)]
pub(crate) struct NetfilterSocket {
    socket: Socket,
    sequence: u32,
}

/// Error of a request.
#[derive(Debug, thiserror::Error)]
pub(crate) enum NetfilterError {
    /// The kernel rejected a request; nothing of its batch was applied.
    #[error("the kernel rejected request {place}")]
    Rejected {
        /// Number of the request in its batch, from 1; 0 is the batch itself.
        place: u32,
        /// Error of the kernel.
        #[source]
        source: io::Error,
    },
    /// The socket failed or timed out.
    #[error("the netlink socket for nftables and conntrack failed")]
    Socket(#[from] io::Error),
    /// The response cannot be decoded.
    #[error("cannot decode the kernel's response")]
    Decode(#[from] DecodeNftError),
    /// A conntrack message cannot be decoded.
    #[error("cannot decode a conntrack message, old connections to new VIPs are kept")]
    DecodeConnection(#[from] DecodeConntrackError),
    /// The response has another type than expected.
    #[error("unexpected response from the kernel")]
    UnexpectedResponse,
}

impl NetfilterSocket {
    /// Opens a socket in the network namespace of this thread.
    ///
    /// # Errors
    /// The error of the kernel; EPROTONOSUPPORT if it has no netfilter.
    pub(crate) fn open() -> io::Result<Self> {
        let family = Domain::from(libc::AF_NETLINK);
        let protocol = Protocol::from(libc::NETLINK_NETFILTER);
        let socket = Socket::new(family, Type::RAW, Some(protocol))?;
        socket.set_read_timeout(Some(RESPONSE_TIMEOUT))?;
        socket.set_send_buffer_size(SEND_BUFFER)?;
        Ok(Self { socket, sequence: 0 })
    }

    /// Applies all of `batch`, or nothing.
    ///
    /// # Errors
    /// [`NetfilterError`]; after [`NetfilterError::Socket`] and [`NetfilterError::Decode`] the batch may have been applied.
    pub(crate) fn commit(&mut self, batch: &Batch) -> Result<(), NetfilterError> {
        self.send_batch(batch, Batch::encode)
    }

    /// Asks whether the kernel would accept `batch`, and changes nothing.
    ///
    /// # Errors
    /// [`NetfilterError`].
    pub(crate) fn check(&mut self, batch: &Batch) -> Result<(), NetfilterError> {
        self.send_batch(batch, Batch::encode_check)
    }

    fn send_batch(
        &mut self,
        batch: &Batch,
        encode: fn(&Batch, u32) -> Vec<u8>,
    ) -> Result<(), NetfilterError> {
        if batch.is_empty() {
            return Ok(());
        }
        let first = self.sequence.wrapping_add(1);
        let last = batch.last_sequence(first);
        self.sequence = last.wrapping_add(1);
        self.send(&encode(batch, first))?;
        let mut rejection = None;
        self.receive_responses(first, last, |response| {
            let place = response.sequence.wrapping_sub(first);
            if let ResponseBody::Error { errno } = response.body {
                let source = io::Error::from_raw_os_error(errno);
                rejection.get_or_insert(NetfilterError::Rejected { place, source });
            }
            // An error of the batch as a whole comes alone, or before all others.
            response.sequence == last || place == 0
        })?;
        rejection.map_or(Ok(()), Err)
    }

    /// Sends the request that `build_request` builds for a sequence number, and returns its response.
    ///
    /// # Errors
    /// [`NetfilterError`].
    fn request(
        &mut self,
        build_request: impl FnOnce(u32) -> Vec<u8>,
    ) -> Result<ResponseBody, NetfilterError> {
        self.receive_list(build_request, |_| true)?.pop().ok_or(NetfilterError::UnexpectedResponse)
    }

    /// Sends the dump request that `build_request` builds for a sequence number, and returns all entries.
    ///
    /// # Errors
    /// [`NetfilterError`].
    fn dump(
        &mut self,
        build_request: impl FnOnce(u32) -> Vec<u8>,
    ) -> Result<Vec<ResponseBody>, NetfilterError> {
        let mut entries = self.receive_list(build_request, |body| *body == ResponseBody::End)?;
        entries.pop();
        Ok(entries)
    }

    /// Returns the keys of all elements of a set.
    ///
    /// # Errors
    /// [`NetfilterError`].
    pub(crate) fn elements(
        &mut self,
        family: TableFamily,
        table: &TableName,
        set: &str,
    ) -> Result<SetKeys, NetfilterError> {
        let parts =
            self.dump(|sequence| dump_elements_request(family, table.table(), set, sequence))?;
        let keys = parts.into_iter().filter_map(|part| match part {
            ResponseBody::Elements { keys } => Some(keys),
            _ => None,
        });
        Ok(keys.flatten().collect())
    }

    /// Returns the names of the tables that processes of `instance` created for `purpose`.
    ///
    /// # Errors
    /// [`NetfilterError`].
    pub(crate) fn tables(
        &mut self,
        family: TableFamily,
        purpose: TableKind,
        instance: &str,
    ) -> Result<Vec<TableName>, NetfilterError> {
        let tables = self.dump(|sequence| dump_tables_request(family, sequence))?;
        let names = tables.into_iter().filter_map(|table| match table {
            ResponseBody::Table { name, .. } => TableName::parse(purpose, instance, &name),
            _ => None,
        });
        Ok(names.collect())
    }

    /// Returns the number of packets of each counter of a table; nothing if there is no such table.
    ///
    /// # Errors
    /// [`NetfilterError`].
    pub(crate) fn counters(
        &mut self,
        family: TableFamily,
        table: &TableName,
    ) -> Result<BTreeMap<String, u64>, NetfilterError> {
        let objects =
            self.dump(|sequence| dump_counters_request(family, table.table(), sequence))?;
        let counters = objects.into_iter().filter_map(|object| match object {
            ResponseBody::Counter { name, packets } => Some((name, packets)),
            _ => None,
        });
        Ok(counters.collect())
    }

    /// Reads responses up to and including the one that `last` accepts.
    fn receive_list(
        &mut self,
        build_request: impl FnOnce(u32) -> Vec<u8>,
        last: impl Fn(&ResponseBody) -> bool,
    ) -> Result<Vec<ResponseBody>, NetfilterError> {
        self.sequence = self.sequence.wrapping_add(1);
        let sequence = self.sequence;
        self.send(&build_request(sequence))?;
        let (mut entries, mut rejection) = (Vec::new(), None);
        self.receive_responses(sequence, sequence, |response| {
            if let ResponseBody::Error { errno } = response.body {
                rejection = Some(io::Error::from_raw_os_error(errno));
                return true;
            }
            let is_complete = last(&response.body);
            entries.push(response.body);
            is_complete
        })?;
        match rejection {
            Some(source) => Err(NetfilterError::Rejected { place: 0, source }),
            None => Ok(entries),
        }
    }

    /// Reserves `count` sequence numbers, and returns the first.
    pub(crate) const fn reserve_sequences(&mut self, count: u32) -> u32 {
        let first = self.sequence.wrapping_add(1);
        self.sequence = self.sequence.wrapping_add(count);
        first
    }

    /// Sends `request` and passes each received datagram to `is_complete`, until that returns true.
    ///
    /// # Errors
    /// [`NetfilterError`].
    pub(crate) fn exchange(
        &mut self,
        request: &[u8],
        is_complete: impl FnMut(&[u8]) -> Result<bool, NetfilterError>,
    ) -> Result<(), NetfilterError> {
        self.send(request)?;
        self.receive_datagrams(is_complete)
    }

    fn send(&self, datagram: &[u8]) -> Result<(), NetfilterError> {
        // A datagram is sent whole or not at all, so the returned length is not needed.
        self.socket.send(datagram)?;
        Ok(())
    }

    /// Passes the responses to the requests `first` to `last` to `is_complete`, until that returns true.
    fn receive_responses(
        &self,
        first: u32,
        last: u32,
        mut is_complete: impl FnMut(NftResponse) -> bool,
    ) -> Result<(), NetfilterError> {
        self.receive_datagrams(|datagram| {
            for response in NftResponses::new(datagram) {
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

    /// Passes each received datagram to `is_complete`, until that returns true.
    fn receive_datagrams(
        &self,
        mut is_complete: impl FnMut(&[u8]) -> Result<bool, NetfilterError>,
    ) -> Result<(), NetfilterError> {
        let mut buffer = vec![0; RECEIVE_BUFFER_LEN];
        for _ in 0..MAX_DATAGRAMS {
            let length = match (&self.socket).read(&mut buffer) {
                Ok(length) => length,
                Err(error) if error.kind() == io::ErrorKind::Interrupted => continue,
                Err(error) => return Err(error.into()),
            };
            if is_complete(buffer.get(..length).unwrap_or_default())? {
                return Ok(());
            }
        }
        Err(NetfilterError::UnexpectedResponse)
    }
}

// An nftables table of this program: created, checked and removed.
//
// Dropping the value leaves the table installed.

/// A table that was created.
#[derive(Debug)]
pub(crate) struct NftablesTable {
    socket: NetfilterSocket,
    family: TableFamily,
    name: TableName,
    /// The kernel's handle of the table; it distinguishes it from another table of the same name.
    handle: u64,
    rule_counts: RuleCounts,
}

/// Result of a check.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum TableCondition {
    /// The table is as it was created.
    Intact,
    /// Chains or rules are missing: somebody has flushed the table, or the interface was created again on a kernel
    /// older than Linux 6.16. Create it again.
    Damaged,
    /// The table does not exist any more. Create it again.
    Gone,
    /// Another table has its name, such as that of a saved ruleset, which may be of a previous process. Create it again.
    Replaced,
}

impl NftablesTable {
    /// Creates the table `name` by applying `batch`.
    ///
    /// # Errors
    /// The error of the kernel.
    pub(crate) fn create(
        family: TableFamily,
        name: TableName,
        batch: &Batch,
    ) -> Result<Self, NetfilterError> {
        let socket = NetfilterSocket::open()?;
        let mut table = Self { socket, family, name, handle: 0, rule_counts: RuleCounts::new() };
        table.replace(batch)?;
        Ok(table)
    }

    /// Creates the table anew by applying `batch`. The socket stays open: closing it waits until the kernel has freed the old one.
    ///
    /// # Errors
    /// The error of the kernel.
    pub(crate) fn replace(&mut self, batch: &Batch) -> Result<(), NetfilterError> {
        self.socket.commit(batch)?;
        let (family, table) = (self.family, self.name.table());
        let ResponseBody::Table { handle, .. } =
            self.socket.request(|sequence| get_table_request(family, table, sequence))?
        else {
            return Err(NetfilterError::UnexpectedResponse);
        };
        (self.handle, self.rule_counts) = (handle, batch.rule_counts());
        Ok(())
    }

    /// Applies `batch`, which changes the table.
    ///
    /// # Errors
    /// The error of the kernel.
    pub(crate) fn change(&mut self, batch: &Batch) -> Result<(), NetfilterError> {
        self.socket.commit(batch)
    }

    /// Checks that the table, and those of its name that the same batch created in other families, are as they were created.
    ///
    /// # Errors
    /// The error of the kernel.
    pub(crate) fn check(&mut self) -> Result<TableCondition, NetfilterError> {
        let (family, name) = (self.family, self.name.clone());
        match self.query(|sequence| get_table_request(family, name.table(), sequence))? {
            None => return Ok(TableCondition::Gone),
            Some(ResponseBody::Table { handle, .. }) if handle == self.handle => {}
            Some(_) => return Ok(TableCondition::Replaced),
        }
        for ((family, chain), rules) in self.rule_counts.clone() {
            let seen =
                self.query(|sequence| get_chain_request(family, name.table(), &chain, sequence))?;
            if seen != Some(ResponseBody::Chain { rules }) {
                return Ok(TableCondition::Damaged);
            }
        }
        Ok(TableCondition::Intact)
    }

    /// Returns the number of packets of each counter.
    ///
    /// # Errors
    /// The error of the kernel.
    pub(crate) fn counters(&mut self) -> Result<BTreeMap<String, u64>, NetfilterError> {
        self.socket.counters(self.family, &self.name)
    }

    /// Returns whether `set` has any element.
    ///
    /// # Errors
    /// The error of the kernel.
    pub(crate) fn has_elements(&mut self, set: &str) -> Result<bool, NetfilterError> {
        Ok(!self.socket.elements(TableFamily::Netdev, &self.name, set)?.is_empty())
    }

    /// Removes the table and applies `also`, unless another process has replaced the table.
    ///
    /// # Errors
    /// The error of the kernel; the table may still exist.
    pub(crate) fn remove(&mut self, also: Batch) -> Result<(), NetfilterError> {
        match self
            .socket
            .commit(&Batch::new(self.family).delete_table_by_handle(self.handle).and(also))
        {
            Err(error) if !is_missing(&error) => Err(error),
            _ => Ok(()),
        }
    }

    /// Returns the name of the table.
    pub(crate) const fn name(&self) -> &TableName {
        &self.name
    }

    /// Returns the response to `build_request`, or `None` if the object does not exist.
    fn query(
        &mut self,
        build_request: impl FnOnce(u32) -> Vec<u8>,
    ) -> Result<Option<ResponseBody>, NetfilterError> {
        match self.socket.request(build_request) {
            Ok(said) => Ok(Some(said)),
            Err(error) if is_missing(&error) => Ok(None),
            Err(error) => Err(error),
        }
    }
}

/// Removes the tables that a previous process of `instance` created for `purpose`, except those in `except`. Those of
/// other instances stay. Returns the removed ones.
///
/// # Errors
/// The error of the kernel; some may have been removed.
pub(crate) fn remove_stale_tables(
    family: TableFamily,
    purpose: TableKind,
    instance: &str,
    except: &[TableName],
) -> io::Result<Vec<TableName>> {
    let mut socket = NetfilterSocket::open()?;
    let tables = socket
        .dump(|sequence| dump_tables_request(family, sequence))
        .map_err(netfilter_io_error)?;
    let mut removed = Vec::new();
    for table in tables {
        let ResponseBody::Table { name, handle } = table else { continue };
        let Some(name) = TableName::parse(purpose, instance, &name) else { continue };
        if except.contains(&name) {
            continue;
        }
        match socket.commit(&Batch::new(family).delete_table_by_handle(handle)) {
            Err(error) if !is_missing(&error) => return Err(netfilter_io_error(error)),
            _ => removed.push(name),
        }
    }
    Ok(removed)
}

/// Contents of a table.
pub(crate) struct TableContents {
    /// Name of the table.
    pub(crate) name: TableName,
    /// Keys of the elements of each set.
    pub(crate) sets: Vec<SetKeys>,
}

/// Keys of the elements of a set.
pub(crate) type SetKeys = Vec<Vec<u8>>;

/// Parses the key of an element of a set of addresses.
pub(crate) fn address_from_key(key: &[u8]) -> Option<IpAddr> {
    let ipv4 = <[u8; 4]>::try_from(key).map(IpAddr::from);
    ipv4.or_else(|_| <[u8; 16]>::try_from(key).map(IpAddr::from)).ok()
}

/// Returns the tables that processes of `instance` created for `purpose`, each with the elements of `sets`.
///
/// # Errors
/// The error of the kernel.
pub(crate) fn read_tables(
    purpose: TableKind,
    instance: &str,
    sets: &[&str],
) -> Result<Vec<TableContents>, NetfilterError> {
    let mut socket = NetfilterSocket::open()?;
    let names = socket.tables(TableFamily::Netdev, purpose, instance)?;
    let mut tables = Vec::new();
    for name in names {
        let elements: Result<_, _> =
            sets.iter().map(|set| socket.elements(TableFamily::Netdev, &name, set)).collect();
        tables.push(TableContents { sets: elements?, name });
    }
    Ok(tables)
}

/// Converts to the kernel's error, if it is one.
pub(crate) fn netfilter_io_error(error: NetfilterError) -> io::Error {
    match error {
        NetfilterError::Rejected { source, .. } | NetfilterError::Socket(source) => source,
        other => io::Error::other(other),
    }
}

/// Returns whether the object of the request does not exist.
fn is_missing(error: &NetfilterError) -> bool {
    matches!(error, NetfilterError::Rejected { source, .. } if is_not_found(source))
}

pub(crate) fn is_not_found(error: &io::Error) -> bool {
    error.raw_os_error() == Some(libc::ENOENT)
}

/// Returns whether this network namespace has an interface `link`; true if that cannot be determined.
pub(crate) fn interface_exists(link: &str) -> bool {
    let probe = Socket::new(Domain::IPV4, Type::DGRAM, None)
        .and_then(|socket| socket.bind_device(Some(link.as_bytes())));
    probe.err().and_then(|error| error.raw_os_error()) != Some(libc::ENODEV)
}

/// Returns whether a table on `link` is kept, given the result of its check. `table_kind` is for the log.
pub(crate) fn is_kept(
    table_kind: &str,
    link: &InterfaceName,
    result: Result<TableCondition, impl Error>,
) -> bool {
    match result {
        Ok(TableCondition::Intact) => true,
        Ok(TableCondition::Damaged | TableCondition::Gone | TableCondition::Replaced) => {
            tracing::warn!(
                interface = %link, table = table_kind,
                "nftables table was removed by another program, reinstalling it"
            );
            false
        }
        Err(error) => {
            tracing::warn!(interface = %link, table = table_kind, %error, "failed to check nftables table");
            true
        }
    }
}
