//! Equinix Metal: reads the BGP neighbors of this node, and enables BGP for its project and device if it has none.
//!
//! ```text
//!   neighbors --none--> configuration of the project --none--> enable it
//!       ^                         \--enabled--> create the session of the device
//!       \------------ after each create, whatever its reply -----------/
//! ```

use crate::cloud::CloudApi;
use crate::cloud::metal::MetalNode;
use crate::model::bgp_peer::{NextHopMode, NodePeers, PeerName, PeerSpec};
use serde_json::Value;
use std::time::Duration;
use types::backoff::Backoff;
use types::bgp::peer_options::{MULTIHOP_DISTANCE, PeerDistance, PeerOptions};
use types::bgp::{AsNumber, Password};
use types::cloud_request::{Failure, Reply, Request, text_at};
use types::metal::{BgpNeighbor, id_of};
use types::state_machine::{StateMachine, Time};

/// Time between two reads of the neighbors; their password may change.
const REFRESH_INTERVAL: Duration = Duration::from_secs(600);
/// Pauses after a failure or a create.
const BACKOFF: Backoff =
    Backoff { first: Duration::from_millis(500), max: Duration::from_secs(60) };

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Step {
    FindDevice,
    ReadNeighbors,
    ReadProject,
    EnableProject,
    CreateSession,
}

/// The state machine. It has one open request at most, whose reply is its input. Call `handle_timeout` at once.
#[derive(Debug)]
pub struct MetalBgp {
    node: MetalNode,
    /// AS and password for a project in which BGP is not enabled yet.
    local_as: AsNumber,
    password: Option<Password>,
    step: Step,
    open: Option<Request>,
    due_at: Time,
    attempts: u32,
    peers: Option<Result<NodePeers, String>>,
}

impl MetalBgp {
    /// Creates the machine. `local_as` and `password` are used only if BGP has to be enabled in the project.
    #[must_use]
    pub const fn new(node: MetalNode, local_as: AsNumber, password: Option<Password>) -> Self {
        Self {
            node,
            local_as,
            password,
            step: Step::FindDevice,
            open: None,
            due_at: Time::START,
            attempts: 0,
            peers: None,
        }
    }

    /// Returns the peers, or why the last attempt to read them has failed; `None` during the first attempt.
    #[must_use]
    pub const fn peers(&self) -> Option<&Result<NodePeers, String>> {
        self.peers.as_ref()
    }

    fn next_request(&mut self) -> Result<Request, String> {
        let MetalNode { api, project_id, device_id, .. } = &self.node;
        if let Some(request) = self.node.prepare()? {
            self.step = Step::FindDevice;
            return Ok(request);
        }
        match self.step {
            Step::FindDevice | Step::ReadNeighbors => {
                self.step = Step::ReadNeighbors;
                api.list_bgp_neighbors_request(device_id)
            }
            Step::ReadProject => api.get_bgp_config_request(project_id),
            Step::EnableProject => {
                api.enable_bgp_request(project_id, self.local_as, self.password.as_ref())
            }
            Step::CreateSession => api.create_bgp_session_request(device_id),
        }
    }

    fn handle_response(&mut self, now: Time, body: &Value) -> Result<(), String> {
        match self.step {
            Step::FindDevice => self.node.read_prepare_response(body)?,
            Step::ReadNeighbors => match BgpNeighbor::read(body)? {
                Some(neighbor) => {
                    self.peers = Some(Ok(node_peers(neighbor)));
                    (self.due_at, self.attempts) = (now + REFRESH_INTERVAL, 0);
                }
                None => self.step = Step::ReadProject,
            },
            // Without a configuration the status is 200, too, and the body is empty.
            Step::ReadProject => match text_at(body, "/status").as_str() {
                "requested" => return Err("BGP of the project is waiting for approval".to_owned()),
                status if status == "disabled" || id_of(body).is_empty() => {
                    self.step = Step::EnableProject
                }
                _ => self.step = Step::CreateSession,
            },
            Step::EnableProject | Step::CreateSession => self.start_again(now, Duration::ZERO),
        }
        Ok(())
    }

    fn start_again(&mut self, now: Time, pause: Duration) {
        self.step = Step::ReadNeighbors;
        self.due_at = now + BACKOFF.delay(self.attempts).max(pause);
        self.attempts = self.attempts.saturating_add(1);
    }

    fn fail(&mut self, now: Time, failure: Failure) {
        self.peers = Some(Err(failure.message));
        self.start_again(now, failure.retry_after.unwrap_or_default());
    }
}

impl StateMachine for MetalBgp {
    type Input = Reply;
    type Output = Request;

    fn handle_input(&mut self, now: Time, reply: Reply) -> Vec<Request> {
        let Some(request) = self.open.take() else { return Vec::new() };
        if let Err(mut failure) =
            request.parse_reply(&reply).and_then(|body| Ok(self.handle_response(now, &body)?))
        {
            if let Some(password) = &self.password {
                // An API may quote a password that it rejects.
                failure.message = failure.message.replace(password.clear_text(), "(hidden)");
            }
            self.fail(now, failure);
        }
        self.handle_timeout(now)
    }

    fn handle_timeout(&mut self, now: Time) -> Vec<Request> {
        if self.next_timeout().is_none_or(|due_at| now < due_at) {
            return Vec::new();
        }
        match self.next_request() {
            Ok(request) => self.open = Some(request),
            Err(problem) => self.fail(now, problem.into()),
        }
        self.open.iter().cloned().collect()
    }

    fn next_timeout(&self) -> Option<Time> {
        self.open.is_none().then_some(self.due_at)
    }
}

fn node_peers(neighbor: BgpNeighbor) -> NodePeers {
    let BgpNeighbor { local_as, source, peer_as, peers: addresses, password, multihop } = neighbor;
    let distance = if multihop { MULTIHOP_DISTANCE } else { PeerDistance::Direct };
    let options =
        PeerOptions { peer_as: Some(peer_as), password, distance, ..PeerOptions::default() };
    let mut peers: Vec<PeerSpec> = Vec::new();
    for name in addresses.into_iter().map(PeerName::Address) {
        if peers.iter().all(|known| known.name != name) {
            peers.push(PeerSpec { name, options: options.clone(), next_hops: NextHopMode::Auto });
        }
    }
    NodePeers { local_as, source, peers }
}
