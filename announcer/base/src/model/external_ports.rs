//! The ports that kube-proxy serves at an address because a Service of any type lists it in `spec.externalIPs`.

use crate::model::affected::Affected;
use std::collections::{BTreeMap, BTreeSet};
use types::address::Vip;
use types::kubernetes::{Service, ServiceKey, ServicePort};
use types::limits::MAX_ADDRESS_PORTS;

/// The `spec.externalIPs` of one Service, and its ports there.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct ExternalPorts {
    vips: Box<[Vip]>,
    ports: Box<[ServicePort]>,
}

impl ExternalPorts {
    /// Returns those of `service`. Without a cluster IP kube-proxy ignores a Service, and its ports would lead to the node.
    #[must_use]
    pub fn of(service: &Service, has_cluster_ip: bool) -> Self {
        let listed = &service.options.external_ips;
        if listed.is_empty() || service.ports.is_empty() || !has_cluster_ip {
            return Self::default();
        }
        let limit = MAX_ADDRESS_PORTS / service.ports.len();
        Self {
            vips: listed.iter().copied().take(limit).collect(),
            ports: service.ports.as_slice().into(),
        }
    }
}

/// Those of all Services.
#[derive(Debug, Clone, Default)]
pub struct ExternalPortIndex {
    by_service: BTreeMap<ServiceKey, ExternalPorts>,
    by_vip: BTreeSet<(Vip, ServiceKey)>,
}

impl ExternalPortIndex {
    /// Replaces what is known of the Service `key`.
    pub(crate) fn update(&mut self, key: ServiceKey, new: ExternalPorts) -> Affected {
        let known = self.by_service.remove(&key).unwrap_or_default();
        let mut affected = Affected::Nothing;
        if known != new {
            affected = Affected::vips(known.vips.iter().chain(&new.vips).copied());
        }
        for vip in known.vips {
            self.by_vip.remove(&(vip, key.clone()));
        }
        if !new.vips.is_empty() {
            self.by_vip.extend(new.vips.iter().map(|vip| (*vip, key.clone())));
            self.by_service.insert(key, new);
        }
        affected
    }

    /// Returns the ports of all Services that list `vip`.
    pub fn ports_at(&self, vip: Vip) -> impl Iterator<Item = ServicePort> {
        let from_vip = self.by_vip.range((vip, ServiceKey::new("", ""))..);
        from_vip
            .take_while(move |(listed, _)| *listed == vip)
            .filter_map(|(_, key)| self.by_service.get(key))
            .flat_map(|external| external.ports.iter().copied())
    }
}
