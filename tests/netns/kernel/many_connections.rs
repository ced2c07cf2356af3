//! 20,000 connections through the load balancer at once. They take more open files than a container may allow, so the test runs in
//! a virtual machine where this one does not.

use crate::kernel::vm::passes_in_vm;
use nix::sys::resource::{Resource, setrlimit};
use std::io::{Read, Write};
use std::net::{TcpListener, TcpStream};
use std::process::Child;
use tests::local::{ScratchFile, binary};
use tests::netns::{Namespace, WAIT_TIMEOUT, eventually};

const CONNECTIONS: usize = 20_000;
/// Two for each connection, here and in the load balancer.
const FILES: u64 = 65_536;
const FILE: &str = "disableVIP: true\nloadBalancers:\n\
    - {port: 8000, healthCheck: {type: none}, connectTimeout: 20s, backends: [{address: 127.0.0.1, port: 8001}]}\n";

/// Killed when it is dropped.
struct Balancer(Child);

impl Drop for Balancer {
    fn drop(&mut self) {
        let _ = (self.0.kill(), self.0.wait());
    }
}

#[test]
fn balancer_raises_file_limit_and_holds_20000_connections() {
    let may_raise = setrlimit(Resource::RLIMIT_NOFILE, FILES, FILES).is_ok();
    let name = "many_connections::balancer_raises_file_limit_and_holds_20000_connections";
    if !may_raise && passes_in_vm(name) {
        return;
    }
    let (host, file) = (Namespace::make("balancer"), ScratchFile::with(FILE).unwrap());
    host.sysctl("net/ipv4/ip_local_port_range", "10000 65000");
    let mut command = host.command("sh");
    command.args(["-c", "ulimit -S -n 1024 && exec \"$@\"", "-"]).arg(binary("kube-vip").unwrap());
    let _balancer = Balancer(command.args(["start", "-c"]).arg(file.path()).spawn().unwrap());
    let clients = host.start(|| async {
        let backend = TcpListener::bind("127.0.0.1:8001").unwrap();
        let connect = || TcpStream::connect("127.0.0.1:8000").ok();
        let open = |_| (eventually("the load balancer", connect), backend.accept().unwrap().0);
        let mut pairs: Vec<_> = (0..CONNECTIONS).map(open).collect();
        for (number, (client, _)) in pairs.iter_mut().enumerate() {
            client.write_all(&number.to_be_bytes()).unwrap();
        }
        for (number, (_, server)) in pairs.iter_mut().enumerate() {
            let mut received = [0; size_of::<usize>()];
            server.set_read_timeout(Some(WAIT_TIMEOUT)).unwrap();
            server.read_exact(&mut received).unwrap();
            assert_eq!(usize::from_be_bytes(received), number);
        }
    });
    clients.finish();
}
