use super::*;
use crate::wire::netlink::recording::{parse_recording, split_messages};
use crate::wire::nftables::TableKind;
use crate::wire::nftables::queries::NftResponses;
use proptest::prelude::*;

const HELLO: HelloMatch =
    HelloMatch { port: 9_999, boot: BootId(0x1122_3344_5566_7788), boot_offset: 4 };
const LIFETIME: Duration = Duration::from_secs(65);

fn name() -> TableName {
    TableName::new(TableKind::Fence, "svc", "eth0").unwrap()
}

fn both() -> [IpAddr; 2] {
    ["192.0.2.7".parse().unwrap(), "fd00::7".parse().unwrap()]
}

#[test]
#[cfg(target_endian = "little")]
fn install_batch_equals_nft_recording() {
    let batch = install_batch(
        &name(),
        &Layout::default(),
        &HELLO,
        Duration::from_millis(500),
        &both(),
        LIFETIME,
    );
    let nft = parse_recording(include_str!(concat!(
        env!("CARGO_MANIFEST_DIR"),
        "/testdata/nft_fence_install.hex"
    )));
    assert_eq!(split_messages(&batch.encode(0)), split_messages(&nft));
}

#[test]
#[cfg(target_endian = "little")]
fn add_addresses_batch_equals_nft_recording() {
    let nft = parse_recording(include_str!(concat!(
        env!("CARGO_MANIFEST_DIR"),
        "/testdata/nft_fence_add_addresses.hex"
    )));
    assert_eq!(
        split_messages(&add_addresses(&name(), &Layout::default(), &both(), LIFETIME).encode(0)),
        split_messages(&nft)
    );
}

#[test]
fn duplicate_address_is_sent_once() {
    let [four, six] = both();
    let once = add_addresses(&name(), &Layout::default(), &[four, six], LIFETIME);
    assert_eq!(add_addresses(&name(), &Layout::default(), &[six, four, six, four], LIFETIME), once);
    assert_eq!(
        remove_addresses(&name(), &Layout::default(), &[four, four]),
        remove_addresses(&name(), &Layout::default(), &[four])
    );
}

#[test]
fn batch_without_addresses_is_empty() {
    assert!(add_addresses(&name(), &Layout::default(), &[], LIFETIME).is_empty());
    assert!(remove_addresses(&name(), &Layout::default(), &[]).is_empty());
}

#[test]
fn only_last_request_asks_for_ack() {
    let batch = install_batch(
        &name(),
        &Layout::default(),
        &HELLO,
        Duration::from_millis(500),
        &[],
        LIFETIME,
    );
    let octets = batch.encode(u32::MAX);
    let mut rest = octets.as_slice();
    let mut asking = Vec::new();
    while !rest.is_empty() {
        let length = usize::try_from(u32::from_ne_bytes(rest[..4].try_into().unwrap())).unwrap();
        if u16::from_ne_bytes(rest[6..8].try_into().unwrap()) & 0x4 != 0 {
            asking.push(u32::from_ne_bytes(rest[8..12].try_into().unwrap()));
        }
        rest = &rest[length..];
    }
    assert_eq!(asking, [batch.last_sequence(u32::MAX)]);
    // 3 for the table, 3 sets, 2 chains, 6 rules; the number after the highest is 0.
    assert_eq!(batch.last_sequence(u32::MAX), 13);
}

#[test]
fn largest_batch_fits_socket_buffer() {
    let sixes: Vec<IpAddr> = (0..MAX_ADDRESSES)
        .map(|number| IpAddr::from(u128::try_from(number).unwrap().to_be_bytes()))
        .collect();
    let layout = Layout { without_egress: Some(WithoutEgress::default()), ..Layout::default() };
    assert!(add_addresses(&name(), &layout, &sixes, LIFETIME).encode(1).len() < 128 << 10);
}

proptest! {
    #[test]
    fn batch_has_complete_messages_in_sequence(
        addresses in prop::collection::vec(any::<IpAddr>(), 0..64), first in any::<u32>(),
    ) {
        let batch = add_addresses(&name(), &Layout::default(), &addresses, LIFETIME);
        let octets = batch.encode(first);
        let read: Vec<_> = NftResponses::new(&octets).map(Result::unwrap).collect();
        let sequences: Vec<u32> = read.iter().map(|message| message.sequence).collect();
        prop_assert_eq!(sequences[0], first);
        prop_assert_eq!(*sequences.last().unwrap(), batch.last_sequence(first).wrapping_add(1));
        prop_assert!(sequences.windows(2).all(|two| two[1] == two[0].wrapping_add(1)));
    }
}
