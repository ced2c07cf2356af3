//! Plans of both programs for any Service that an API server may return: no panic, and the same plan for the same Service.

#![no_main]
#![allow(
    clippy::expect_used,
    clippy::indexing_slicing,
    clippy::panic,
    clippy::unwrap_used,
    reason = "a panic is what a fuzzer looks for"
)]

mod texts;

use announcer_core::model::config::Config;
use announcer_core::model::hello::Epoch;
use announcer_core::model::host_network::NetworkEvent;
use announcer_core::model::interface::{Interface, InterfaceName};
use announcer_core::model::state::cluster::ClusterEvent;
use announcer_core::model::state::ownership::OwnershipEvent;
use announcer_core::model::vip_groups::{OwnedGroup, Ownership, TakeoverReason, VipGroup};
use announcer_core::planner::plan;
use announcer_core::planner::state::{Event, PlannerState};
use ipam::reconcile::reconcile;
use libfuzzer_sys::arbitrary::{self, Arbitrary, Unstructured};
use libfuzzer_sys::fuzz_target;
use serde_json::{Value, json};
use shared::convert::convert_service;
use shared::convert::service_without_managed_fields::ServiceObject;
use texts::Text;
use types::address::{MacAddress, parse_address_list};
use types::annotations::{IGNORE, IMPLEMENTATION_LABEL, LEASE_NAME, LOADBALANCER_IPS, VIP_HOST};
use types::kubernetes::{EndpointSlice, NodeName, ObjectKey, Service};
use types::state_machine::Time;

fuzz_target!(|octets: &[u8]| {
    let object: ServiceObject = match serde_json::from_slice(octets) {
        Ok(object) => object,
        Err(_) => {
            let Ok(wild) = Wild::arbitrary_take_rest(Unstructured::new(octets)) else { return };
            serde_json::from_value(wild.json()).expect("its fields have the types of the API")
        }
    };
    let service = convert_service(object);
    announce(&service);
    assign(&service);
});

/// A Service in which every field may be missing or say anything.
#[expect(clippy::type_complexity, reason = "input of the fuzzer, built nowhere else")]
#[derive(Debug, Arbitrary)]
struct Wild {
    annotation: Option<Text>,
    ignore: Option<Text>,
    lease: Option<Text>,
    host: Option<Text>,
    label: Option<Text>,
    finalizers: Vec<Text>,
    deleting: bool,
    kind: Option<Text>,
    class: Option<Text>,
    spec_ip: Option<Text>,
    families: Vec<Text>,
    family_policy: Option<Text>,
    traffic_policy: Option<Text>,
    ports: Vec<(i32, Option<Text>)>,
    ingress: Vec<(Option<Text>, Option<Text>, Vec<(i32, Text)>)>,
}

impl Wild {
    fn json(&self) -> Value {
        let one = |text: &Option<Text>| text.as_ref().map(Text::read);
        let all = |texts: &[Text]| texts.iter().map(Text::read).collect::<Vec<_>>();
        let ports = |(port, protocol): &(i32, Option<Text>)| json!({"port": port, "protocol": one(protocol)});
        let reported =
            |(port, protocol): &(i32, Text)| json!({"port": port, "protocol": protocol.read()});
        let entry = |(ip, mode, ports): &(Option<Text>, Option<Text>, Vec<(i32, Text)>)| {
            let ports: Vec<_> = ports.iter().map(reported).collect();
            json!({"ip": one(ip), "ipMode": one(mode), "ports": ports})
        };
        let mut metadata = json!({
            "namespace": "shop", "name": "web", "uid": "u", "resourceVersion": "7",
            "annotations": {}, "labels": {}, "finalizers": all(&self.finalizers),
            "deletionTimestamp": self.deleting.then_some("2025-03-01T10:00:00Z"),
        });
        let mut put = |field: &str, name: &str, text: &Option<Text>| {
            if let Some(text) = text {
                metadata[field][name] = json!(text.read());
            }
        };
        put("annotations", LOADBALANCER_IPS, &self.annotation);
        put("annotations", IGNORE, &self.ignore);
        put("annotations", LEASE_NAME, &self.lease);
        put("annotations", VIP_HOST, &self.host);
        put("labels", IMPLEMENTATION_LABEL, &self.label);
        json!({
            "metadata": metadata,
            "spec": {
                "type": one(&self.kind), "loadBalancerClass": one(&self.class),
                "loadBalancerIP": one(&self.spec_ip), "ipFamilies": all(&self.families),
                "ipFamilyPolicy": one(&self.family_policy),
                "externalTrafficPolicy": one(&self.traffic_policy),
                "ports": self.ports.iter().map(ports).collect::<Vec<_>>(),
            },
            "status": {"loadBalancer": {"ingress": self.ingress.iter().map(entry).collect::<Vec<_>>()}},
        })
    }
}

fn announce(service: &Service) {
    let name = InterfaceName("eth0".to_owned());
    let config =
        Config { services_interface: Some(name.clone()), ..Config::new(NodeName("n1".to_owned())) };
    let mac = Some(MacAddress::new([2, 0, 0, 0, 0, 1]));
    let slice = EndpointSlice {
        key: ObjectKey::new("shop", "web-1"),
        service: service.key.clone(),
        endpoint_count: 1,
        serving_nodes: ["n1".to_owned()].into(),
        ready_nodes: ["n1".to_owned()].into(),
        published_only_nodes: Box::default(),
        ready_counts: Box::default(),
        addresses: Default::default(),
    };
    let mut state = PlannerState::default();
    for event in [
        Event::Network(NetworkEvent::InterfaceUpdated(Interface {
            name: name.clone(),
            index: 2,
            mac,
            carrier: true,
        })),
        Event::Cluster(ClusterEvent::ServiceUpdated(service.clone())),
        Event::Cluster(ClusterEvent::EndpointSliceUpdated(slice)),
        Event::Cluster(ClusterEvent::ServicesSynced),
        Event::Cluster(ClusterEvent::EndpointSlicesSynced),
        Event::Cluster(ClusterEvent::NodesSynced),
        Event::Network(NetworkEvent::InterfacesSynced),
    ] {
        state.apply(event);
    }
    let before = plan(&state, &config);
    assert!(
        before.writes.status_updates.is_empty(),
        "a status is written before anything is owned"
    );
    let groups = before.election.vip_groups.get(&name).cloned().unwrap_or_default();
    let owned = |group: &VipGroup| OwnedGroup {
        name: group.name.clone(),
        epoch: Epoch(1),
        since: Time::START,
        owner_lost_at: None,
        reason: TakeoverReason::Unowned,
        vips: group.vips.clone(),
        announce_generation: 0,
    };
    let vips: Vec<_> = groups.values().flat_map(|group| group.vips.clone()).collect();
    let groups = groups.iter().map(|(id, group)| (*id, owned(group))).collect();
    let ownership = Ownership { groups, settled: true, ..Ownership::default() };
    state.apply(Event::Ownership(OwnershipEvent::OwnershipChanged(
        [(name.clone(), ownership)].into(),
    )));
    state.apply(Event::Ownership(OwnershipEvent::AnnouncedVipsChanged(
        vips.iter().map(|vip| (name.clone(), *vip)).collect(),
    )));
    let owning = plan(&state, &config);
    assert_eq!(owning.election.vip_groups, before.election.vip_groups);
    let update = owning.writes.status_updates.get(&service.key);
    let names_host = update.is_some_and(|update| update.vip_host.is_some());
    assert_eq!(names_host, !vips.is_empty() && service.options.vip_host.as_deref() != Some("n1"));
    state.apply(Event::Cluster(ClusterEvent::ServiceUpdated(service.clone())));
    assert_eq!(plan(&state, &config), owning);
}

fn assign(service: &Service) {
    use ipam::state::IpamState;
    use ipam::state::event::Event;
    use ipam::state::service_write::Edit;
    let pool = |key: &str, value: &str| (key.to_owned(), value.to_owned());
    let pools = [pool("cidr-global", "198.51.100.0/29,2001:db8:1::/125")];
    let mut state = IpamState::default();
    state.apply(Event::PoolsChanged(Some(pools.into())));
    state.apply(Event::ServicesSynced);
    state.apply(Event::ReservedAddressesSynced);
    state.apply(Event::ServiceUpdated(service.clone()));
    let plan = reconcile(&mut state).clone();
    for write in plan.writes.values() {
        if let Edit::Set(text) = &write.annotation {
            assert!(parse_address_list(text).is_ok_and(|list| !list.is_empty()), "{text:?}");
        }
    }
    state.apply(Event::ServiceUpdated(service.clone()));
    assert_eq!(reconcile(&mut state), &plan);
    state.apply(Event::ServiceDeleted(service.key.clone()));
    assert!(reconcile(&mut state).writes.is_empty() && reconcile(&mut state).refusals.is_empty());
}
