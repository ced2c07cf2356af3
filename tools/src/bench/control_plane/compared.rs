//! The owner's cable is pulled, with ours and with the original as the static pod that it prints. MetalLB has no address for the control plane.

use super::said;
use crate::compared::announcers::clear_nodes;
use crate::compared::{COLUMNS, DEFAULT_TRIALS, Program, wait_for_random_part};
use crate::report::{Table, Unit, worst_and_median_of};
use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};
use std::net::IpAddr;
use std::time::Duration;
use tests::cluster::{LATER, host_program, merge, wait};
use tests::control_planes::static_pods::StaticPods;
use tests::control_planes::{ControlPlanes, PORT};
use tests::e2e_hosts::VIPS;
use tests::failover::cable::{Cut, pull};
use tests::failover::client_probes::Watch;
use tests::footprint::running;

pub(crate) const TITLE: &str = "The owner's cable pulled: no TLS handshake for";
pub(crate) const PROGRAMS: [Program; 2] = [Program::This, Program::Original];

const ADDRESS: IpAddr = VIPS[0];
/// The original renews its Lease every two seconds.
const TIMER_PERIOD: Duration = Duration::from_secs(2);

pub(super) async fn measure(control_planes: &ControlPlanes) -> Result<Table> {
    let trials = crate::runs(DEFAULT_TRIALS)?;
    let lan = &control_planes.cluster.bed;
    let mut table = Table::new(TITLE, &COLUMNS);
    for program in PROGRAMS {
        let _without_settling = program.skip_settling(lan).await?;
        replace_pods(control_planes, program).await?;
        let mut watch = Watch::start(lan, &[ADDRESS]).await?;
        watch.shake_hands(PORT).await?;
        let mut times = Vec::new();
        for _ in 0..trials {
            wait_for_random_part(TIMER_PERIOD).await;
            let pulled = pull(&mut StaticPods(control_planes), &mut watch, Cut::Cable).await?;
            println!("{}", said(program.name(), &pulled.verdict));
            times.push(Unit::Seconds.of(pulled.verdict.all_visits().gap));
        }
        table.line(program.name(), Unit::Seconds, &worst_and_median_of(times));
    }
    Ok(table)
}

/// Ends all static pods before the first new one starts, so that two programs never share the address.
async fn replace_pods(control_planes: &ControlPlanes, program: Program) -> Result<()> {
    let pod = static_pod(program).await?.to_string();
    let members = control_planes.members().await?;
    for node in &members {
        std::fs::remove_file(control_planes.manifest(node)?)?;
    }
    wait::answer("the end of the static pods", LATER, || async {
        ensure!(running("kube-vip").is_err(), "one still runs");
        Ok(())
    })
    .await?;
    clear_nodes(&control_planes.cluster.bed, &format!("{ADDRESS}/32")).await?;
    for node in &members {
        let file = control_planes.manifest(node)?;
        // The kubelet skips names that begin with a dot, and so never reads half a file.
        let hidden = file.with_file_name(".kube-vip.yaml");
        std::fs::write(&hidden, &pod)?;
        std::fs::rename(hidden, file)?;
    }
    control_planes.settled().await
}

async fn static_pod(program: Program) -> Result<Value> {
    let address = format!("--address={ADDRESS}");
    let arguments =
        ["pod", "--interface=eth0", &address, "--controlplane", "--arp", "--leaderElection"];
    let mut pod = program.manifest(&arguments).await?;
    if program == Program::Original {
        // Its image cannot be pulled here.
        let spec = pod.get_mut("spec").context("a pod without a spec")?;
        host_program::mount(spec, "kube-vip").await?;
        let container = spec.pointer_mut("/containers/0").context("a pod without a container")?;
        merge(container, &json!({"command": ["/kube-vip"]}));
        // As printed, version 1.2.2 asks for its Lease through the address itself, and so nobody ever takes that over. Its pod knows
        // the node's own API server by this name.
        let variables = container.get_mut("env").and_then(Value::as_array_mut).context("no env")?;
        variables.push(json!({"name": "kubernetes_addr", "value": format!("kubernetes:{PORT}")}));
    }
    Ok(pod)
}
