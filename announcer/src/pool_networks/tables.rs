//! Keeps the gateway tables in nftables. Their names have the number of the network in the place of an interface.

use crate::net::nftables::pairs::TablePairs;
use announcer_core::pool_networks::plan::GatewayNetwork;
use announcer_core::pool_networks::routing::{MAX_NETWORKS, Mark};
use announcer_core::pool_networks::table::{
    ACTIVE_SET, TABLE_LIFETIME, install_batches, renewal_batch,
};
use announcer_core::wire::nftables::TableKind;
use ipnet::IpNet;
use std::collections::BTreeMap;
use std::io;
use std::time::{Duration, Instant};
use types::address::Family;

const RENEW_INTERVAL: Duration = Duration::from_secs(30);

/// Owner of the gateway tables of this instance.
#[derive(Debug)]
pub(super) struct GatewayTables {
    pairs: TablePairs,
    /// What the tables of each number were made for.
    installed: BTreeMap<u32, (GatewayNetwork, Vec<IpNet>)>,
    renew_at: Instant,
}

impl GatewayTables {
    /// Takes over the tables of the process before this one.
    pub(super) fn find(instance: &str) -> Self {
        let mut pairs =
            TablePairs::new("gateway", TableKind::GatewayA, TableKind::GatewayB, instance);
        if let Err(error) = pairs.inherit() {
            tracing::debug!(%error, "cannot list the gateway tables of the previous process");
        }
        pairs.close_unused_sockets();
        Self { pairs, installed: BTreeMap::new(), renew_at: Instant::now() }
    }

    pub(super) fn has(&self, number: u32) -> bool {
        self.pairs.has_tables(&number.to_string())
    }

    pub(super) fn is_installed(&self, number: u32, family: Family) -> bool {
        self.pairs.current(&number.to_string(), family.into()).is_some()
    }

    /// Keeps the tables in effect, if that is due. Those of a previous process that have expired stay so.
    pub(super) fn renew(&mut self) -> io::Result<()> {
        let now = Instant::now();
        if now < self.renew_at {
            return Ok(());
        }
        for number in 1..=MAX_NETWORKS {
            for family in [Family::V4, Family::V6] {
                if let Some(table) = self.pairs.current(&number.to_string(), family.into()) {
                    table.change(&renewal_batch(table.name(), family))?;
                }
            }
        }
        for table in self.pairs.outdated() {
            table.renew_set_addresses(ACTIVE_SET, TABLE_LIFETIME)?;
        }
        self.renew_at = now + RENEW_INTERVAL;
        Ok(())
    }

    /// Installs the tables of a network, unless the kernel has them as they should be.
    pub(super) fn install(
        &mut self,
        number: u32,
        network: &GatewayNetwork,
        prefixes: &[IpNet],
        mark: Mark,
    ) -> io::Result<()> {
        let suffix = number.to_string();
        let wanted = (network.clone(), prefixes.to_vec());
        if self.installed.get(&number) == Some(&wanted) && self.pairs.verify(&suffix) {
            return Ok(());
        }
        self.installed.remove(&number);
        for family in [Family::V4, Family::V6] {
            if network.has_family(family) {
                let spare = self.pairs.spare(&suffix, family.into())?;
                let name = spare.name().clone();
                let batches = || install_batches(&name, family, &network.interface, prefixes, mark);
                self.pairs.install(spare, batches)?;
            } else {
                self.pairs.retire(&suffix, family.into());
            }
            self.pairs.remove_outdated(&suffix, family.into());
        }
        self.installed.insert(number, wanted);
        Ok(())
    }

    pub(super) fn remove(&mut self, number: u32) {
        self.installed.remove(&number);
        self.pairs.remove_all(&number.to_string());
    }
}
