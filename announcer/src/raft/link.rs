//! Connections to the other peers, and openraft's network on top of them.

use crate::raft::problems::PeerProblems;
use crate::raft::store::RaftTypes;
use crate::raft::wire::{self, Encryption, Envelope, PREAMBLE, Request, Response, Stream};
use announcer_core::model::peer_vip::MAX_PEER_VIPS;
use announcer_core::raft::Peer;
use openraft::error::{Fatal, RPCError, RaftError, ReplicationClosed, StreamingError, Unreachable};
use openraft::network::{Backoff, RPCOption};
use openraft::raft::{
    AppendEntriesRequest, AppendEntriesResponse, SnapshotResponse, VoteRequest, VoteResponse,
};
use openraft::{EmptyNode, RaftNetwork, RaftNetworkFactory, Snapshot, Vote};
use rustls::pki_types::ServerName;
use shared::resolver::{Resolve, SystemResolver};
use shared::tasks::AbortOnDrop;
use std::collections::BTreeMap;
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;
use tokio::io::AsyncWriteExt;
use tokio::net::TcpStream;
use tokio::sync::{mpsc, oneshot};
use tokio::time::{Instant, timeout};
use types::address::Host;
use types::kubernetes::NodeName;

/// Timeout of a DNS lookup, and of a request on an open connection.
const TIMEOUT: Duration = Duration::from_secs(3);
/// Timeout of an attempt to connect to one address.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(1);
/// A connection that was not used for so long is replaced; the other side closes it soon.
const MAX_IDLE: Duration = Duration::from_secs(5);
/// Requests that wait for a connection; more fail.
const QUEUE: usize = 8 + 2 * MAX_PEER_VIPS;
/// Wait after a failed request of the leader.
const RETRY_DELAY: Duration = Duration::from_millis(250);

/// A request, and where its response goes if anybody waits for it.
type Call = (Request, Option<oneshot::Sender<Response>>);

/// Handle of the connection to one peer. A task of its own keeps that, because openraft drops a request after a heartbeat
/// interval, which a DNS lookup and a TLS handshake may exceed.
#[derive(Debug, Clone, Default)]
pub(super) struct Link(Option<mpsc::Sender<Call>>);

impl Link {
    /// Starts the task that sends requests of `from` to `peer`.
    pub(super) fn start(
        from: NodeName,
        peer: Peer,
        encryption: Option<Encryption>,
        problems: PeerProblems,
    ) -> (Self, AbortOnDrop<()>) {
        let (calls_tx, calls_rx) = mpsc::channel(QUEUE);
        let task = LinkTask { from, peer, encryption, problems, open: None };
        (Self(Some(calls_tx)), AbortOnDrop::spawn("raft link", task.run(calls_rx)))
    }

    /// Sends a request whose response does not matter.
    pub(super) fn notify(&self, request: Request) {
        if let Some(calls_tx) = &self.0 {
            let _ = calls_tx.try_send((request, None));
        }
    }

    async fn call(&self, request: Request) -> Option<Response> {
        let (response_tx, response_rx) = oneshot::channel();
        self.0.as_ref()?.try_send((request, Some(response_tx))).ok()?;
        response_rx.await.ok()
    }
}

struct LinkTask {
    from: NodeName,
    peer: Peer,
    encryption: Option<Encryption>,
    problems: PeerProblems,
    /// The connection, and when it was used last.
    open: Option<(Stream, Instant)>,
}

impl LinkTask {
    async fn run(mut self, mut calls_rx: mpsc::Receiver<Call>) {
        let name = self.peer.id.0.clone();
        while let Some((request, response_tx)) = calls_rx.recv().await {
            if response_tx.as_ref().is_some_and(oneshot::Sender::is_closed) {
                continue;
            }
            match self.exchange(request).await {
                Ok(Response::Refused(why)) => {
                    let why: String = why.escape_debug().take(200).collect();
                    self.problems.report(&name, &format!("it refuses: {why}"));
                }
                Ok(response) => {
                    self.problems.clear(&name);
                    response_tx.map(|response_tx| response_tx.send(response));
                }
                Err(error) => self.problems.report(&name, &error),
            }
        }
    }

    async fn exchange(&mut self, request: Request) -> Result<Response, String> {
        use io::ErrorKind::{BrokenPipe, ConnectionReset, InvalidData, UnexpectedEof};
        let open = self.open.take().filter(|(_, used_at)| used_at.elapsed() < MAX_IDLE);
        let is_new = open.is_none();
        let result = async {
            let mut stream = match open {
                Some((stream, _)) => stream,
                None => self.connect().await?,
            };
            let envelope = Envelope { from: self.from.clone(), request };
            timeout(TIMEOUT, wire::send(&mut stream, &envelope)).await??;
            let response = timeout(TIMEOUT, wire::receive(&mut stream)).await??;
            self.open = Some((stream, Instant::now()));
            Ok(response)
        };
        result.await.map_err(|error: io::Error| match error.kind() {
            UnexpectedEof | ConnectionReset | BrokenPipe | InvalidData if is_new => {
                "it closes new connections: its helloKeyFile differs, or it runs the original kube-vip 0.x"
                    .to_owned()
            }
            _ => format!("no answer at {}: {error}", self.peer.host.with_port(self.peer.port)),
        })
    }

    async fn connect(&mut self) -> io::Result<Stream> {
        let ips: Vec<IpAddr> = match &self.peer.host {
            Host::Address(ip) => vec![*ip],
            Host::Name(name) => timeout(TIMEOUT, SystemResolver.resolve(name)).await??,
        };
        let mut last_error = io::Error::from(io::ErrorKind::NotFound);
        for ip in ips {
            match timeout(CONNECT_TIMEOUT, self.connect_to(SocketAddr::new(ip, self.peer.port)))
                .await
            {
                Ok(Ok(stream)) => return Ok(stream),
                Ok(Err(error)) => last_error = error,
                Err(elapsed) => last_error = elapsed.into(),
            }
        }
        Err(last_error)
    }

    async fn connect_to(&mut self, address: SocketAddr) -> io::Result<Stream> {
        let tcp = TcpStream::connect(address).await?;
        tcp.set_nodelay(true)?;
        let mut stream: Stream = match &self.encryption {
            Some(encryption) => {
                Box::new(encryption.connector.connect(ServerName::from(address.ip()), tcp).await?)
            }
            None => Box::new(tcp),
        };
        stream.write_all(PREAMBLE).await?;
        Ok(stream)
    }
}

/// The links to all other peers, by their raft IDs.
#[derive(Debug, Clone)]
pub(super) struct Links(pub(super) BTreeMap<u64, Link>);

impl RaftNetworkFactory<RaftTypes> for Links {
    type Network = Link;

    async fn new_client(&mut self, target: u64, _: &EmptyNode) -> Link {
        self.0.get(&target).cloned().unwrap_or_default()
    }
}

type RpcResult<T> = Result<T, RPCError<u64, EmptyNode, RaftError<u64>>>;

/// The link has reported the reason.
fn unreachable() -> Unreachable {
    Unreachable::new(&io::Error::from(io::ErrorKind::NotConnected))
}

impl RaftNetwork<RaftTypes> for Link {
    async fn append_entries(
        &mut self,
        request: AppendEntriesRequest<RaftTypes>,
        _: RPCOption,
    ) -> RpcResult<AppendEntriesResponse<u64>> {
        match self.call(Request::Append(request)).await {
            // No peer sends a partial success, and openraft trusts the log ID in it.
            Some(Response::Append(AppendEntriesResponse::PartialSuccess(_))) => {
                Err(unreachable().into())
            }
            Some(Response::Append(response)) => Ok(response),
            _ => Err(unreachable().into()),
        }
    }

    async fn vote(
        &mut self,
        request: VoteRequest<u64>,
        _: RPCOption,
    ) -> RpcResult<VoteResponse<u64>> {
        match self.call(Request::Vote(request)).await {
            Some(Response::Vote(response)) => Ok(response),
            _ => Err(unreachable().into()),
        }
    }

    async fn full_snapshot(
        &mut self,
        vote: Vote<u64>,
        snapshot: Snapshot<RaftTypes>,
        _: impl Future<Output = ReplicationClosed> + Send + 'static,
        _: RPCOption,
    ) -> Result<SnapshotResponse<u64>, StreamingError<RaftTypes, Fatal<u64>>> {
        let (last_log_id, records) = (snapshot.meta.last_log_id, *snapshot.snapshot);
        match self.call(Request::Snapshot { vote, last_log_id, records }).await {
            Some(Response::Snapshot(vote)) => Ok(SnapshotResponse::new(vote)),
            _ => Err(unreachable().into()),
        }
    }

    fn backoff(&self) -> Backoff {
        Backoff::new(std::iter::repeat(RETRY_DELAY))
    }
}
