//! Checks that docs/reference/metrics.md lists all metrics. `UPDATE=1` rewrites its table.

use cloud_provider::metrics::Metrics;
use ipam::report::service_problems::ServiceProblems;
use ipam::state::IpamState;
use ipam::state::event::Event;
use prometheus_client::registry::Registry;
use serde_json::json;
use shared::convert::convert_service;
use shared::metrics_docs::metrics_markdown;
use std::collections::BTreeMap;

/// Returns the metrics of a leader with a named pool inside the global one, and a Service that is not announced.
#[expect(clippy::unwrap_used, reason = "a helper of tests")]
fn leader() -> (Registry, Metrics) {
    let mut registry = Registry::default();
    let metrics = Metrics::register(&mut registry);
    let mut state = IpamState::new(None);
    let pools = BTreeMap::from([
        ("cidr-global".to_owned(), "192.0.2.0/24".to_owned()),
        ("pool-dmz".to_owned(), "addresses: 192.0.2.16/28".to_owned()),
    ]);
    state.apply(Event::PoolsChanged(Some(pools)));
    metrics.update_pools(&state);
    metrics.set_invalid_keys(vec!["pool-lan".to_owned()]);
    let service = json!({
        "metadata": {"namespace": "shop", "name": "web"},
        "spec": {"type": "LoadBalancer"},
        "status": {"conditions": [{
            "type": "kube-vip.io/Ready", "status": "False", "reason": "NotAnnounced",
            "message": "", "lastTransitionTime": "2026-01-01T00:00:00Z",
        }]},
    });
    let service = convert_service(serde_json::from_value(service).unwrap());
    let (key, mut problems) = (service.key.clone(), ServiceProblems::default());
    state.apply(Event::ServiceUpdated(service));
    problems.update(&state, &key);
    metrics.problems.set(&problems);
    (registry, metrics)
}

#[test]
fn former_leader_exports_no_problems() {
    let (registry, metrics) = leader();
    let samples = || {
        let mut text = String::new();
        prometheus_client::encoding::text::encode(&mut text, &registry).unwrap();
        let ours = text.lines().filter_map(|line| line.strip_prefix("kube_vip_cloud_provider_"));
        ours.filter(|line| line.contains("problem")).map(str::to_owned).collect::<Vec<_>>()
    };
    let web =
        r#"service_problem{service_namespace="shop",service_name="web",reason="NotAnnounced"} 1"#;
    assert_eq!(samples(), [web, "services_with_problem 1"]);
    metrics.clear_ipam_gauges();
    assert_eq!(samples(), [""; 0]);
}

#[test]
fn addresses_of_a_named_pool_count_under_its_key_only() {
    let mut text = String::new();
    prometheus_client::encoding::text::encode(&mut text, &leader().0).unwrap();
    for (pool, free) in [("pool-dmz", 16), ("cidr-global", 238)] {
        let sample = format!("_pool_free{{pool=\"{pool}\",family=\"IPv4\"}} {free}.0\n");
        assert!(text.contains(&sample), "{sample} is not in {text}");
    }
}

#[test]
fn documentation_lists_exactly_the_exported_metrics() {
    let path = concat!(env!("CARGO_MANIFEST_DIR"), "/../docs/reference/metrics.md");
    let text = std::fs::read_to_string(path).unwrap();
    let (begin, end) =
        ("<!-- cloud provider metrics: begin -->\n", "<!-- cloud provider metrics: end -->");
    let (before, rest) = text.split_once(begin).unwrap();
    let (_, after) = rest.split_once(end).unwrap();
    let expected = format!("{before}{begin}{}{end}{after}", metrics_markdown(&leader().0).unwrap());
    if std::env::var_os("UPDATE").is_some() {
        std::fs::write(path, &expected).unwrap();
    }
    assert!(
        std::fs::read_to_string(path).unwrap() == expected,
        "run UPDATE=1 cargo test -p cloud-provider --test metrics"
    );
}
