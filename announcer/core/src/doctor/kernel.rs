//! Features that the kernel lacks.

use super::{Facts, Finding};
use crate::kernel_features::{Consequence, KernelFeature};

const CHECK: &str = "nftables";

pub(super) fn findings(facts: &Facts) -> Vec<Finding> {
    let Some(missing) = &facts.missing_features else {
        return vec![Finding::warning(
            CHECK,
            "nftables did not answer in time",
            "the features of the kernel were not checked",
            "try again, and look for a program that loads many rules",
        )];
    };
    // Without the capability the kernel answers no question.
    if missing.is_empty() && facts.capabilities.is_none_or(|capabilities| capabilities.net_admin) {
        return vec![Finding::ok(
            CHECK,
            "the kernel has all nftables features that these settings use",
        )];
    }
    missing.iter().copied().map(missing_feature_finding).collect()
}

fn missing_feature_finding(feature: KernelFeature) -> Finding {
    let message = format!("the kernel lacks {}", feature.name());
    match feature.consequence() {
        Consequence::Substitute(substitute) => {
            Finding::ok(CHECK, format!("{message}; {substitute}"))
        }
        Consequence::Cost(cost) => Finding::warning(
            CHECK,
            message,
            cost,
            "use a kernel with this feature, and restart kube-vip",
        ),
    }
}
