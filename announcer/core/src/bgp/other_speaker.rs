//! Recognises another program on this host that peers with the same router, such as Calico's BIRD.
//!
//! A router has one session with an address. It either ends that for a new connection, or refuses the new one. In both cases the routes
//! of the other program would be lost, and those may lead to all pods of the node. So kube-vip is the one that yields.
//!
//! A connection alone proves nothing: people and monitoring check the port with telnet and curl.

use crate::wire::sock_diag::TcpSocket;
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;
use types::bgp::peer_options::BGP_PORT;

/// Time after the last sign of the other program in which the router is left to it. By default speakers retry after two minutes, and
/// take as long for a graceful restart, whose routes a session of ours would end.
pub const YIELD_TIME: Duration = Duration::from_secs(150);
/// Length of the shortest OPEN (RFC 4271 section 4.2).
const MIN_OPEN_LENGTH: u64 = 29;
/// Time in which a router answers an OPEN, and closes a connection that has sent anything else.
pub const ANSWER_TIME: Duration = Duration::from_millis(500);
/// Start of each message (RFC 4271 section 4.1).
const MARKER: [u8; 16] = [0xff; 16];
const TYPE_OPEN: u8 = 1;
const SYN_ACK: u8 = 0x12;

/// Returns whether the `router` takes `socket` for the session with the address `source`, whichever end has opened it.
#[must_use]
pub fn is_to_router(socket: &TcpSocket, source: IpAddr, router: SocketAddr) -> bool {
    let is_bgp = socket.remote.port() == router.port() || socket.local.port() == BGP_PORT;
    is_bgp && socket.local.ip() == source && socket.remote.ip() == router.ip()
}

/// Returns whether a connection to the router is in both lists, which were taken [`ANSWER_TIME`] apart,
/// and has carried data in both directions.
#[must_use]
pub fn has_session(before: &[TcpSocket], after: &[TcpSocket]) -> bool {
    let mut spoken = after.iter().filter(|socket| socket.exchanged_bytes >= MIN_OPEN_LENGTH);
    spoken.any(|socket| before.iter().any(|earlier| earlier.inode == socket.inode))
}

/// A connection from this host that the router has accepted.
#[derive(Debug, Clone, Copy)]
pub struct Accepted {
    /// Its port on this host.
    pub local_port: u16,
    first_sequence: [u8; 4],
}

impl Accepted {
    /// Parses a TCP `segment` of the router, if it is a SYN-ACK (RFC 9293 section 3.1).
    #[must_use]
    pub fn parse(segment: &[u8]) -> Option<Self> {
        let local_port = u16::from_be_bytes(*segment.get(2..)?.first_chunk()?);
        let first_sequence = *segment.get(8..)?.first_chunk()?;
        (segment.get(13)? & SYN_ACK == SYN_ACK).then_some(Self { local_port, first_sequence })
    }

    /// Returns whether this outgoing `segment` begins the connection with an OPEN. The sequence number tells it from
    /// our own connections, also where NAT changes their ports.
    #[must_use]
    pub fn is_opened_by(self, segment: &[u8]) -> bool {
        let header_length = segment.get(12).map_or(0, |byte| usize::from(byte >> 4) * 4);
        let message = segment.get(header_length..).and_then(|data| data.strip_prefix(&MARKER));
        segment.get(4..8) == Some(&self.first_sequence)
            && matches!(message, Some([_, _, TYPE_OPEN, ..]))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn segment(sequence: u8, acknowledged: u8, flags: u8, data: &[u8]) -> Vec<u8> {
        [
            &[0, 179, 0, 179, 0, 0, 0, sequence, 0, 0, 0, acknowledged, 0x80, flags][..],
            &[0; 18],
            data,
        ]
        .concat()
    }

    #[test]
    fn only_an_open_on_the_accepted_connection_counts() {
        assert!(Accepted::parse(&segment(0, 7, 0x14, &[])).is_none(), "a reset");
        let accepted = Accepted::parse(&segment(0, 7, SYN_ACK, &[])).unwrap();
        let open = [&MARKER[..], &[0, 29, TYPE_OPEN]].concat();
        let whole = segment(7, 1, 0x18, &open);
        assert!(accepted.is_opened_by(&whole));
        assert!((0..whole.len()).all(|length| !accepted.is_opened_by(&whole[..length])));
        assert!(!accepted.is_opened_by(&segment(99, 1, 0x18, &open)), "our own connection");
        assert!(!accepted.is_opened_by(&segment(
            7,
            1,
            0x18,
            b"GET / HTTP/1.1\r\nHost: router:179\r\n\r\n"
        )));
    }
}
