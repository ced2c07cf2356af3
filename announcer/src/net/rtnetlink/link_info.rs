//! The settings in a message about an interface: its own, and those of bonds, bridges, VLANs and their ports.

use announcer_core::model::links::{BondMonitor, InterfaceKind, PortState};
use announcer_core::wire::netlink::AttributeIter;
use rtnetlink::packet_core::{DefaultNla, Emitable, NLA_F_NESTED};
use rtnetlink::packet_route::link::{AfSpecInet, AfSpecUnspec};
use std::time::Duration;
use types::address::MacAddress;

// From linux/if_link.h, linux/if_bonding.h, linux/if_bridge.h and linux/ip.h.
const IFLA_BOND_MIIMON: u16 = 3;
const IFLA_BOND_DOWNDELAY: u16 = 5;
const IFLA_BOND_ARP_INTERVAL: u16 = 7;
const IFLA_BOND_MISSED_MAX: u16 = 30;
const IFLA_BOND_SLAVE_STATE: u16 = 1;
const IFLA_BOND_SLAVE_MII_STATUS: u16 = 2;
const IFLA_BOND_SLAVE_PERM_HWADDR: u16 = 4;
const IFLA_BRPORT_STATE: u16 = 1;
const IFLA_VLAN_ID: u16 = 1;
const IFLA_INET_CONF: u16 = 1;
const IPV4_DEVCONF_RP_FILTER: u16 = 8;
const BOND_STATE_BACKUP: u8 = 1;
const BOND_LINK_DOWN: u8 = 2;
const BOND_LINK_BACK: u8 = 3;
const BR_STATE_FORWARDING: u8 = 3;

/// What kernels without the option `arp_missed_max` use.
const DEFAULT_ARP_MISSED_MAX: u8 = 2;

/// Returns the kind of the interface with these attributes.
pub(super) fn decode_kind(attributes: &[u8]) -> InterfaceKind {
    let info = find(attributes, libc::IFLA_LINKINFO).unwrap_or_default();
    let Some(kind) = find(info, libc::IFLA_INFO_KIND) else { return InterfaceKind::Card };
    match kind {
        b"bridge\0" => InterfaceKind::Bridge,
        b"bond\0" => {
            let options = find(info, libc::IFLA_INFO_DATA).unwrap_or_default();
            InterfaceKind::Bond(decode_bond_monitor(options))
        }
        b"veth\0" | b"netkit\0" | b"tun\0" => InterfaceKind::Virtual,
        // The index of a parent in another network namespace means nothing here.
        b"vlan\0" | b"macvlan\0" | b"ipvlan\0"
            if find(attributes, libc::IFLA_LINK_NETNSID).is_none() =>
        {
            match find_u32(attributes, libc::IFLA_LINK) {
                Some(parent) if kind == b"vlan\0" => InterfaceKind::ChildOf(parent),
                Some(parent) => InterfaceKind::MacvlanOf(parent),
                None => InterfaceKind::Other,
            }
        }
        _ => InterfaceKind::Other,
    }
}

/// Returns the state of the interface with these attributes in its bond or bridge.
pub(super) fn decode_port(attributes: &[u8]) -> PortState {
    let info = find(attributes, libc::IFLA_LINKINFO).unwrap_or_default();
    let data = find(info, libc::IFLA_INFO_SLAVE_DATA).unwrap_or_default();
    match find(info, libc::IFLA_INFO_SLAVE_KIND).unwrap_or_default() {
        b"bond\0" => decode_bond_port(data),
        b"bridge\0" => decode_bridge_port(data).unwrap_or_default(),
        _ => PortState::default(),
    }
}

/// Returns the state of a port from a message of the family `AF_BRIDGE`, the only one that spanning tree causes.
pub(super) fn decode_bridge_message(attributes: &[u8]) -> Option<PortState> {
    decode_bridge_port(find(attributes, libc::IFLA_PROTINFO)?)
}

/// Returns the link group of the interface with these attributes.
pub(super) fn decode_group(attributes: &[u8]) -> u32 {
    find_u32(attributes, libc::IFLA_GROUP).unwrap_or_default()
}

/// Returns the identifier of the VLAN with these attributes.
pub(super) fn decode_vlan_id(attributes: &[u8]) -> Option<u16> {
    let data = find(find(attributes, libc::IFLA_LINKINFO)?, libc::IFLA_INFO_DATA)?;
    find(data, IFLA_VLAN_ID)?.first_chunk().map(|octets| u16::from_ne_bytes(*octets))
}

/// Returns `rp_filter` of the interface with these attributes.
pub(super) fn decode_rp_filter(attributes: &[u8]) -> Option<u32> {
    let ipv4 = find(find(attributes, libc::IFLA_AF_SPEC)?, u16::try_from(libc::AF_INET).ok()?)?;
    // The kernel reports the settings as an array, which begins with setting 1.
    let (settings, _) = find(ipv4, IFLA_INET_CONF)?.as_chunks::<4>();
    settings.get(usize::from(IPV4_DEVCONF_RP_FILTER - 1)).map(|octets| u32::from_ne_bytes(*octets))
}

/// Returns the option that sets `rp_filter` without /proc/sys, which is read-only in a pod. The crate's own type for these settings
/// leaves out those with the value 0.
pub(crate) fn rp_filter_option(value: u32) -> AfSpecUnspec {
    let setting = DefaultNla::new(IPV4_DEVCONF_RP_FILTER, value.to_ne_bytes().to_vec());
    let mut settings = vec![0; setting.buffer_len()];
    setting.emit(&mut settings);
    let settings = DefaultNla::new(IFLA_INET_CONF | NLA_F_NESTED, settings);
    AfSpecUnspec::Inet(vec![AfSpecInet::Other(settings)])
}

fn decode_bond_monitor(options: &[u8]) -> BondMonitor {
    let millis = |kind| Duration::from_millis(find_u32(options, kind).map_or(0, u64::from));
    BondMonitor {
        miimon: millis(IFLA_BOND_MIIMON),
        downdelay: millis(IFLA_BOND_DOWNDELAY),
        arp_interval: millis(IFLA_BOND_ARP_INTERVAL),
        arp_missed_max: find_u8(options, IFLA_BOND_MISSED_MAX).unwrap_or(DEFAULT_ARP_MISSED_MAX),
    }
}

fn decode_bond_port(data: &[u8]) -> PortState {
    let is_backup = find_u8(data, IFLA_BOND_SLAVE_STATE) == Some(BOND_STATE_BACKUP);
    let status = find_u8(data, IFLA_BOND_SLAVE_MII_STATUS);
    let mac = find(data, IFLA_BOND_SLAVE_PERM_HWADDR).unwrap_or_default();
    PortState {
        is_blocked: is_backup || matches!(status, Some(BOND_LINK_DOWN | BOND_LINK_BACK)),
        permanent_mac: <[u8; 6]>::try_from(mac).ok().map(MacAddress::new),
    }
}

fn decode_bridge_port(data: &[u8]) -> Option<PortState> {
    let state = find_u8(data, IFLA_BRPORT_STATE)?;
    Some(PortState { is_blocked: state != BR_STATE_FORWARDING, permanent_mac: None })
}

fn find(attributes: &[u8], wanted: u16) -> Option<&[u8]> {
    let found = AttributeIter::new(attributes).flatten().find(|(kind, _)| *kind == wanted);
    found.map(|(_, value)| value)
}

fn find_u8(attributes: &[u8], wanted: u16) -> Option<u8> {
    find(attributes, wanted)?.first().copied()
}

fn find_u32(attributes: &[u8], wanted: u16) -> Option<u32> {
    find(attributes, wanted)?.first_chunk().map(|octets| u32::from_ne_bytes(*octets))
}
