//! Keeps the tables of [`protocols::nftables::redirect`] installed.

use crate::net::conntrack::flush_udp_flows;
use crate::net::nftables::{NetfilterSocket, netfilter_io_error};
use protocols::nftables::redirect::{self, Redirect};
use protocols::nftables::{TableKind, TableName, TableNameError};
use std::collections::BTreeSet;
use std::io;
use types::address::Family;

/// The tables of both families. The kernel removes them when this is dropped.
#[derive(Debug)]
pub(super) struct RedirectTables {
    name: TableName,
    /// The owner of the tables.
    socket: Option<NetfilterSocket>,
    installed: BTreeSet<Redirect>,
    /// Families that have a table.
    families: BTreeSet<Family>,
}

impl RedirectTables {
    pub(super) fn new(instance: &str) -> Result<Self, TableNameError> {
        let name = TableName::new(TableKind::Redirect, instance, "all")?;
        Ok(Self { name, socket: None, installed: BTreeSet::new(), families: BTreeSet::new() })
    }

    /// Installs the `wanted` redirects. A table stays without rules: established connections are translated only while a chain
    /// for NAT exists.
    pub(super) fn sync(&mut self, wanted: BTreeSet<Redirect>) -> io::Result<()> {
        if wanted == self.installed {
            return Ok(());
        }
        let socket = self.socket.take().map_or_else(NetfilterSocket::open, Ok)?;
        let socket = self.socket.insert(socket);
        self.families.extend(wanted.iter().map(|it| Family::of(it.from.ip())));
        for family in &self.families {
            let batch = redirect::install(&self.name, *family, &wanted);
            socket.commit(&batch).map_err(netfilter_io_error)?;
        }
        let changed = wanted.symmetric_difference(&self.installed);
        let udp: BTreeSet<_> = changed
            .filter(|it| i32::from(it.protocol) == libc::IPPROTO_UDP)
            .map(|it| it.from)
            .collect();
        if let Some(Err(error)) = (!udp.is_empty()).then(|| flush_udp_flows(&udp)) {
            tracing::warn!(%error, "failed to delete conntrack entries, old UDP flows may get no answer");
        }
        self.installed = wanted;
        Ok(())
    }
}
