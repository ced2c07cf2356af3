//! ICMP echo (RFC 792, RFC 4443), many times a second: what a kernel that has the address answers, whatever runs there.

use crate::gaps::{Finding, Questions};
use crate::now;
use anyhow::{Context, Result};
use socket2::{Domain, Protocol, Socket, Type};
use std::io::{ErrorKind, Read};
use std::net::{IpAddr, SocketAddr};
use std::thread;
use std::time::{Duration, Instant};

/// An answer later than this is none.
const REPLY_TIMEOUT: Duration = Duration::from_millis(100);

/// Types of an echo request and of its reply, and whether the kernel hands the IP header over, too.
struct Kind {
    request: u8,
    reply: u8,
    has_ip_header: bool,
}

const ICMP: Kind = Kind { request: 8, reply: 0, has_ip_header: true };
const ICMPV6: Kind = Kind { request: 128, reply: 129, has_ip_header: false };

/// Asks `address` every `period`, for ever.
pub(crate) fn watch(address: IpAddr, period: Duration) -> Result<()> {
    let (domain, protocol, kind) = match address {
        IpAddr::V4(_) => (Domain::IPV4, Protocol::ICMPV4, &ICMP),
        IpAddr::V6(_) => (Domain::IPV6, Protocol::ICMPV6, &ICMPV6),
    };
    let socket = Socket::new(domain, Type::RAW, Some(protocol))
        .context("raw sockets take root (CAP_NET_RAW)")?;
    socket.connect(&SocketAddr::new(address, 0).into()).context("no route")?;
    socket.set_nonblocking(true)?;
    let own = u16::try_from(std::process::id() & 0xffff)?;
    let mut questions = Questions::new(REPLY_TIMEOUT);
    let mut next = Instant::now();
    let mut number: u16 = 0;
    loop {
        let asked_at = now();
        questions.asked(number, asked_at).into_iter().for_each(Finding::say);
        // What cannot be sent (no route, no neighbor) is not answered.
        drop(socket.send(&request(kind, own, number)));
        number = number.wrapping_add(1);
        // After a pause nothing is made up for.
        next = Instant::now().max(next + period);
        thread::sleep(next.saturating_duration_since(Instant::now()));
        // A reply counts from the last request before it was read, so that it is not late because this process was.
        for answered in replies(&socket, kind, own) {
            questions.answered(answered, asked_at).into_iter().for_each(Finding::say);
        }
    }
}

fn request(kind: &Kind, own: u16, number: u16) -> [u8; 8] {
    let [id_high, id_low] = own.to_be_bytes();
    let [number_high, number_low] = number.to_be_bytes();
    // RFC 1071. The kernel itself fills in that of ICMPv6.
    let sum = u32::from(kind.request) * 256 + u32::from(own) + u32::from(number);
    let folded = (sum & 0xffff) + (sum >> 16);
    let folded = (folded & 0xffff) + (folded >> 16);
    let [_, _, sum_high, sum_low] = (!folded).to_be_bytes();
    [kind.request, 0, sum_high, sum_low, id_high, id_low, number_high, number_low]
}

/// The numbers of the requests whose replies wait in `socket`.
fn replies(mut socket: &Socket, kind: &Kind, own: u16) -> Vec<u16> {
    let mut buffer = [0; 2048];
    let mut numbers = Vec::new();
    loop {
        match socket.read(&mut buffer) {
            Ok(length) => {
                numbers.extend(reply(buffer.get(..length).unwrap_or_default(), kind, own))
            }
            Err(error) if error.kind() == ErrorKind::WouldBlock => return numbers,
            // Told of an earlier request: somebody on the way says that it cannot be delivered.
            Err(_) => {}
        }
    }
}

/// The number of the request that `packet` answers, if it is one of ours.
fn reply(packet: &[u8], kind: &Kind, own: u16) -> Option<u16> {
    let header = if kind.has_ip_header { usize::from(packet.first()? & 0x0f) * 4 } else { 0 };
    let [kind_of_it, _, _, _, id_high, id_low, number_high, number_low] =
        *packet.get(header..)?.first_chunk::<8>()?;
    let id = u16::from_be_bytes([id_high, id_low]);
    let ours = kind_of_it == kind.reply && id == own;
    ours.then(|| u16::from_be_bytes([number_high, number_low]))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn request_has_the_checksum_of_rfc_1071() {
        let packet = request(&ICMP, 0xfffe, 0xffff);
        let words = packet.chunks(2).map(|pair| u32::from(pair[0]) * 256 + u32::from(pair[1]));
        let sum: u32 = words.sum();
        assert_eq!((sum & 0xffff) + (sum >> 16), 0xffff);
    }
}
