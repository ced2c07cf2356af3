//! Who has an address, read from the kernels. A client that asked by ARP would be a witness for the election, and the replies to it
//! would count as the owner's frames.

use anyhow::{Result, bail, ensure};
use std::net::IpAddr;
use tests::cluster::{LATER, wait};
use tests::lan::Lan;
use tests::process::output;

/// The nodes that run kube-vip.
pub(super) const MEMBERS: [&str; 3] = ["n1", "n2", "n3"];

/// Waits until a member that is not `former` has all `addresses`.
pub(super) async fn next_owner(lan: &Lan, addresses: &[IpAddr], former: &str) -> Result<String> {
    // Under a cap, the probes for many new addresses take half a minute.
    wait::answer("a node with all addresses", LATER * 2, || async {
        for node in MEMBERS.into_iter().filter(|node| *node != former) {
            let own = lan.addresses(node).await?;
            if addresses.iter().all(|address| own.contains(address)) {
                return Ok(node.to_owned());
            }
        }
        bail!("there is none")
    })
    .await
}

/// The member that has all `addresses` when the nodes have settled.
pub(super) async fn settled_owner(lan: &Lan, addresses: &[IpAddr]) -> Result<String> {
    next_owner(lan, addresses, "").await?;
    lan.settled().await?;
    next_owner(lan, addresses, "").await
}

/// Gives the router neighbor entries that lead to `node`. It does not use them, and so never checks them by itself.
pub(super) async fn set_router_entries(lan: &Lan, addresses: &[IpAddr], node: &str) -> Result<()> {
    // The kernel removes entries that were unused for a minute, as soon as all namespaces together have more than 128.
    lan.ip("router", "ntable change name arp_cache dev eth0 gc_stale 3600000\n").await?;
    let mac = lan.mac(node).await?;
    let entry = |ip: &IpAddr| format!("neighbour replace {ip} lladdr {mac} dev eth0 nud stale\n");
    lan.ip("router", &addresses.iter().map(entry).collect::<String>()).await
}

/// Waits until all these entries lead to `node`.
pub(super) async fn await_router_entries(
    lan: &Lan,
    addresses: &[IpAddr],
    node: &str,
) -> Result<()> {
    let mac = lan.mac(node).await?;
    wait::answer(&format!("the router to learn of {node}"), LATER, || async {
        let mut command = lan.on("router", "ip");
        command.args(["neighbour", "show", "dev", "eth0"]);
        let entries = output(command).await?;
        for address in addresses {
            ensure!(entries.contains(&format!("{address} lladdr {mac}")), "{address}: {entries}");
        }
        Ok(())
    })
    .await
}
