//! `kubectl vip router-config`: the router's side of a peer in the ConfigMap.

mod bird;
mod frr;
mod side;

use crate::args::{Args, RouterConfigOptions, RouterSyntax};
use crate::facts::{ConfigMapState, Facts};
use crate::gather::{Subject, gather};
use crate::output::line;
use crate::router_config::side::{RouterSide, choose_peer, prefixes_for};
use cloud_provider::commands::api::all_objects;
use ipnet::IpNet;
use k8s_openapi::api::core::v1;
use shared::cli::{print_stderr, print_stdout};
use shared::convert::{NodeObject, convert_node};
use std::collections::BTreeSet;
use std::net::IpAddr;
use std::process::ExitCode;
use types::bgp::AsNumber;
use types::pools::elements;

/// The default of `bgp_as`.
const DEFAULT_NODES_AS: u32 = 65_000;

pub(crate) async fn run(
    args: &Args<'_>,
    options: &RouterConfigOptions,
) -> Result<ExitCode, String> {
    let api = args.connect().await?;
    let (facts, nodes) = tokio::join!(
        gather(&api, args, Subject::Services(None)),
        api.list::<NodeObject>(all_objects::<v1::Node>(), "")
    );
    let facts = facts?;
    let nodes = nodes.map_err(|error| format!("cannot list the Nodes: {error}"))?;
    match facts.pools.state {
        ConfigMapState::Exists => {}
        ConfigMapState::Missing => {
            return Err(format!("the ConfigMap {} does not exist", facts.pools.key));
        }
        ConfigMapState::Unread => return Err(facts.notes.join("; ")),
    }
    let pools = &facts.pools.pools;
    let peer = choose_peer(pools, options.peer.as_deref())?;
    let nodes_as = peer.local_as.or_else(|| as_of_settings(&facts));
    let nodes_as = nodes_as.ok_or(
        "cannot tell the AS of the nodes from the pods of kube-vip: set local-as in the peer",
    )?;
    let mut prefixes =
        prefixes_for(peer, pools, facts.services.iter().map(|listed| &listed.service))?;
    // Peers in flags may be the same router, and the filter applies to their sessions, too.
    let with_flags: Vec<_> = facts.announcers().filter(|workload| workload.may_use_bgp()).collect();
    let control_plane = with_flags
        .iter()
        .filter_map(|workload| workload.control_plane_address())
        .flat_map(elements);
    prefixes.extend(control_plane.flat_map(str::parse::<IpAddr>).map(IpNet::from));
    let mut side = RouterSide::new(
        peer,
        nodes_as,
        IpNet::aggregate(&prefixes),
        nodes.into_iter().map(convert_node),
    )?;
    for workload in with_flags {
        side.notes.push(format!("{} may have peers in its flags: if this router is one, check its AS and that the filter has all its addresses", workload.name));
    }
    let lines = match options.syntax {
        RouterSyntax::Frr => frr::lines(&side),
        RouterSyntax::Bird => bird::lines(&side),
    };
    let status = print_stdout(&(lines.join("\n") + "\n"));
    for note in facts.notes.iter().chain(&side.notes) {
        print_stderr(&line(note));
    }
    Ok(status)
}

/// Returns `bgp_as`, if all announcers of Services show the same one.
fn as_of_settings(facts: &Facts) -> Option<AsNumber> {
    let mut numbers = BTreeSet::new();
    for workload in facts.announcers().filter(|workload| workload.services.is_some()) {
        numbers.insert(match workload.container.setting("localAS", "bgp_as")? {
            "" => DEFAULT_NODES_AS,
            text => text.parse().ok()?,
        });
    }
    numbers.pop_first().filter(|_| numbers.is_empty()).map(AsNumber)
}
