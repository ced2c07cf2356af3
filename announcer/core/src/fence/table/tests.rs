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
fn the_table_is_made_with_the_octets_that_nft_sends() {
    let batch =
        install(&name(), &Layout::default(), &HELLO, Duration::from_millis(500), &both(), LIFETIME);
    let nft = parse_recording(include_str!(concat!(
        env!("CARGO_MANIFEST_DIR"),
        "/testdata/nft_fence_install.hex"
    )));
    assert_eq!(split_messages(&batch.encode(0)), split_messages(&nft));
}

#[test]
#[cfg(target_endian = "little")]
fn addresses_are_protected_with_the_octets_that_nft_sends() {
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
fn an_address_that_is_named_twice_stands_in_a_batch_once() {
    let [four, six] = both();
    let once = add_addresses(&name(), &Layout::default(), &[four, six], LIFETIME);
    assert_eq!(add_addresses(&name(), &Layout::default(), &[six, four, six, four], LIFETIME), once);
    assert_eq!(
        remove_addresses(&name(), &Layout::default(), &[four, four]),
        remove_addresses(&name(), &Layout::default(), &[four])
    );
}

#[test]
fn without_addresses_the_batch_is_empty() {
    assert!(add_addresses(&name(), &Layout::default(), &[], LIFETIME).is_empty());
    assert!(remove_addresses(&name(), &Layout::default(), &[]).is_empty());
}

#[test]
fn only_the_last_request_of_a_batch_asks_for_an_acknowledgement() {
    let batch =
        install(&name(), &Layout::default(), &HELLO, Duration::from_millis(500), &[], LIFETIME);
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
fn many_addresses_fit_into_the_buffer_of_a_socket() {
    let sixes: Vec<IpAddr> = (0..MAX_ADDRESSES)
        .map(|number| IpAddr::from(u128::try_from(number).unwrap().to_be_bytes()))
        .collect();
    let layout = Layout { without_egress: Some(WithoutEgress::default()), ..Layout::default() };
    assert!(add_addresses(&name(), &layout, &sixes, LIFETIME).encode(1).len() < 128 << 10);
}

proptest! {
    #[test]
    fn a_batch_is_a_sequence_of_complete_messages(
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
