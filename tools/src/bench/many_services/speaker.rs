//! MetalLB's speaker with the same objects.

use super::ACCOUNT;
use anyhow::{Context, Result, ensure};
use std::net::IpAddr;
use std::time::Duration;
use tests::cluster::wait;
use tests::l2_cluster::BareSegment;
use tests::process::{Running, output};
use tests::scratch::ScratchFolder;
use tests::speaker;

/// Longest wait until it has announced all Services.
const ANNOUNCE_TIMEOUT: Duration = Duration::from_secs(300);
/// A running speaker.
pub(crate) struct Speaker {
    running: Running,
    /// The key of its members.
    _files: ScratchFolder,
}

impl Speaker {
    /// Starts it on `node` with the account of the announcers, whose requests are counted, and waits until it announces
    /// so many Services.
    pub(crate) async fn start(segment: &BareSegment, node: &str, services: u32) -> Result<Self> {
        let program = speaker::prepare(|words| segment.api.kubectl(words), "10.200.0.0/16").await?;
        let account = format!("--serviceaccount=kube-system:{ACCOUNT}");
        let binding =
            ["create", "clusterrolebinding", "metallb", "--clusterrole=cluster-admin", &account];
        output(segment.api.kubectl(&binding)).await?;
        let files = ScratchFolder::new()?;
        std::fs::write(files.join("secretkey"), "members of this benchmark alone")?;
        let addresses = segment.addresses(node).await?;
        let is_own = |ip: &&IpAddr| ip.is_ipv4() && !ip.is_loopback();
        let address = addresses.iter().find(is_own).context("the node has no address")?.to_string();
        let mut command = speaker::command(segment, node, &program, segment.api.announcer());
        command
            .env("METALLB_HOST", &address)
            .env("METALLB_ML_BIND_ADDR", &address)
            .env("METALLB_ML_LABELS", "app=metallb,component=speaker")
            .env("METALLB_ML_SECRET_KEY_PATH", files.path());
        let mut speaker = Self { running: Running::start(command)?, _files: files };
        let is_announcement =
            |line: &str| line.contains(r#""event":"serviceAnnounced""#).then_some(());
        // The first one separately: it fails at once if the speaker ends.
        speaker.running.line(0, is_announcement, "an announcement", ANNOUNCE_TIMEOUT).await?;
        wait::answer("all Services announced by MetalLB", ANNOUNCE_TIMEOUT, || async {
            let lines = speaker.running.lines();
            let announced = lines.iter().filter_map(|line| is_announcement(line)).count();
            ensure!(announced >= services as usize, "{announced} of {services}");
            Ok(())
        })
        .await
        .with_context(|| speaker.running.last_lines())?;
        Ok(speaker)
    }

    pub(crate) fn pid(&self) -> Result<u32> {
        self.running.pid()
    }
}
