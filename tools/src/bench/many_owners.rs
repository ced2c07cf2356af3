//! The processor time of one announcer on a segment of 250 owners.
//!
//! So many processes do not fit on one machine. Only the measured one is real: the client's host sends the hellos of the others.

use crate::large_cluster::create_node;
use crate::many_services::{AT_ONCE, address, all, create_services, node_name, settle};
use crate::report::{Report, Table, Unit};
use announcer_core::election::frame;
use announcer_core::election::frame::headers::{HelloFrame, MULTICAST_GROUP, MULTICAST_MAC};
use announcer_core::model::hello::{
    BootId, CandidateGroups, Epoch, GroupId, GroupName, Hello, HelloKind, ReportedState, Sender,
    Statement,
};
use anyhow::{Context, Result, ensure};
use futures::{StreamExt, stream};
use nix::ifaddrs::getifaddrs;
use nix::sys::socket::{AddressFamily, MsgFlags, SockFlag, SockType, bind, send, socket};
use std::net::Ipv4Addr;
use std::os::fd::{AsRawFd, OwnedFd};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};
use tests::e2e_hosts::CLIENT;
use tests::footprint::PodProcess;
use tests::l2_cluster::BareSegment;
use tests::lan::netns_socket::on_host;
use types::address::MacAddress;
use types::kubernetes::{Access, NodeHealthByRole, NodeName};

/// Each has one Service.
const OWNERS: u8 = 250;
/// The first of them.
const REAL_NODE: &str = "n1";
/// A millisecond for each owner (E1).
const INTERVAL: Duration = Duration::from_millis(OWNERS as u64);
/// A hello lists no more members.
const HEARD_MEMBERS: u8 = 64;
const HELLO_PORT: u16 = 2119;
const FENCE_TIME: Duration = Duration::from_millis(3_500);
const DEFAULT_GROUP: &str = "lease:kube-system/plndr-svcs-lock";
/// Longer than the wait for the real node's turn, and the announcements of its address.
const START_TIME: Duration = Duration::from_secs(20);
const AT_REST: Duration = Duration::from_secs(30);
/// Half of the manifest's request, so that a process gets twice its need.
const GOAL_PERCENT: f64 = 5.0;

pub(crate) async fn measure(report: &mut Report) -> Result<()> {
    println!("\none announcer among {OWNERS} owners, with svc_election");
    let mut segment = BareSegment::make(1).await?;
    let nodes = stream::iter(2..=OWNERS).map(|number| create_node(&segment.api, number.into()));
    all(nodes.buffer_unordered(AT_ONCE)).await?;
    create_services(&segment, OWNERS.into(), OWNERS.into()).await?;

    let socket = on_host(&segment, CLIENT, open_packet_socket)?;
    let should_stop = Arc::new(AtomicBool::new(false));
    // A thread, because tokio's timers round to a millisecond, and would send the hellos in bunches.
    let sender = tokio::task::spawn_blocking({
        let should_stop = Arc::clone(&should_stop);
        move || send_hellos(&socket, &should_stop)
    });
    let table = at_rest(&mut segment).await;
    should_stop.store(true, Ordering::Relaxed);
    sender.await??;
    report.add(table.with_context(|| segment.last_lines())?);
    Ok(())
}

async fn at_rest(segment: &mut BareSegment) -> Result<Table> {
    segment.start_announcer(REAL_NODE, &[("svc_election", "true")])?;
    tokio::time::sleep(START_TIME).await;
    settle(segment, true).await?;
    let process = PodProcess::outside(segment.announcer(REAL_NODE)?.pid()?);
    let missed_before = missed_hellos(segment).await?;
    let (start, before) = (Instant::now(), process.processor_time()?);
    tokio::time::sleep(AT_REST).await;
    let used = process.processor_time()?.saturating_sub(before);
    let percent = 100.0 * used.as_secs_f64() / start.elapsed().as_secs_f64();

    // A process that has dropped the hellos would look cheap.
    let missed = missed_hellos(segment).await? - missed_before;
    ensure!(missed == 0, "{REAL_NODE} has missed {missed} hellos");
    let status = segment.status_of(REAL_NODE).await?;
    let heard = status.members.iter().filter(|member| !member.silent).count();
    ensure!(heard == usize::from(OWNERS - 1), "{REAL_NODE} hears {heard} members");
    let owned = status.groups.iter().filter(|group| group.ours && !group.addresses.is_empty());
    let owned = owned.count();
    ensure!(owned == 1, "{REAL_NODE} owns {owned} addresses, not one");

    let mut table = Table::new(format!("One announcer among {OWNERS} owners"), &["measured"]);
    table.bounded_line("at rest, of one core", Unit::Percent, &[percent], GOAL_PERCENT);
    Ok(table)
}

async fn missed_hellos(segment: &BareSegment) -> Result<u64> {
    let metrics = segment.metrics_of(REAL_NODE).await?;
    let count = metrics.lines().find_map(|line| line.strip_prefix("kube_vip_hellos_missed_total "));
    Ok(count.context("there is no count of missed hellos")?.parse()?)
}

/// Opens a socket that sends whole frames on eth0, so that each owner has a MAC address of its own.
fn open_packet_socket() -> Result<OwnedFd> {
    let interfaces = getifaddrs()?.filter(|interface| interface.interface_name == "eth0");
    let mut addresses = interfaces.filter_map(|interface| interface.address);
    let link = addresses.find_map(|address| address.as_link_addr().copied());
    let socket = socket(AddressFamily::Packet, SockType::Raw, SockFlag::SOCK_CLOEXEC, None)?;
    bind(socket.as_raw_fd(), &link.context("the client has no eth0")?)?;
    Ok(socket)
}

/// Sends the hellos of all owners but the real one, spread evenly over their interval.
fn send_hellos(socket: &OwnedFd, should_stop: &AtomicBool) -> Result<()> {
    let mut owners = Vec::from_iter((2..=OWNERS).map(Owner::new));
    let mut due = Instant::now();
    while !should_stop.load(Ordering::Relaxed) {
        for owner in &mut owners {
            std::thread::sleep(due.saturating_duration_since(Instant::now()));
            send(socket.as_raw_fd(), &owner.next_frame()?, MsgFlags::empty())?;
            due += INTERVAL / u32::from(OWNERS - 1);
        }
    }
    Ok(())
}

/// A node that exists only in its hellos.
struct Owner {
    hello: Hello,
    headers: HelloFrame,
}

impl Owner {
    fn new(number: u8) -> Self {
        let mac = MacAddress::new([2, 0, 0, 0, 1, number]);
        let group = group_id(&format!("vip:{}", address(u32::from(number) - 1)));
        let others = (1..=OWNERS).filter(|other| *other != number).take(HEARD_MEMBERS.into());
        let hello = Hello {
            sender: sender(number),
            process_start: BootId(number.into()),
            sequence: 0,
            interval: INTERVAL,
            health: NodeHealthByRole { services_access: Access::Confirmed, ..Default::default() },
            candidate_groups: CandidateGroups {
                services: Some(group_id(DEFAULT_GROUP)),
                control_plane: None,
            },
            kind: HelloKind::Regular,
            macs: vec![mac],
            recent_senders: others.map(|other| sender(other).id()).collect(),
            owned_count: 1,
            statements: vec![Statement { group, epoch: Epoch(1), state: ReportedState::Owned }],
            answer_time: FENCE_TIME,
            forwarding: None,
            candidacies: Vec::new(),
            fence_yields: true,
        };
        let headers = HelloFrame {
            destination_mac: MULTICAST_MAC,
            source_mac: mac,
            source_ip: Ipv4Addr::new(10, 201, 0, number),
            destination_ip: MULTICAST_GROUP,
            port: HELLO_PORT,
            is_owner: true,
        };
        Self { hello, headers }
    }

    fn next_frame(&mut self) -> Result<Vec<u8>> {
        self.hello.sequence += 1 << Hello::UNICAST_SEQUENCE_BITS;
        Ok(self.headers.encode(&frame::encode(&self.hello, None)?))
    }
}

fn sender(number: u8) -> Sender {
    Sender { node: NodeName(node_name(number.into())), instance: "svc".to_owned() }
}

fn group_id(name: &str) -> GroupId {
    GroupId::from(&GroupName(name.to_owned()))
}
