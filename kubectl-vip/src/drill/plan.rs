//! What a drill will do, and when it would be pointless or would take an address off the network.

use crate::args::DrillOptions;
use crate::chain::Diagnosis;
use crate::facts::Facts;
use crate::facts::service::ServiceFacts;
use crate::output::Level;
use std::net::{IpAddr, SocketAddr};
use types::kubernetes::{NodeHealth, ObjectKey, ServiceKey};
use types::text::short_list;

#[derive(Debug)]
pub(super) struct Plan {
    pub(super) service: ServiceKey,
    pub(super) target: SocketAddr,
    /// `None` only with `--watch`.
    pub(super) owner: Option<String>,
    /// Failed connections show a failover, too.
    pub(super) ends_after_gap: bool,
    /// A pod and its port, to be asked for the owner if the Service does not name it.
    pub(super) witness: Option<(ObjectKey, u16)>,
    moves: Vec<Move>,
}

/// An address that leaves the owner when that is cordoned.
#[derive(Debug)]
struct Move {
    address: IpAddr,
    services: Vec<String>,
    to: String,
}

impl Plan {
    pub(super) fn new(
        facts: &Facts,
        service: &ServiceFacts,
        options: &DrillOptions,
    ) -> Result<Self, String> {
        let key = &service.service.key;
        let chain = Diagnosis::new(facts).chain(service);
        let is_broken = chain.first_broken().is_some_and(|(_, link)| link.level == Level::Fails);
        let Some(address) = chain.addresses.first().copied().filter(|_| !is_broken) else {
            return Err(format!("{key} does not work as it is: see kubectl vip explain {key}"));
        };
        let port =
            service.tcp_ports().find(|port| options.port.is_none_or(|chosen| chosen == *port));
        let port = port.ok_or_else(|| match options.port {
            Some(port) => format!("{key} has no TCP port {port}"),
            None => format!("{key} has no TCP port, and a drill measures with TCP"),
        })?;
        let pods = facts.announcers().flat_map(|workload| &workload.pods);
        let others = pods.filter(|pod| Some(&pod.node) != chain.owner.as_ref());
        let mut informed = others.filter(|pod| {
            let status = facts.answers.get(&pod.key).and_then(|answers| answers.status.as_ref());
            status
                .and_then(|status| status.group_of(address))
                .is_some_and(|(group, _)| group.owner.is_some())
        });
        let witness = informed.next().filter(|_| service.service.options.vip_host.is_none());
        let moves = match &chain.owner {
            _ if options.watch => Vec::new(),
            _ if !service.service.control_plane_vips().is_empty() => {
                return Err(format!(
                    "a cordon does not move the control-plane address {address}: use --watch"
                ));
            }
            Some(owner) => moves(facts, owner, address)?,
            None => return Err(format!("{address} has no single owner to cordon: use --watch")),
        };
        Ok(Self {
            service: key.clone(),
            target: SocketAddr::new(address, port),
            owner: chain.owner,
            ends_after_gap: options.watch,
            witness: witness.and_then(|pod| Some((pod.key.clone(), pod.http_port?))),
            moves,
        })
    }

    /// Returns the lines that say what will move.
    pub(super) fn description(&self) -> Vec<String> {
        let owner = self.owner.as_deref().unwrap_or_default();
        let addresses = if self.moves.len() == 1 {
            "1 address".to_owned()
        } else {
            format!("{} addresses", self.moves.len())
        };
        let head = format!("A cordon of {owner} evicts no pod, and moves {addresses}:");
        let rows = self.moves.iter().map(|Move { address, services, to }| {
            format!("  {:<15}   to {to}   {}", address.to_string(), short_list(services))
        });
        [head].into_iter().chain(rows).collect()
    }
}

/// Returns all that a cordon of `owner` moves. Fails unless `address` is among it.
fn moves(facts: &Facts, owner: &str, address: IpAddr) -> Result<Vec<Move>, String> {
    if facts.nodes.get(owner) == Some(&NodeHealth::EXCLUDED) {
        return Err(format!(
            "{owner} is cordoned or excluded from load balancers already, so a cordon may move \
             nothing: use --watch"
        ));
    }
    let pods = facts.announcers().flat_map(|workload| &workload.pods);
    let answers =
        pods.filter(|pod| pod.node == owner).filter_map(|pod| facts.answers.get(&pod.key));
    let statuses: Vec<_> = answers.filter_map(|answers| answers.status.as_ref()).collect();
    // Nobody should agree to a cordon without knowing what it moves.
    if statuses.is_empty() {
        return Err(format!("{owner} does not say which addresses it has: use --watch"));
    }
    let mut moves = Vec::new();
    // A cordon does not move the address of the control plane.
    for group in statuses
        .iter()
        .flat_map(|status| &status.groups)
        .filter(|group| group.ours && group.role.is_services())
    {
        let Some(next) = group.next.as_deref() else { continue };
        // An address moves only to a node that can serve it better, so not to a cordoned or excluded one.
        let healthy = group.role.health_word(NodeHealth::HEALTHY);
        if group.next_health.as_ref().is_some_and(|health| health != healthy) {
            continue;
        }
        moves.extend(group.addresses.iter().map(|entry| Move {
            address: entry.address,
            services: entry.services.clone(),
            to: next.to_owned(),
        }));
    }
    if moves.iter().all(|planned| planned.address != address) {
        return Err(format!(
            "no healthy node can take {address} over, so a cordon of {owner} would not move it"
        ));
    }
    moves.sort_by_key(|planned| planned.address);
    Ok(moves)
}
