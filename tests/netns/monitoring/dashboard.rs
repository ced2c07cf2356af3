//! What the panels show in a rollout and after an outage, evaluated by promtool.

use super::files;
use super::promtool::{Scrape, Timeline, samples};
use anyhow::Result;

/// It owns one address, and lists one that two Services share by BGP.
const ANNOUNCER: &str = r#"
kube_vip_build_info{node="n1",version="1"} 1
kube_vip_owned_addresses 1
kube_vip_address_takeover_time_seconds{address="192.0.2.1",service_name="web"} 1700000000
kube_vip_address_routed_info{address="192.0.2.2",service_name="dns"} 1
kube_vip_address_routed_info{address="192.0.2.2",service_name="mail"} 1
kube_vip_fence_installed{interface="eth0"} 0
"#;
const STATIC_POD: &str = r#"kube_vip_build_info{node="n1",version="1"} 1"#;
const LEADER: &str = r#"
kube_vip_cloud_provider_leader 1
kube_vip_cloud_provider_services_with_problem 0
kube_vip_cloud_provider_waiting{reason="Exhausted"} 0
"#;
const STANDBY: &str = r#"
kube_vip_cloud_provider_leader 0
kube_vip_cloud_provider_waiting{reason="Exhausted"} 0
"#;

/// All processes, where Prometheus has the announcer once with each of these labels.
fn scrape(pod_labels: &[&str]) -> Scrape {
    let mut all = samples(STATIC_POD, "n1:2113");
    all.extend(samples(LEADER, "leader"));
    for label in pod_labels {
        for (series, value) in samples(ANNOUNCER, "n1:2112") {
            all.insert(series.replacen('{', &format!("{{{label},"), 1), value);
        }
    }
    all
}

#[tokio::test]
async fn old_and_new_pod_of_a_rollout_count_once_and_break_no_query() -> Result<()> {
    let mut expected = Vec::new();
    for (title, value) in [
        ("Nodes", 1),
        ("Addresses", 2),
        ("Addresses without owner", 0),
        ("Services that fail", 0),
        ("Services refused an address", 0),
        ("Services with a problem", 0),
    ] {
        expected.push((files::panel_query(title)?, value));
    }
    expected.push((format!("sum({})", files::panel_query("Addresses by node")?), 1));
    expected.push((format!("count({})", files::panel_query("Owner of each address")?), 3));
    // Some configurations of Prometheus have another name for the label of the pod.
    for label in ["pod", "kubernetes_pod_name"] {
        let mut timeline = Timeline::default();
        timeline.add(10, scrape(&[&format!("{label}=\"old\""), &format!("{label}=\"new\"")]));
        timeline.check_values(&expected, 9).await?;
        timeline.check_firing(&[(9, &["FenceMissing"])]).await?;
    }
    Ok(())
}

#[test]
fn every_join_with_the_node_is_the_one_that_survives_a_rollout() -> Result<()> {
    let join = "on (job, instance, pod) group_left (node) group by (job, instance, pod, node) (kube_vip_build_info)";
    let of_panels = files::panel_queries("5m")?.into_iter().map(|(_, query)| query);
    let of_rules = files::rules()?.into_iter().map(|rule| rule["expr"].to_string());
    for query in of_panels.chain(of_rules) {
        assert_eq!(query.matches("group_left").count(), query.matches(join).count(), "{query}");
    }
    Ok(())
}

#[tokio::test]
async fn tiles_and_tables_show_nothing_once_only_a_standby_provider_is_left() -> Result<()> {
    let mut queries = Vec::new();
    for panel in files::panels()? {
        if panel["type"] == "stat" || panel["type"] == "table" {
            // Of a range, Grafana would show the last value from before the outage.
            let target = &panel["targets"][0];
            assert!(target["instant"] == true && target["range"] == false, "{}", panel["title"]);
            let title = panel["title"].as_str().unwrap_or_default();
            queries.push((title.to_owned(), files::panel_query(title)?));
        }
    }
    let mut timeline = Timeline::default();
    timeline.add(5, scrape(&[r#"pod="a""#]));
    timeline.add(1, samples(STANDBY, "standby"));
    timeline.check_data(&queries, 4, true).await?;
    timeline.check_data(&queries, 5, false).await
}

#[test]
fn panels_of_optional_features_are_in_folded_rows() -> Result<()> {
    for panel in files::top_panels()? {
        if panel["type"] == "row" {
            assert_eq!(panel["collapsed"], true, "{}", panel["title"]);
            continue;
        }
        let queries = panel["targets"].to_string();
        for feature in ["_bgp_", "_dsr_", "_egress_", "_balancer_", "_raft_"] {
            assert!(!queries.contains(feature), "{}", panel["title"]);
        }
    }
    Ok(())
}
