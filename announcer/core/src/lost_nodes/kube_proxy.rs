//! What kube-proxy says of itself on its metrics port.

use crate::lost_nodes::report::OffReason;
use serde_json::Value;
use std::time::Duration;

/// Unix time at which kube-proxy has last learnt of a change. Newer versions have a sample for each family.
const LAST_CHANGE_METRIC: &str = "kubeproxy_sync_proxy_rules_last_queued_timestamp_seconds";
/// Time for which an answer is believed. The rules of kube-proxy stay while it restarts.
const ANSWER_TTL: Duration = Duration::from_secs(60);

/// Keeps the last mark over a restart of kube-proxy.
#[derive(Debug, Default)]
pub struct MarkMemory {
    answered_at: Duration,
}

impl MarkMemory {
    /// Returns whether the result `mark` of a query replaces the known one. `now` counts from the first query.
    pub fn is_replaced_by(&mut self, mark: &Result<u32, OffReason>, now: Duration) -> bool {
        if *mark == Err(OffReason::NoProxy) {
            return now.saturating_sub(self.answered_at) > ANSWER_TTL;
        }
        self.answered_at = now;
        true
    }
}

/// Returns the packet mark that makes kube-proxy masquerade a connection, and accept it in the chain FORWARD. `mode` is its page
/// `/proxyMode`, and `config` its page `/configz`.
///
/// # Errors
/// It runs in another mode, or does not tell its mark. With a guessed one, packets might be dropped.
pub fn masquerade_mark(mode: &str, config: &str) -> Result<u32, OffReason> {
    let mode = mode.trim();
    if mode != "iptables" && mode != "nftables" {
        return Err(OffReason::ProxyMode);
    }
    // The keys may be spelled as in Go (`IPTables`) or as in the configuration file (`iptables`).
    let config: Value =
        serde_json::from_str(&config.to_ascii_lowercase()).map_err(|_| OffReason::UnknownMark)?;
    let path = format!("/kubeproxy.config.k8s.io/{mode}/masqueradebit");
    match config.pointer(&path).and_then(Value::as_u64) {
        Some(bit @ 0..=31) => Ok(1_u32 << bit),
        _ => Err(OffReason::UnknownMark),
    }
}

/// Returns the Unix time at which kube-proxy has last learnt of a change of Services or endpoints. `metrics` is its page `/metrics`.
#[must_use]
pub fn last_change(metrics: &str) -> Option<Duration> {
    let samples = metrics.lines().filter_map(|line| line.strip_prefix(LAST_CHANGE_METRIC));
    let values = samples.filter(|rest| rest.starts_with([' ', '{'])).filter_map(|rest| {
        let seconds = rest.rsplit(' ').next()?.parse().ok()?;
        Duration::try_from_secs_f64(seconds).ok()
    });
    values.max()
}

#[cfg(test)]
mod tests {
    use super::*;

    const CONFIG: &str = r#"{"kubeproxy.config.k8s.io":
        {"IPTables": {"MasqueradeBit": 14}, "nftables": {"masqueradeBit": 3}}}"#;

    #[test]
    fn mark_outlasts_a_restart_of_kube_proxy_but_not_its_removal() {
        let mut memory = MarkMemory::default();
        assert!(memory.is_replaced_by(&Ok(0x4000), Duration::from_secs(100)));
        assert!(!memory.is_replaced_by(&Err(OffReason::NoProxy), Duration::from_secs(160)));
        assert!(memory.is_replaced_by(&Err(OffReason::NoProxy), Duration::from_secs(170)));
    }

    #[test]
    fn mark_is_that_of_the_mode_in_use() {
        assert_eq!(masquerade_mark("iptables", CONFIG), Ok(0x4000));
        assert_eq!(masquerade_mark("nftables", CONFIG), Ok(8));
        assert_eq!(masquerade_mark("ipvs", CONFIG), Err(OffReason::ProxyMode));
    }

    #[test]
    fn last_change_is_that_of_any_family() {
        let page = format!(
            "# TYPE {LAST_CHANGE_METRIC} gauge\n\
             {LAST_CHANGE_METRIC}{{ip_family=\"IPv4\"}} 1.7e+09\n\
             {LAST_CHANGE_METRIC}{{ip_family=\"IPv6\"}} 1.8e+09\n\
             {LAST_CHANGE_METRIC}_other 1.9e+09\n"
        );
        assert_eq!(last_change(&page), Some(Duration::from_secs(1_800_000_000)));
        assert_eq!(last_change(&format!("{LAST_CHANGE_METRIC} 7")), Some(Duration::from_secs(7)));
        for value in ["NaN", "-1", "+Inf", ""] {
            assert_eq!(last_change(&format!("{LAST_CHANGE_METRIC} {value}")), None);
        }
    }

    #[test]
    fn mark_is_never_guessed() {
        for config in ["", "{}", CONFIG.replace("14", "32").as_str()] {
            assert_eq!(masquerade_mark("iptables", config), Err(OffReason::UnknownMark));
        }
    }
}
