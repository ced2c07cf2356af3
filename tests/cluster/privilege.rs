//! What the two programs asked of the API server while everything else was tested, against what their roles grant: not
//! one verb too few, and not one too many.
//!
//! Both pass alone. The check for refused requests covers all tests that ran before it on the same cluster, so it runs last.

use anyhow::{Result, ensure};
use std::collections::BTreeSet;
use tests::audit::{AuditEntry, entries, grants};
use tests::cluster::service::NewService;
use tests::cluster::workspace::Workspace;
use tests::cluster::{Cluster, LATER, wait};
use types::annotations::LOADBALANCER_IPS;

const PROGRAMS: [(&str, &str); 2] =
    [("announcer.yaml", "kube-vip"), ("cloud-provider.yaml", "kube-vip-cloud-controller")];

#[tokio::test]
async fn every_request_is_granted_by_a_role() -> Result<()> {
    let bed = Cluster::with_slow_hellos().await?.bed;
    for (file, service_account) in PROGRAMS {
        let asked: Vec<_> = entries(bed.audit_log())?
            .into_iter()
            .filter(|entry| entry.is_from(service_account))
            .collect();
        ensure!(!asked.is_empty(), "{service_account} asked for nothing at all");
        let granted = grants(file, service_account).await?;
        // An API server that has just started refuses for a moment what the roles grant: it has not read them yet. A
        // program whose first patch of a Service is refused so tries `update`, for the roles of kube-vip, and reads the
        // Service for that.
        let is_granted = |entry: &AuditEntry| granted.iter().any(|grant| grant.covers(entry));
        let refused_early: BTreeSet<_> = asked
            .iter()
            .filter(|entry| entry.is_forbidden() && is_granted(entry) && entry.writes("services"))
            .map(AuditEntry::object)
            .collect();
        let reads_for_update = |entry: &AuditEntry| {
            entry.reads_one("services") && refused_early.contains(&entry.object())
        };
        let mut refused = Vec::new();
        // For the same roles, each refused list of EndpointSlices is followed by one list of Endpoints.
        let mut due_lists = 0;
        for entry in asked.iter().filter(|entry| entry.is_forbidden()) {
            if is_granted(entry) {
                due_lists += usize::from(entry.is_list_of("endpointslices"));
            } else if entry.is_list_of("endpoints") && due_lists > 0 {
                due_lists -= 1;
            } else if !reads_for_update(entry) {
                refused.push(entry.to_string());
            }
        }
        assert_eq!(refused, [] as [String; 0], "refused to {service_account}");
    }
    Ok(())
}

#[tokio::test]
async fn every_granted_permission_is_used() -> Result<()> {
    let cluster = Cluster::with_slow_hellos().await?;
    let workspace = Workspace::with_backend(&cluster, "privilege").await?;
    // Both programs write this Service, and egress has the announcers watch pods and the network of cluster IPs.
    let egress = NewService::called("egress")
        .annotated(LOADBALANCER_IPS, "198.18.0.154")
        .annotated("kube-vip.io/egress", "true");
    workspace.create(egress).await?;
    // An Event from each program: there is no pool, and no DHCP server.
    workspace.expose("pooled").await?;
    workspace.create(NewService::called("leased").annotated(LOADBALANCER_IPS, "0.0.0.0")).await?;

    for (file, service_account) in PROGRAMS {
        let granted = grants(file, service_account).await?;
        ensure!(!granted.is_empty(), "{file} grants nothing to {service_account}");
        wait::answer(&format!("the use of all that {file} grants"), LATER, || async {
            let mut asked = entries(cluster.bed.audit_log())?;
            asked.retain(|entry| entry.is_from(service_account) && !entry.is_forbidden());
            let unused =
                granted.iter().filter(|grant| !asked.iter().any(|entry| grant.covers(entry)));
            let unused: Vec<_> = unused.map(ToString::to_string).collect();
            ensure!(unused.is_empty(), "never used by {service_account}: {unused:?}");
            Ok(())
        })
        .await?;
    }
    Ok(())
}
