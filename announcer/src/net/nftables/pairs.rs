//! Tables that are replaced while packets pass them: the names and handles behind `table_keeper`.
//!
//! Each has two names, A and B. The new table is filled under the spare name while the old one still works, and then the old one is
//! removed. If one transaction did both, a packet could pass the new chain before it has rules, and the old one after it has lost them.

use crate::net::nftables::{InstanceTables, NftablesTable};
use announcer_core::wire::nftables::{Batch, RuleCounts, TableFamily, TableKind};
use std::io;

/// The tables of one feature: a pair for each interface and family. Dropping the value leaves them in the kernel.
#[derive(Debug)]
pub(crate) struct TablePairs {
    /// Name of the feature in the log.
    purpose: &'static str,
    a: InstanceTables,
    b: InstanceTables,
    /// Tables that this process has installed completely; at most one of each pair.
    current: Vec<NftablesTable>,
    /// Inherited, replaced, damaged and incomplete tables. Of a pair, the one that is more likely to work comes last.
    outdated: Vec<NftablesTable>,
}

impl TablePairs {
    pub(crate) fn new(purpose: &'static str, a: TableKind, b: TableKind, instance: &str) -> Self {
        Self {
            purpose,
            a: InstanceTables::new(a, instance.to_owned()),
            b: InstanceTables::new(b, instance.to_owned()),
            current: Vec::new(),
            outdated: Vec::new(),
        }
    }

    /// Takes over the tables of the previous process as outdated ones. An error in one family does not keep it from the others.
    pub(crate) fn inherit(&mut self) -> io::Result<()> {
        let mut result = Ok(());
        let b = Some(&mut self.b).filter(|b| b.kind != self.a.kind);
        for tables in std::iter::once(&mut self.a).chain(b) {
            for family in tables.kind.families() {
                match tables.find(*family) {
                    Ok(found) => self.outdated.extend(found),
                    Err(error) => result = Err(error.into()),
                }
            }
        }
        result
    }

    /// Closes the sockets that no table uses, for a feature that may never be needed. They are opened again on demand.
    pub(crate) fn close_unused_sockets(&mut self) {
        self.a.socket = None;
        self.b.socket = None;
    }

    /// Returns the table that was installed last, unless it has been retired.
    pub(crate) fn current(&self, interface: &str, family: TableFamily) -> Option<&NftablesTable> {
        self.current.iter().find(|table| is_of_pair(table, interface, family))
    }

    /// Returns those of all families.
    pub(crate) fn current_mut(
        &mut self,
        interface: &str,
    ) -> impl Iterator<Item = &mut NftablesTable> {
        self.current.iter_mut().filter(move |table| table.name.interface() == interface)
    }

    /// Returns the tables that wait for their removal. Before the first installation, these are the inherited ones.
    pub(crate) fn outdated(&self) -> &[NftablesTable] {
        &self.outdated
    }

    /// Returns whether `interface` has any table, current or outdated.
    pub(crate) fn has_tables(&self, interface: &str) -> bool {
        self.current.iter().chain(&self.outdated).any(|table| table.name.interface() == interface)
    }

    /// Returns the table of a pair that is not in use, for [`Self::install`]. Changes nothing in the kernel.
    pub(crate) fn spare(
        &mut self,
        interface: &str,
        family: TableFamily,
    ) -> io::Result<NftablesTable> {
        let a = self.a.table(family, interface)?;
        let mut known = self.outdated.iter().chain(&self.current);
        let in_use = known.rfind(|table| is_of_pair(table, interface, family));
        if in_use.is_some_and(|table| table.name == a.name) {
            return self.b.table(family, interface);
        }
        Ok(a)
    }

    /// Fills `spare` with `batches` and makes it the current table. The other table of the pair is retired, also after an error.
    pub(crate) fn install<I: IntoIterator<Item = Batch>>(
        &mut self,
        mut spare: NftablesTable,
        batches: impl Fn() -> I,
    ) -> io::Result<()> {
        self.retire(spare.name.interface(), spare.family);
        // The first batch replaces a table of this name.
        self.outdated.retain(|table| table.family != spare.family || table.name != spare.name);
        let mut result = fill(&mut spare, batches());
        if result.is_err() {
            // Another program may have flushed the ruleset between two batches.
            result = fill(&mut spare, batches());
        }
        if result.is_ok() {
            self.current.push(spare);
        } else {
            // A part of it may be in the kernel. It stays the spare one, so that the next attempt leaves the working table alone.
            self.outdated.insert(0, spare);
        }
        result
    }

    /// Marks the current table of a pair as outdated. It goes on working until [`Self::remove_outdated`].
    pub(crate) fn retire(&mut self, interface: &str, family: TableFamily) {
        let retired = self.current.extract_if(.., |table| is_of_pair(table, interface, family));
        self.outdated.extend(retired);
    }

    /// Retires the current tables of `interface` that another program has flushed, removed or replaced.
    pub(crate) fn verify(&mut self, interface: &str) {
        let is_damaged = |table: &mut NftablesTable| {
            table.name.interface() == interface && !table.verify(self.purpose)
        };
        self.outdated.extend(self.current.extract_if(.., is_damaged));
    }

    /// Removes the outdated tables of a pair from the kernel.
    pub(crate) fn remove_outdated(&mut self, interface: &str, family: TableFamily) {
        for table in self.outdated.extract_if(.., |table| is_of_pair(table, interface, family)) {
            if let Err(error) = table.remove_by_name().map_err(io::Error::from) {
                tracing::warn!(table = %table.name, %error, "failed to remove nftables table, its entries expire by themselves");
            }
        }
    }

    /// Removes all tables of `interface` from the kernel.
    pub(crate) fn remove_all(&mut self, interface: &str) {
        for family in self.a.kind.families() {
            self.retire(interface, *family);
            self.remove_outdated(interface, *family);
        }
    }
}

fn is_of_pair(table: &NftablesTable, interface: &str, family: TableFamily) -> bool {
    table.family() == family && table.name().interface() == interface
}

/// Installs `table`, and has its checks count the rules of its base chains, whichever batch creates them.
fn fill(table: &mut NftablesTable, batches: impl IntoIterator<Item = Batch>) -> io::Result<()> {
    let mut counts = RuleCounts::new();
    let counted =
        batches.into_iter().inspect(|batch| counts.extend(batch.base_chain_rule_counts()));
    table.install(counted)?;
    table.rule_counts = counts;
    Ok(())
}
