//! VLAN interfaces: how they are written and named.

use crate::model::interface::InterfaceName;
use std::fmt;
use std::str::FromStr;
use types::hash::hash64;

/// 0 and 4095 are reserved by IEEE 802.1Q.
const MAX_ID: u16 = 4094;

/// A VLAN on an interface, written as `eth0.200`.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Vlan {
    /// The interface that carries the tagged frames.
    pub parent: InterfaceName,
    /// The VLAN ID.
    pub id: u16,
}

impl Vlan {
    /// Returns the name of its interface.
    #[must_use]
    pub fn name(&self) -> InterfaceName {
        vlan_interface_name(&self.parent, self.id)
    }
}

impl FromStr for Vlan {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        if let Some((parent, id)) = text.rsplit_once('.')
            && let Ok(parent) = parent.parse::<InterfaceName>()
            && let Ok(id) = id.parse::<u16>()
            && (1..=MAX_ID).contains(&id)
        {
            return Ok(Self { parent, id });
        }
        Err(format!(
            "{text:?} is not a VLAN; write an interface and an ID from 1 to {MAX_ID}, such as eth0.200"
        ))
    }
}

impl fmt::Display for Vlan {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{}", self.parent, self.id)
    }
}

/// Returns the name of the interface for VLAN `id` on `parent`: `eth0.200`, as `ip link` and kube-vip name it. Where that would be
/// too long for Linux, a hash stands for the parent.
#[must_use]
pub fn vlan_interface_name(parent: &InterfaceName, id: u16) -> InterfaceName {
    if let Ok(name) = format!("{parent}.{id}").parse() {
        return name;
    }
    InterfaceName(format!("kv{:08x}.{id}", hash64(parent.0.as_bytes()) >> 32))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn long_parents_get_distinct_names_that_linux_accepts() {
        let name = |text: &str| text.parse::<Vlan>().unwrap().name().0;
        assert_eq!(name("enp129s0f1.4094"), "enp129s0f1.4094");
        let shortened = name("enx0242ac110002.4094");
        assert!(shortened.parse::<InterfaceName>().is_ok(), "{shortened}");
        assert_ne!(shortened, name("enx0242ac110003.4094"));
    }
}
