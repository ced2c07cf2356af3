//! Nodes on bridges, bonds and VLANs. The topmost interface is `eth0`, as on every other host; the network cards below it are `card0`
//! and, in a bond, `card1`.

use super::Lan;
use crate::process::output;
use crate::wait::{self, SOON};
use anyhow::{Context, Result, ensure};
use serde_json::Value;

/// A bond goes on sending into a pulled cable for up to 300 ms.
const BOND_TIMERS: &str = "miimon 100 downdelay 200 updelay 200";
/// The bits of a port that is in sync, collects and distributes (IEEE 802.1AX).
const LACP_IN_USE: u64 = 0x38;

/// How a node is connected to the switch. All but the bridge need the kernel of a distribution.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Uplink {
    /// A bridge above one card.
    Bridge,
    /// A bond in mode active-backup.
    ActiveBackup,
    /// A bond in mode 802.3ad.
    Lacp,
    /// A bond in mode balance-alb.
    BalanceAlb,
    /// A VLAN on a bridge above a bond in mode active-backup.
    VlanOnBridge,
}

/// The two cables of a node with a bond, for [`Lan::cut`].
#[must_use]
pub fn cables(node: &str) -> [String; 2] {
    [node.to_owned(), format!("{node}b")]
}

impl Uplink {
    /// The lines of `ip` that connect the ports of `node` to the bridge of the switch.
    fn switch_side(self, node: &str) -> String {
        let [first, second] = cables(node);
        let plain = |cable: &str| format!("link set p-{cable} master br0 up\n");
        let tagged = |cable: &str| {
            format!(
                "link set p-{cable} up\n\
                 link add link p-{cable} name v-{cable} type vlan id 40\n\
                 link set v-{cable} master br0 up\n"
            )
        };
        match self {
            Self::Bridge => plain(&first),
            Self::ActiveBackup | Self::BalanceAlb => plain(&first) + &plain(&second),
            Self::VlanOnBridge => tagged(&first) + &tagged(&second),
            Self::Lacp => format!(
                "link add lag-{node} up master br0 type bond mode 802.3ad miimon 10 lacp_rate fast\n\
                 link set p-{first} master lag-{node}\n\
                 link set p-{second} master lag-{node}\n"
            ),
        }
    }

    /// The lines of `ip` that make `eth0` of the cards.
    fn node_side(self, mac: &str) -> String {
        let bond = |name: &str, mode: &str| {
            format!(
                "link add {name} type bond mode {mode} {BOND_TIMERS}\n\
                 link set card0 master {name}\n\
                 link set card1 master {name}\n"
            )
        };
        let bridge = |name: &str, port: &str| {
            format!(
                "link add {name} up address {mac} type bridge\n\
                 link set {port} master {name} up\n"
            )
        };
        match self {
            Self::Bridge => bridge("eth0", "card0"),
            Self::ActiveBackup => bond("eth0", "active-backup"),
            Self::Lacp => bond("eth0", "802.3ad lacp_rate fast"),
            Self::BalanceAlb => bond("eth0", "balance-alb"),
            Self::VlanOnBridge => {
                let vlan = "link add link br0 name eth0 type vlan id 40\n";
                bond("bond0", "active-backup") + &bridge("br0", "bond0") + vlan
            }
        }
    }
}

impl Lan {
    /// Replaces `eth0` of `node` by one with the same hardware address and no IP address.
    pub(super) async fn replace_uplink(&self, node: &str, uplink: Uplink) -> Result<()> {
        let mac = self.mac(node).await?;
        let namespace = self.namespace(node);
        let [first, second] = cables(node);
        let mut lines = format!(
            "link delete p-{first}\n\
             link add p-{first} type veth peer name card0 address {mac} netns {namespace}\n"
        );
        if uplink != Uplink::Bridge {
            lines += &format!("link add p-{second} type veth peer name card1 netns {namespace}\n");
        }
        self.ip("lan", &(lines + &uplink.switch_side(node))).await?;
        self.ip(node, &uplink.node_side(&mac)).await
    }

    /// Waits until the bond of `node` can use both cables.
    ///
    /// # Errors
    /// It cannot in time.
    pub async fn await_both_cables(&self, node: &str) -> Result<()> {
        wait::answer(&format!("both cables of {node}"), SOON, || async {
            self.ensure_usable(node, "card0").await?;
            self.ensure_usable(node, "card1").await
        })
        .await
    }

    async fn ensure_usable(&self, node: &str, card: &str) -> Result<()> {
        let mut command = self.on(node, "ip");
        command.args(["-json", "-details", "link", "show", "dev", card]);
        let links: Value = serde_json::from_str(&output(command).await?)?;
        let port = links.pointer("/0/linkinfo/info_slave_data").context("there is no bond")?;
        ensure!(port.get("mii_status").and_then(Value::as_str) == Some("UP"), "{card}: {port}");
        for side in ["ad_actor_oper_port_state", "ad_partner_oper_port_state"] {
            let state = port.get(side).and_then(Value::as_u64);
            let is_in_use = state.is_none_or(|state| state & LACP_IN_USE == LACP_IN_USE);
            ensure!(is_in_use, "{card}: {port}");
        }
        Ok(())
    }
}
