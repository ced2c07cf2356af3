//! The state of a cluster at one moment, for the commands `pools` and `check`.

use crate::state::IpamState;
use crate::state::cloud_needs::CloudNeeds;
use crate::state::event::Event;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use types::kubernetes::{ObjectKey, Service, ServiceKey, ServiceType};
use types::labels::Labels;
use types::placement::known_pools::KnownPools;
use types::placement::settings::{Modes, ServiceSettings};
use types::pools::Pools;

/// Everything in a cluster that address assignment depends on, as far as it could be read.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct Snapshot {
    /// The `spec.loadBalancerClass` of the Services to serve; `None`: Services without a class.
    pub class: Option<String>,
    /// The ConfigMap with the pools, for messages.
    #[serde(default)]
    pub config_map: Option<ObjectKey>,
    /// All Services, reserved addresses and the ConfigMap with the pools. Objects that could not be read are missing.
    /// The events that mark a list as complete are not needed.
    pub events: Vec<Event>,
    /// The names of all namespaces; `None` if they could not be read.
    pub namespaces: Option<BTreeSet<String>>,
    /// Services without a pool get an address from Equinix Metal.
    #[serde(default)]
    pub has_cloud: bool,
    /// The labels of all nodes, by name; `None` if they could not be read.
    #[serde(default)]
    pub nodes: Option<BTreeMap<String, Labels>>,
    /// The nodes with a serving pod of each Service that has one.
    #[serde(skip)]
    pub nodes_with_pods: BTreeMap<ServiceKey, BTreeSet<String>>,
    /// How the programs run.
    #[serde(default)]
    pub installation: Installation,
}

/// What is known of how both programs run in a cluster.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Installation {
    /// Whether `tenant_isolation` is on.
    pub tenant_isolation: bool,
    /// The settings of each kube-vip that uses the ConfigMap; none if they are unknown.
    pub announcers: Vec<ServiceSettings>,
    /// The nodes with a pod of kube-vip; `None` if they are unknown, so that all nodes count.
    pub announcer_nodes: Option<BTreeSet<String>>,
}

impl Installation {
    /// Returns the modes of kube-vip, of several those with BGP; `None` if they are unknown.
    #[must_use]
    pub fn modes(&self) -> Option<Modes> {
        let settings = self
            .announcers
            .iter()
            .max_by_key(|settings| (settings.modes.bgp, settings.is_guess))?;
        if settings.is_guess && !settings.modes.bgp { None } else { Some(settings.modes) }
    }
}

impl Snapshot {
    /// Returns the `data` of the ConfigMap in the cluster, if that exists and could be read.
    #[must_use]
    pub fn live_pools(&self) -> Option<&BTreeMap<String, String>> {
        self.events.iter().find_map(|event| match event {
            Event::PoolsChanged(data) => data.as_ref(),
            _ => None,
        })
    }

    /// Returns all Services.
    pub fn services(&self) -> impl Iterator<Item = &Service> + Clone {
        self.events.iter().filter_map(|event| match event {
            Event::ServiceUpdated(service) => Some(service),
            _ => None,
        })
    }

    /// Returns whether kube-vip is meant to announce `service`.
    pub(crate) fn is_for_kube_vip(&self, service: &Service) -> bool {
        let is_left_alone = service.kind != ServiceType::LoadBalancer
            || service.deleting
            || service.ignored
            || service.options.is_cloud_control_plane;
        if is_left_alone {
            return false;
        }
        let announcers = &self.installation.announcers;
        if announcers.is_empty() {
            return ServiceSettings::default().serves(service)
                || service.load_balancer_class == self.class;
        }
        announcers.iter().any(|settings| settings.serves(service))
    }

    /// Returns what the running nodes know once the ConfigMap has these `pools`.
    #[must_use]
    pub fn known_pools(&self, pools: &Pools) -> KnownPools {
        let mut known = KnownPools::default();
        for version in self.live_pools().map(Pools::parse).into_iter().chain([pools.clone()]) {
            known.update(Some(Arc::new(version)), self.services());
        }
        known
    }

    /// Builds the state, before any plan: each Service holds only the addresses in its fields. `pools` simulates a
    /// change of the ConfigMap to this data.
    pub(crate) fn into_state(self, pools: Option<&BTreeMap<String, String>>) -> IpamState {
        let mut state = IpamState::new(self.class)
            .with_config_map(self.config_map)
            .with_tenant_isolation(self.installation.tenant_isolation);
        state.cloud = self.has_cloud.then(CloudNeeds::default);
        let is_pools = |event: &Event| matches!(event, Event::PoolsChanged(_));
        let (current_pools, others): (Vec<_>, Vec<_>) = self.events.into_iter().partition(is_pools);
        let changed_pools = pools.map(|data| Event::PoolsChanged(Some(data.clone())));
        // Services first: the effect of changed pools is found only for known Services.
        for event in others.into_iter().chain(current_pools).chain(changed_pools) {
            state.apply(event);
        }
        state.apply(Event::ServicesSynced);
        state.apply(Event::ReservedAddressesSynced);
        state
    }
}
