//! What a DHCP server and a home router know kube-vip by, and the annotations that take leases and port mappings to the next node.
//!
//! `VERSION/annotations.json` has annotations as that version wrote them.

use crate::facts::{Facts, files, read_json, recording, write};
use crate::objects::add_service;
use announcer_core::dhcp::record::DhcpLeaseRecord;
use announcer_core::port_mapping::record::{Method, format_record, parse_record};
use anyhow::{Context, Result, ensure};
use k8s_openapi::api::core::v1::Service;
use kube::ResourceExt;
use serde_json::json;
use std::collections::BTreeMap;
use std::fs;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use tests::cluster::LATER;
use tests::cluster::service::{TestService, reported};
use tests::dhcp_servers::DhcpServer;
use tests::e2e_hosts::ipv4;
use tests::home_router::HomeRouter;
use tests::l2_cluster::BareSegment;
use tests::process::output;
use tests::scratch::ScratchFolder;
use tests::stats::now;
use tokio::process::Command;
use types::annotations::{DHCP_LEASE, FORWARD_UPNP, HOSTNAME, HWADDR, PORT_MAPPINGS};
use types::dhcp::derived_mac;
use types::hash::hash64;
use types::port_mapping::PortMappingOptions;

const BOTH: [IpAddr; 2] = [IpAddr::V4(Ipv4Addr::UNSPECIFIED), IpAddr::V6(Ipv6Addr::UNSPECIFIED)];
/// dnsmasq runs it for each lease, and logs what it prints. The second argument is a MAC address or a DUID.
const PRINT_CLIENT: &str = "#!/bin/sh\n[ \"$1\" = add ] || exit 0\n\
    echo \"client $2, identifier $DNSMASQ_CLIENT_ID, IAID $DNSMASQ_IAID, host name $DNSMASQ_SUPPLIED_HOSTNAME\"\n";

/// Waits until `service` has `count` entries in its status and the annotation `name`.
async fn settled(service: &TestService, count: usize, name: &str) -> Result<Service> {
    let is_settled = |service: &Service| {
        (reported(service).len() == count && service.annotations().contains_key(name))
            .then(|| service.clone())
    };
    service.becomes(name, LATER, is_settled).await
}

/// Leases for a Service without options, one with all that name it, and the control plane.
async fn leases(facts: &mut Facts) -> Result<Vec<String>> {
    let (mut segment, folder) = (BareSegment::make(1).await?, ScratchFolder::new()?);
    fs::write(folder.join("text"), PRINT_CLIENT)?;
    let mut install = Command::new("install");
    install.args(["-m", "755"]).args([folder.join("text"), folder.join("print")]);
    output(install).await?;
    let options = format!("--no-ping --dhcp-script={}", folder.join("print").display());
    let server = DhcpServer::dnsmasq(&segment, 100..=120, &options).await?;
    segment.use_router_for_dns()?;
    let control_plane = [("cp_enable", "true"), ("address", "api.dhcp.test"), ("vip_ddns", "true")];
    segment.start_announcers(&[&control_plane[..], &[("dns_mode", "dual")]].concat())?;
    let plain = segment.expose("plain", &BOTH, segment.nodes()).await?;
    let named =
        json!({"metadata": {"annotations": {HWADDR: "02:00:00:00:07:07", HOSTNAME: "web"}}});
    let named = segment.expose_with("named", &BOTH, segment.nodes(), &named).await?;
    // The control plane's MAC address is derived from its name in the same way, and is recorded as it is.
    let mac = derived_mac(&plain.uid).to_string();
    facts.replace(&mac, "<MAC address derived from the UID>");
    let mut records = Vec::new();
    for service in [plain, named] {
        let now = settled(&service, 2, DHCP_LEASE).await.with_context(|| segment.last_lines())?;
        let text = &now.annotations()[DHCP_LEASE];
        let record = DhcpLeaseRecord::parse(text).context("no record")?;
        let (mac, name) = (record.mac, &service.name);
        let interface = record.macvlan.replace(&service.uid[..8], "<8 characters of the UID>");
        facts.add(format!("{name} has {mac} on {interface}, and is {:?}", record.client_name));
        now.annotations().keys().for_each(|key| facts.add(format!("{name} has {key}")));
        let keys: Vec<_> =
            text.split(' ').filter_map(|pair| Some(pair.split_once('=')?.0)).collect();
        keys.iter().for_each(|key| facts.add(format!("the lease of {name} has the key {key}")));
        let written = text.split(' ').find(|pair| pair.starts_with("written="));
        facts.extend(written.map(|pair| format!("the lease of {name} has {pair}")));
        records.push(text.clone());
    }
    server.logs(&["client ", "identifier"], 6).await?;
    let clients: Vec<_> =
        server.log().into_iter().filter(|line| line.starts_with("client ")).collect();
    ensure!(clients.len() == 6, "{:?}", server.log());
    facts.extend(clients);
    Ok(records)
}

/// Port mappings of one Service by each protocol.
async fn port_mappings(facts: &mut Facts) -> Result<Vec<String>> {
    let mut segment = BareSegment::make(1).await?;
    let mut router = HomeRouter::make(&segment).await?;
    let cluster =
        segment.api.services("default").get("kubernetes").await?.uid().context("no UID")?;
    facts.replace(&format!("{:08x}", hash64(cluster.as_bytes()) >> 32), "<hash of the cluster>");
    let mut digest = Command::new("sh");
    digest.args(["-c", "printf '%s 198.18.0.100:80/TCP' \"$0\" | sha256sum", &cluster]);
    let digest = output(digest).await?;
    // miniupnpd prints the nonce as three words in the byte order of the machine.
    let word = |start: usize| u32::from_str_radix(&digest[start..start + 8], 16).map(u32::from_be);
    let nonce = format!("{:08x}{:08x}{:08x}", word(0)?, word(8)?, word(16)?);
    facts.replace(&nonce, "<SHA-256 of cluster and mapping>");
    let mut records = Vec::new();
    for (method, last) in Method::ALL.into_iter().zip(100_u8..) {
        router.start_router(method, true).await?;
        segment.start_announcers(&[("enable_upnp", "true")])?;
        let name = method.name().to_lowercase();
        let forward = json!({"metadata": {"annotations": {FORWARD_UPNP: "true"}}});
        let service = segment.expose_with(&name, &[ipv4(last)], segment.nodes(), &forward).await?;
        let now =
            settled(&service, 2, PORT_MAPPINGS).await.with_context(|| segment.last_lines())?;
        add_service(facts, &now)?;
        records.push(now.annotations()[PORT_MAPPINGS].clone());
        // The description of UPnP, and the nonce of PCP.
        for line in router.log() {
            let description =
                line.split_once(" for: ").and_then(|(_, rest)| rest.split_once(" lease"));
            facts.extend(description.map(|(text, _)| format!("description {text}")));
            let nonce = line.split_once("'PCP MAP ").and_then(|(_, rest)| rest.get(..24));
            facts.extend(nonce.map(|text| format!("nonce {text}")));
        }
        service.delete().await?;
        router.await_open_ports(0).await?;
    }
    Ok(records)
}

#[tokio::test]
async fn requests_to_dhcp_servers_and_routers_match_recording() -> Result<()> {
    let (mut dhcp, mut mappings) = (Facts::about("dhcp"), Facts::about("port-mappings"));
    let (leases, grants) = tokio::try_join!(leases(&mut dhcp), port_mappings(&mut mappings))?;
    if recording() {
        let all = json!({DHCP_LEASE: leases, PORT_MAPPINGS: grants});
        write("annotations.json", &(serde_json::to_string_pretty(&all)? + "\n"))?;
    }
    dhcp.settle()?;
    mappings.settle()
}

/// Nothing is lost in reading, and what is written is what that version reads.
#[test]
fn recorded_annotations_round_trip() -> Result<()> {
    if recording() {
        return Ok(());
    }
    for (name, path) in files("annotations.json")? {
        let recorded: BTreeMap<String, Vec<String>> = serde_json::from_value(read_json(&path)?)?;
        ensure!(recorded.values().all(|texts| texts.len() > 1), "{name}: {recorded:?}");
        for text in &recorded[DHCP_LEASE] {
            let (_uid, lease) = text.split_once(' ').context("no UID")?;
            // Like the UID it is about the Service, and no part of the lease. `dhcp.txt` has its values.
            let lease = lease.split_once(" written=").map_or(lease, |(lease, _)| lease);
            assert_eq!(
                DhcpLeaseRecord::parse(text).context("not read")?.to_string(),
                lease,
                "{name}"
            );
        }
        for text in &recorded[PORT_MAPPINGS] {
            let annotations = BTreeMap::from([(PORT_MAPPINGS.to_owned(), text.clone())]);
            let options = PortMappingOptions::parse(&annotations).context("not read")?;
            assert_eq!(&format_record(&parse_record(&options.record)), text, "{name}");
        }
    }
    Ok(())
}

/// There is no DHCP server, so the addresses can only come from the annotation.
#[tokio::test]
async fn announcer_serves_a_recorded_lease() -> Result<()> {
    if recording() {
        return Ok(());
    }
    for (name, path) in files("annotations.json")? {
        let recorded = read_json(&path)?;
        let text = recorded[DHCP_LEASE][1].as_str().context("no lease")?;
        let lease = DhcpLeaseRecord::parse(text).context("not read")?;
        let mut segment = BareSegment::make(1).await?;
        let named =
            json!({"metadata": {"annotations": {HWADDR: lease.mac.to_string(), HOSTNAME: "web"}}});
        let service = segment.expose_with("named", &BOTH, segment.nodes(), &named).await?;
        // The same lease, but for this Service and not over yet.
        let mut text = text
            .replace(text.split(' ').next().unwrap_or_default(), &format!("uid={}", service.uid));
        let later = (now().as_secs() + 3600).to_string();
        for leased in lease.addresses.values() {
            for time in [leased.renew_at, leased.rebind_at, leased.expires_at] {
                text = text.replace(&format!(",{time}"), &format!(",{later}"));
            }
        }
        service.change(&json!({"metadata": {"annotations": {DHCP_LEASE: text}}})).await?;
        segment.start_announcers(&[])?;
        let served =
            settled(&service, 2, DHCP_LEASE).await.with_context(|| segment.last_lines())?;
        let expected: Vec<_> = lease.addresses.values().map(|leased| leased.address.ip()).collect();
        assert_eq!(reported(&served), expected, "{name}");
    }
    Ok(())
}
