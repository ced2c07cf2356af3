//! Services, pods and Nodes as their users have written them, without what the programs add.

use super::config::{Config, Selectors, selects};
use super::network::{Pod, SERVER_PORT, STEADY_APP};
use anyhow::Result;
use serde::Serialize;
use serde_json::{Map, Value, json};
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use tests::cluster::merge;
use tests::l2_cluster::objects::NAMESPACE;
use types::address::Family;
use types::annotations::{DSR, EGRESS, LOADBALANCER_IPS, POOL};

pub(super) type Nodes = BTreeSet<&'static str>;

#[derive(Debug, Clone, Default)]
pub(super) struct Objects {
    pub(super) config: Config,
    pub(super) services: BTreeMap<String, Manifest>,
    /// By app. All Services of an app have the same.
    pub(super) endpoints: BTreeMap<&'static str, Endpoints>,
    pub(super) nodes: BTreeMap<&'static str, Node>,
}

#[derive(Debug, Clone, Serialize)]
pub(super) struct Manifest {
    pub(super) is_load_balancer: bool,
    pub(super) is_local: bool,
    pub(super) families: Families,
    pub(super) port: u16,
    pub(super) app: &'static str,
    pub(super) fixed: Option<FixedAddress>,
    pub(super) labels: BTreeMap<&'static str, &'static str>,
    pub(super) annotations: BTreeMap<&'static str, String>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
pub(super) enum Families {
    Single(Family),
    /// Both, with this one first.
    Prefer(Family),
    Require(Family),
}

/// The field in which the user has last asked for an address.
#[derive(Debug, Clone, Serialize)]
pub(super) enum FixedAddress {
    Annotation(Vec<IpAddr>),
    Spec(IpAddr),
}

/// The nodes with a pod of an app.
#[derive(Debug, Clone, Default, Serialize)]
pub(super) struct Endpoints {
    pub(super) ready: Nodes,
    pub(super) terminating: Nodes,
}

#[derive(Debug, Clone, Default, Serialize)]
pub(super) struct Node {
    pub(super) labels: BTreeMap<&'static str, &'static str>,
    pub(super) is_cordoned: bool,
}

impl Objects {
    pub(super) fn endpoints_of(&self, app: &str) -> Endpoints {
        self.endpoints.get(app).cloned().unwrap_or_default()
    }

    pub(super) fn selected(&self, selectors: Option<Selectors>) -> Nodes {
        let nodes = self.nodes.iter().filter(|(_, node)| selects(selectors, &node.labels));
        nodes.map(|(name, _)| *name).collect()
    }

    pub(super) fn is_cordoned(&self, node: &str) -> bool {
        self.nodes.get(node).is_some_and(|node| node.is_cordoned)
    }

    /// Returns whether a pool, or the global key, exists and admits a Service.
    pub(super) fn admits(&self, pool: &str, manifest: &Manifest) -> bool {
        match self.config.pools.get(pool) {
            Some(pool) => selects(pool.services, &manifest.labels),
            None => pool == super::config::GLOBAL_KEY,
        }
    }
}

impl Manifest {
    pub(super) const fn new(app: &'static str) -> Self {
        Self {
            is_load_balancer: true,
            is_local: false,
            families: Families::Single(Family::V4),
            // The nodes themselves listen on port 80.
            port: 81,
            app,
            fixed: None,
            labels: BTreeMap::new(),
            annotations: BTreeMap::new(),
        }
    }

    pub(super) fn annotated(mut self, key: &'static str, value: &str) -> Self {
        self.annotations.insert(key, value.to_owned());
        self
    }

    pub(super) fn is_steady(&self) -> bool {
        self.app == STEADY_APP
    }

    pub(super) fn pool(&self) -> Option<&str> {
        self.annotations.get(POOL).map(String::as_str)
    }

    pub(super) fn has_egress(&self) -> bool {
        self.is_load_balancer && self.annotations.contains_key(EGRESS)
    }

    pub(super) fn has_dsr(&self) -> bool {
        self.annotations.contains_key(DSR)
    }

    pub(super) fn to_json(&self, name: &str) -> Value {
        let family_policy = match self.families {
            Families::Single(_) => "SingleStack",
            Families::Prefer(_) => "PreferDualStack",
            Families::Require(_) => "RequireDualStack",
        };
        let mut service = json!({
            "apiVersion": "v1", "kind": "Service",
            "metadata": {"name": name, "labels": self.labels, "annotations": self.annotations},
            "spec": {
                "type": "ClusterIP", "selector": {"app": self.app},
                "ipFamilies": self.families.list(), "ipFamilyPolicy": family_policy,
                "ports": [{"name": "tcp", "port": self.port, "targetPort": SERVER_PORT}],
            },
        });
        if self.is_load_balancer {
            let policy = if self.is_local { "Local" } else { "Cluster" };
            let spec = json!({"type": "LoadBalancer", "externalTrafficPolicy": policy});
            merge(&mut service, &json!({"spec": spec}));
        }
        if let Some(fixed) = &self.fixed {
            merge(&mut service, &fixed.to_json());
        }
        service
    }
}

impl Families {
    pub(super) const fn first(self) -> Family {
        let (Self::Single(first) | Self::Prefer(first) | Self::Require(first)) = self;
        first
    }

    pub(super) fn list(self) -> Vec<Family> {
        match (self, self.first()) {
            (Self::Single(only), _) => vec![only],
            (_, Family::V4) => vec![Family::V4, Family::V6],
            (_, Family::V6) => vec![Family::V6, Family::V4],
        }
    }
}

impl FixedAddress {
    pub(super) fn addresses(&self) -> Vec<IpAddr> {
        match self {
            Self::Annotation(addresses) => addresses.clone(),
            Self::Spec(address) => vec![*address],
        }
    }

    /// Returns it as a part of a Service.
    pub(super) fn to_json(&self) -> Value {
        match self {
            Self::Annotation(addresses) => {
                let list: Vec<_> = addresses.iter().map(ToString::to_string).collect();
                json!({"metadata": {"annotations": {LOADBALANCER_IPS: list.join(",")}}})
            }
            Self::Spec(address) => json!({"spec": {"loadBalancerIP": address}}),
        }
    }
}

impl Endpoints {
    pub(super) fn serving(&self) -> Nodes {
        &self.ready | &self.terminating
    }

    /// Returns the EndpointSlice of one family for the Service `service` of `app`.
    pub(super) fn to_json(
        &self,
        service: &str,
        app: &'static str,
        family: Family,
    ) -> Result<Value> {
        let mut endpoints = Vec::new();
        for node in self.serving() {
            let pod = Pod { app, node };
            let is_ready = self.ready.contains(node);
            endpoints.push(json!({
                "addresses": [pod.address(family)?], "nodeName": node,
                "targetRef": {"kind": "Pod", "namespace": NAMESPACE, "name": pod.name()},
                "conditions": {"ready": is_ready, "serving": true, "terminating": !is_ready},
            }));
        }
        let labels = json!({"kubernetes.io/service-name": service});
        Ok(json!({
            "apiVersion": "discovery.k8s.io/v1", "kind": "EndpointSlice",
            "metadata": {"name": slice_name(service, family), "labels": labels},
            "addressType": family, "endpoints": endpoints,
            "ports": [{"name": "tcp", "port": SERVER_PORT}],
        }))
    }
}

pub(super) fn slice_name(service: &str, family: Family) -> String {
    format!("{service}-{family}").to_lowercase()
}

/// Returns the merge patch (RFC 7386) that changes only what differs, as `kubectl edit` does.
pub(super) fn merge_patch(old: &Value, new: &Value) -> Value {
    let (Value::Object(old), Value::Object(new)) = (old, new) else { return new.clone() };
    let mut patch = Map::new();
    for key in old.keys().chain(new.keys()) {
        let before = old.get(key).unwrap_or(&Value::Null);
        let after = new.get(key).unwrap_or(&Value::Null);
        if before != after {
            patch.insert(key.clone(), merge_patch(before, after));
        }
    }
    patch.into()
}
