//! The alerts and panels that the lab with a real Prometheus has no data for, evaluated by promtool.

use super::files;
use super::promtool::{Scrape, Timeline, samples};
use anyhow::{Result, ensure};
use std::collections::BTreeSet;
use tests::cluster::{SOON, wait};
use tests::peers::Peers;
use tests::process::output;

/// An announcer that uses every feature, and has no fault.
const ANNOUNCER: &str = r#"
kube_vip_build_info{node="n1",version="1"} 1
kube_vip_owned_addresses 2
kube_vip_announced_addresses 2
kube_vip_bgp_prefixes_unadvertisable{peer="192.0.2.1:179"} 0
kube_vip_bfd_session_up{peer="192.0.2.1:179"} 1
kube_vip_cloud_failing 0
kube_vip_packet_loss{from_node="n2"} 0
kube_vip_cloud_addresses_unassigned 0
kube_vip_config_file_faulty 0
kube_vip_invalid_config_keys{key="peer-tor"} 0
kube_vip_balancer_accepting{listener="80/tcp",name="web"} 1
kube_vip_balancer_backend_up{backend="192.0.2.2:80",listener="80/tcp"} 1
kube_vip_balancer_open_connections{backend="192.0.2.2:80",listener="80/tcp"} 3
kube_vip_balancer_sent_bytes_total{backend="192.0.2.2:80",listener="80/tcp"} 100
kube_vip_balancer_received_bytes_total{backend="192.0.2.2:80",listener="80/tcp"} 100
kube_vip_balancer_connect_errors_total{backend="192.0.2.2:80",listener="80/tcp"} 1
kube_vip_balancer_refused_connections_total{listener="80/tcp",reason="limit"} 1
kube_vip_node_avoided_since_seconds{lost_node="n3"} 0
kube_vip_raft_has_leader 1
kube_vip_raft_term 1
kube_vip_egress_pods{address="192.0.2.3"} 4
kube_vip_egress_port_usage_ratio{address="192.0.2.3"} 0.89
"#;
/// An announcer in a cluster has the gauges of raft, too.
const SECOND_ANNOUNCER: &str = r#"
kube_vip_build_info{node="n2",version="1"} 1
kube_vip_raft_has_leader 0
kube_vip_raft_term 0
"#;
const LEADER: &str = "
kube_vip_cloud_provider_leader 1
kube_vip_cloud_provider_reservations_unused 0
kube_vip_cloud_provider_invalid_config_keys{key=\"range-global\"} 0
";
const STANDBY: &str = "kube_vip_cloud_provider_leader 0";

/// A gauge, its value at a fault, the alert, and the minutes that it waits.
const FAULTS: [(&str, &str, &str, usize); 16] = [
    ("packet_loss", "1", "PacketLoss", 5),
    ("announced_addresses", "1", "AddressNotAnnounced", 2),
    ("bgp_prefixes_unadvertisable", "1", "BgpPrefixesNotAdvertised", 10),
    ("bfd_session_up", "0", "BfdSessionDown", 10),
    ("cloud_failing", "1", "CloudFailing", 5),
    ("cloud_addresses_unassigned", "1", "CloudAddressUnassigned", 5),
    ("config_file_faulty", "1", "ConfigFileFaulty", 5),
    ("invalid_config_keys", "1", "ConfigKeyInvalid", 2),
    ("cloud_provider_invalid_config_keys", "1", "ConfigKeyInvalid", 2),
    ("balancer_accepting", "0", "BalancerNotAccepting", 1),
    ("balancer_backend_up", "0", "BalancerBackendDown", 5),
    ("node_avoided_since_seconds", "1700000000", "NodeAvoided", 3),
    ("raft_has_leader", "0", "RaftWithoutLeader", 2),
    ("egress_port_usage_ratio", "0.9", "EgressPortsNearlyExhausted", 2),
    ("cloud_provider_leader", "0", "CloudProviderWithoutLeader", 5),
    ("cloud_provider_reservations_unused", "1", "ReservationsUnused", 120),
];

/// Gauges of which no value means trouble, or only one that an alert sees in another gauge.
const GAUGES_WITHOUT_ALERT: [&str; 14] = [
    "address_routed_info",
    "balancer_open_connections",
    "bgp_prefixes_advertised",
    "bgp_prefixes_received",
    "bgp_session_established_time_seconds",
    "bgp_session_last_error_info",
    "cloud_provider_pool_reserved",
    "cloud_provider_pool_used",
    "cloud_provider_reservations",
    "egress_pods",
    "egress_ports",
    "is_leader",
    "kept_connections",
    "owned_groups",
];

/// Two announcers and two cloud providers, except the instances that are `gone`.
fn healthy_without(gone: &[&str]) -> Scrape {
    [("n1", ANNOUNCER), ("n2", SECOND_ANNOUNCER), ("leader", LEADER), ("standby", STANDBY)]
        .into_iter()
        .filter(|(instance, _)| !gone.contains(instance))
        .flat_map(|(instance, exposition)| samples(exposition, instance))
        .collect()
}

fn healthy() -> Scrape {
    healthy_without(&[])
}

/// Five healthy minutes, the fault for so many `minutes`, and healthy ones again.
fn outage(minutes: usize, fault: Scrape) -> Timeline {
    let mut timeline = Timeline::default();
    timeline.add(5, healthy());
    timeline.add(minutes, fault);
    timeline.add(5, healthy());
    timeline
}

fn steady(minutes: usize, scrape: Scrape) -> Timeline {
    let mut timeline = Timeline::default();
    timeline.add(minutes, scrape);
    timeline
}

#[tokio::test]
async fn gauge_raises_its_alert_alone_after_its_wait_and_until_it_recovers() -> Result<()> {
    for (gauge, at_fault, alert, wait) in FAULTS {
        let mut fault = healthy();
        for (series, value) in &mut fault {
            if series.starts_with(&format!("kube_vip_{gauge}{{")) {
                at_fault.clone_into(value);
            }
        }
        let firing: [(usize, &[&str]); 3] =
            [(4 + wait, &[]), (5 + wait, &[alert]), (6 + wait, &[])];
        outage(wait + 1, fault).check_firing(&firing).await?;
    }
    Ok(())
}

#[tokio::test]
async fn absence_of_all_announcers_fires_for_as_long_as_it_lasts() -> Result<()> {
    let timeline = outage(90, healthy_without(&["n1", "n2"]));
    let alert = ["AnnouncersAbsent"];
    timeline.check_firing(&[(6, &[]), (7, &alert), (94, &alert), (95, &[])]).await?;
    // The dashboard must not claim that all addresses have an owner.
    let mut queries = files::panel_queries("5m")?;
    queries.retain(|(title, _)| title == "Addresses without owner");
    timeline.check_data(&queries, 4, true).await?;
    timeline.check_data(&queries, 7, false).await
}

#[tokio::test]
async fn announcer_whose_target_is_removed_fires_for_an_hour() -> Result<()> {
    let alert = ["AnnouncerDown"];
    let timeline = outage(90, healthy_without(&["n2"]));
    timeline.check_firing(&[(9, &[]), (10, &alert), (63, &alert), (66, &[])]).await
}

#[tokio::test]
async fn target_that_never_answered_fires_only_if_it_is_ours() -> Result<()> {
    let cases: [(&str, &[&str]); 4] = [
        (r#"up{pod="kube-vip-ds-x7k2p"} 0"#, &["AnnouncerDown"]),
        ("up 0", &["AnnouncerDown"]),
        (r#"up{pod="kube-vip-cloud-provider-0"} 0"#, &["CloudProviderWithoutLeader"]),
        (r#"up{pod="web-0"} 0"#, &[]),
    ];
    for (target, alerts) in cases {
        let mut scrape = healthy_without(&["leader", "standby"]);
        scrape.extend(samples(target, "new"));
        steady(70, scrape).check_firing(&[(4, &[]), (5, alerts), (69, alerts)]).await?;
    }
    Ok(())
}

#[tokio::test]
async fn absent_cloud_providers_fire_unless_the_leader_is_left() -> Result<()> {
    let timeline = outage(10, healthy_without(&["leader", "standby"]));
    timeline.check_firing(&[(9, &[]), (10, &["CloudProviderWithoutLeader"]), (15, &[])]).await?;
    outage(10, healthy_without(&["standby"])).check_firing(&[(14, &[])]).await
}

#[tokio::test]
async fn nearly_full_pool_fires_unless_it_is_small() -> Result<()> {
    let alert: &[&str] = &["PoolNearlyFull"];
    for (size, free, alerts) in
        [(1, 0, &[][..]), (10, 0, &[]), (11, 1, alert), (100, 9, alert), (100, 10, &[])]
    {
        let mut scrape = healthy();
        for (gauge, value) in [("size", size), ("free", free)] {
            let labels = r#"family="IPv4",pool="pool-lan""#;
            let sample = format!("kube_vip_cloud_provider_pool_{gauge}{{{labels}}} {value}");
            scrape.extend(samples(&sample, "leader"));
        }
        steady(11, scrape).check_firing(&[(9, &[]), (10, alerts)]).await?;
    }
    Ok(())
}

#[tokio::test]
async fn panels_of_balancer_raft_and_egress_have_data() -> Result<()> {
    let mut queries = files::panel_queries("5m")?;
    queries.retain(|(title, _)| !super::is_panel_of_lab(title));
    steady(10, healthy()).check_data(&queries, 9, true).await
}

#[test]
fn samples_have_the_names_and_labels_of_real_metrics() -> Result<()> {
    let metrics = files::documented_metrics()?;
    for series in healthy().keys() {
        let mut parts = series.split(['{', ',']);
        let name = parts.next().unwrap_or_default();
        // After job and instance.
        let labels: Vec<_> = parts.skip(2).filter_map(|label| label.split('=').next()).collect();
        let is_real =
            metrics.iter().any(|metric| metric.name == name && metric.labels == labels.join(", "));
        ensure!(is_real, "no program has {series}");
    }
    Ok(())
}

#[test]
fn gauge_has_an_alert_or_is_listed_as_needing_none() -> Result<()> {
    let rules = files::rules()?;
    let expressions = rules.iter().filter_map(|rule| rule["expr"].as_str());
    let is_separator = |character: char| !character.is_alphanumeric() && character != '_';
    let used: BTreeSet<_> = expressions.flat_map(|text| text.split(is_separator)).collect();
    let metrics = files::documented_metrics()?;
    let without_alert: BTreeSet<_> = metrics
        .iter()
        .filter(|metric| metric.kind == "gauge")
        .filter(|metric| !used.contains(metric.name.as_str()))
        .map(|metric| metric.name.trim_start_matches("kube_vip_"))
        .collect();
    assert_eq!(without_alert, BTreeSet::from(GAUGES_WITHOUT_ALERT));
    Ok(())
}

/// The metrics of n1, as soon as it has announced its address and its raft term is as wanted.
async fn scrape_peer(peers: &Peers, has_term: bool) -> Result<Scrape> {
    wait::answer("the address and the raft term in the metrics", SOON, || async {
        let mut curl = peers.lan.on("n1", "curl");
        curl.args(["--silent", "--fail", "--noproxy", "*", "http://127.0.0.1:2112/metrics"]);
        let exposition = output(curl).await?;
        ensure!(exposition.contains("\nkube_vip_announced_addresses 1\n"), "no address");
        ensure!(exposition.contains("\nkube_vip_raft_term 0\n") != has_term, "another term");
        Ok(samples(&exposition, "n1"))
    })
    .await
}

#[tokio::test]
async fn peer_without_majority_fires_until_its_file_names_no_other_peers() -> Result<()> {
    let mut peers = Peers::make(2).await?;
    let file = peers.peer_file("n1");
    peers.start("n1", &file)?;
    let mut timeline = steady(10, scrape_peer(&peers, true).await?);
    let alone: Vec<_> = file.lines().filter(|line| !line.starts_with("remotePeers")).collect();
    peers.write("n1", &alone.join("\n"))?;
    timeline.add(10, scrape_peer(&peers, false).await?);
    timeline.check_firing(&[(9, &["RaftWithoutLeader"]), (19, &[])]).await
}
