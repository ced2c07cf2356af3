//! The port filter, as somebody meets it who connects to a filtered address, and as `nft` shows it.

mod source_ranges;

use crate::kernel::arp_replies::nft;
use announcer::port_filter::PortFilter;
use announcer::port_filter::report::PortFilterReport;
use announcer_core::port_filter::FilterRules;
use announcer_core::wire::dsr;
use announcer_core::wire::echo::{self, ECHO_TAG};
use std::collections::BTreeSet;
use std::io::{self, ErrorKind, Read, Write};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, TcpListener, TcpStream, UdpSocket};
use std::process::Stdio;
use std::sync::Arc;
use std::time::Duration;
use tests::netns::{Namespace, Segment, WAIT_TIMEOUT, eventually};
use tokio::sync::watch;
use types::address::{Family, Vip};
use types::kubernetes::{Protocol, ServicePort};

const VIPS: [IpAddr; 2] = [
    IpAddr::V4(Ipv4Addr::new(192, 0, 2, 7)),
    IpAddr::V6(Ipv6Addr::new(0xfd00, 0, 0, 0, 0, 0, 0, 7)),
];
/// An address of the node's own, which nothing guards.
const NODE: IpAddr = IpAddr::V4(Ipv4Addr::new(192, 0, 2, 1));
/// Longest wait for what has to pass; it passes in microseconds where the machine is idle.
const ARRIVAL: Duration = Duration::from_secs(5);
/// How long nothing may come until it counts as dropped.
const SILENCE: Duration = Duration::from_millis(300);
/// Longer than any test.
const TIMEOUT: Duration = Duration::from_secs(600);
const OPEN: u16 = 80;
const SHUT: u16 = 81;
const DSR_PORT: u16 = 2120;

/// A node with [`VIPS`] and its neighbor; both know each other's hardware address.
fn segment() -> Segment {
    let segment = Segment::make();
    segment.node.ip_batch("addr add 192.0.2.1/24 dev eth0\naddr add fd00::1/64 dev eth0");
    segment.node.ip_batch("addr add 192.0.2.7/32 dev eth0\naddr add fd00::7/128 dev eth0");
    segment.peer.ip_batch("addr add 192.0.2.2/24 dev eth0\naddr add fd00::2/64 dev eth0");
    segment
}

fn ports(all: &[(Protocol, u16)]) -> Arc<BTreeSet<ServicePort>> {
    Arc::new(
        all.iter()
            .map(|(protocol, port)| ServicePort { protocol: *protocol, port: *port })
            .collect(),
    )
}

/// [`VIPS`], open at these ports.
fn open_at(all: &[(Protocol, u16)]) -> FilterRules {
    let open_ports = VIPS.into_iter().map(|ip| (Vip::new(ip).unwrap(), ports(all))).collect();
    FilterRules { open_ports, ..FilterRules::default() }
}

/// The filter of a process. Dropping it is a crash.
struct Filter<'a> {
    node: &'a Namespace,
    filter: Option<PortFilter>,
    report_rx: watch::Receiver<PortFilterReport>,
    timeout: Duration,
}

impl<'a> Filter<'a> {
    /// A process of `instance` that does not know its rules yet.
    fn start(node: &'a Namespace, instance: &str, timeout: Duration) -> Self {
        let (report_tx, report_rx) = watch::channel(PortFilterReport::default());
        let filter = Some(PortFilter::new(instance, DSR_PORT, report_tx));
        let mut started = Self { node, filter, report_rx, timeout };
        started.call(|filter, _| filter.inherit());
        started
    }

    fn with(node: &'a Namespace, rules: FilterRules) -> Self {
        let mut filter = Self::start(node, "svc", TIMEOUT);
        filter.set(rules);
        filter
    }

    fn call(&mut self, act: impl FnOnce(&mut PortFilter, Duration) + Send + 'static) {
        let (mut filter, timeout) = (self.filter.take().unwrap(), self.timeout);
        self.filter = Some(inside(self.node, move || {
            act(&mut filter, timeout);
            filter
        }));
    }

    fn set(&mut self, rules: FilterRules) {
        self.call(|filter, timeout| filter.set_rules(rules, timeout));
    }

    fn maintain(&mut self) -> PortFilterReport {
        self.call(|filter, timeout| filter.maintain(true, timeout));
        self.report_rx.borrow().clone()
    }

    fn shut_down(mut self, has_addresses: bool) {
        let (filter, timeout) = (self.filter.take().unwrap(), self.timeout);
        inside(self.node, move || filter.shut_down(has_addresses, timeout));
    }
}

pub(crate) fn inside<T: Send + 'static>(
    namespace: &Namespace,
    act: impl FnOnce() -> T + Send + 'static,
) -> T {
    namespace.start(move || async move { act() }).finish()
}

/// Whether the peer's SYN to `port` of `ip` is answered: nobody listens, so the answer is a refusal.
fn tcp_passes(segment: &Segment, ip: IpAddr, port: u16, wait: Duration) -> bool {
    let connect = move || TcpStream::connect_timeout(&SocketAddr::new(ip, port), wait).map(drop);
    match inside(&segment.peer, connect) {
        Err(error) if error.kind() == ErrorKind::ConnectionRefused => true,
        Err(error) if error.kind() == ErrorKind::TimedOut => false,
        other => panic!("{other:?}"),
    }
}

/// Whether a datagram of so many octets from the peer reaches `port` of `ip`.
fn udp_passes(segment: &Segment, ip: IpAddr, port: u16, octets: usize, wait: Duration) -> bool {
    let send = move |to| -> io::Result<usize> {
        let any = if ip.is_ipv4() { "0.0.0.0:0" } else { "[::]:0" };
        UdpSocket::bind(any)?.send_to(&vec![7; octets], to)
    };
    datagram_passes(segment, SocketAddr::new(ip, port), send, wait)
}

/// Whether the datagram arrives whole that the peer sends with `send`.
fn datagram_passes(
    segment: &Segment,
    to: SocketAddr,
    send: impl FnOnce(SocketAddr) -> io::Result<usize> + Send + 'static,
    wait: Duration,
) -> bool {
    let there = inside(&segment.node, move || UdpSocket::bind(to)).unwrap();
    let octets = inside(&segment.peer, move || send(to)).unwrap();
    there.set_read_timeout(Some(wait)).unwrap();
    loop {
        match there.recv(&mut vec![0; octets + 1]) {
            Ok(received) => {
                assert_eq!(received, octets);
                return true;
            }
            // A child of another test has ended.
            Err(error) if error.kind() == ErrorKind::Interrupted => {}
            Err(error) => {
                assert_eq!(error.kind(), ErrorKind::WouldBlock, "{error}");
                return false;
            }
        }
    }
}

fn ping_passes(segment: &Segment, ip: IpAddr) -> bool {
    let mut ping = segment.peer.command("busybox");
    ping.args(["ping", "-c", "1", "-W", "1", &ip.to_string()]).stdin(Stdio::null());
    let ran = ping.output().expect("ip netns exec runs");
    let said = String::from_utf8_lossy(&ran.stdout);
    assert!(
        said.contains("1 packets transmitted"),
        "busybox (Debian package busybox-static): {ran:?}"
    );
    ran.status.success()
}

#[test]
fn only_open_ports_and_icmp_pass() {
    let segment = segment();
    for vip in VIPS {
        assert!(tcp_passes(&segment, vip, SHUT, ARRIVAL), "without a guard");
        assert!(udp_passes(&segment, vip, SHUT, 10, ARRIVAL), "without a guard");
    }
    let open = open_at(&[(Protocol::Tcp, OPEN), (Protocol::Udp, 53)]);
    let _filter = Filter::with(&segment.node, open);
    for vip in VIPS {
        assert!(tcp_passes(&segment, vip, OPEN, ARRIVAL));
        assert!(udp_passes(&segment, vip, 53, 10, ARRIVAL));
        assert!(udp_passes(&segment, vip, 68, 10, ARRIVAL), "DHCP");
        assert!(!tcp_passes(&segment, vip, SHUT, SILENCE));
        assert!(!tcp_passes(&segment, vip, 53, SILENCE), "open for UDP alone");
        assert!(!udp_passes(&segment, vip, OPEN, 10, SILENCE), "open for TCP alone");
        assert!(ping_passes(&segment, vip));
    }
    assert!(tcp_passes(&segment, NODE, SHUT, ARRIVAL), "the node's own address");
}

/// Whether `ip` replies to the ping that the peer sends in a probe.
fn replies_to_probe(segment: &Segment, ip: IpAddr, wait: Duration) -> bool {
    inside(&segment.peer, move || {
        let address = SocketAddr::new(ip, 0);
        let protocol =
            if ip.is_ipv4() { socket2::Protocol::ICMPV4 } else { socket2::Protocol::ICMPV6 };
        let domain = socket2::Domain::for_address(address);
        let mut socket = socket2::Socket::new(domain, socket2::Type::RAW, Some(protocol)).unwrap();
        socket.connect(&address.into()).unwrap();
        socket.set_read_timeout(Some(wait)).unwrap();
        let tag = u32::from_be_bytes(ECHO_TAG);
        socket.send(&echo::request_without_ip_header(Family::of(ip), tag)).unwrap();
        let mut packet = [0; 200];
        while let Ok(length) = socket.read(&mut packet) {
            if packet[..length].ends_with(&ECHO_TAG) {
                return true;
            }
        }
        false
    })
}

#[test]
fn unconfirmed_address_drops_only_the_ping_of_a_probe() {
    let segment = segment();
    let unconfirmed = BTreeSet::from(VIPS.map(|ip| Vip::new(ip).unwrap()));
    let only_unconfirmed = FilterRules { unconfirmed, ..FilterRules::default() };
    let mut filter = Filter::with(&segment.node, only_unconfirmed);
    for vip in VIPS {
        assert!(ping_passes(&segment, vip));
        assert!(tcp_passes(&segment, vip, SHUT, ARRIVAL));
        assert!(!replies_to_probe(&segment, vip, SILENCE));
    }
    assert!(replies_to_probe(&segment, NODE, ARRIVAL), "the node's own address");
    filter.set(open_at(&[]));
    for vip in VIPS {
        assert!(replies_to_probe(&segment, vip, ARRIVAL), "it is in a status now");
    }
}

#[test]
fn message_of_direct_server_return_passes_only_to_its_own_port() {
    let segment = segment();
    let _filter = Filter::with(&segment.node, open_at(&[(Protocol::Tcp, OPEN)]));
    let send = |to| {
        let socket = UdpSocket::bind((Ipv4Addr::UNSPECIFIED, DSR_PORT))?;
        socket.set_ttl(dsr::TTL.into())?;
        socket.send_to(&dsr::MAGIC, to)
    };
    assert!(datagram_passes(&segment, (VIPS[0], DSR_PORT).into(), send, ARRIVAL));
    assert!(!datagram_passes(&segment, (VIPS[0], SHUT).into(), send, SILENCE));
}

#[test]
fn neighbor_discovery_works_for_filtered_address() {
    let segment = segment();
    let _filter = Filter::with(&segment.node, open_at(&[(Protocol::Tcp, OPEN)]));
    segment.peer.ip("neigh flush dev eth0");
    for vip in VIPS {
        assert!(tcp_passes(&segment, vip, OPEN, ARRIVAL), "{vip}");
    }
}

#[test]
fn fragments_follow_their_first_fragment() {
    let segment = segment();
    let _filter = Filter::with(&segment.node, open_at(&[(Protocol::Udp, 53)]));
    for vip in VIPS {
        assert!(udp_passes(&segment, vip, 53, 4_000, ARRIVAL), "{vip}");
        assert!(!udp_passes(&segment, vip, 54, 4_000, SILENCE), "{vip}");
    }
}

#[test]
fn edit_changes_ports_in_the_same_table_and_removed_address_is_open() {
    let segment = segment();
    let node = &segment.node;
    let mut filter = Filter::with(node, open_at(&[(Protocol::Tcp, OPEN)]));
    let table = nft(node, "--handle list ruleset").lines().next().unwrap().to_owned();
    let [four, six] = VIPS;
    let mut edited = open_at(&[(Protocol::Tcp, SHUT)]);
    edited.open_ports.retain(|vip, _| vip.ip() == four);
    filter.set(edited);
    assert!(tcp_passes(&segment, four, SHUT, ARRIVAL));
    assert!(!tcp_passes(&segment, four, OPEN, SILENCE));
    assert!(tcp_passes(&segment, six, OPEN, ARRIVAL) && tcp_passes(&segment, six, SHUT, ARRIVAL));
    let listed = nft(node, "--handle list ruleset");
    assert!(!listed.contains("fd00::7") && listed.starts_with(&table), "{listed}");
}

#[test]
fn edits_and_new_processes_leak_and_drop_nothing() {
    let segment = segment();
    let node = &segment.node;
    let vip = VIPS[0];
    let _filter = Filter::with(node, open_at(&[(Protocol::Udp, 53)]));
    let bind = |port| inside(node, move || UdpSocket::bind(SocketAddr::new(vip, port))).unwrap();
    let (open, shut) = (bind(53), bind(54));
    open.set_read_timeout(Some(WAIT_TIMEOUT)).unwrap();
    let from = inside(&segment.peer, || UdpSocket::bind("0.0.0.0:0")).unwrap();
    std::thread::scope(|scope| {
        let replacing = scope.spawn(|| {
            for extra in 0..30 {
                let mut next = Filter::with(node, open_at(&[(Protocol::Udp, 53)]));
                next.set(open_at(&[(Protocol::Udp, 53), (Protocol::Tcp, extra)]));
            }
        });
        // One at a time and in order: when the second is here, the first was judged.
        while !replacing.is_finished() {
            from.send_to(b"shut", SocketAddr::new(vip, 54)).unwrap();
            from.send_to(b"open", SocketAddr::new(vip, 53)).unwrap();
            assert_eq!(open.recv(&mut [0; 8]).expect("it passes at any time"), 4);
        }
    });
    shut.set_nonblocking(true).unwrap();
    assert_eq!(shut.recv(&mut [0; 8]).unwrap_err().kind(), ErrorKind::WouldBlock);
}

#[test]
fn answers_to_the_node_and_its_own_connections_pass() {
    let segment = segment();
    let _filter = Filter::with(&segment.node, open_at(&[]));
    for (vip, peer) in VIPS.into_iter().zip(["192.0.2.2:53", "[fd00::2]:53"]) {
        let server = inside(&segment.peer, move || UdpSocket::bind(peer)).unwrap();
        let client = inside(&segment.node, move || UdpSocket::bind((vip, 0))).unwrap();
        for socket in [&server, &client] {
            socket.set_read_timeout(Some(ARRIVAL)).unwrap();
        }
        client.send_to(b"?", peer).unwrap();
        server.send_to(b"!", server.recv_from(&mut [0]).unwrap().1).unwrap();
        assert_eq!(client.recv(&mut [0]).unwrap(), 1);

        let own = inside(&segment.node, move || TcpStream::connect((vip, SHUT)));
        assert_eq!(own.unwrap_err().kind(), ErrorKind::ConnectionRefused);
    }
    segment.node.ip("route replace 192.0.2.2/32 dev eth0 src 192.0.2.7");
    let listener = inside(&segment.peer, || TcpListener::bind("192.0.2.2:80")).unwrap();
    let to = listener.local_addr().unwrap();
    let opened = inside(&segment.node, move || TcpStream::connect_timeout(&to, ARRIVAL)).unwrap();
    assert_eq!(opened.local_addr().unwrap().ip(), VIPS[0]);
}

#[test]
fn stray_segment_to_a_closed_port_gets_its_reset() {
    let segment = segment();
    let to = SocketAddr::new(VIPS[0], SHUT);
    let listener = inside(&segment.node, move || TcpListener::bind(to)).unwrap();
    let mut client = inside(&segment.peer, move || TcpStream::connect(to)).unwrap();
    // The node forgets the connection, and its first reset is lost.
    let lose = "table ip lose { chain sent { type filter hook output priority 0; drop; }; }";
    nft(&segment.node, lose);
    drop(listener);
    nft(&segment.node, "delete table ip lose");
    let _filter = Filter::with(&segment.node, open_at(&[]));
    client.set_read_timeout(Some(WAIT_TIMEOUT)).unwrap();
    client.write_all(b"?").unwrap();
    assert_eq!(client.read(&mut [0]).unwrap_err().kind(), ErrorKind::ConnectionReset);
}

#[test]
fn ports_are_closed_on_every_interface_and_drops_are_counted_by_address() {
    let segment = segment();
    let mut filter = Filter::with(&segment.node, open_at(&[(Protocol::Udp, OPEN)]));
    segment.add_second_cable();
    segment.node.ip("addr add 198.51.100.1/24 dev eth1");
    segment.peer.ip("addr add 198.51.100.2/24 dev eth1");
    segment.peer.ip("route add 192.0.2.7/32 via 198.51.100.1");
    assert_eq!(filter.maintain(), PortFilterReport::default());
    for vip in [VIPS[0], VIPS[0], VIPS[1]] {
        assert!(!udp_passes(&segment, vip, SHUT, 10, SILENCE));
        assert!(udp_passes(&segment, vip, OPEN, 10, ARRIVAL));
    }
    let dropped = filter.maintain().dropped;
    let counts = Vec::from_iter(dropped.iter().map(|it| (it.address, it.to_closed_ports)));
    assert_eq!(counts, [(VIPS[0], 2), (VIPS[1], 1)]);
}

#[test]
fn existing_connections_to_open_ports_survive() {
    let segment = segment();
    let to = SocketAddr::new(VIPS[0], OPEN);
    let listener = inside(&segment.node, move || TcpListener::bind(to)).unwrap();
    let mut client = inside(&segment.peer, move || TcpStream::connect(to)).unwrap();
    let (mut server, _) = listener.accept().unwrap();
    let _filter = Filter::with(&segment.node, open_at(&[(Protocol::Tcp, OPEN)]));
    client.write_all(b"still here").unwrap();
    server.set_read_timeout(Some(WAIT_TIMEOUT)).unwrap();
    let mut said = [0; 10];
    server.read_exact(&mut said).unwrap();
    assert_eq!(&said, b"still here");
}

#[test]
fn filter_without_addresses_leaves_the_ruleset_as_it_was() {
    let segment = segment();
    let node = &segment.node;
    nft(node, "add table inet somebodys");
    let before = nft(node, "list ruleset");
    let mut filter = Filter::with(node, open_at(&[(Protocol::Sctp, 9)]));
    let listed = nft(node, "list ruleset");
    assert!(listed.contains("192.0.2.7 . sctp . 9"), "{listed}");
    filter.set(FilterRules::default());
    assert_eq!(nft(node, "list ruleset"), before);
}

#[test]
fn deleted_flushed_or_replaced_filter_comes_back() {
    let segment = segment();
    let node = &segment.node;
    let mut filter = Filter::with(node, open_at(&[]));
    for damage in ["flush ruleset", "flush table TABLE", "delete table TABLE; add table TABLE"] {
        let table = nft(node, "list tables");
        nft(node, &damage.replace("table TABLE", table.trim()));
        assert!(tcp_passes(&segment, VIPS[0], SHUT, ARRIVAL), "{damage}");
        assert_eq!(filter.maintain().error, None);
        assert!(!tcp_passes(&segment, VIPS[0], SHUT, SILENCE), "{damage}");
        assert_eq!(nft(node, "list tables").lines().count(), 1, "{damage}");
    }
}

#[test]
fn first_rules_remove_only_the_former_filters_of_this_instance() {
    let segment = segment();
    let node = &segment.node;
    drop(Filter::with(node, open_at(&[])));
    Filter::start(node, "other", TIMEOUT).set(open_at(&[]));
    for table in ["kube-vip-svc/eth0", "kube-vip.ports-svc/eth0", "kube-vip.ports-other/eth0"] {
        nft(node, &format!("add table netdev {table}"));
    }
    drop(Filter::with(node, FilterRules::default()));
    let listed = nft(node, "list tables");
    let expected = [
        "table inet kube-vip.ports.a-other/all",
        "table netdev kube-vip-svc/eth0",
        "table netdev kube-vip.ports-other/eth0",
    ];
    assert_eq!(BTreeSet::from_iter(listed.lines()), expected.into());
}

/// Returns the seconds that are left of the first address in the only table.
fn seconds_left(node: &Namespace) -> u64 {
    let listed: serde_json::Value =
        serde_json::from_str(&nft(node, "--json list ruleset")).unwrap();
    let mut objects = listed["nftables"].as_array().unwrap().iter();
    let set = objects.find(|object| object["set"]["name"] == "guarded4").unwrap();
    set["set"]["elem"][0]["elem"]["expires"].as_u64().unwrap()
}

#[test]
fn addresses_are_renewed_also_by_a_process_that_knows_no_rules() {
    let segment = segment();
    let node = &segment.node;
    let mut filter = Filter::with(node, open_at(&[]));
    assert!((TIMEOUT.as_secs()..TIMEOUT.as_secs() * 2).contains(&seconds_left(node)));
    filter.timeout = TIMEOUT * 2;
    filter.maintain();
    assert!(seconds_left(node) > TIMEOUT.as_secs() * 2);
    drop(filter);

    let mut next = Filter::start(node, "svc", TIMEOUT * 4);
    next.maintain();
    assert!(seconds_left(node) > TIMEOUT.as_secs() * 4);
    next.shut_down(false);
    assert_eq!(nft(node, "list ruleset"), "");
}

#[test]
fn address_that_came_with_a_shorter_timeout_is_renewed_before_the_others_are_due() {
    let segment = segment();
    let node = &segment.node;
    let mut only_ipv6 = open_at(&[]);
    only_ipv6.open_ports.retain(|vip, _| vip.ip().is_ipv6());
    let mut filter = Filter::start(node, "svc", TIMEOUT * 10);
    filter.set(only_ipv6);
    filter.timeout = TIMEOUT;
    filter.set(open_at(&[]));
    filter.timeout = TIMEOUT * 2;
    filter.maintain();
    assert!(seconds_left(node) > TIMEOUT.as_secs() * 2);
}

#[test]
fn filter_of_a_killed_process_expires() {
    let segment = segment();
    Filter::start(&segment.node, "svc", Duration::from_secs(1)).set(open_at(&[]));
    assert!(nft(&segment.node, "list tables").contains("kube-vip.ports."));
    for vip in VIPS {
        eventually("the port is open", || tcp_passes(&segment, vip, SHUT, SILENCE).then_some(()));
    }
}

#[test]
fn thousands_of_addresses_with_many_ports_are_filtered() {
    let segment = segment();
    let node = &segment.node;
    let open = ports(&Vec::from_iter((1..21).map(|port| (Protocol::Tcp, port))));
    let address =
        |number| Vip::new(Ipv6Addr::new(0xfd00, 9, 0, 0, 0, 0, 0, number).into()).unwrap();
    let open_ports = (0..1_000).map(|number| (address(number), Arc::clone(&open))).collect();
    let _filter = Filter::with(node, FilterRules { open_ports, ..FilterRules::default() });
    let listed = nft(node, "list set inet kube-vip.ports.a-svc/all guarded6");
    assert_eq!(listed.matches("fd00:9::").count(), 1_000);
    let listed = nft(node, "list set inet kube-vip.ports.a-svc/all allowed6");
    assert_eq!(listed.matches("fd00:9::").count(), 20_000);
}
