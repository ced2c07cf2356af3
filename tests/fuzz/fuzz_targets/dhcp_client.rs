//! Whatever a DHCP server sends, a client neither panics nor spins, and has a lease only with ordered times.

#![no_main]

use announcer_core::dhcp::client::{Client, Input, Start};
use announcer_core::dhcp::frames::Incoming;
use libfuzzer_sys::fuzz_target;
use types::state_machine::{StateMachine, Time};

/// Puts valid headers in front of a message: a fuzzer would not find them by itself. Its first octet selects the family.
fn frame(octets: &[u8]) -> Option<Vec<u8>> {
    let (&[family, xid, address], rest) = octets.split_first_chunk()?;
    let (ip, port, header) = if family % 2 == 0 {
        let fields = [2, 1, 6, 0, 0, 0, 0, xid, 0, 0, 0, 0, 0, 0, 0, 0, address, 0, 0, 1];
        let header = [&fields[..], &[0; 216], &[99, 130, 83, 99]].concat();
        ([&[8, 0, 0x45][..], &[0; 8], &[17], &[0; 10]].concat(), 68_u16, header)
    } else {
        (
            [&[0x86, 0xdd, 0x60][..], &[0; 5], &[17], &[0; 33]].concat(),
            546,
            vec![address, 0, 0, xid],
        )
    };
    let length = u16::try_from(8 + header.len() + rest.len()).ok()?;
    let udp = [0, port, length, 0].map(u16::to_be_bytes).concat();
    Some([&[2; 12][..], &ip, &udp, &header, rest].concat())
}

fuzz_target!(|octets: &[u8]| {
    drop(Incoming::decode(octets));
    let (mut client, mut now) = (None, Time::START);
    for frame in octets.split(|octet| *octet == 0xfe).filter_map(frame) {
        let Some(Incoming::Message(message)) = Incoming::decode(&frame) else { continue };
        let client =
            client.get_or_insert_with(|| Client::new(message.family, Start::New(None), now, 3, 0));
        for _ in 0..message.xid % 8 {
            now = client.next_timeout().unwrap_or(now);
            client.handle_timeout(now);
        }
        client.handle_input(now, Input::Replied(message.server, message.reply, None));
        assert!(client.next_timeout().is_some_and(|timeout| timeout > now));
        assert!(client.lease().is_none_or(
            |lease| lease.renew_at <= lease.rebind_at && lease.rebind_at < lease.expires_at
        ));
    }
});
