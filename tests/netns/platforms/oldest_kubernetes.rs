//! Both programs with the API server of the oldest Kubernetes that is supported.

use anyhow::{Context, Result, ensure};
use std::time::Duration;
use tests::api_server::Bare;
use tests::cluster::service::NewService;
use tests::e2e_hosts::ipv4;
use tests::failover::client_probes::Watch;
use tests::l2_cluster::BareSegment;
use tests::l2_cluster::objects::NAMESPACE;
use tests::local::{cloud_provider, root};
use tests::process::{output, run};

#[tokio::test]
async fn service_address_answers_moves_and_causes_no_further_writes() -> Result<()> {
    let mut segment = BareSegment::make_around(Bare::start_oldest(), 2).await?;
    let api = &segment.api;
    output(api.kubectl(&["apply", "-k", &root().join("manifests").to_string_lossy()])).await?;
    let pool = "--from-literal=range-global=198.18.0.100-198.18.0.110";
    output(api.kubectl(&["create", "configmap", "--namespace=kube-system", "kubevip", pool]))
        .await?;
    let provider = cloud_provider(segment.api.provider())?;
    segment.start_announcers(&[])?;
    let service = segment.api.create(NAMESPACE, NewService::called("web")).await?;
    segment.set_endpoints("web", segment.nodes()).await?;
    assert_eq!(service.address().await?, ipv4(100));
    let watch = Watch::start(&segment, &[ipv4(100)]).await?;
    let first = watch.owner().await?;
    let found = run(segment.subcommand(&first, "doctor", &[])?).await?.stdout;
    ensure!(found.contains("\n0 failures, 0 warnings"), "{found}");

    segment.set_cordoned(&first, true).await?;
    let second = watch.next_owner(&first, tests::cluster::SOON).await?;
    let names_owner = |service: &k8s_openapi::api::core::v1::Service| {
        (*service.metadata.annotations.as_ref()?.get(types::annotations::VIP_HOST)? == second)
            .then_some(())
    };
    service.becomes("the next owner", tests::cluster::SOON, names_owner).await?;
    // A write that changes nothing leaves the resourceVersion alone, so requests are counted.
    let patches = || -> Result<usize> {
        let log = std::fs::read_to_string(segment.api.audit_log())?;
        Ok(log
            .lines()
            .filter(|line| line.contains(r#""verb":"patch""#) && line.contains("/services/web"))
            .count())
    };
    watch.steady(Duration::from_secs(1)).await?;
    let before = patches()?;
    segment.set_endpoints("web", &[second]).await?;
    segment.set_cordoned(&first, false).await?;
    watch.steady(Duration::from_secs(2)).await?;
    ensure!(before > 0 && patches()? == before, "{before} patches, then {}", patches()?);

    service.delete().await?;
    let mut lines = provider.lines();
    for node in ["n1", "n2"] {
        lines.extend(segment.announcer(node).context(node)?.lines());
    }
    let warnings: Vec<_> =
        lines.iter().filter(|line| line.contains("WARN") || line.contains("ERROR")).collect();
    ensure!(warnings.is_empty(), "{warnings:#?}");
    Ok(())
}
