//! Keeps the gateway tables in nftables. Their names have the number of the network in the place of an interface.

use crate::table_keeper::{TableKeeper, TableRules};
use announcer_core::pool_networks::plan::GatewayNetwork;
use announcer_core::pool_networks::routing::Mark;
use announcer_core::pool_networks::table::{
    ACTIVE_SET, TABLE_LIFETIME, install_batches, renewal_batch,
};
use announcer_core::wire::nftables::{Batch, TableFamily, TableKind, TableName};
use ipnet::IpNet;
use std::time::Duration;
use types::address::Family;

/// The answers of one network that get its mark.
#[derive(Debug, Clone, PartialEq)]
pub(super) struct GatewayRules {
    pub(super) network: GatewayNetwork,
    pub(super) prefixes: Vec<IpNet>,
    pub(super) mark: Mark,
}

impl TableRules for GatewayRules {
    const FEATURE: &str = "gateway";
    const WITHOUT_TABLE: &str = "answers do not leave by the gateway of their pool";
    const KINDS: [TableKind; 2] = [TableKind::GatewayA, TableKind::GatewayB];

    fn needs_table(&self, family: TableFamily) -> bool {
        family.address_family().is_some_and(|family| self.network.has_family(family))
    }

    fn lifetime(&self) -> Option<Duration> {
        Some(TABLE_LIFETIME)
    }

    fn install_batches(&self, name: &TableName, family: TableFamily) -> Vec<Batch> {
        let interface = &self.network.interface;
        let batches = |family| install_batches(name, family, interface, &self.prefixes, self.mark);
        family.address_family().map(batches).unwrap_or_default()
    }

    fn renewal_batches(&self, name: &TableName, family: TableFamily) -> Option<Vec<Batch>> {
        Some(vec![renewal_batch(name, family.address_family()?)])
    }
}

/// Owner of the gateway tables of this instance.
#[derive(Debug)]
pub(super) struct GatewayTables {
    keeper: TableKeeper<GatewayRules>,
}

impl GatewayTables {
    /// Takes over the tables of the process before this one.
    pub(super) fn find(instance: &str) -> Self {
        Self { keeper: TableKeeper::with_inherited(instance) }
    }

    pub(super) fn has(&self, number: u32) -> bool {
        self.keeper.has_tables(&number.to_string())
    }

    pub(super) fn is_installed(&self, number: u32, family: Family) -> bool {
        self.keeper.table(&number.to_string(), family.into()).is_some()
    }

    /// Keeps the tables in effect; call it every second. Those of a previous process that have expired stay so.
    pub(super) fn check(&mut self) {
        self.keeper.check();
        self.keeper.renew_outdated([ACTIVE_SET], TABLE_LIFETIME);
    }

    /// Has the kernel follow the `rules` of a network. The error is why it does not.
    pub(super) fn set(&mut self, number: u32, rules: &GatewayRules) -> Result<(), &str> {
        let suffix = number.to_string();
        self.keeper.set(&suffix, rules);
        self.keeper.error(&suffix).map_or(Ok(()), Err)
    }

    pub(super) fn remove(&mut self, number: u32) {
        self.keeper.remove(&number.to_string());
    }
}
