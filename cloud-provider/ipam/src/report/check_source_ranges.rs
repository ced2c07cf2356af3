//! Finds the Services at which kube-vip refuses clients that kube-proxy alone would admit.

use crate::report::findings::{Finding, Rule, join_affected};
use crate::report::snapshot::Snapshot;
use std::collections::{BTreeMap, BTreeSet};
use types::address::{Family, Vip};
use types::annotations::SOURCE_RANGES;
use types::kubernetes::Service;
use types::placement::known_pools::KnownPools;
use types::pools::{AnnounceMode, Pools};
use types::source_ranges::FIELD;

/// Why clients are refused.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Cause {
    /// The ranges are only in the annotation.
    Annotation,
    /// The Service has an address of this family, and no range.
    NoRangeOf(Family),
}

/// Returns one finding for each cause, about the Services in `snapshot` with these `pools`.
#[must_use]
pub fn check_source_ranges(pools: &Pools, snapshot: &Snapshot) -> Vec<Finding> {
    let known = snapshot.known_pools(pools);
    let mut by_cause: BTreeMap<Cause, Vec<String>> = BTreeMap::new();
    for service in snapshot.services().filter(|service| snapshot.is_for_kube_vip(service)) {
        for cause in causes(service, &known) {
            by_cause.entry(cause).or_default().push(service.key.to_string());
        }
    }
    let finding = |(cause, names): (Cause, Vec<String>)| {
        Finding::for_config_map(Rule::SourceRanges, message(cause, &join_affected(&names)))
    };
    by_cause.into_iter().map(finding).collect()
}

fn causes(service: &Service, pools: &KnownPools) -> BTreeSet<Cause> {
    let mut causes = BTreeSet::new();
    let Some(ranges) = &service.options.source_ranges else { return causes };
    for vip in service.ingress.iter().flat_map(|entry| Vip::new(entry.ip)) {
        let mode = pools.of(vip).and_then(|pool| pool.announcement.announce);
        if mode == Some(AnnounceMode::None) {
            continue;
        }
        if ranges.is_from_annotation && ranges.restricts(vip.family()) {
            causes.insert(Cause::Annotation);
        }
        if ranges.closes(vip.family()) {
            causes.insert(Cause::NoRangeOf(vip.family()));
        }
    }
    causes
}

fn message(cause: Cause, services: &str) -> String {
    match cause {
        Cause::Annotation => format!(
            "kube-vip refuses the clients outside the annotation {SOURCE_RANGES} of {services}, which kube-proxy alone admits: \
             remove the annotation to keep them open, or move the ranges to {FIELD}"
        ),
        Cause::NoRangeOf(family) => {
            let all = if family == Family::V4 { "0.0.0.0/0" } else { "::/0" };
            format!(
                "kube-vip refuses all {family} clients of {services}, whose source ranges have none of {family}: \
                 add {all} to the ranges to keep them open, or the ranges of the {family} clients that are to pass"
            )
        }
    }
}
