//! The cloud: whether its API knows this node and the addresses.

use super::{CloudFacts, Facts, Finding};
use crate::cloud::Observation;
use std::collections::BTreeMap;
use types::address::Vip;
use types::text::short_list;

pub(super) fn findings(facts: &Facts) -> Vec<Finding> {
    let mut findings: Vec<_> = facts.cloud.iter().flat_map(check_api).collect();
    if facts.config.routed_by_cloud && facts.cloud.is_some() && !facts.hellos {
        findings.push(Finding::warning(
            "cloud",
            "helloInterval is 0, so the holder of the Lease owns all addresses",
            "that node keeps the addresses even if the cloud refuses to assign them",
            "remove helloInterval; the default also works where the network drops hellos",
        ));
    }
    findings
}

fn check_api(cloud: &CloudFacts) -> Vec<Finding> {
    if let Some(error) = &cloud.error {
        return vec![Finding::fails(
            "cloud",
            format!("the cloud API cannot be used: {error}"),
            "no address can be moved to this node",
            "check the URL and the key of the API, and that the server has the name of this node",
        )];
    }
    let mut known = Vec::new();
    let mut impossible: BTreeMap<&str, Vec<&Vip>> = BTreeMap::new();
    let mut failed: BTreeMap<&str, Vec<&Vip>> = BTreeMap::new();
    for (vip, result) in &cloud.addresses {
        match result {
            Ok(Observation::Impossible(reason)) => impossible.entry(reason).or_default().push(vip),
            Ok(_) => known.push(vip),
            Err(error) => failed.entry(error).or_default().push(vip),
        }
    }
    let failed = failed.into_iter().map(|(error, vips)| {
        Finding::fails(
            "cloud",
            format!("the cloud API cannot move {}: {error}", short_list(&vips)),
            "clients cannot reach these addresses, or lose them at the next failover",
            "create them in the project of the API key, or correct the pool or the Service",
        )
        .about(&vips)
    });
    let impossible = impossible.into_iter().map(|(reason, vips)| {
        Finding::warning(
            "cloud",
            format!("the cloud cannot assign {} to this node: {reason}", short_list(&vips)),
            "this node cannot take these addresses over, and a failover takes longer when it tries",
            "run kube-vip only on nodes in the region of the addresses",
        )
        .about(&vips)
    });
    let mut findings: Vec<_> = failed.chain(impossible).collect();
    if let Some(failure) = &cloud.failed_look {
        findings.push(Finding::fails(
            "cloud",
            format!("the cloud API does not say where the addresses are: {}", failure.message),
            "no address can be moved to this node",
            match failure.status {
                Some(401 | 403) => "check that the API key is valid, and may read the addresses",
                _ => "try again, and check the connection to the API and the status page of the cloud",
            },
        ));
    } else if cloud.unchecked > 0 {
        findings.push(Finding::warning(
            "cloud",
            format!(
                "the cloud API did not answer in time for {} of the addresses",
                cloud.unchecked
            ),
            "these addresses were not checked",
            "try again, and check the connection to the API",
        ));
    }
    if !known.is_empty() {
        let message = format!("the cloud API knows this node, and {}", short_list(known));
        findings.push(Finding::ok("cloud", message));
    } else if findings.is_empty() {
        let message = if cloud.was_asked {
            "the cloud API knows this node; there is no address to look up"
        } else {
            "the cloud API and its key were not checked: there is no address to look up"
        };
        findings.push(Finding::ok("cloud", message));
    }
    findings
}
