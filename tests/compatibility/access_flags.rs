//! The flags of hellos that tell the access of a node: bits 4 to 7, and B. Some take half a minute to appear, so nodes run only
//! for a recording. `datagrams.rs` decodes and encodes what they have sent.

use crate::datagrams::{Datagrams, KEY, recorded_hellos};
use crate::facts::recording;
use anyhow::{Result, ensure};
use serde_json::json;
use tests::api_server::Bare;
use tests::cluster::{LATER, wait};
use tests::l2_cluster::BareSegment;
use tests::local::ScratchFile;
use tests::node_process::SLOW_HELLOS;
use types::kubernetes::{Access, NodeHealthByRole};

/// A value of the flags, and how it is recognized.
type Flag = (&'static str, fn(NodeHealthByRole) -> bool);

const WITH_ETCD: [Flag; 4] = [
    ("access for Services confirmed", |health| health.services_access == Access::Confirmed),
    ("access for Services lost", |health| health.services_access == Access::Lost),
    ("only BGP lacking", |health| health.lacks_only_bgp),
    ("access to etcd confirmed", |health| health.control_plane_access == Access::Confirmed),
];
const WITHOUT_ETCD: Flag =
    ("access to etcd lost", |health| health.control_plane_access == Access::Lost);

async fn await_flag(datagrams: &Datagrams, (name, has_flag): Flag) -> Result<()> {
    wait::answer(&format!("a hello with {name}"), LATER, || async {
        ensure!(datagrams.hellos()?.iter().any(|hello| has_flag(hello.health)));
        Ok(())
    })
    .await
}

/// Only n1 has a BGP peer, which does not answer. Then etcd stops.
async fn record() -> Result<()> {
    let mut segment = BareSegment::make_around(Bare::start_own(), 2).await?;
    let pools = json!({
        "pool-public": "{addresses: 192.0.2.0/28, announce: bgp, peers: [tor]}",
        "peer-tor": "{address: 198.18.0.1, as: 65002, local-as: 65001, nodes: [kubernetes.io/hostname=n1]}",
    });
    segment.api.set_pools(&pools).await?;
    segment.expose("public", &["192.0.2.7".parse()?], segment.nodes()).await?;
    let datagrams = Datagrams::capture(&segment, "n1").await?;
    let key = ScratchFile::with(KEY)?;
    let port = segment.api.address().port().to_string();
    segment.start_announcers(&[
        SLOW_HELLOS,
        ("vip_hello_key", &*key.path().to_string_lossy()),
        ("cp_enable", "true"),
        ("address", "198.18.0.200"),
        ("port", port.as_str()),
    ])?;
    for flag in WITH_ETCD {
        await_flag(&datagrams, flag).await?;
    }
    segment.api.etcd()?.signal("STOP").await?;
    await_flag(&datagrams, WITHOUT_ETCD).await?;
    datagrams.record_hellos_by_flags("access")
}

/// Reading the captured datagrams takes long, and must not hold up the tasks that connect the nodes to the API server.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn recorded_hellos_have_each_access_flag() -> Result<()> {
    if recording() {
        return record().await;
    }
    let hellos = recorded_hellos("signed-hellos/access.json")?;
    for (name, has_flag) in WITH_ETCD.into_iter().chain([WITHOUT_ETCD]) {
        ensure!(hellos.iter().any(|hello| has_flag(hello.health)), "no hello has {name}");
    }
    ensure!(hellos.iter().any(|hello| hello.fence_yields), "no hello has the flag F");
    Ok(())
}
