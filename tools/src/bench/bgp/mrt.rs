//! A routing table as MRT has it (RFC 6396): what GoBGP's daemon is given in one piece.
//!
//! ```text
//!  0                   1                   2                   3
//!  0 1 2 3 4 5 6 7 8 9 0 1 2 3 4 5 6 7 8 9 0 1 2 3 4 5 6 7 8 9 0 1
//! +-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+
//! |                           Timestamp                           |
//! +-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+
//! |             Type              |            Subtype            |
//! +-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+
//! |                             Length                            |
//! +-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+
//! |                      Message... (variable)
//! +-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+
//! ```

use anyhow::Result;
use std::net::Ipv4Addr;

/// Type `TABLE_DUMP_V2` and its subtypes.
const TABLE_DUMP_V2: u16 = 13;
const PEER_INDEX_TABLE: u16 = 1;
const RIB_IPV4_UNICAST: u16 = 2;

/// A table with a /32 for each of `addresses`, all by way of `next_hop`.
pub(super) fn table(addresses: &[Ipv4Addr], next_hop: Ipv4Addr) -> Result<Vec<u8>> {
    let mut octets = Vec::new();
    // Collector 0.0.0.0, a view without a name, and one peer: of IPv4, with an AS number of two octets.
    let peer = [&[0; 4][..], &[0, 0], &[0, 1], &[0], &[0; 4], &next_hop.octets(), &[0xfd, 0xe9]];
    record(&mut octets, PEER_INDEX_TABLE, &peer.concat())?;
    // ORIGIN IGP, an empty AS_PATH, NEXT_HOP.
    let attributes = [&[0x40, 1, 1, 0, 0x40, 2, 0, 0x40, 3, 4][..], &next_hop.octets()].concat();
    let length = u16::try_from(attributes.len())?.to_be_bytes();
    for (number, address) in (0_u32..).zip(addresses) {
        let entry = [
            &number.to_be_bytes()[..],
            &[32],
            &address.octets(),
            // One entry, of peer 0, with no time.
            &[0, 1, 0, 0, 0, 0, 0, 0],
            &length,
            &attributes,
        ];
        record(&mut octets, RIB_IPV4_UNICAST, &entry.concat())?;
    }
    Ok(octets)
}

fn record(octets: &mut Vec<u8>, subtype: u16, message: &[u8]) -> Result<()> {
    octets.extend([0; 4]);
    octets.extend(TABLE_DUMP_V2.to_be_bytes());
    octets.extend(subtype.to_be_bytes());
    octets.extend(u32::try_from(message.len())?.to_be_bytes());
    octets.extend(message);
    Ok(())
}
