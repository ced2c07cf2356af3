//! Whatever a DHCP server sends, a client neither panics nor spins, and has a lease only with ordered times.

#![no_main]

use libfuzzer_sys::fuzz_target;
use protocols::dhcp::client::{Client, Input, Start};
use protocols::dhcp::frames::Incoming;
use types::state_machine::{StateMachine, Time};

fuzz_target!(|frames: Vec<&[u8]>| {
    let (mut client, mut now) = (None, Time::START);
    for frame in frames {
        let Some(Incoming::Message(message)) = Incoming::decode(frame) else { continue };
        let client =
            client.get_or_insert_with(|| Client::new(message.family, Start::New(None), now, 3, 0));
        for _ in 0..message.xid % 8 {
            now = client.next_timeout().unwrap_or(now);
            client.handle_timeout(now);
        }
        client.handle_input(now, Input::Replied(message.server, message.reply, None));
        assert!(client.next_timeout().is_some_and(|it| it > now));
        assert!(
            client
                .lease()
                .is_none_or(|it| it.renew_at <= it.rebind_at && it.rebind_at < it.expires_at)
        );
    }
});
