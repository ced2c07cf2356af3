//! From objects of a cluster and answers of nodes to what `status` and `explain` print.

mod cluster;

use crate::chain::{Diagnosis, LinkName};
use crate::explain::{Connection, Explanation};
use crate::facts::{Facts, HeldLease};
use crate::gather::questions;
use crate::output::{Level, Report, Style};
use crate::status::Status;
use cloud_provider::commands::installation::pods::Right;
use cluster::{ADDRESS, Cluster, announcer, condition, owning, pod, service, session};
use serde_json::{Value, json};
use types::annotations::{LOADBALANCER_IPS, POOL};
use types::kubernetes::{NodeHealth, ObjectKey};

fn explained(facts: &Facts) -> String {
    Explanation::new(facts, &facts.services[0], Vec::new()).text(Style::Plain)
}

/// Asserts the first broken link of the first Service, and that `status` gives the same reason.
#[track_caller]
fn assert_cause(facts: &Facts, link: LinkName, reason: &str, words: &str) {
    let chain = Diagnosis::new(facts).chain(&facts.services[0]);
    let text = explained(facts);
    let (name, broken) = chain.first_broken().unwrap_or_else(|| panic!("{text}"));
    assert_eq!((name, broken.reason.as_deref().unwrap()), (link, reason), "{text}");
    assert!(broken.message.contains(words), "{text}");
    assert!(!Explanation::new(facts, &facts.services[0], Vec::new()).is_well());
    let status = Status::new(facts);
    assert!(!status.is_well() && status.text(Style::Plain).contains(&format!("{reason}: ")));
}

/// A cluster whose Service has got nothing yet.
fn pending() -> Cluster {
    Cluster { services: vec![service("web")], answers: Vec::new(), ..Cluster::healthy() }
}

/// A cluster whose Service has an address from the provider, and nothing from a node.
fn allocated() -> Cluster {
    let mut cluster = pending();
    cluster.services[0]["metadata"]["annotations"] = json!({LOADBALANCER_IPS: ADDRESS});
    cluster
}

#[test]
fn healthy_service_has_a_whole_chain() {
    let expected = "\
ok        service      type LoadBalancer, ports 80/TCP
ok        pool         range-global in the ConfigMap kube-system/kubevip
ok        address      192.0.2.200
ok        candidates   kube-vip is ready on n1, n2
ok        owner        n1; n2 takes over if it fails
ok        routes       layer 2: ARP on eth0
ok        endpoints    1 of 1 ready, on n2
ok        status       it has 192.0.2.200, and kube-vip.io/Ready is True

default/web has no broken link.
";
    let mut cluster = Cluster::healthy();
    assert_eq!(explained(&cluster.facts()), expected);
    assert!(Status::new(&cluster.facts()).is_well());
    // As the original kube-vip leaves it.
    cluster.services[0]["status"]["conditions"] = Value::Null;
    assert_eq!(
        explained(&cluster.facts()),
        expected.replace(", and kube-vip.io/Ready is True", "")
    );
}

#[test]
fn dropped_packets_name_the_port_filter_and_break_no_link() {
    let mut cluster = Cluster::healthy();
    cluster.answers[0].1["droppedPackets"] = json!([
        {"address": ADDRESS, "toClosedPorts": 3, "outsideSourceRanges": 1},
        {"address": "192.0.2.201", "toClosedPorts": 9, "outsideSourceRanges": 9},
    ]);
    let text = explained(&cluster.facts());
    let closed = "the port filter on n1 has dropped 3 packets to closed ports of 192.0.2.200";
    assert!(
        text.contains(closed) && text.contains("kube-vip.io/ignore-service-security"),
        "{text}"
    );
    assert!(!text.contains("9 packets") && !text.contains("source ranges"), "{text}");
    assert!(text.ends_with("default/web has no broken link.\n"), "{text}");

    cluster.services[0]["spec"]["loadBalancerSourceRanges"] = json!(["10.0.0.0/8"]);
    let text = explained(&cluster.facts());
    assert!(text.contains("1 packet to 192.0.2.200 from outside the source ranges"), "{text}");
}

#[test]
fn reset_of_a_family_without_source_ranges_is_not_blamed_on_the_pods() {
    let mut cluster = Cluster::healthy();
    cluster.services[0]["spec"]["loadBalancerSourceRanges"] = json!(["2001:db8::/32"]);
    let facts = cluster.facts();
    let address = format!("{ADDRESS}:80").parse().unwrap();
    let refused = Connection { address, ok: false, message: String::new(), is_refused: true };
    let text = Explanation::new(&facts, &facts.services[0], vec![refused]).text(Style::Plain);
    assert!(text.contains("loadBalancerSourceRanges may leave this machine out"), "{text}");
    assert!(!text.contains("targetPort"), "{text}");
}

#[test]
fn status_shows_manifest_helm_and_static_pods_and_a_row_for_each_service() {
    let mut cluster = Cluster::healthy();
    cluster.pools = Some(json!({"range-global": ADDRESS}));
    let mut old = announcer("n3", &[]);
    old["spec"]["containers"][0]["image"] = json!("registry:5000/kube-vip:v0.4.0");
    let control_plane = [("address", "192.0.2.10"), ("svc_enable", "false")];
    let mut mirror = announcer("n1", &control_plane);
    mirror["metadata"]["name"] = json!("cp-n1");
    mirror["metadata"]["ownerReferences"] = json!([{"kind": "Node", "name": "n1"}]);
    cluster.pods.extend([old, mirror]);
    cluster.pods[2]["metadata"]["ownerReferences"] =
        json!([{"kind": "ReplicaSet", "name": "chart-5d8f"}]);
    let mut foreign = service("foreign");
    foreign["spec"]["loadBalancerClass"] = json!("other.io/lb");
    foreign["status"] = json!({"loadBalancer": {"ingress": [{"ip": "203.0.113.1"}]}});
    cluster.services.extend([foreign, service("late")]);
    let mut facts = cluster.facts();
    facts.control_plane_leases.push(HeldLease { holder: "n1".to_owned(), addresses: [].into() });
    let silent = facts.answers.entry(ObjectKey::new("kube-system", "kube-vip-n3")).or_default();
    silent.silence = Some("no response within 3s".to_owned());
    let expected = "\
ok        kube-vip         3 of 3 pods ready, version 0.4.0 (1), 0.5.0 (2), DaemonSet kube-system/kube-vip
warning   kube-vip         no answer from n3: no response within 3s
ok        kube-vip         1 of 1 pod ready, version 0.5.0, static pods kube-system/cp
ok        cloud provider   1 of 1 pod ready, version 0.5.0, Deployment kube-system/chart
ok        ConfigMap        kube-system/kubevip
ok        pool             range-global: 1 of 1 IPv4 addresses used
-         BGP              no sessions
ok        control plane    192.0.2.10 on n1

SERVICE           ADDRESS       POOL           NODE   READY   REASON
default/web       192.0.2.200   range-global   n1     yes
default/foreign   203.0.113.1   -              -      -       served by another load balancer
default/late      -             -              -      no      Exhausted

FAILS     default/late: Exhausted: range-global has 1 of 1 IPv4 \
addresses in use: add addresses to it, or delete a Service that uses one

1 of 2 Services ready. Next: kubectl vip explain default/late
";
    assert_eq!(Status::new(&facts).text(Style::Plain), expected);
}

#[test]
fn mistakes_in_the_config_map_are_named() {
    let mut facts = Cluster { pools: None, ..pending() }.facts();
    assert_cause(&facts, LinkName::Pool, "NoPool", "kube-system/kubevip does not exist: create");
    let others =
        [("default", "kubevip"), ("kube-system", "kube-vip"), ("kube-system", "kube-proxy")];
    facts.pools.find_similar(others.map(|(namespace, name)| ObjectKey::new(namespace, name)));
    assert_cause(
        &facts,
        LinkName::Pool,
        "NoPool",
        "reads default/kubevip, kube-system/kube-vip, so",
    );

    for key in ["range-gobal", "rnage-global"] {
        let facts = Cluster { pools: Some(json!({key: ADDRESS})), ..pending() }.facts();
        assert_cause(&facts, LinkName::Pool, "NoPool", key);
    }
    let mut cluster = pending();
    cluster.services[0]["metadata"]["annotations"] = json!({POOL: "public"});
    assert_cause(&cluster.facts(), LinkName::Pool, "UnknownPool", "\"public\"");
}

#[test]
fn misspelt_annotation_is_named_without_a_condition() {
    let mut cluster = Cluster::healthy();
    cluster.services[0]["status"]["conditions"] = Value::Null;
    cluster.services[0]["metadata"]["annotations"]["kube-vip.io/loadBalancerIPs"] = json!(ADDRESS);
    assert_cause(&cluster.facts(), LinkName::Service, "UnknownAnnotation", LOADBALANCER_IPS);
}

#[test]
fn missing_address_is_traced_to_the_provider() {
    let mut cluster = pending();
    cluster.services[0]["status"] =
        json!({"conditions": condition("False", "NoAddress", "it has no address: wait")});
    let crashed = json!([{"name": "it", "state": {"waiting": {"reason": "CrashLoopBackOff"}}}]);
    cluster.pods[2]["status"]["containerStatuses"] = crashed;
    assert_cause(&cluster.facts(), LinkName::Address, "NoProvider", "CrashLoopBackOff");
    cluster.pods.pop();
    let mut facts = cluster.facts();
    assert_cause(&facts, LinkName::Address, "NoProvider", "has no pod");
    facts.provider.workload = None;
    assert_cause(&facts, LinkName::Address, "NoProvider", "is not installed");
}

#[test]
fn class_has_to_suit_both_programs() {
    let mut cluster = pending();
    cluster.services[0]["spec"]["loadBalancerClass"] = json!("kube-vip.io/wrong");
    assert_cause(&cluster.facts(), LinkName::Service, "WrongClass", "kube-vip.io/wrong");
    cluster.services[0]["spec"]["loadBalancerClass"] = json!("kube-vip.io/kube-vip-class");
    assert_cause(&cluster.facts(), LinkName::Address, "WrongClass", "create it without a class");

    let mut cluster = allocated();
    cluster.pods = vec![announcer("n1", &[("lb_class_only", "true"), ("lb_class_name", "a.io/b")])];
    assert_cause(&cluster.facts(), LinkName::Service, "WrongClass", "with the class a.io/b");
}

#[test]
fn no_announcer_is_traced_to_its_cause() {
    let mut cluster = allocated();
    cluster.services[0]["status"] =
        json!({"conditions": condition("False", "NoAnnouncer", "cloud provider: nobody")});
    let mut facts = cluster.facts();
    assert_cause(&facts, LinkName::Status, "NoAnnouncer", "nobody");
    for node in ["n1", "n2"] {
        let key = ObjectKey::new("kube-system", format!("kube-vip-{node}"));
        facts.answers.entry(key).or_default().ready = Some(Err("ens192 not found".to_owned()));
    }
    assert_cause(
        &facts,
        LinkName::Candidates,
        "NoAnnouncer",
        "n1, n2: not ready: ens192 not found",
    );
    let right =
        Right { verb: "list", resource: "services", namespace: String::new(), name: String::new() };
    facts.workloads.as_mut().unwrap()[0].denied.push(right);
    assert_cause(&facts, LinkName::Candidates, "MissingRights", "may not list services: apply");
    cluster.pods.drain(..2);
    assert_cause(
        &cluster.facts(),
        LinkName::Candidates,
        "NoAnnouncer",
        "no pod of kube-vip was found",
    );
}

#[test]
fn service_without_endpoints_is_not_blamed_for_having_no_owner() {
    let facts = Cluster { endpoints: json!([]), ..allocated() }.facts();
    assert_cause(&facts, LinkName::Endpoints, "NoEndpoints", "its selector");
    let unready = json!([{"addresses": ["10.0.0.1"], "conditions": {"ready": false}}]);
    let facts = Cluster { endpoints: unready, ..Cluster::healthy() }.facts();
    assert_cause(&facts, LinkName::Endpoints, "NoEndpoints", "their probes");
}

#[test]
fn owner_that_cannot_configure_the_address_shows_a_conflict() {
    let mut status = owning("n1");
    status["groups"][0]["addresses"][0]["here"] = json!(false);
    let facts = Cluster { answers: vec![("n1", status, Value::Null)], ..allocated() }.facts();
    assert_cause(&facts, LinkName::Owner, "AddressConflict", "another host answers");
}

#[test]
fn condition_that_nodes_repeat_keeps_its_link_and_reason() {
    let why = "another host answers for 192.0.2.200: use another address";
    for reason in ["AddressConflict", "NotAnnounced"] {
        let mut cluster = allocated();
        cluster.services[0]["status"] = json!({"conditions": condition("False", reason, why)});
        let explained_with = |cluster: &mut Cluster, entry| {
            let status = json!({"groups": [], "services": [entry]});
            cluster.answers = vec![("n1", status, Value::Null)];
            explained(&cluster.facts())
        };
        let silent = json!({"service": "default/web", "announced": true});
        let repeated =
            json!({"service": "default/web", "announced": false, "cause": "notReady", "why": why});
        let expected = explained_with(&mut cluster, silent);
        assert!(expected.contains(reason), "{expected}");
        assert_eq!(explained_with(&mut cluster, repeated), expected);
    }
}

#[test]
fn second_writer_of_the_status_is_named() {
    let mut cluster = Cluster::healthy();
    cluster.services[0]["status"]["loadBalancer"]["ingress"] = json!([{"ip": "192.0.2.1"}]);
    let fields = json!({"f:status": {"f:loadBalancer": {"f:ingress": {}}}});
    cluster.services[0]["metadata"]["managedFields"] =
        json!([{"manager": "k3s", "fieldsV1": fields}]);
    assert_cause(&cluster.facts(), LinkName::Status, "UpdateUndone", "k3s has written 192.0.2.1");
}

#[test]
fn bgp_fails_without_any_session_and_warns_without_one() {
    let with = |faults: [Option<&str>; 2]| {
        let routed = json!({"routed": [{"address": ADDRESS, "services": [], "nodeCount": 2, "nodes": [{"node": "n1", "health": "healthy"}]}]});
        let answers = ["n1", "n2"]
            .into_iter()
            .zip(faults)
            .map(|(node, answer)| (node, routed.clone(), session(answer)));
        let pools = json!({"pool-routed": format!("{{addresses: {ADDRESS}/32, announce: bgp}}")});
        Cluster { answers: answers.collect(), pools: Some(pools), ..Cluster::healthy() }.facts()
    };
    let wrong = Some("the AS number of the peer is 65000");
    assert_cause(
        &with([wrong, wrong]),
        LinkName::Routes,
        "BGPSessionFailed",
        "n1, n2 with 192.0.2.1: the AS",
    );
    assert!(explained(&with([wrong, wrong])).contains("does not work"));
    assert!(explained(&with([None, wrong])).contains("has a warning"));
    assert!(
        explained(&with([None, None]))
            .contains("ok        routes       BGP to 192.0.2.1 from n1, n2")
    );
    let status = Status::new(&with([None, wrong])).text(Style::Plain);
    assert!(
        status.contains("FAILS     BGP              192.0.2.1: no session with n2: the AS"),
        "{status}"
    );
}

#[test]
fn warning_of_a_true_condition_counts_and_cannot_steer_the_terminal() {
    let mut cluster = Cluster::healthy();
    for (reason, link) in
        [("OutsideSubnets", LinkName::Routes), ("OfALaterVersion", LinkName::Status)]
    {
        cluster.services[0]["status"]["conditions"] = condition("True", reason, "a\u{1b}[2J\nok b");
        let facts = cluster.facts();
        assert_cause(&facts, link, reason, "ok b");
        for text in [explained(&facts), Status::new(&facts).text(Style::Plain)] {
            assert!(text.contains("a\\u{1b}[2J\\nok b") && !text.contains('\u{1b}'), "{text}");
        }
    }
}

#[test]
fn finding_of_doctor_about_a_route_gets_its_own_reason() {
    for (check, reason) in [("prefix", "PrefixDeprecated"), ("defaultRoute", "NoDefaultRoute")] {
        let mut facts = Cluster::healthy().facts();
        let finding =
            json!({"level": "warning", "check": check, "message": "what", "remedy": "how"});
        facts.services[0].findings.push(serde_json::from_value(finding).unwrap());
        let chain = Diagnosis::new(&facts).chain(&facts.services[0]);
        let (name, link) = chain.first_broken().unwrap();
        assert_eq!((name, link.reason.as_deref()), (LinkName::Routes, Some(reason)));
        assert_eq!(link.message, "what: how");
    }
}

#[test]
fn user_who_may_read_only_the_service_sees_what_it_says() {
    let mut facts = Cluster::healthy().facts();
    facts = Facts { services: facts.services, ..Facts::default() };
    let chain = Diagnosis::new(&facts).chain(&facts.services[0]);
    assert_eq!((chain.first_broken(), chain.owner.as_deref()), (None, Some("n1")));
    assert_eq!(chain.links[&LinkName::Candidates].level, Level::Unknown);
    assert!(explained(&facts).ends_with("among those that could be read.\n"));
}

#[test]
fn look_alikes_of_a_tenant_are_not_taken_for_the_programs() {
    let mut cluster = Cluster::healthy();
    let mut forged = [announcer("n1", &[]), pod("kube-vip-cloud-provider", "n1", &[])];
    for pod in &mut forged {
        pod["metadata"]["namespace"] = json!("tenant");
        pod["spec"]["hostNetwork"] = json!(false);
    }
    cluster.pods.extend(forged);
    let workloads = cluster.facts().workloads.unwrap();
    assert_eq!(
        Vec::from_iter(workloads.iter().map(|workload| &*workload.namespace)),
        ["kube-system"; 2]
    );
}

#[test]
fn few_of_many_nodes_are_asked_the_owner_first_and_no_lost_one() {
    let mut cluster = Cluster::healthy();
    cluster.pods = (1..=100).map(|number| announcer(&format!("n{number}"), &[])).collect();
    cluster.services[0]["metadata"]["annotations"]["kube-vip.io/vipHost"] = json!("n77");
    let mut facts = cluster.facts();
    facts.nodes.insert("n1".to_owned(), NodeHealth::FAILING);
    let asked = questions(&facts, false);
    assert_eq!((asked.len(), asked[0].pod.node.as_str()), (16, "n77"));
    assert!(asked.iter().all(|question| question.pod.node != "n1" && !question.status));
    assert!(Status::new(&facts).text(Style::Plain).contains("n1: the Node is not ready"));

    facts.services[0].service.conditions = None;
    assert_eq!(questions(&facts, false).iter().filter(|question| question.status).count(), 2);
}

#[test]
fn routed_service_without_pods_is_not_blamed_on_its_peers() {
    let bgp = [("bgp_enable", "true"), ("vip_arp", "false")];
    let mut cluster = Cluster::healthy();
    cluster.pods[0] = announcer("n1", &bgp);
    cluster.pods[1] = announcer("n2", &bgp);
    let established = json!({"peers": [{"peer": "192.0.2.1", "state": "Established"}]});
    cluster.answers = ["n1", "n2"].map(|node| (node, Value::Null, established.clone())).into();
    cluster.services[0]["metadata"]["annotations"] = json!({LOADBALANCER_IPS: ADDRESS});
    cluster.services[0]["status"]["conditions"] = condition("False", "NoEndpoints", "no endpoints");
    let mut facts = cluster.facts();
    facts.endpoints.clear();
    assert_cause(&facts, LinkName::Endpoints, "NoEndpoints", "no endpoints");
}

#[test]
fn working_service_of_another_class_gets_no_advice() {
    let mut cluster = pending();
    cluster.services[0]["spec"]["loadBalancerClass"] = json!("example.org/other");
    cluster.services[0]["status"] = json!({"loadBalancer": {"ingress": [{"ip": "198.51.100.1"}]}});
    let facts = cluster.facts();
    let text = explained(&facts);
    assert!(Explanation::new(&facts, &facts.services[0], Vec::new()).is_well(), "{text}");
    assert!(text.contains("another load balancer") && !text.contains("delete"), "{text}");
}

fn report(facts: &mut Facts, summary: serde_json::Value) {
    facts.answers.values_mut().next().unwrap().summary = serde_json::from_value(summary).unwrap();
    for workload in facts.workloads.iter_mut().flatten() {
        workload.use_reported_settings(|pod| facts.answers.get(pod)?.summary.as_ref());
    }
}

#[test]
fn reported_settings_replace_those_of_the_pod() {
    let mut facts = pending().facts();
    facts.answers = Cluster::healthy().facts().answers;
    report(&mut facts, json!({"services": {"namespace": "shop"}}));
    assert_cause(&facts, LinkName::Service, "WrongNamespace", "shop");
}

#[test]
fn hidden_settings_do_not_claim_a_service_of_another_load_balancer() {
    let mut cluster = Cluster::healthy();
    for pod in &mut cluster.pods {
        pod["spec"]["containers"][0]["envFrom"] = json!([{"secretRef": {"name": "passwords"}}]);
    }
    let mut other = service("other");
    other["spec"]["loadBalancerClass"] = json!("example.com/other");
    other["status"] = json!({"loadBalancer": {"ingress": [{"ip": "203.0.113.9"}]}});
    cluster.services.push(other);
    assert!(Status::new(&cluster.facts()).is_well());
}

#[test]
fn unheard_neighbor_is_a_warning_only_if_it_runs_kube_vip() {
    let mut facts = Cluster::healthy().facts();
    report(&mut facts, json!({"services": {}, "unheardNeighbors": ["n3"]}));
    assert!(Status::new(&facts).is_well());
    report(
        &mut facts,
        json!({"services": {}, "unheardNeighbors": ["n2", "n3"], "helloPort": 2119}),
    );
    assert_cause(&facts, LinkName::Owner, "NoHellos", "port 2119");
}

#[test]
fn deleted_pod_counts_only_while_its_lost_node_holds_up_the_replacement() {
    let mut cluster = Cluster::healthy();
    cluster.pods[1]["metadata"]["deletionTimestamp"] = json!("2025-01-01T00:00:00Z");
    let text = Status::new(&cluster.facts()).text(Style::Plain);
    assert!(text.contains("Nothing is wrong"), "{text}");
    cluster.lost_node = Some("n2");
    let text = Status::new(&cluster.facts()).text(Style::Plain);
    assert!(text.contains("n2: the Node is not ready"), "{text}");
    assert!(!text.contains("Nothing is wrong"), "{text}");
}

#[test]
fn nodes_are_asked_for_the_owner_of_an_address_that_is_not_announced() {
    let mut cluster = Cluster::healthy();
    cluster.services[0]["status"]["conditions"] = condition("False", "NotAnnounced", "no owner");
    assert!(questions(&cluster.facts(), false).iter().any(|question| question.status));
}

#[test]
fn stopped_pod_gets_its_cause_and_a_remedy() {
    for (reason, words) in
        [("CrashLoopBackOff", "svc_election is invalid"), ("ErrImagePull", "load-images.sh")]
    {
        let mut cluster = Cluster::healthy();
        let ended =
            json!({"terminated": {"reason": "Error", "message": "svc_election is invalid\n"}});
        cluster.pods[1]["status"]["containerStatuses"] =
            json!([{"name": "it", "state": {"waiting": {"reason": reason}}, "lastState": ended}]);
        let text = Status::new(&cluster.facts()).text(Style::Plain);
        assert!(text.contains(words), "{text}");
    }
}

#[test]
fn pods_without_the_named_port_are_no_endpoints() {
    let endpoints = json!([{"addresses": ["10.0.0.1"], "targetRef": {"kind": "Pod"}}]);
    assert_cause(
        &Cluster { endpoints, ..Cluster::healthy() }.facts(),
        LinkName::Endpoints,
        "NoEndpoints",
        "targetPort",
    );
}

#[test]
fn failed_connection_never_ends_with_a_good_verdict() {
    let facts = Cluster::healthy().facts();
    for (is_refused, words) in [(true, "(ConnectionRefused)"), (false, "Not checked: ")] {
        let address = "192.0.2.200:80".parse().unwrap();
        let failed =
            crate::explain::Connection { address, ok: false, message: String::new(), is_refused };
        let explanation = Explanation::new(&facts, &facts.services[0], vec![failed]);
        let text = explanation.text(Style::Plain);
        assert!(text.contains(words) && !text.contains("no broken link"), "{text}");
        assert_eq!(explanation.is_well(), !is_refused);
    }
}
