//! Keeps the tables of [`protocols::nftables::redirect`] installed.

use crate::balancer::tables::Tables;
use crate::net::conntrack::flush_udp_flows;
use crate::net::kernel_features;
use crate::net::nftables::netfilter_io_error;
use announcer_core::kernel_features::KernelFeature;
use protocols::nftables::redirect::{self, Redirect};
use protocols::nftables::{TableKind, TableName, TableNameError};
use std::collections::BTreeSet;
use std::io;
use std::net::IpAddr;
use std::time::{Duration, Instant};

/// Time for which the rules outlive their process.
const SET_LIFETIME: Duration = Duration::from_secs(5);
/// Shortest time between two renewals of the set of local VIPs; the driver comes by once a second.
const RENEW_INTERVAL: Duration = Duration::from_millis(500);

/// The tables of both families.
#[derive(Debug)]
pub(super) struct RedirectTables {
    tables: Tables,
    /// The addresses in the set.
    local_vips: BTreeSet<IpAddr>,
    renewed_at: Instant,
}

impl RedirectTables {
    pub(super) fn new(instance: &str) -> Result<Self, TableNameError> {
        let tables = Tables::new(TableKind::Redirect, instance)?;
        Ok(Self { tables, local_vips: BTreeSet::new(), renewed_at: Instant::now() })
    }

    /// Installs the `wanted` redirects, for the `local_vips` that this host has.
    pub(super) fn sync(
        &mut self,
        wanted: &BTreeSet<Redirect>,
        local_vips: &BTreeSet<IpAddr>,
    ) -> io::Result<()> {
        let renew = |name: &TableName, family| {
            redirect::set_local_vips(name, family, local_vips, SET_LIFETIME)
        };
        if self.tables.has(wanted) {
            let is_recent = local_vips.is_empty() || self.renewed_at.elapsed() < RENEW_INTERVAL;
            if *local_vips == self.local_vips && is_recent {
                return Ok(());
            }
            self.tables.change(renew).map_err(netfilter_io_error)?;
        } else if kernel_features::has(KernelFeature::Redirects) {
            let before = self.tables.ports().clone();
            let install = |name: &TableName, family| {
                redirect::install(name, family, wanted).and(renew(name, family))
            };
            self.tables.install(wanted, install).map_err(netfilter_io_error)?;
            flush_udp(wanted.symmetric_difference(&before));
        } else {
            return Err(io::ErrorKind::Unsupported.into());
        }
        (self.local_vips, self.renewed_at) = (local_vips.clone(), Instant::now());
        Ok(())
    }
}

fn flush_udp<'a>(changed: impl Iterator<Item = &'a Redirect>) {
    let udp = changed.filter(|it| i32::from(it.protocol) == libc::IPPROTO_UDP);
    let udp: BTreeSet<_> = udp.map(|it| it.from).collect();
    if let Some(Err(error)) = (!udp.is_empty()).then(|| flush_udp_flows(&udp)) {
        tracing::warn!(%error, "failed to delete conntrack entries, old UDP flows may get no answer");
    }
}
