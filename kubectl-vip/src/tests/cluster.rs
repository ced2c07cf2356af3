//! A cluster as JSON, which a test spoils in one place.

use crate::facts::answers::Answers;
use crate::facts::service::{Endpoints, ServiceFacts};
use crate::facts::{Facts, PoolFacts, Provider};
use cloud_provider::commands::installation::Installation;
use cloud_provider::commands::installation::pods::Pod;
use ipam::report::snapshot::Snapshot;
use ipam::state::event::Event;
use serde_json::{Value, from_value, json};
use types::annotations::{LOADBALANCER_IPS, VIP_HOST};
use types::kubernetes::{NodeHealth, ObjectKey};

pub(super) const ADDRESS: &str = "192.0.2.200";

pub(super) struct Cluster {
    /// Two announcers, then the provider.
    pub(super) pods: Vec<Value>,
    /// The data of the ConfigMap.
    pub(super) pools: Option<Value>,
    pub(super) services: Vec<Value>,
    /// Of the first Service.
    pub(super) endpoints: Value,
    /// A node with its `/status` and `/bgp`.
    pub(super) answers: Vec<(&'static str, Value, Value)>,
    pub(super) lost_node: Option<&'static str>,
}

impl Cluster {
    pub(super) fn healthy() -> Self {
        let mut web = service("web");
        web["metadata"]["annotations"] = json!({LOADBALANCER_IPS: ADDRESS, VIP_HOST: "n1"});
        web["status"] = json!({
            "loadBalancer": {"ingress": [{"ip": ADDRESS}]},
            "conditions": condition("True", "Announced", "it is announced"),
        });
        Self {
            pods: vec![
                announcer("n1", &[]),
                announcer("n2", &[]),
                pod("kube-vip-cloud-provider", "n1", &[]),
            ],
            pools: Some(json!({"range-global": "192.0.2.200-192.0.2.209"})),
            services: vec![web],
            endpoints: json!([{"addresses": ["10.0.0.1"], "nodeName": "n2"}]),
            answers: vec![("n1", owning("n1"), Value::Null)],
            lost_node: None,
        }
    }

    pub(super) fn facts(&self) -> Facts {
        let services =
            self.services.iter().map(|object| ServiceFacts::with_writers(object.clone()).unwrap());
        let services: Vec<_> = services.collect();
        let mut events: Vec<_> =
            services.iter().map(|facts| Event::ServiceUpdated(facts.service.clone())).collect();
        events.push(Event::PoolsChanged(self.pools.clone().map(|data| from_value(data).unwrap())));
        let snapshot = Snapshot {
            config_map: Some(ObjectKey::new("kube-system", "kubevip")),
            namespaces: Some(["default".to_owned()].into()),
            events,
            ..Snapshot::default()
        };
        let slice =
            from_value(json!({"addressType": "IPv4", "endpoints": self.endpoints})).unwrap();
        let pods = self.pods.iter().filter_map(|pod| Pod::new(from_value(pod.clone()).unwrap()));
        let answers = self.answers.iter().map(|(node, status, bgp)| {
            let (status, bgp) =
                (from_value(status.clone()).unwrap(), from_value(bgp.clone()).unwrap());
            let answers =
                Answers { ready: Some(Ok(())), status, bgp, silence: None, summary: None };
            (ObjectKey::new("kube-system", format!("kube-vip-{node}")), answers)
        });
        Facts {
            workloads: Installation::of_objects(pods.collect(), Vec::new())
                .workloads(|node| self.lost_node == Some(node))
                .ok(),
            provider: Provider {
                workload: Some("StatefulSet kube-system/kube-vip-cloud-provider".to_owned()),
                all_classes: [None].into(),
                ..Provider::default()
            },
            pools: PoolFacts::new(snapshot, true),
            endpoints: [(services[0].service.key.clone(), Endpoints::new(&[slice]))].into(),
            answers: answers.collect(),
            nodes: self
                .lost_node
                .iter()
                .map(|&node| (node.to_owned(), NodeHealth::FAILING))
                .collect(),
            services,
            ..Facts::default()
        }
    }
}

pub(super) fn service(name: &str) -> Value {
    json!({
        "metadata": {"namespace": "default", "name": name, "uid": name, "resourceVersion": "1"},
        "spec": {"type": "LoadBalancer", "ipFamilies": ["IPv4"], "ports": [{"port": 80}]},
    })
}

pub(super) fn condition(status: &str, reason: &str, message: &str) -> Value {
    json!([{
        "type": "kube-vip.io/Ready", "status": status, "reason": reason, "message": message,
        "lastTransitionTime": "2025-01-01T00:00:00Z",
    }])
}

pub(super) fn pod(program: &str, node: &str, env: &[(&str, &str)]) -> Value {
    let env: Vec<_> =
        env.iter().map(|(name, value)| json!({"name": name, "value": value})).collect();
    json!({
        "metadata": {
            "namespace": "kube-system", "name": format!("{program}-{node}"),
            "ownerReferences": [{"kind": "DaemonSet", "name": program}],
        },
        "spec": {
            "nodeName": node, "serviceAccountName": program,
            "containers": [{"name": "it", "image": format!("{program}:v0.5.0"), "env": env}],
        },
        "status": {"phase": "Running", "conditions": [{"type": "Ready", "status": "True"}]},
    })
}

pub(super) fn announcer(node: &str, env: &[(&str, &str)]) -> Value {
    let mut pod = pod("kube-vip", node, &[&[("svc_enable", "true")], env].concat());
    pod["spec"]["hostNetwork"] = json!(true);
    pod["spec"]["containers"][0]["args"] = json!(["manager"]);
    pod
}

/// `/status` of the owner.
pub(super) fn owning(node: &str) -> Value {
    json!({
        "groups": [{
            "interface": "eth0", "owner": node, "ours": true, "next": "n2", "nextHealth": "healthy",
            "group": "lease:kube-system/plndr-svcs-lock", "ownerSilent": false, "epoch": 1,
            "addresses": [{"address": ADDRESS, "services": ["default/web"], "here": true}],
        }],
        "services": [{"service": "default/web", "announced": true}],
    })
}

/// `/bgp` with one session.
pub(super) fn session(fault: Option<&str>) -> Value {
    let peer = match fault {
        Some(why) => json!({"peer": "192.0.2.1", "state": "Active", "lastError": {"why": why}}),
        None => {
            json!({"peer": "192.0.2.1", "state": "Established", "routes": [{"prefix": "192.0.2.192/28"}]})
        }
    };
    json!({"peers": [peer]})
}
