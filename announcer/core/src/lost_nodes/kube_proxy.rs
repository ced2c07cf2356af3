//! What kube-proxy says of itself on its metrics port.

use crate::lost_nodes::report::OffReason;
use serde_json::Value;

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

#[cfg(test)]
mod tests {
    use super::*;

    const CONFIG: &str = r#"{"kubeproxy.config.k8s.io":
        {"IPTables": {"MasqueradeBit": 14}, "nftables": {"masqueradeBit": 3}}}"#;

    #[test]
    fn mark_is_that_of_the_mode_in_use() {
        assert_eq!(masquerade_mark("iptables", CONFIG), Ok(0x4000));
        assert_eq!(masquerade_mark("nftables", CONFIG), Ok(8));
        assert_eq!(masquerade_mark("ipvs", CONFIG), Err(OffReason::ProxyMode));
    }

    #[test]
    fn mark_is_never_guessed() {
        for config in ["", "{}", CONFIG.replace("14", "32").as_str()] {
            assert_eq!(masquerade_mark("iptables", config), Err(OffReason::UnknownMark));
        }
    }
}
