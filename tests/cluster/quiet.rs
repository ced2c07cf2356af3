//! A healthy cluster is quiet: `doctor --strict` passes in every announcer, and no log has a warning.

use anyhow::{Result, ensure};
use futures::future::try_join_all;
use kube::ResourceExt;
use kube::api::ListParams;
use std::collections::BTreeMap;
use tests::cluster::programs::CLOUD_PROVIDER;
use tests::cluster::{Cluster, LATER, SYSTEM, wait};
use tests::process::{kubectl, output, run};

/// Parts of warnings that are true while a test sets its objects up.
const TRUE_WARNINGS: [&str; 1] = [
    // A busy machine needs more than ten seconds to start a pod.
    "NoEndpoints",
];

/// The logs of both programs, by the name of the pod. The default is the time before any pod ran.
#[derive(Default)]
pub(crate) struct Logs(BTreeMap<String, String>);

impl Logs {
    pub(crate) async fn read(cluster: &Cluster) -> Result<Self> {
        let running = ListParams::default().fields("status.phase=Running");
        let mut logs = BTreeMap::new();
        for pod in cluster.pods().list_metadata(&running).await? {
            let name = pod.name_any();
            if name.starts_with("kube-vip") && pod.metadata.deletion_timestamp.is_none() {
                let log = output(kubectl(&["-n", SYSTEM, "logs", &name])).await?;
                logs.insert(name, log);
            }
        }
        Ok(Self(logs))
    }

    /// Checks that `doctor` finds nothing, and that no warning was logged since these logs were read.
    pub(crate) async fn check_quiet_since(&self, cluster: &Cluster) -> Result<()> {
        let mut announcers = Self::read(cluster).await?.0;
        announcers.retain(|pod, _| !pod.starts_with(CLOUD_PROVIDER));
        ensure!(!announcers.is_empty(), "no announcer runs");
        try_join_all(announcers.keys().map(|pod| check_strict_doctor(pod))).await?;
        for (pod, log) in Self::read(cluster).await?.0 {
            let version = concat!("version=\"", env!("CARGO_PKG_VERSION"));
            ensure!(log.contains(version), "{pod} does not name its version:\n{log}");
            let earlier = self.0.get(&pod).map_or("", String::as_str);
            let lines = log.strip_prefix(earlier).unwrap_or(&log).lines();
            let warnings: Vec<_> = lines.filter(|line| is_false_alarm(line)).collect();
            ensure!(warnings.is_empty(), "{pod} warns: {warnings:#?}");
        }
        Ok(())
    }
}

fn is_false_alarm(line: &str) -> bool {
    let is_warning = line.contains(" WARN ") || line.contains(" ERROR ");
    is_warning && !TRUE_WARNINGS.iter().any(|part| line.contains(part))
}

async fn check_strict_doctor(pod: &str) -> Result<()> {
    let ended = wait::answer(&format!("pings of all nodes in {pod}"), LATER, || async {
        let doctor = kubectl(&["-n", SYSTEM, "exec", pod, "--", "/kube-vip", "doctor", "--strict"]);
        let ended = run(doctor).await?;
        // A process begins to ping when it gets its first Service, and needs a second for each node.
        ensure!(!ended.stdout.contains("no reliable answer to pings"), "{}", ended.stdout);
        Ok(ended)
    })
    .await?;
    ensure!(ended.status.success(), "{pod}:\n{}{}", ended.stdout, ended.stderr);
    Ok(())
}
