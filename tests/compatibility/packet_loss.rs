//! What nodes send and report beside a cable that loses frames. That takes a while to appear, so nodes run only for a
//! recording. `datagrams.rs` decodes and encodes what they have sent.

use crate::datagrams::{Datagrams, KEY, recorded_hellos};
use crate::facts::recording;
use crate::objects::await_event;
use announcer_core::model::hello::Hello;
use anyhow::{Result, ensure};
use tests::l2_cluster::BareSegment;
use tests::local::ScratchFile;

async fn record() -> Result<()> {
    let mut segment = BareSegment::with_slow_hellos(3).await?;
    let datagrams = Datagrams::capture(&segment, "n2").await?;
    let key = ScratchFile::with(KEY)?;
    segment.start_announcers(&[("vip_hello_key", &*key.path().to_string_lossy())])?;
    let _fault = segment.damage_cable("n1", 30).await?;
    await_event(&segment.api.client, "PacketLoss").await?;
    datagrams.record_hellos("lossy-nodes")
}

#[tokio::test]
async fn recorded_hellos_name_lossy_nodes() -> Result<()> {
    if recording() {
        return record().await;
    }
    let hellos = recorded_hellos("signed-hellos/lossy-nodes.json")?;
    ensure!(hellos.iter().any(|hello| !hello.lossy_nodes.is_empty()), "{hellos:?}");
    // Since 0.7.0 a sender names itself, which keeps an owner of 0.6.0 from handing over. It also sets the flag F.
    let names_itself = |hello: &Hello| {
        hello.lossy_nodes.iter().any(|lossy| lossy.node == (&hello.sender.node).into())
    };
    ensure!(hellos.iter().any(|hello| names_itself(hello) && hello.fence_yields), "{hellos:?}");
    Ok(())
}
