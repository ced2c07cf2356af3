//! Model of a DHCP server for both families.

use crate::dhcp::Defect;
use announcer_core::dhcp::{ClientMessage, Grant, MessageKind, Reply, Server, ServerMessage};
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::time::Duration;
use types::address::{Family, MacAddress, Vip};

#[derive(Default)]
pub(crate) struct ModelServer {
    /// Number of its network.
    pub(crate) network: u8,
    /// Its identifier, if that does not follow from its network.
    pub(crate) id: Option<u8>,
    pub(crate) table: BTreeMap<Vip, (MacAddress, Duration)>,
    /// Until when each address was given to each client, whatever the table says.
    pub(crate) promised: BTreeMap<(Vip, MacAddress), Duration>,
    /// Addresses that it does not give any more.
    pub(crate) declined: BTreeSet<Vip>,
    pub(crate) lease_time: Duration,
    pub(crate) is_authoritative: bool,
    /// The network of the IPv6 addresses that it confirms; without one, it confirms all.
    pub(crate) confirmed_network: Option<u8>,
    pub(crate) away_until: Duration,
    pub(crate) defect: Option<Defect>,
}

/// Returns the address with this `number` on a network.
pub(crate) fn address(network: u8, family: Family, number: u8) -> IpAddr {
    match family {
        Family::V4 => IpAddr::from([198, 18, network, number]),
        Family::V6 => IpAddr::from([0x2001, 0xdb8, network.into(), 0, 0, 0, 0, number.into()]),
    }
}

pub(crate) fn pool(network: u8, family: Family) -> impl Iterator<Item = Vip> {
    (100..=250).flat_map(move |number| Vip::new(address(network, family, number)))
}

impl ModelServer {
    /// Returns the message with which it answers, if it does. It knows the client as `client`, whose frames come from `mac`.
    pub(crate) fn respond(
        &mut self,
        now: Duration,
        client: MacAddress,
        mac: MacAddress,
        message: &ClientMessage,
    ) -> Option<ServerMessage> {
        let id = self.id.unwrap_or(self.network + 1);
        let server = Server { id: vec![id; 4], next_hop: MacAddress::BROADCAST };
        if message.server.as_ref().is_some_and(|asked| asked.id != server.id) {
            return None;
        }
        Some(ServerMessage {
            family: message.family,
            xid: message.xid,
            client_mac: Some(mac),
            client_id: None,
            server,
            reply: self.answer(now, client, message)?,
            alternatives: Vec::new(),
            max_solicit_interval: None,
        })
    }

    fn answer(&mut self, now: Duration, mac: MacAddress, message: &ClientMessage) -> Option<Reply> {
        self.table.retain(|_, (_, until)| now < *until);
        let is_v6 = message.family == Family::V6;
        let own = self
            .table
            .iter()
            .find(|(vip, (holder, _))| *holder == mac && vip.family() == message.family)
            .map(|(vip, _)| *vip);
        let is_free = |vip: &Vip| {
            !self.table.contains_key(vip)
                && !self.declined.contains(vip)
                && pool(self.network, vip.family()).any(|own| own == *vip)
        };
        if message.kind == MessageKind::Discover {
            let address = own.or_else(|| {
                message.address.into_iter().chain(pool(self.network, message.family)).find(is_free)
            })?;
            return Some(Reply::Offer { address, preference: if is_v6 { 0 } else { 255 } });
        }
        let address = message.address?;
        match message.kind {
            MessageKind::Release if self.defect == Some(Defect::NoRelease) => None,
            MessageKind::Release | MessageKind::Decline => {
                if own == Some(address) {
                    self.table.remove(&address);
                    self.declined.extend((message.kind == MessageKind::Decline).then_some(address));
                }
                is_v6.then_some(Reply::Success)
            }
            MessageKind::Confirm if is_v6 => {
                let is_on_link = |network| pool(network, Family::V6).any(|own| own == address);
                if self.confirmed_network.is_none_or(is_on_link) {
                    Some(Reply::Success)
                } else {
                    Some(Reply::Nak(String::new()))
                }
            }
            kind if own == Some(address)
                || own.is_none()
                    && is_free(&address)
                    && (self.is_authoritative || kind == MessageKind::Request) =>
            {
                let valid = self.lease_time;
                let until =
                    now + if self.defect == Some(Defect::ShortLeases) { valid / 2 } else { valid };
                self.table.insert(address, (mac, until));
                self.promised.insert((address, mac), until);
                let (t1, t2) = (valid / 2, valid / 8 * 7);
                Some(Reply::Ack(Grant { address, t1, t2, valid, is_deprecated: false }))
            }
            MessageKind::Renew | MessageKind::Rebind if is_v6 => Some(Reply::NoBinding),
            MessageKind::Confirm | MessageKind::Rebind if !self.is_authoritative => None,
            _ => Some(Reply::Nak(String::new())),
        }
    }
}
