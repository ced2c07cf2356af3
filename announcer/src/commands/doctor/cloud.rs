//! Facts about the cloud: sends the requests that find this node and the addresses, and none that moves one.

use crate::config::DaemonConfig;
use crate::config::cloud::ApiConfig;
use crate::k8s::provider_id::read_provider_id;
use announcer_core::cloud::{CloudApi, Observation};
use announcer_core::doctor::CloudFacts;
use announcer_core::planner::Plan;
use serde_json::Value;
use shared::cloud_client::{CloudClient, CloudRequestMetrics};
use shared::kube_client::KubeConnection;
use shared::tasks::AbortOnDrop;
use std::collections::BTreeSet;
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::{Instant, timeout, timeout_at};
use types::address::Vip;
use types::cloud_request::{Failure, Request};

/// Time limit for all requests.
const CLOUD_TIMEOUT: Duration = Duration::from_secs(4);
/// The part of it for reading `spec.providerID`.
const PROVIDER_ID_TIMEOUT: Duration = Duration::from_secs(1);

/// Asks the API of the cloud, if there is one, for this node and for the addresses of `plan`.
pub(super) async fn ask_cloud(
    daemon_config: &DaemonConfig,
    connection: Option<&KubeConnection>,
    plan: &Plan,
) -> Option<CloudFacts> {
    let config = daemon_config.cloud.api.as_ref()?;
    let deadline = Instant::now() + CLOUD_TIMEOUT;
    let prepared = timeout_at(deadline, Session::start(config, daemon_config, connection)).await;
    let mut session =
        match prepared.unwrap_or_else(|_| Err(format!("no answer within {CLOUD_TIMEOUT:?}"))) {
            Ok(session) => session,
            Err(error) => return Some(CloudFacts { error: Some(error), ..CloudFacts::default() }),
        };
    let groups = plan.election.vip_groups.values().flat_map(|groups| groups.values());
    let vips: BTreeSet<Vip> = groups
        .flat_map(|group| &group.vips)
        .copied()
        .filter(|_| config.moves_addresses())
        .collect();
    let mut facts =
        CloudFacts { was_asked: session.has_prepared || !vips.is_empty(), ..CloudFacts::default() };
    for vip in &vips {
        let Ok(result) = timeout_at(deadline, session.look(*vip)).await else { break };
        match result {
            Ok(result) => facts.addresses.insert(*vip, result),
            Err(failure) => return Some(CloudFacts { failed_look: Some(failure), ..facts }),
        };
    }
    facts.unchecked = vips.len() - facts.addresses.len();
    Some(facts)
}

async fn provider_id(
    daemon_config: &DaemonConfig,
    connection: Option<&KubeConnection>,
) -> Option<String> {
    if !daemon_config.cloud.needs_node_provider_id() {
        return daemon_config.cloud.provider_id.clone();
    }
    let (id_tx, mut id_rx) = watch::channel(None);
    let node = daemon_config.planner.node.clone();
    let reader = read_provider_id(connection?.client.clone(), node, id_tx);
    let _reader = AbortOnDrop::spawn("provider ID", reader);
    timeout(PROVIDER_ID_TIMEOUT, id_rx.changed()).await.ok()?.ok()?;
    id_rx.borrow().clone()
}

/// An API that has found this node.
struct Session {
    api: Box<dyn CloudApi>,
    client: CloudClient,
    /// A request was needed for that.
    has_prepared: bool,
    /// Looks with their results, so that one list serves all addresses.
    looks: Vec<(Request, Result<Value, Failure>)>,
}

impl Session {
    async fn start(
        config: &ApiConfig,
        daemon_config: &DaemonConfig,
        connection: Option<&KubeConnection>,
    ) -> Result<Self, String> {
        let (mut api, secrets) = config.for_node(&daemon_config.planner.node);
        let client = CloudClient::new(secrets.clone(), CloudRequestMetrics::default())?;
        if let Some(id) = provider_id(daemon_config, connection).await {
            api.set_provider_id(&id);
        }
        let has_prepared = api.prepare()?.is_some();
        while let Some(request) = api.prepare()? {
            let body = send(&client, &request).await.map_err(|failure| failure.message)?;
            api.read_prepare_response(&body)?;
        }
        Ok(Self { api, client, has_prepared, looks: Vec::new() })
    }

    /// The inner error is about `vip`, the outer one about the API or the key.
    async fn look(&mut self, vip: Vip) -> Result<Result<Observation, String>, Failure> {
        match self.read_pages(vip).await {
            Err(failure)
                if !matches!(failure.status, Some(400 | 404 | 422))
                    && self.looks.iter().any(|(_, sent)| sent.as_ref().err() == Some(&failure)) =>
            {
                Err(failure)
            }
            result => Ok(result.map_err(|failure| failure.message)),
        }
    }

    async fn read_pages(&mut self, vip: Vip) -> Result<Observation, Failure> {
        let mut page = 1;
        loop {
            let request = self.api.look(vip, page)?;
            let Some((_, result)) = self.looks.iter().find(|(known, _)| *known == request) else {
                let result = send(&self.client, &request).await;
                self.looks.push((request, result));
                continue;
            };
            match self.api.read_lookup(vip, page, result.as_ref().map_err(Clone::clone)?)? {
                Observation::NextPage => page += 1,
                observation => return Ok(observation),
            }
        }
    }
}

async fn send(client: &CloudClient, request: &Request) -> Result<Value, Failure> {
    request.parse_reply(&client.send(request).await)
}
