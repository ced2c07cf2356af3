//! A release stores Services and is stopped. Today's programs then go on from what it has left in the API server and at the DHCP
//! server. `UPGRADE_FROM` names another release than the last; `make gate PART=upgrade` takes each.

#![allow(clippy::print_stdout, reason = "the gate shows what each release has stored")]

use crate::dhcp::fixture::succeeds;
use announcer_core::cluster_id::group_name_suffix;
use announcer_core::dhcp::record::DhcpLeaseRecord;
use anyhow::{Context, Result, ensure};
use k8s_openapi::api::coordination::v1::Lease;
use k8s_openapi::api::core::v1::Service;
use kube::ResourceExt;
use kube::api::{Api, DeleteParams};
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::net::IpAddr;
use tests::cluster::service::{NewService, TestService, allocated, reported};
use tests::cluster::{ANNOUNCER_LEASE, LATER, SYSTEM, wait};
use tests::dhcp_servers::DhcpServer;
use tests::e2e_hosts::ipv4;
use tests::l2_cluster::BareSegment;
use tests::l2_cluster::objects::NAMESPACE;
use tests::local::{cloud_provider, cloud_provider_command_of};
use tests::process::Running;
use tests::released;
use tests::segment::address_history::only_holder;
use tests::segment::curl;
use types::annotations::{
    CLUSTER, DHCP_LEASE, EGRESS, HOSTNAME, HWADDR, LEASE_NAME, LOADBALANCER_IPS, POOL, SHARING_KEY,
};

const CONTROL_PLANE: IpAddr = ipv4(200);

/// Returns whether `release` is `first` or a later one.
fn is_since(release: &str, first: &str) -> bool {
    released::versions().skip_while(|version| *version != first).any(|version| version == release)
}

fn pools(release: &str) -> Value {
    let plain = "198.18.0.128/27,fd98:18::1000/124";
    if is_since(release, "0.4.0") {
        json!({"cidr-global": plain, "pool-dmz": "{addresses: 198.18.0.160/29, auto-assign: false}"})
    } else {
        json!({"cidr-global": plain})
    }
}

/// Returns a Service of each kind, with the first release that serves it.
fn kinds_of_services() -> [(&'static str, NewService); 16] {
    let called = NewService::called;
    let requesting = |name, addresses| called(name).annotated(LOADBALANCER_IPS, addresses);
    let both = json!({"spec": {"ipFamilyPolicy": "RequireDualStack"}});
    let in_spec = json!({"spec": {"loadBalancerIP": "198.18.0.150"}});
    let local = json!({"spec": {"externalTrafficPolicy": "Local"}});
    let external = json!({"spec": {"externalIPs": ["198.18.0.153"]}});
    let own_mac = requesting("own-mac", "0.0.0.0").annotated(HWADDR, "02:00:00:00:07:07");
    [
        ("0.1.0", called("from-pool")),
        ("0.1.0", called("both-families").with(&both)),
        ("0.1.0", called("in-spec").with(&in_spec)),
        ("0.1.0", requesting("fixed", "198.18.0.151")),
        ("0.1.0", requesting("beside-fixed", "198.18.0.151").port(81)),
        ("0.1.0", called("local").with(&local)),
        ("0.1.0", called("own-lease").annotated(LEASE_NAME, "kube-system/own-lock")),
        ("0.2.0", requesting("leased", "0.0.0.0,::").with(&both)),
        ("0.2.0", own_mac.annotated(HOSTNAME, "web")),
        ("0.3.0", called("egress").annotated(EGRESS, "true")),
        ("0.4.0", called("named-pool").annotated(POOL, "dmz")),
        ("0.4.0", called("smtp").annotated(SHARING_KEY, "mail")),
        ("0.4.0", called("imap").annotated(SHARING_KEY, "mail").port(143)),
        ("0.4.0", called("metallb-pool").annotated("metallb.io/address-pool", "dmz")),
        ("0.4.0", called("metallb-fixed").annotated("metallb.io/loadBalancerIPs", "198.18.0.152")),
        ("0.5.0", called("external").with(&external)),
    ]
}

/// A Service, and what it had when it was first served.
struct Served {
    service: TestService,
    before: Service,
}

/// Creates a Service with endpoints on all nodes, and waits until its status has an address of each family.
async fn serve(segment: &BareSegment, wanted: NewService) -> Result<Served> {
    let service = segment.api.create(NAMESPACE, wanted).await?;
    segment.set_endpoints(&service.name, segment.nodes()).await?;
    let complete = |now: &Service| {
        let families = now.spec.as_ref()?.ip_families.as_ref()?;
        let lacks_record = allocated(now).iter().any(IpAddr::is_unspecified)
            && !now.annotations().contains_key(DHCP_LEASE);
        (reported(now).len() == families.len() && !lacks_record).then(|| now.clone())
    };
    let before = service.becomes("all its addresses", LATER, complete).await?;
    Ok(Served { service, before })
}

/// Creates the pods that the endpoints stand for. Without them, the Service with egress gets a Warning after some seconds.
async fn create_pods(segment: &BareSegment) -> Result<()> {
    for (node, number) in segment.nodes().iter().zip(11..) {
        let network = format!("10.244.{number}.0/24");
        segment
            .change_node(node, &json!({"spec": {"podCIDR": network, "podCIDRs": [network]}}))
            .await?;
        let ip = IpAddr::from([10, 244, number, 2]);
        segment.create_pod_object(NAMESPACE, &format!("on-{node}"), node, &[ip]).await?;
    }
    Ok(())
}

fn lease_of(service: &Service) -> Option<DhcpLeaseRecord> {
    DhcpLeaseRecord::parse(service.annotations().get(DHCP_LEASE)?)
}

/// Returns the addresses of `service` wherever they stand, and what its DHCP server knows it by.
fn addresses_and_identity(service: &Service) -> Value {
    let in_spec = service.spec.as_ref().and_then(|spec| spec.load_balancer_ip.as_ref());
    let identity = lease_of(service)
        .map(|lease| json!([lease.mac.to_string(), lease.macvlan, lease.client_name]));
    json!({"annotation": allocated(service), "spec": in_spec, "status": reported(service), "dhcp": identity})
}

fn start_announcers(segment: &mut BareSegment) -> Result<()> {
    let (address, port) = (CONTROL_PLANE.to_string(), segment.api.address().port().to_string());
    segment.start_announcers(&[("cp_enable", "true"), ("address", &address), ("port", &port)])
}

async fn stop_all(segment: &mut BareSegment, mut provider: Running) -> Result<()> {
    provider.signal("TERM").await?;
    provider.ended(LATER).await?;
    for node in segment.nodes().to_vec() {
        // The signal of a node's process would first read its status, which 0.1.0 and 0.2.0 print under other names.
        let process: &mut Running = segment.announcer(&node)?;
        process.signal("TERM").await?;
        process.ended(LATER).await?;
    }
    Ok(())
}

/// Returns the identity of the cluster: the UID of the Service `kubernetes`, once a release that can has noted it.
async fn await_cluster_identity(segment: &BareSegment, is_noted: bool) -> Result<String> {
    let uid = segment.api.services("default").get("kubernetes").await?.uid().context("no UID")?;
    if is_noted {
        let leases: Api<Lease> = Api::namespaced(segment.api.client.clone(), SYSTEM);
        let has_note =
            |lease: Option<&Lease>| (*lease?.annotations().get(CLUSTER)? == uid).then_some(());
        wait::object(leases, ANNOUNCER_LEASE, "the identity of the cluster", LATER, has_note)
            .await?;
    }
    Ok(uid)
}

/// Has the API server give the Service `kubernetes` another UID than `old`, so that only the note has the identity.
async fn replace_kubernetes_service(segment: &BareSegment, old: &str) -> Result<()> {
    let services = segment.api.services("default");
    services.delete("kubernetes", &DeleteParams::default()).await?;
    let is_new = |service: Option<&Service>| (service?.uid()? != old).then_some(());
    wait::object(services, "kubernetes", "another UID", LATER, is_new).await
}

/// Cordons the node `from` until all `addresses` answer on `to`.
async fn move_all(
    segment: &BareSegment,
    addresses: &BTreeSet<IpAddr>,
    from: &str,
    to: &str,
) -> Result<()> {
    segment.set_cordoned(from, true).await?;
    wait::answer(&format!("all addresses to answer on {to}"), LATER, || async {
        for address in addresses {
            let holder = only_holder(segment, *address).await?;
            ensure!(holder == to, "{holder} has {address}");
            curl(segment, *address, 80).await?;
        }
        Ok(())
    })
    .await?;
    segment.set_cordoned(from, false).await
}

/// Returns each lease of `all`, and how often the server has acknowledged it so far.
fn acknowledgements(server: &DhcpServer, all: &[Served]) -> Vec<(DhcpLeaseRecord, usize)> {
    let leases = all.iter().filter_map(|served| lease_of(&served.before));
    let with_count = |lease: DhcpLeaseRecord| {
        let count = server.count(&["DHCPACK", &lease.mac.to_string()]);
        (lease, count)
    };
    leases.map(with_count).collect()
}

/// Waits until `node` holds each lease, and the server has acknowledged it more often than `before`.
async fn await_leases_on(
    segment: &BareSegment,
    server: &DhcpServer,
    node: &str,
    before: &[(DhcpLeaseRecord, usize)],
) -> Result<()> {
    for (lease, count) in before {
        succeeds(segment, node, &format!("ip link show {} | grep LOWER_UP", lease.macvlan)).await?;
        server.logs(&["DHCPACK", &lease.mac.to_string()], count + 1).await?;
    }
    Ok(())
}

/// Checks that the nodes serve the control-plane address, and name their default group by `identity`.
async fn ensure_cluster_identity(segment: &BareSegment, identity: &str) -> Result<()> {
    segment.settled().await?;
    let owner = only_holder(segment, CONTROL_PLANE).await?;
    let groups = segment.status_of(&owner).await?.groups;
    let mut owned = groups.iter().filter(|group| group.ours).flat_map(|group| &group.addresses);
    ensure!(owned.any(|entry| entry.address == CONTROL_PLANE), "{groups:?}");
    let name = format!("lease:{SYSTEM}/{ANNOUNCER_LEASE}{}", group_name_suffix(Some(identity)));
    ensure!(groups.iter().any(|group| group.group == name), "no group is {name}: {groups:?}");
    Ok(())
}

/// Deletes the Services with a lease. The server takes an address back only from the client that it has given it to.
async fn release_leases(server: &DhcpServer, all: &[Served]) -> Result<()> {
    let with_lease = all.iter().filter(|served| lease_of(&served.before).is_some());
    let leased =
        BTreeSet::from_iter(with_lease.clone().flat_map(|served| reported(&served.before)));
    assert_eq!(BTreeSet::from_iter(server.leases()?), leased);
    let log = server.log().join("\n");
    ensure!(["RELEASE", "DECLINE", "NAK"].iter().all(|word| !log.contains(word)), "{log}");
    for served in with_lease {
        served.service.delete().await?;
    }
    wait::answer("the release of all leases", LATER, || async {
        ensure!(server.leases()?.is_empty(), "{}", server.log().join("\n"));
        Ok(())
    })
    .await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn addresses_and_identities_of_a_stopped_release_stay() -> Result<()> {
    let release = released::version_to_replace();
    let folder = released::folder(&release).await?;
    let mut segment = BareSegment::with_slow_hellos(2).await?;
    let server = DhcpServer::dnsmasq(&segment, 100..=120, "--no-ping").await?;
    segment.api.set_pools(&pools(&release)).await?;
    create_pods(&segment).await?;
    let program = folder.join("kube-vip-cloud-provider");
    let provider = Running::start(cloud_provider_command_of(&program, segment.api.provider()))?;
    segment.program = Some(folder.join("kube-vip"));
    start_announcers(&mut segment)?;
    let mut all = Vec::new();
    for (first, wanted) in kinds_of_services() {
        if is_since(&release, first) {
            all.push(serve(&segment, wanted).await.with_context(|| provider.last_lines())?);
        }
    }
    let is_noted = is_since(&release, "0.2.0");
    let identity = await_cluster_identity(&segment, is_noted).await?;
    stop_all(&mut segment, provider).await?;
    if is_noted {
        replace_kubernetes_service(&segment, &identity).await?;
    }

    let mut leases = acknowledgements(&server, &all);
    let provider = cloud_provider(segment.api.provider())?;
    segment.program = None;
    start_announcers(&mut segment)?;
    let addresses = BTreeSet::from_iter(all.iter().flat_map(|served| reported(&served.before)));
    let later = serve(&segment, NewService::called("later")).await;
    let given = reported(&later.with_context(|| provider.last_lines())?.before);
    ensure!(given.iter().all(|address| !addresses.contains(address)), "{given:?} is in use");
    // Without a move, what the release has left in the kernel would answer, too.
    for (from, to) in [("n1", "n2"), ("n2", "n1")] {
        move_all(&segment, &addresses, from, to).await?;
        await_leases_on(&segment, &server, to, &leases).await?;
        leases = acknowledgements(&server, &all);
    }
    ensure_cluster_identity(&segment, &identity).await?;
    for Served { service, before } in &all {
        service.await_no_problem(LATER).await?;
        let now = service.now().await?;
        assert_eq!(
            addresses_and_identity(&now),
            addresses_and_identity(before),
            "{}",
            service.name
        );
    }
    release_leases(&server, &all).await?;
    println!("{} Services of {release} have kept their {} addresses", all.len(), addresses.len());
    Ok(())
}
