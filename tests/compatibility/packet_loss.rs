//! What nodes send and report beside a cable that loses frames. That takes a while to appear, so nodes run only for a
//! recording. `datagrams.rs` decodes and encodes what they have sent.

use crate::datagrams::{Datagrams, KEY, recorded_hellos};
use crate::facts::recording;
use crate::objects::await_event;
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
    Ok(())
}
