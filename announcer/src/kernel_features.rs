//! Asks the kernel which features of nftables it has: each once, when it is first needed. Versions say nothing, because
//! distributions backport features and leave modules out.

use crate::net::nftables::check_batch;
use announcer_core::kernel_features::{Consequence, KernelFeature, checks};
use announcer_core::wire::nftables::{Batch, Hook};
use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};

/// The answers so far. Never locked while the kernel is asked.
static ANSWERS: Mutex<BTreeMap<KernelFeature, bool>> = Mutex::new(BTreeMap::new());

fn cached_answers() -> MutexGuard<'static, BTreeMap<KernelFeature, bool>> {
    ANSWERS.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Returns whether the kernel has `feature`, and logs it the first time if not. The first call may wait for a module to load.
///
/// Returns true if the kernel refuses for another reason, such as a missing capability: using the feature then names that.
pub(crate) fn has(feature: KernelFeature) -> bool {
    let known = cached_answers().get(&feature).copied();
    if let Some(answer) = known {
        return answer;
    }
    let answer =
        match check_batch(&feature_test_batch(feature)).map_err(|error| error.raw_os_error()) {
            Ok(()) => true,
            Err(Some(
                libc::ENOENT
                | libc::EINVAL
                | libc::EOPNOTSUPP
                | libc::EAFNOSUPPORT
                | libc::EPFNOSUPPORT
                | libc::EPROTONOSUPPORT,
            )) => false,
            Err(_) => return true,
        };
    let is_new = cached_answers().insert(feature, answer).is_none();
    if is_new && !answer {
        log_missing(feature);
    }
    answer
}

/// Returns whether [`has`] has found `feature` missing. Never waits for the kernel.
pub(crate) fn is_known_missing(feature: KernelFeature) -> bool {
    cached_answers().get(&feature) == Some(&false)
}

/// Returns the features that [`has`] has found missing.
pub(crate) fn missing() -> Vec<KernelFeature> {
    cached_answers().iter().filter(|(_, has)| !**has).map(|(feature, _)| *feature).collect()
}

/// Returns whether the kernel can have a fence, with the egress hook or without.
pub(crate) fn has_fence() -> bool {
    has(KernelFeature::Fence) && (has(KernelFeature::EgressHook) || has(KernelFeature::SenderRules))
}

/// Returns whether the kernel can have a port filter, and asks about its counters if so.
pub(crate) fn has_port_filter() -> bool {
    let has_filter = has(KernelFeature::PortFilter);
    if has_filter {
        has(KernelFeature::DropCounters);
    }
    has_filter
}

fn log_missing(feature: KernelFeature) {
    match feature.consequence() {
        Consequence::Substitute(substitute) => {
            tracing::info!(feature = feature.name(), substitute, "kernel lacks a feature");
        }
        Consequence::Cost(cost) => {
            tracing::warn!(feature = feature.name(), cost, "kernel lacks a feature");
        }
    }
}

fn feature_test_batch(feature: KernelFeature) -> Batch {
    match feature {
        KernelFeature::Fence => checks::set_updates(),
        KernelFeature::EgressHook | KernelFeature::MacTranslation => {
            checks::device_chain(Hook::Egress)
        }
        KernelFeature::SenderRules => checks::sender_rules(),
        KernelFeature::SetDeletion => checks::set_deletion(),
        KernelFeature::PortFilter => checks::port_filter(false),
        KernelFeature::DropCounters => checks::port_filter(true),
        KernelFeature::Duplication => checks::duplication(),
        KernelFeature::Steering => checks::steering(),
        KernelFeature::Redirects => checks::redirects(),
        KernelFeature::RouteTypes => checks::route_types(),
        KernelFeature::Counters => checks::counters(),
    }
}
