//! The field "forwarding" of a hello (docs/development/hello-protocol.md).

use crate::election::frame::{ByteReader, DecodeHelloError};
use crate::model::forwarding_advert::{ForwardingAdvert, NodeAddresses, VipBuckets};
use std::net::{Ipv4Addr, Ipv6Addr};
use std::time::Duration;

pub(super) const TYPE: u8 = 1;
/// Length of the value in bytes; later versions may append to it.
const LENGTH: u8 = 62;
const PART: &str = "forwarding";

/// Encodes type, length and value. Times beyond 65,535 ms are sent as that.
pub(super) fn encode(advert: &ForwardingAdvert) -> Vec<u8> {
    let mut octets = vec![TYPE, LENGTH];
    octets.extend(advert.addresses.encode());
    octets.extend(advert.former.0.to_be_bytes());
    octets.extend(advert.serving.0.to_be_bytes());
    octets.extend(advert.connections.to_be_bytes());
    for age in [advert.counted_ago, advert.received_v4_ago, advert.received_v6_ago] {
        octets.extend(u16::try_from(age.as_millis()).unwrap_or(u16::MAX).to_be_bytes());
    }
    octets
}

/// Parses the value.
pub(super) fn decode(reader: &mut ByteReader<'_>) -> Result<ForwardingAdvert, DecodeHelloError> {
    let age = |octets| Duration::from_millis(u16::from_be_bytes(octets).into());
    let v4 = Ipv4Addr::from(reader.take::<4>(PART)?);
    let v6 = Ipv6Addr::from(reader.take::<16>(PART)?);
    Ok(ForwardingAdvert {
        addresses: NodeAddresses::received(v4, v6),
        former: VipBuckets(u128::from_be_bytes(reader.take(PART)?)),
        serving: VipBuckets(u128::from_be_bytes(reader.take(PART)?)),
        connections: u32::from_be_bytes(reader.take(PART)?),
        counted_ago: age(reader.take(PART)?),
        received_v4_ago: age(reader.take(PART)?),
        received_v6_ago: age(reader.take(PART)?),
    })
}
