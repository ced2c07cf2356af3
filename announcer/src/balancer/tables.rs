//! An nftables table of the load balancers in each address family.

use crate::table_keeper::{TableKeeper, TableRules};

/// Stands for the interface in the names of the tables.
pub(super) const ALL_INTERFACES: &str = "all";

/// The tables of one kind. They are removed when this is dropped.
#[derive(Debug)]
pub(super) struct Tables<R: TableRules> {
    pub(super) keeper: TableKeeper<R>,
}

impl<R: TableRules> Tables<R> {
    /// Removes the tables that a crashed process has left.
    pub(super) fn new(instance: &str) -> Self {
        Self { keeper: TableKeeper::without_inherited(instance) }
    }
}

impl<R: TableRules> Drop for Tables<R> {
    fn drop(&mut self) {
        self.keeper.remove(ALL_INTERFACES);
    }
}
