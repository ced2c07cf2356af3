//! kube-proxy in mode ipvs: it has the addresses of all Services on an interface of every node, and the kernel forwards their
//! connections.

use crate::kernel::arp_replies::{Questions, VIPS};
use crate::kernel::fence::{ENDLESS, NONE, hello, raise};
use crate::kernel::port_filter::inside;
use crate::kernel::vm::passes_in_vm;
use std::collections::BTreeSet;
use std::io::Read;
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::time::Duration;
use tests::netns::Namespace;

/// Where the pod listens, which stands on the node itself.
const POD: &str = "192.0.2.1:8080";

/// What kube-proxy makes for a Service with [`VIPS`].
fn set_up_ipvs(node: &Namespace) {
    let [ipv4, _] = VIPS;
    node.ip_batch(&format!("link add kube-ipvs0 type dummy\naddr add {ipv4}/32 dev kube-ipvs0"));
    for rule in [format!("-A -t {ipv4}:80 -s rr"), format!("-a -t {ipv4}:80 -r {POD} -m")] {
        let status = node.command("ipvsadm").args(rule.split(' ')).status().unwrap();
        assert!(status.success(), "ipvsadm {rule}: {status}");
    }
}

#[test]
fn strict_arp_lets_only_owner_answer_and_serve_through_ipvs() {
    if passes_in_vm("ipvs::strict_arp_lets_only_owner_answer_and_serve_through_ipvs") {
        return;
    }
    let [ipv4, _] = VIPS;
    let mut questions = Questions::prepare();
    set_up_ipvs(&questions.segment.node);
    let pod = inside(&questions.segment.node, || TcpListener::bind(POD)).unwrap();
    questions.segment.node.sysctl("net/ipv4/conf/all/arp_ignore", "1");
    questions.segment.node.sysctl("net/ipv4/conf/all/arp_announce", "2");

    let fence = raise(&questions.segment.node, ENDLESS);
    assert_eq!(questions.answered(), NONE, "before the first hello");
    questions.send(&hello());
    assert_eq!(questions.answered(), BTreeSet::from(VIPS));
    let client = inside(&questions.segment.peer, move || {
        TcpStream::connect_timeout(&SocketAddr::new(ipv4, 80), Duration::from_secs(5))
    });
    let mut client = client.unwrap();
    let (mut server, _) = pod.accept().unwrap();
    std::io::Write::write_all(&mut server, b"hello").unwrap();
    drop(server);
    let mut page = String::new();
    client.read_to_string(&mut page).unwrap();
    assert_eq!(page, "hello");
    // This also reads the answers to the client's own questions.
    assert_eq!(questions.answered(), BTreeSet::from(VIPS));

    // Another node has the address on kube-ipvs0 alone.
    drop(fence);
    questions.segment.node.ip_batch(&format!("addr del {ipv4}/32 dev eth0"));
    assert!(!questions.answered().contains(&ipv4));
    questions.segment.node.sysctl("net/ipv4/conf/all/arp_ignore", "0");
    assert!(questions.answered().contains(&ipv4), "without strictARP every node answers");
}
