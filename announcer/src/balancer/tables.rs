//! An nftables table of the load balancers in each address family.

use crate::net::netfilter::NetfilterError;
use crate::net::nftables::{InstanceTables, NftablesTable, TableCondition};
use announcer_core::balancer::redirect::Redirect;
use announcer_core::wire::nftables::{Batch, TableKind, TableName, TableNameError};
use std::collections::{BTreeMap, BTreeSet};
use types::address::Family;

/// The tables of one kind. They are removed when this is dropped.
#[derive(Debug)]
pub(super) struct Tables {
    name: TableName,
    /// A table stays without rules: established connections are translated only while a chain for NAT exists.
    by_family: BTreeMap<Family, NftablesTable>,
    ports: BTreeSet<Redirect>,
}

impl Tables {
    /// Removes the tables that a crashed process has left.
    pub(super) fn new(kind: TableKind, instance: &str) -> Result<Self, TableNameError> {
        let tables = InstanceTables::new(kind, instance.to_owned());
        let name = tables.name("all")?;
        tables.remove_stale([]);
        Ok(Self { name, by_family: BTreeMap::new(), ports: BTreeSet::new() })
    }

    /// Returns the ports that the tables were installed for.
    pub(super) const fn ports(&self) -> &BTreeSet<Redirect> {
        &self.ports
    }

    /// Returns whether the tables have `ports`, and no other program has removed or replaced them.
    pub(super) fn is_installed_for(&self, ports: &BTreeSet<Redirect>) -> bool {
        let mut conditions = self.by_family.values().flat_map(NftablesTable::check);
        *ports == self.ports && conditions.all(|condition| condition == TableCondition::Intact)
    }

    /// Installs the tables for `ports` with the batches of `install`.
    pub(super) fn install(
        &mut self,
        ports: &BTreeSet<Redirect>,
        install: impl Fn(&TableName, Family) -> Batch,
    ) -> Result<(), NetfilterError> {
        let wanted = ports.iter().map(|port| Family::of(port.from.ip()));
        for family in wanted.chain(self.by_family.keys().copied()).collect::<BTreeSet<_>>() {
            let batch = install(&self.name, family);
            let table = NftablesTable::create(family.into(), self.name.clone(), [batch])?;
            self.by_family.insert(family, table);
        }
        self.ports.clone_from(ports);
        Ok(())
    }

    /// Applies the batch of `change` to each table.
    pub(super) fn change(
        &self,
        change: impl Fn(&TableName, Family) -> Batch,
    ) -> Result<(), NetfilterError> {
        self.by_family
            .iter()
            .try_for_each(|(family, table)| table.change(&change(&self.name, *family)))
    }

    /// Returns the counters of the table of `family`.
    pub(super) fn counters(&self, family: Family) -> Result<BTreeMap<String, u64>, NetfilterError> {
        self.by_family.get(&family).map_or(Ok(BTreeMap::new()), NftablesTable::read_counters)
    }
}

impl Drop for Tables {
    fn drop(&mut self) {
        for error in
            self.by_family.values().filter_map(|table| table.remove(Batch::default()).err())
        {
            tracing::debug!(table = %self.name, %error, "failed to remove nftables table, it has no effect for long");
        }
    }
}
