//! Members with real sockets on loopback.

use super::member::{ABSTENTION_TIME, SNAPSHOT_ENTRIES, raft_id};
use super::wire::{Envelope, Request, Response};
use super::*;
use announcer_core::model::hello::{Epoch, GroupId, GroupName};
use announcer_core::model::recorded_owners::GroupHolder;
use announcer_core::model::vip_groups::{OwnedGroup, Ownership, TakeoverReason};
use announcer_core::raft::{Peer, RecordWrite};
use openraft::raft::{AppendEntriesRequest, AppendEntriesResponse, VoteRequest};
use openraft::{CommittedLeaderId, Entry, EntryPayload, LogId, Vote};
use std::net::{Ipv4Addr, TcpListener};
use tokio::io::AsyncWriteExt;
use tokio::time::timeout;
use types::address::Host;
use types::state_machine::Time;

const GROUP: GroupId = GroupId(1);
const DEADLINE: Duration = Duration::from_secs(60);

fn name(number: usize) -> NodeName {
    NodeName(format!("n{number}"))
}

/// Returns the configuration of each of `count` peers.
fn configs(count: usize) -> Vec<RaftConfig> {
    let listeners: Vec<_> = (0..count).map(|_| TcpListener::bind("127.0.0.1:0").unwrap()).collect();
    let peer = |number: usize| Peer {
        id: name(number),
        host: Host::Address(Ipv4Addr::LOCALHOST.into()),
        port: listeners[number].local_addr().unwrap().port(),
    };
    let others = |own| (0..count).filter(|index| *index != own).map(peer).collect();
    (0..count).map(|own| RaftConfig { local: peer(own), remote: others(own) }).collect()
}

struct RunningPeer {
    ownership_tx: watch::Sender<Arc<OwnershipByInterface>>,
    view_rx: watch::Receiver<Option<Arc<RecordedOwners>>>,
    status_rx: watch::Receiver<Option<RaftStatus>>,
    shutdown_tx: watch::Sender<bool>,
    task: AbortOnDrop<()>,
}

impl RunningPeer {
    fn start(config: &RaftConfig, key: Option<&str>) -> Self {
        let (ownership_tx, ownership_rx) = watch::channel(Arc::default());
        let ((view_tx, view_rx), (status_tx, status_rx)) =
            (watch::channel(None), watch::channel(None));
        let (shutdown_tx, shutdown_rx) = watch::channel(false);
        let options = RaftOptions {
            config_rx: watch::channel(Some(config.clone())).1,
            key: key.map(|key| HelloKey::new(key.as_bytes()).unwrap()),
            is_vip: Arc::new(|_| false),
            status_tx,
            metrics: RaftMetrics::default(),
        };
        let channels = RecordChannels { ownership_rx, view_tx, shutdown_rx };
        let task =
            RaftTask::new(config.local.id.clone(), Clock::start(), options, channels).unwrap();
        Self {
            ownership_tx,
            view_rx,
            status_rx,
            shutdown_tx,
            task: AbortOnDrop::spawn("test", task.run()),
        }
    }

    fn own(&self, epoch: u64) {
        let group = OwnedGroup {
            name: GroupName("vip".to_owned()),
            epoch: Epoch(epoch),
            since: Time::START,
            owner_lost_at: None,
            reason: TakeoverReason::Unowned,
            vips: [].into(),
            announce_generation: 0,
        };
        let ownership = Ownership { groups: [(GROUP, group)].into(), ..Ownership::default() };
        self.ownership_tx.send_replace(Arc::new([("eth0".parse().unwrap(), ownership)].into()));
    }

    async fn await_owner(&mut self, number: usize, epoch: u64) {
        let holder = GroupHolder::HelloNode { node: name(number), epoch: Epoch(epoch) };
        let is_recorded = |view: &Option<Arc<RecordedOwners>>| {
            view.as_ref()
                .and_then(|owners| owners.get(&GROUP))
                .is_some_and(|record| record.holder == holder)
        };
        let is_seen = timeout(DEADLINE, self.view_rx.wait_for(is_recorded)).await.is_ok();
        assert!(is_seen, "{holder:?}: {:?}", *self.status_rx.borrow());
    }

    async fn await_problem(&mut self, part: &str) {
        let has_it = |status: &Option<RaftStatus>| {
            status.iter().flat_map(|status| &status.problems).any(|problem| problem.contains(part))
        };
        let is_seen = timeout(DEADLINE, self.status_rx.wait_for(has_it)).await.is_ok();
        assert!(is_seen, "{part}: {:?}", *self.status_rx.borrow());
    }

    async fn stop(mut self) {
        self.shutdown_tx.send_replace(true);
        self.task.join().await.unwrap();
    }
}

#[tokio::test]
async fn peers_learn_owner_also_after_restart_and_from_snapshot() {
    let configs = configs(3);
    let mut peers: Vec<_> = configs.iter().map(|config| RunningPeer::start(config, None)).collect();
    let last = SNAPSHOT_ENTRIES * 2;
    for epoch in 1..=last {
        peers[0].own(epoch);
        peers[1].await_owner(0, epoch).await;
    }
    // One of the three is the leader.
    for (number, config) in configs.iter().enumerate() {
        peers.remove(number).stop().await;
        peers.insert(number, RunningPeer::start(config, None));
        let (owner, epoch) = ((number + 1) % 3, last + 1 + number as u64);
        peers[owner].own(epoch);
        for peer in &mut peers {
            peer.await_owner(owner, epoch).await;
        }
    }
}

#[tokio::test]
async fn only_peers_with_the_same_key_take_part() {
    let configs = configs(5);
    let (right, wrong) = (Some("0123456789abcdef"), Some("0123456789abcdeX"));
    let keys = [right, right, right, wrong, None];
    let mut peers: Vec<_> =
        configs.iter().zip(keys).map(|(config, key)| RunningPeer::start(config, key)).collect();
    peers[3].own(9);
    peers[4].own(9);
    peers[0].own(1);
    peers[2].await_owner(0, 1).await;
    peers[0].await_problem("its key is not the one").await;
    peers[0].await_problem("it has no key").await;
    peers[4].await_problem("this host has no helloKeyFile").await;
    assert!(peers[3].view_rx.borrow().is_none() && peers[4].view_rx.borrow().is_none());
}

#[tokio::test]
async fn raft_of_kube_vip_0_is_detected() {
    let configs = configs(2);
    let mut peer = RunningPeer::start(&configs[0], None);
    peer.await_problem("no answer at").await;
    let mut old =
        tokio::net::TcpStream::connect(("127.0.0.1", configs[0].local.port)).await.unwrap();
    // The start of a RequestVote: its type, a map of six fields, and the name of the first.
    old.write_all(b"\x01\x86\xa9Candidate").await.unwrap();
    peer.await_problem("127.0.0.1: it runs the original kube-vip 0.x").await;
}

async fn lone_member() -> Member {
    let records_tx = watch::Sender::default();
    Member::start(configs(3).remove(0), None, PeerProblems::default(), records_tx).await.unwrap()
}

async fn ask(member: &Member, from: usize, request: Request) -> Response {
    member.answer(Envelope { from: name(from), request }).await
}

fn vote_request(from: usize, term: u64) -> Request {
    Request::Vote(VoteRequest::new(Vote::new(term, raft_id(&name(from))), Some(LogId::default())))
}

/// Returns the request of the leader `from` that appends and commits the entries with these indexes.
fn append(from: usize, term: u64, indexes: &[u64]) -> Request {
    let id = raft_id(&name(from));
    let entry = |index: &u64| Entry {
        log_id: LogId::new(CommittedLeaderId::new(term, id), *index),
        payload: EntryPayload::Blank,
    };
    let entries: Vec<_> = indexes.iter().map(entry).collect();
    Request::Append(AppendEntriesRequest {
        vote: Vote::new_committed(term, id),
        prev_log_id: Some(LogId::default()),
        leader_commit: entries.last().map(|entry| entry.log_id),
        entries,
    })
}

#[tokio::test(start_paused = true)]
async fn new_member_abstains_until_leader_or_two_timeouts() {
    let waiting = lone_member().await;
    tokio::time::sleep(ABSTENTION_TIME - Duration::from_millis(10)).await;
    assert!(matches!(ask(&waiting, 1, vote_request(1, 9)).await, Response::Later));
    assert_eq!(waiting.leader_and_term().1, 0, "it has voted for itself");
    tokio::time::sleep(Duration::from_millis(20)).await;
    let response = ask(&waiting, 1, vote_request(1, 9)).await;
    assert!(matches!(&response, Response::Vote(vote) if vote.vote_granted), "{response:?}");

    let told = lone_member().await;
    ask(&told, 2, append(2, 3, &[])).await;
    assert!(matches!(ask(&told, 1, vote_request(1, 9)).await, Response::Vote(_)));
}

#[tokio::test(start_paused = true)]
async fn member_restarts_if_leader_lacks_committed_entries() {
    let member = lone_member().await;
    let response = ask(&member, 1, append(1, 5, &[1, 2, 3])).await;
    assert!(matches!(response, Response::Append(AppendEntriesResponse::Success)), "{response:?}");
    tokio::time::sleep(Duration::from_millis(10)).await;
    let response = ask(&member, 2, append(2, 4, &[1])).await;
    assert!(
        matches!(response, Response::Append(AppendEntriesResponse::HigherVote(_))),
        "{response:?}"
    );
    assert!(timeout(Duration::from_millis(10), member.wait_until_restart_needed()).await.is_err());
    assert!(matches!(ask(&member, 2, append(2, 6, &[1])).await, Response::Later));
    assert!(timeout(Duration::from_millis(10), member.wait_until_restart_needed()).await.is_ok());
}

#[tokio::test(start_paused = true)]
async fn unknown_peers_and_malformed_requests_are_refused() {
    let member = lone_member().await;
    let write = RecordWrite { group: GROUP, node: name(2), epoch: Epoch(1), released: false };
    for (from, request) in [
        (7, append(7, 1, &[1])),
        (1, append(2, 1, &[1])),
        (1, append(1, 1, &[1, 3])),
        (1, append(1, 1, &[u64::MAX])),
        (1, append(1, u64::MAX, &[1])),
        (1, vote_request(1, u64::MAX)),
        (1, Request::Write(write)),
    ] {
        let shown = format!("{request:?}");
        assert!(matches!(ask(&member, from, request).await, Response::Refused(_)), "{shown}");
    }
    assert_eq!(member.leader_and_term(), (None, 0));
}
