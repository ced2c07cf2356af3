//! Search for UPnP gateways (UPnP Device Architecture 1.1, section 1.3).

use crate::port_mapping::Link;
use crate::port_mapping::igd::{CONNECTION_SERVICES, Url};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::time::Duration;
use types::address::Family;

/// Time to wait for answers. Devices are asked to answer within one second.
pub const SEARCH_TIMEOUT: Duration = Duration::from_secs(2);
/// Limit of the devices, beside the default gateway, whose descriptions are read.
const MAX_DEVICES: usize = 4;
const MAX_HEADERS: usize = 32;
const DEVICE_TYPES: [&str; 2] = [
    "urn:schemas-upnp-org:device:InternetGatewayDevice:2",
    "urn:schemas-upnp-org:device:InternetGatewayDevice:1",
];

/// Returns the destination of searches.
#[must_use]
pub fn multicast_address(family: Family) -> SocketAddr {
    match family {
        Family::V4 => (Ipv4Addr::new(239, 255, 255, 250), 1900).into(),
        Family::V6 => (Ipv6Addr::new(0xff02, 0, 0, 0, 0, 0, 0, 0xc), 1900).into(),
    }
}

fn targets() -> impl Iterator<Item = &'static str> {
    DEVICE_TYPES.into_iter().chain(CONNECTION_SERVICES)
}

/// Returns the datagrams of one search.
pub fn search_requests(family: Family) -> impl Iterator<Item = String> {
    let host = multicast_address(family);
    targets().map(move |target| {
        format!("M-SEARCH * HTTP/1.1\r\nHOST: {host}\r\nMAN: \"ssdp:discover\"\r\nMX: 1\r\nST: {target}\r\n\r\n")
    })
}

/// A gateway that has answered.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Device {
    /// Its description; always on the host that has answered.
    pub(super) location: Url,
    /// Changes when it restarts.
    pub(super) boot_id: Option<String>,
    uuid: String,
}

/// Answers to one search.
#[derive(Debug, Default)]
pub struct Search {
    devices: Vec<Device>,
}

impl Search {
    /// Takes a datagram from `sender`. Returns `true` if the search is complete, because the default gateway has answered:
    /// replies of a Service leave through it, so no other device is of use.
    pub fn add_response(&mut self, sender: IpAddr, datagram: &[u8], link: &Link) -> bool {
        let Some(device) = decode(sender, datagram, link) else { return false };
        if link.gateway == Some(sender) {
            self.devices = vec![device];
            return true;
        }
        let is_known = self
            .devices
            .iter()
            .any(|known| known.uuid == device.uuid || known.location == device.location);
        if !is_known && self.devices.len() < MAX_DEVICES {
            self.devices.push(device);
        }
        false
    }

    /// Returns the devices, in the same order on all nodes.
    #[must_use]
    pub fn finish(mut self) -> Vec<Device> {
        self.devices.sort_by_key(|device| device.location.server);
        self.devices
    }
}

fn decode(sender: IpAddr, datagram: &[u8], link: &Link) -> Option<Device> {
    let mut headers = [httparse::EMPTY_HEADER; MAX_HEADERS];
    let mut response = httparse::Response::new(&mut headers);
    // Some devices omit the empty line at the end, so a partial message is accepted.
    response.parse(datagram).ok()?;
    let header = |name: &str| {
        let found =
            response.headers.iter().find(|header| header.name.eq_ignore_ascii_case(name))?;
        str::from_utf8(found.value).ok().map(str::trim)
    };
    let mut location = Url::parse(header("LOCATION")?)?;
    let host = location.server.ip();
    // An IPv6 router answers from its link-local address and names another of its addresses. That cannot be checked, so
    // the sender is asked instead.
    let is_link_local = matches!(sender, IpAddr::V6(ip) if ip.is_unicast_link_local());
    let is_trusted = is_link_local || (host == sender && link.contains(host));
    location.server.set_ip(sender);
    let is_gateway =
        response.code == Some(200) && targets().any(|target| header("ST") == Some(target));
    let uuid = header("USN")?.split("::").next()?.to_owned();
    let boot_id = header("BOOTID.UPNP.ORG").or_else(|| header("01-NLS")).map(str::to_owned);
    (is_trusted && is_gateway).then_some(Device { location, boot_id, uuid })
}
