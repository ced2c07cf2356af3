//! How much ARP each node sends, as a switch with ARP inspection counts it: replies of the node's kernel count, too. So nothing that
//! asks for its addresses all the time may run beside this.

use super::capture::Capture;
use super::frame::{Frame, Message};
use crate::e2e_hosts::CLIENT;
use crate::lan::Lan;
use crate::process::run;
use crate::stats::now;
use crate::wait::SOON;
use anyhow::Result;
use std::collections::BTreeMap;
use std::time::Duration;

/// Listens at the switch until it is dropped.
#[derive(Debug)]
pub struct ArpCounter {
    lan: Lan,
    capture: Capture,
    /// Hardware addresses by node.
    macs: BTreeMap<String, Vec<String>>,
    counted_until: Duration,
}

/// The ARP frames of each node, in the order of their time stamps.
pub type SentFrames = BTreeMap<String, Vec<Frame>>;

impl ArpCounter {
    /// Starts to listen.
    ///
    /// # Errors
    /// tcpdump cannot be started.
    pub async fn start(lan: &Lan) -> Result<Self> {
        let mut macs = BTreeMap::new();
        for node in lan.nodes() {
            macs.insert(node.clone(), vec![lan.mac(node).await?]);
        }
        let capture = Capture::at_switch(lan).await?;
        Ok(Self { lan: lan.clone(), capture, macs, counted_until: Duration::ZERO })
    }

    /// Counts the frames from `mac`, such as that of a macvlan, for `node`; also those that were
    /// sent already.
    pub fn add_mac(&mut self, node: &str, mac: String) {
        self.macs.entry(node.to_owned()).or_default().push(mac);
    }

    /// Listens for `time` more, and returns the frames since the last call.
    ///
    /// # Errors
    /// tcpdump has ended.
    pub async fn listen(&mut self, time: Duration) -> Result<SentFrames> {
        tokio::time::sleep(time).await;
        let end = now();
        // When a later frame has been read, all earlier ones have.
        let mut command = self.lan.on(CLIENT, "arping");
        command.args(["-f", "-c", "1", "-I", "eth0", "198.18.0.1"]);
        run(command).await?;
        self.capture.first(|frame| frame.at >= end, "a request of the client", SOON).await?;

        let mut frames = self.capture.since(self.counted_until);
        self.counted_until = end;
        frames.retain(|frame| frame.at < end && matches!(frame.message, Message::Arp { .. }));
        frames.sort_by_key(|frame| frame.at);
        let mut sent = SentFrames::new();
        for (node, macs) in &self.macs {
            let own = frames.iter().filter(|frame| macs.contains(&frame.mac()));
            sent.insert(node.clone(), own.cloned().collect());
        }
        Ok(sent)
    }
}

/// The longest run of sorted `frames` within one second.
#[must_use]
pub fn busiest_second(frames: &[Frame]) -> &[Frame] {
    let seconds = frames.iter().enumerate().filter_map(|(index, first)| {
        let end = first.at + Duration::from_secs(1);
        frames.get(index..frames.partition_point(|frame| frame.at < end))
    });
    seconds.max_by_key(|second| second.len()).unwrap_or_default()
}
