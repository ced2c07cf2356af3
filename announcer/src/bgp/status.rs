//! Status of BGP sessions, as JSON at `/bgp` and for `kube-vip bgp`.

use crate::bgp::events::CloseReasonText;
use announcer_core::bgp::fsm::PeerFsm;
use announcer_core::bgp::routes::family_of;
use announcer_core::bgp::session_status::{MessageCounts, SessionState};
use announcer_core::model::bgp_peer::{PeerConfig, RouterId};
use ipnet::IpNet;
use serde::{Deserialize, Serialize};
use shared::cli::{format_duration, format_table};
use std::fmt::Display;
use types::bgp::{AsNumber, Attributes};
use types::state_machine::Time;

/// Status of all BGP sessions of this node.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct BgpStatus {
    /// The peers, sorted by name.
    pub peers: Vec<PeerStatus>,
}

/// Status of the session with one peer.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct PeerStatus {
    /// Address of the peer, or interface of an unnumbered one.
    pub peer: String,
    /// AS number of this node.
    pub local_as: AsNumber,
    /// AS number of the peer: from the session, or from the configuration if set there.
    pub peer_as: Option<AsNumber>,
    /// Router ID of the peer; only in an established session.
    pub router_id: Option<RouterId>,
    /// Session state, named as in RFC 4271.
    pub state: String,
    /// Time in this state, in seconds.
    pub since_seconds: f64,
    /// Number of times that the session was established.
    pub established: u64,
    /// Negotiated hold time, 0 for none; only in an established session.
    pub hold_seconds: Option<u64>,
    /// Whether graceful restart is negotiated: the peer keeps our routes after a crash of this process.
    pub graceful_restart: bool,
    /// State of BFD; `None` if it is not configured.
    #[serde(default)]
    pub bfd: Option<BfdStatus>,
    /// Number of received prefixes, which are not used; counted up to 100,000.
    #[serde(rename = "heard")]
    pub received_prefixes: usize,
    /// Number of prefixes that cannot be advertised to the peer.
    #[serde(rename = "untold")]
    pub unadvertised_prefixes: usize,
    /// Messages sent.
    #[serde(rename = "sent")]
    pub messages_sent: u64,
    /// Messages received.
    #[serde(rename = "received")]
    pub messages_received: u64,
    /// Reason why the last session ended or was not established.
    pub last_error: Option<LastError>,
    /// Adj-RIB-Out: the routes advertised to the peer.
    pub routes: Vec<AdvertisedRoute>,
}

/// State of BFD with a peer.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum BfdStatus {
    /// Packets arrive in both directions.
    Up,
    /// They never did, or no longer do.
    Down,
}

/// Reason why a session ended or was not established.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct LastError {
    /// Age of the error in seconds.
    pub seconds_ago: f64,
    /// The message.
    #[serde(rename = "why")]
    pub reason: String,
}

/// A route as advertised to a peer.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct AdvertisedRoute {
    /// Destination.
    pub prefix: IpNet,
    /// Path attributes. Without a next hop, this node is the next hop.
    #[serde(flatten)]
    pub attributes: Attributes,
}

impl PeerStatus {
    /// Returns whether the session is established.
    #[must_use]
    pub const fn is_established(&self) -> bool {
        self.router_id.is_some()
    }

    /// Returns the status of `session` with the peer of `config` at `now`.
    pub(super) fn new(
        config: &PeerConfig,
        session: &PeerFsm,
        bfd: Option<BfdStatus>,
        now: Time,
    ) -> Self {
        let report = session.status();
        let agreed = report.params.as_ref();
        let last_error = report.last_error.as_ref().map(|(at, close_reason)| LastError {
            seconds_ago: now.since(*at).as_secs_f64(),
            reason: CloseReasonText(config, close_reason).to_string(),
        });
        Self {
            peer: config.name.to_string(),
            local_as: config.local_as,
            peer_as: agreed.map(|agreed| agreed.peer_as).or(config.options.peer_as),
            router_id: agreed.map(|agreed| agreed.router_id),
            state: state_name(report.current_state).to_owned(),
            since_seconds: now.since(report.since).as_secs_f64(),
            established: report.established_count,
            hold_seconds: agreed.map(|agreed| agreed.hold_time.as_secs()),
            graceful_restart: agreed.is_some_and(|agreed| agreed.graceful_restart),
            bfd,
            received_prefixes: report.received_prefixes,
            unadvertised_prefixes: report.not_advertised_prefixes,
            messages_sent: total_messages(&report.sent),
            messages_received: total_messages(&report.received),
            last_error,
            routes: session
                .advertised_routes()
                .map(|(prefix, attributes)| advertised_route(config, prefix, attributes))
                .collect(),
        }
    }
}

fn advertised_route(
    config: &PeerConfig,
    prefix: IpNet,
    attributes: &Attributes,
) -> AdvertisedRoute {
    let next_hop = attributes.next_hop.or(config.next_hops.for_family(family_of(&prefix)));
    AdvertisedRoute { prefix, attributes: Attributes { next_hop, ..attributes.clone() } }
}

const fn state_name(state: SessionState) -> &'static str {
    match state {
        SessionState::Idle => "Idle",
        SessionState::Active => "Active",
        SessionState::Connect => "Connect",
        SessionState::OpenSent => "OpenSent",
        SessionState::OpenConfirm => "OpenConfirm",
        SessionState::Established => "Established",
    }
}

const fn total_messages(messages: &MessageCounts) -> u64 {
    let MessageCounts { opens, updates, notifications, keepalives, refreshes } = *messages;
    opens
        .saturating_add(updates)
        .saturating_add(notifications)
        .saturating_add(keepalives)
        .saturating_add(refreshes)
}

/// Returns the text output of `kube-vip bgp`: a summary line per peer, then a line per advertised route and peer.
#[must_use]
pub fn render_bgp_status(status: &BgpStatus) -> String {
    if status.peers.is_empty() {
        return "No BGP peers.\n".to_owned();
    }
    let rows: Vec<_> = status.peers.iter().map(peer_row).collect();
    let notes = if rows.iter().all(|[.., note]| note.is_empty()) { "" } else { "NOTE" };
    let head = [
        "PEER", "AS", "STATE", "SINCE", "PFX SENT", "PFX RCVD", "MSG SENT", "MSG RCVD", "SESSIONS",
        notes,
    ];
    let peers = format_table(head, &rows);
    let routes = status.peers.iter();
    let routes = routes.flat_map(|peer| peer.routes.iter().map(|route| route_row(peer, route)));
    let routes: Vec<_> = routes.collect();
    if routes.is_empty() {
        return peers;
    }
    let head = ["PREFIX", "PEER", "NEXT HOP", "LOCAL-PREF", "MED", "PREPEND", "COMMUNITIES"];
    format!("{peers}\n{}", format_table(head, &routes))
}

fn peer_note(peer: &PeerStatus) -> String {
    if let Some(error) = &peer.last_error
        && !peer.is_established()
    {
        return error.reason.clone();
    }
    let mut notes = Vec::new();
    match peer.bfd {
        Some(BfdStatus::Up) => notes.push("BFD is up".to_owned()),
        Some(BfdStatus::Down) => notes.push("BFD is down".to_owned()),
        None => {}
    }
    if peer.unadvertised_prefixes > 0 {
        notes.push(format!("{} prefixes cannot be advertised", peer.unadvertised_prefixes));
    }
    notes.join("; ")
}

fn peer_row(peer: &PeerStatus) -> [String; 10] {
    [
        peer.peer.clone(),
        or_dash(peer.peer_as.as_ref()),
        peer.state.clone(),
        format_duration(peer.since_seconds),
        peer.routes.len().to_string(),
        peer.received_prefixes.to_string(),
        peer.messages_sent.to_string(),
        peer.messages_received.to_string(),
        peer.established.to_string(),
        peer_note(peer),
    ]
}

fn route_row(
    peer: &PeerStatus,
    AdvertisedRoute { prefix, attributes }: &AdvertisedRoute,
) -> [String; 7] {
    let communities = attributes.communities.iter().map(ToString::to_string);
    let large = attributes.large_communities.iter().map(ToString::to_string);
    let extended = attributes.extended_communities.iter().map(ToString::to_string);
    [
        prefix.to_string(),
        peer.peer.clone(),
        attributes.next_hop.map_or_else(|| "(here)".to_owned(), |hop| hop.to_string()),
        or_dash(attributes.local_preference.as_ref()),
        or_dash(attributes.med.as_ref()),
        attributes.prepend.to_string(),
        communities.chain(large).chain(extended).collect::<Vec<_>>().join(","),
    ]
}

fn or_dash(value: Option<&impl Display>) -> String {
    value.map_or_else(|| "-".to_owned(), ToString::to_string)
}

#[cfg(test)]
mod tests {
    use super::*;
    use announcer_core::model::bgp_peer::RouterId;
    use std::net::Ipv4Addr;
    use types::bgp::community::Community;
    use types::bgp::{AsNumber, Attributes};

    const PRINTED: &str = "\
PEER        AS      STATE         SINCE   PFX SENT   PFX RCVD   MSG SENT   MSG RCVD   SESSIONS   NOTE
192.0.2.1   65000   Established   1h3m    2          0          402        399        1          BFD is up
192.0.2.2   65000   Active        8s      0          0          12         9          3          received notification: cease, administrative shutdown (6/2): \"maintenance\"

PREFIX            PEER        NEXT HOP   LOCAL-PREF   MED   PREPEND   COMMUNITIES
203.0.113.7/32    192.0.2.1   (here)     -            10    0         65000:100,no-export
2001:db8::7/128   192.0.2.1   (here)     -            -     0
";

    fn peer(name: &str, state: &str, since_seconds: f64) -> PeerStatus {
        PeerStatus {
            peer: name.to_owned(),
            local_as: AsNumber(65_001),
            peer_as: Some(AsNumber(65_000)),
            router_id: None,
            state: state.to_owned(),
            since_seconds,
            established: 3,
            hold_seconds: None,
            graceful_restart: false,
            bfd: None,
            received_prefixes: 0,
            unadvertised_prefixes: 0,
            messages_sent: 12,
            messages_received: 9,
            last_error: None,
            routes: Vec::new(),
        }
    }

    #[test]
    fn documented_output_is_current() {
        let route = |prefix: &str, attributes| {
            let prefix = prefix.parse().unwrap();
            AdvertisedRoute { prefix, attributes }
        };
        let communities = ["65000:100".parse().unwrap(), Community::NO_EXPORT].into();
        let marked = Attributes { med: Some(10), communities, ..Attributes::default() };
        let established_peer = PeerStatus {
            router_id: Some(RouterId(Ipv4Addr::new(192, 0, 2, 1))),
            established: 1,
            bfd: Some(BfdStatus::Up),
            messages_sent: 402,
            messages_received: 399,
            routes: vec![
                route("203.0.113.7/32", marked),
                route("2001:db8::7/128", Attributes::default()),
            ],
            ..peer("192.0.2.1", "Established", 3_790.0)
        };
        let why = "received notification: cease, administrative shutdown (6/2): \"maintenance\""
            .to_owned();
        let failed_peer = PeerStatus {
            last_error: Some(LastError { seconds_ago: 8.0, reason: why }),
            ..peer("192.0.2.2", "Active", 8.0)
        };
        assert_eq!(
            render_bgp_status(&BgpStatus { peers: vec![established_peer, failed_peer] }),
            PRINTED
        );
        let docs_page = concat!(env!("CARGO_MANIFEST_DIR"), "/../docs/reference/cli.md");
        let docs_page = std::fs::read_to_string(docs_page).unwrap();
        let line =
            |line: &str| if line.is_empty() { "\n".to_owned() } else { format!("    {line}\n") };
        let indented: String = PRINTED.lines().map(line).collect();
        assert!(docs_page.contains(&indented), "docs/reference/cli.md shows something else");
    }
}
