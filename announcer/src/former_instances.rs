//! Removes what [`announcer_core::former_instances`] finds. A takeover does not wait for that: its announcements are repeated.

use crate::context::Context;
use crate::daemon::Daemon;
use crate::instance_lock::lock_names;
use crate::net::addresses::{AddressClient, AddressMark};
use crate::net::nftables::{InstanceTables, list_instances};
use announcer_core::fence::table::{self as fence, Layout};
use announcer_core::former_instances::{OtherTable, find_leftovers, owned_addresses};
use announcer_core::model::host_network::HostNetwork;
use announcer_core::model::interface::InterfaceAddress;
use announcer_core::model::vip_groups::OwnershipByInterface;
use announcer_core::port_filter::changes::release_addresses;
use announcer_core::port_filter::table::GUARDED_SETS;
use announcer_core::wire::nftables::TableKind;
use std::collections::BTreeSet;
use std::io;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;
use tokio::task::spawn_blocking;
use tokio::time::{sleep, timeout};
use types::log_once::LogOnce;

/// The tables that can block an address, each with its sets of addresses.
const BLOCKING_TABLES: [(TableKind, [&str; 2]); 4] = [
    (TableKind::Fence, fence::ADDRESS_SETS),
    (TableKind::PortFilterA, GUARDED_SETS),
    (TableKind::PortFilterB, GUARDED_SETS),
    (TableKind::InterfaceFilter, GUARDED_SETS),
];
/// Pause between two checks, so that a burst of new Services costs few.
const CHECK_PAUSE: Duration = Duration::from_millis(500);
/// Timeout for the removal of addresses, so that a lost response does not stop the task.
const NETLINK_TIMEOUT: Duration = Duration::from_secs(5);

pub(crate) fn start(context: &Context, daemon: &mut Daemon) {
    let instance = context.config.hello.sender.instance.clone();
    let task = run(instance, context.ownership.subscribe(), context.network.subscribe());
    daemon.spawn_fallible("former instances", task);
}

/// Checks the tables of other instances whenever this process gets an address.
async fn run(
    instance: String,
    mut ownership_rx: watch::Receiver<Arc<OwnershipByInterface>>,
    network_rx: watch::Receiver<Arc<HostNetwork>>,
) -> anyhow::Result<()> {
    let mut checked = BTreeSet::new();
    let mut logged_errors = LogOnce::new();
    loop {
        let owned = owned_addresses(&ownership_rx.borrow_and_update());
        let mut is_done = true;
        if !owned.is_subset(&checked) {
            let result = remove_leftovers(&instance, &ownership_rx, &network_rx).await;
            is_done = matches!(result, Ok(true));
            for error in logged_errors.update(result.err().map(|error| format!("{error:#}"))) {
                tracing::warn!(%error, "failed to take VIPs from a process with another instance name, retrying");
            }
        }
        sleep(CHECK_PAUSE).await;
        if is_done {
            checked = owned;
            ownership_rx.changed().await?;
        }
    }
}

/// Returns false if that has to be repeated.
async fn remove_leftovers(
    instance: &str,
    ownership_rx: &watch::Receiver<Arc<OwnershipByInterface>>,
    network_rx: &watch::Receiver<Arc<HostNetwork>>,
) -> anyhow::Result<bool> {
    let instance = instance.to_owned();
    let tables = spawn_blocking(move || read_other_tables(&instance)).await??;
    if tables.is_empty() {
        return Ok(true);
    }
    let running = spawn_blocking(lock_names).await??;
    // The kernel may have taken seconds to answer, so read the ownership again.
    let owned = owned_addresses(&ownership_rx.borrow());
    let leftovers = find_leftovers(&owned, tables, &running, &network_rx.borrow());
    remove_addresses(&leftovers.addresses).await?;
    for table in leftovers.entries {
        spawn_blocking(move || remove_entries(&table)).await??;
    }
    Ok(!leftovers.awaits_running_process)
}

fn read_other_tables(own_instance: &str) -> io::Result<Vec<OtherTable>> {
    let mut found = Vec::new();
    for (kind, sets) in BLOCKING_TABLES {
        let mut instances = match list_instances(kind, kind.main_family()) {
            Ok(instances) => instances,
            // Without nftables no table blocks anything.
            Err(error) => {
                tracing::debug!(%error, "cannot list the nftables tables of other instances");
                break;
            }
        };
        instances.remove(own_instance);
        for instance in instances {
            for table in InstanceTables::new(kind, instance.clone()).find(kind.main_family())? {
                let mut addresses = BTreeSet::new();
                for set in sets {
                    addresses.extend(table.read_set_addresses_if_present(set)?.unwrap_or_default());
                }
                let name = table.name().clone();
                found.push(OtherTable { kind, instance: instance.clone(), name, addresses });
            }
        }
    }
    Ok(found)
}

async fn remove_addresses(addresses: &[InterfaceAddress]) -> anyhow::Result<()> {
    if addresses.is_empty() {
        return Ok(());
    }
    let client = AddressClient::open(AddressMark::NONE)?;
    let errors = timeout(NETLINK_TIMEOUT, client.remove(addresses)).await?;
    match errors.into_iter().next() {
        Some(error) => Err(error.into()),
        None => Ok(()),
    }
}

fn remove_entries(entries: &OtherTable) -> io::Result<()> {
    let OtherTable { kind, instance, name, addresses } = entries;
    let mut tables = InstanceTables::new(*kind, instance.clone());
    let table = tables.table(kind.main_family(), name.interface())?;
    let addresses: Vec<IpAddr> = addresses.iter().copied().collect();
    for chunk in addresses.chunks(fence::MAX_ADDRESSES) {
        let batch = if *kind == TableKind::Fence {
            // On old kernels a fence has two more tables. They do what ours do, and may keep their entries.
            fence::remove_addresses(name, &Layout::default(), chunk)
        } else {
            release_addresses(kind.main_family(), name, chunk)
        };
        table.change(&batch)?;
    }
    tracing::info!(table = %name, count = addresses.len(), "took VIPs from an ended process with another instance name");
    Ok(())
}
