//! Reasons why a Service is not announced, and warnings about Services and this node. Logs, metrics and Events use the
//! same texts.

use crate::model::config::UnusableMode;
use crate::model::interface::HostAddress;
use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;
use types::address::{InvalidVipError, Vip};
use types::annotations::{IGNORE, LEASE_NAME, LOADBALANCER_IPS, METALLB_POOL, WITHOUT_ENDPOINTS};
use types::kubernetes::{NodeName, ObjectKey, Service, ServiceKey, TrafficPolicy};
use types::node_status::problem::{NodeProblem, ProblemKind, ServiceCause};
use types::placement::settings::ClassRule;
use types::ready::Problem;
use types::reason::Reason;

/// Reason why no node announces a Service.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum NotAnnouncedReason {
    /// The annotation `kube-vip.io/ignore` is set, or it is the control-plane Service of a cloud's controller.
    Ignored,
    /// Its `loadBalancerClass` belongs to another program.
    ForeignClass,
    /// It has the addresses of nodes, which the cloud provider writes into its status.
    NodeAddresses,
    /// It is being deleted.
    Deleting,
    /// It has no address yet.
    NoAddress,
    /// One of its addresses is invalid.
    AddressInvalid(InvalidVipError),
    /// The feature that it asks for an address has none.
    AddressMissing(Box<MissingAddress>),
    /// It has no endpoint; with externalTrafficPolicy Local, no serving one.
    NoEndpoints,
    /// Another Service or the cluster already uses its address.
    AddressTaken(NodeProblem),
    /// Its address has another purpose on this host. Other nodes may not know that.
    HostAddress(NodeProblem),
    /// It exceeds a limit, with details.
    LimitExceeded(String),
    /// The name of the interface that it requests is invalid, with details.
    InterfaceInvalid(String),
    /// Tenants are isolated, and its namespace may not have what it requests.
    NotAllowed(NodeProblem),
    /// Tenants are isolated, and this ConfigMap, which says what they may have, cannot be read.
    PoolsUnreadable(ObjectKey),
    /// It has to be announced as its pool says, and this node knows no pool with all its addresses.
    PoolUnknown(NodeProblem),
    /// The only enabled announcement mode is not supported.
    ModeUnsupported(UnusableMode),
}

/// Why a feature has no address for a Service.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MissingAddress {
    /// Value in JSON.
    pub label: ServiceCause,
    /// What `kube-vip status` and `doctor` show.
    pub problem: NodeProblem,
    /// What its Event says.
    pub warning: ServiceWarning,
    /// The addresses in its status are not its own any more.
    pub empties_status: bool,
}

impl NotAnnouncedReason {
    /// Value in JSON.
    #[must_use]
    pub const fn label(&self) -> ServiceCause {
        match self {
            Self::Ignored | Self::NodeAddresses => ServiceCause::Ignored,
            Self::ForeignClass => ServiceCause::Class,
            Self::Deleting => ServiceCause::Deleting,
            Self::NoAddress => ServiceCause::NoAddress,
            Self::AddressInvalid(_) => ServiceCause::AddressInvalid,
            Self::AddressMissing(missing) => missing.label,
            Self::NoEndpoints => ServiceCause::NoEndpoints,
            Self::AddressTaken(_) | Self::HostAddress(_) => ServiceCause::AddressTaken,
            Self::LimitExceeded(_) => ServiceCause::LimitExceeded,
            Self::InterfaceInvalid(_) => ServiceCause::InterfaceInvalid,
            Self::NotAllowed(_) | Self::PoolsUnreadable(_) => ServiceCause::NotAllowed,
            Self::PoolUnknown(_) => ServiceCause::PoolUnknown,
            Self::ModeUnsupported(_) => ServiceCause::ModeUnsupported,
        }
    }

    /// Says why `service` is not announced and what to do about it. `class` is the class that this program handles.
    #[must_use]
    pub fn problem(&self, service: &Service, class: &ClassRule) -> NodeProblem {
        match self {
            Self::Ignored if service.options.is_cloud_control_plane => without_remedy(format!(
                "annotation {METALLB_POOL} marks it as the control-plane Service of a cloud's controller, which moves its address"
            )),
            Self::Ignored => NodeProblem::not_announced(
                format!("annotation {IGNORE} is set"),
                "remove it to announce the Service",
            ),
            Self::ForeignClass => foreign_class_problem(service, class),
            Self::NodeAddresses => {
                without_remedy("its pool has the addresses of nodes, which need no announcement")
            }
            Self::Deleting => {
                NodeProblem::not_announced("being deleted", "if it stays, look at its finalizers")
            }
            Self::NoAddress if !service.ingress.is_empty() => NodeProblem::not_announced(
                "its address is only in the status",
                format!(
                    "set disable_service_updates if another controller writes it there, or the annotation {LOADBALANCER_IPS}; \
                     addresses of nodes are never announced"
                ),
            ),
            Self::NoAddress => NodeProblem::not_announced(
                "no address yet",
                format!(
                    "\"kubectl describe service\" shows why, or set the annotation {LOADBALANCER_IPS}"
                ),
            ),
            Self::AddressInvalid(error) => NodeProblem::not_announced(
                error.to_string(),
                format!("correct the annotation {LOADBALANCER_IPS} or spec.loadBalancerIP"),
            ),
            Self::PoolsUnreadable(key) => NodeProblem::not_announced(
                format!("tenant_isolation is set, and kube-vip may not read the ConfigMap {key}"),
                "ask the administrator to grant list and watch on that ConfigMap",
            ),
            Self::NoEndpoints => no_endpoints_problem(service.traffic_policy),
            Self::ModeUnsupported(mode) => NodeProblem::not_announced(
                mode.to_string(),
                "enable ARP (vip_arp), BGP (bgp_enable) or routes (vip_routingtable)",
            ),
            Self::AddressMissing(missing) => missing.problem.clone(),
            Self::AddressTaken(problem)
            | Self::HostAddress(problem)
            | Self::PoolUnknown(problem)
            | Self::NotAllowed(problem) => problem.clone(),
            Self::LimitExceeded(detail) | Self::InterfaceInvalid(detail) => without_remedy(detail),
        }
    }
}

/// Returns a reason why a Service is not announced that has only the general remedy.
pub fn without_remedy(cause: impl Into<String>) -> NodeProblem {
    NodeProblem::new(ProblemKind::NotAnnounced, cause)
}

fn foreign_class_problem(service: &Service, class: &ClassRule) -> NodeProblem {
    let ours = &class.name;
    let Some(foreign) = &service.load_balancer_class else {
        return NodeProblem::not_announced(
            "no loadBalancerClass, and lb_class_only is set",
            format!("create the Service with class {ours}"),
        );
    };
    let cause = format!("loadBalancerClass {foreign} is left to another program");
    // By default the cloud provider serves only Services without a class.
    if class.accept_unset {
        return NodeProblem::not_announced(
            cause,
            "create the Service without a class to announce it here",
        );
    }
    if ours.is_empty() {
        return without_remedy(cause);
    }
    NodeProblem::not_announced(
        cause,
        format!("create the Service with class {ours} to announce it here"),
    )
}

fn no_endpoints_problem(policy: TrafficPolicy) -> NodeProblem {
    match policy {
        TrafficPolicy::Local => NodeProblem::not_announced(
            "no node has a ready pod of this Service, which externalTrafficPolicy Local needs",
            "check its pods and its selector",
        ),
        TrafficPolicy::Cluster => NodeProblem::not_announced(
            "no endpoints",
            format!("check its pods and its selector, or set the annotation {WITHOUT_ENDPOINTS}"),
        ),
    }
}

/// What a node says if its role allows neither EndpointSlices nor Endpoints.
pub const ENDPOINTS_FORBIDDEN: &str = "kube-vip may not list and watch endpointslices (discovery.k8s.io), so it may announce a Service \
    with externalTrafficPolicy Local or with egress on a node without its pods: grant that right, as \"kube-vip manifest rbac\" does";

/// Warnings by Service. Plans share those that have not changed.
pub type Warnings = BTreeMap<ServiceKey, Arc<ServiceWarnings>>;

/// All warnings of one Service.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ServiceWarnings {
    /// UID of the Service.
    pub uid: String,
    /// The warnings, each once.
    pub warnings: Vec<ServiceWarning>,
}

/// Adds a warning about `service`.
pub fn add_warning(all: &mut Warnings, service: &Service, warning: ServiceWarning) {
    let none =
        || Arc::new(ServiceWarnings { uid: service.uid.clone(), warnings: Vec::with_capacity(1) });
    let of_service = all.entry(service.key.clone()).or_insert_with(none);
    if !of_service.warnings.contains(&warning) {
        Arc::make_mut(of_service).warnings.push(warning);
    }
}

/// Problem of a Service, reported as a Warning Event.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum ServiceWarning {
    /// A problem with a reason of its own, which is reported at once.
    OfFeature {
        /// `reason` of the Event.
        reason: Reason,
        /// What is wrong, and what to do.
        message: String,
    },
    /// It may not have what it requests, with the reason and the details.
    Refused(Reason, String),
    /// It has no address yet, with what it waits for.
    NoAddress(String),
    /// It has no endpoint that counts with this policy.
    NoEndpoints(TrafficPolicy),
    /// It has an address and endpoints, and no node announces it where clients reach them; with the reason.
    NotAnnounced(String),
    /// Its shared address is also routed to nodes without its pods, with details.
    NoCommonNode(String),
}

impl ServiceWarning {
    /// Returns the warning that the group which a Service requests is ignored, because of `detail`.
    pub fn lease_name_ignored(detail: &str) -> Self {
        let message = format!("ignoring {LEASE_NAME}: {detail}");
        Self::OfFeature { reason: Reason::LeaseNameIgnored, message }
    }

    /// Returns the warning about an invalid address, because of `detail`.
    pub fn address_invalid(detail: &impl fmt::Display) -> Self {
        let message = format!("{detail}; correct the annotation {LOADBALANCER_IPS}");
        Self::Refused(Reason::AddressInvalid, message)
    }

    /// Returns whether every Service may have this problem for a moment, so that it is reported only if it lasts.
    #[must_use]
    pub const fn is_delayed(&self) -> bool {
        matches!(
            self,
            Self::NoAddress(_)
                | Self::NoEndpoints(_)
                | Self::NotAnnounced(_)
                | Self::NoCommonNode(_)
        )
    }

    /// Returns it for the condition `kube-vip.io/Ready`, whose status already says "not announced".
    pub fn to_problem(&self) -> Box<Problem> {
        Box::new(Problem::new(self.reason(), &self.message()))
    }

    fn message(&self) -> String {
        match self {
            Self::OfFeature { message, .. }
            | Self::Refused(_, message)
            | Self::NoAddress(message)
            | Self::NotAnnounced(message)
            | Self::NoCommonNode(message) => message.clone(),
            Self::NoEndpoints(policy) => no_endpoints_problem(*policy).to_string(),
        }
    }

    /// Returns the `reason` of the Event.
    #[must_use]
    pub const fn reason(&self) -> Reason {
        match self {
            Self::OfFeature { reason, .. } | Self::Refused(reason, _) => *reason,
            Self::NoAddress(_) => Reason::NoAddress,
            Self::NoEndpoints(_) => Reason::NoEndpoints,
            Self::NotAnnounced(_) => Reason::NotAnnounced,
            Self::NoCommonNode(_) => Reason::NoCommonNode,
        }
    }
}

impl fmt::Display for ServiceWarning {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if !matches!(self, Self::OfFeature { .. } | Self::NoCommonNode(_)) {
            f.write_str("not announced: ")?;
        }
        f.write_str(&self.message())
    }
}

/// Problem of this node, logged when it begins.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum NodeError {
    /// No interface is configured and there is no default route to find one by.
    NoDefaultRoute,
    /// The configured interface does not exist.
    InterfaceMissing(String),
    /// An interface that Services request does not exist on this node.
    RequestedInterfaceMissing(String),
    /// This node lacks the interface of a pool.
    PoolInterfaceMissing {
        /// Name of the pool.
        pool: String,
        /// The interface, as a part of a sentence.
        interface: String,
    },
    /// An interface that only Services request cannot be used, with the problem.
    RequestedInterfaceUnusable(Box<Self>),
    /// Tenants are isolated, and this ConfigMap with the pools does not exist.
    TenantPoolsMissing(ObjectKey),
    /// This process lacks a pool or peer that earlier ones still have, with the remedy.
    AddressesWithheld(String),
    /// The interface has no Ethernet address to announce.
    InterfaceWithoutMac(String),
    /// The interface is down or has no carrier.
    InterfaceDown(String),
    /// The name of this Service is too long for a label of the Node.
    LabelTooLong(String),
    /// The cluster has Nodes, but none of this name.
    NodeUnknown(NodeName),
    /// The kubelet has taken this VIP for the address of this Node.
    VipIsNodeAddress(Vip),
    /// No DNS name of the control plane resolves; with the names.
    NoControlPlaneAddress(String),
    /// The control-plane address is a regular address of this host.
    ControlPlaneAddressIsLocal(Vip),
    /// Another program has put the control-plane address on an interface of this node, or has left it there.
    ForeignControlPlaneAddress(NodeName, HostAddress),
    /// A VIP is announced on one interface, and belongs to the subnet of another.
    VipOfOtherInterface {
        /// The address.
        vip: Vip,
        /// Where it is announced.
        announced_on: String,
        /// The interface that has its subnet.
        belongs_to: String,
    },
    /// No interface is usable for the election, which also decides who writes the status of Services; with the
    /// interface for Services, if one is configured.
    NoElectionInterface(Option<String>),
    /// This interface, which is to give the router ID, has no IPv4 address.
    NoRouterId(String),
    /// The annotations of this Node with this prefix have no valid BGP peers, with the reason.
    WaitingForPeers(String, String),
    /// The API of Equinix Metal has not returned BGP peers yet, with the reason.
    WaitingForMetalPeers(String),
    /// The cloud does not assign this control-plane address to this node, with the reason.
    CloudAssignmentFailed(Vip, String),
}

/// The settings that keep a kubelet from taking a VIP for the address of its Node.
pub const NODE_ADDRESS_REMEDY: &str =
    "give the kubelet --node-ip; on Talos, exclude the VIPs in nodeIP.validSubnets";

impl NodeError {
    /// Returns `true` if the problem keeps this node from announcing what it should; it is not ready then.
    #[must_use]
    pub const fn is_blocking(&self) -> bool {
        match self {
            Self::NoDefaultRoute
            | Self::InterfaceMissing(_)
            | Self::InterfaceWithoutMac(_)
            | Self::InterfaceDown(_)
            | Self::NoControlPlaneAddress(_)
            | Self::ControlPlaneAddressIsLocal(_)
            | Self::NoRouterId(_)
            | Self::AddressesWithheld(_)
            | Self::WaitingForPeers(..)
            | Self::WaitingForMetalPeers(_) => true,
            Self::RequestedInterfaceMissing(_)
            | Self::PoolInterfaceMissing { .. }
            | Self::RequestedInterfaceUnusable(_)
            | Self::TenantPoolsMissing(_)
            | Self::LabelTooLong(_)
            | Self::NodeUnknown(_)
            | Self::VipIsNodeAddress(_)
            | Self::ForeignControlPlaneAddress(..)
            | Self::CloudAssignmentFailed(..)
            | Self::VipOfOtherInterface { .. }
            | Self::NoElectionInterface(_) => false,
        }
    }
}

impl fmt::Display for NodeError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::NoDefaultRoute => {
                f.write_str("no interface to announce on: no default route found, set vip_interface")
            }
            Self::InterfaceMissing(name) => {
                write!(f, "no interface to announce on: {name} not found, correct vip_interface")
            }
            Self::RequestedInterfaceMissing(name) => {
                write!(
                    f,
                    "not announcing Services that request interface {name} (kube-vip.io/serviceInterface): not found \
                     on this node"
                )
            }
            Self::PoolInterfaceMissing { pool, interface } => write!(
                f,
                "this node does not announce the pool {pool}, because it lacks {interface}: correct the pool's \
                 \"interface\", or leave this node out of its \"nodes\""
            ),
            Self::RequestedInterfaceUnusable(error) => error.fmt(f),
            Self::VipIsNodeAddress(vip) => write!(
                f,
                "the kubelet has taken the VIP {vip} for the address of this Node, so traffic for the node goes to \
                 whichever node has the VIP: {NODE_ADDRESS_REMEDY}"
            ),
            Self::TenantPoolsMissing(key) => write!(
                f,
                "tenant_isolation does not limit addresses, because the ConfigMap {key} with the pools does not exist: \
                 create it, or set KUBEVIP_NAMESPACE and KUBEVIP_CONFIG_MAP"
            ),
            Self::AddressesWithheld(remedy) => {
                write!(f, "not announcing some Services, because their pool or BGP peer cannot be read: {remedy}")
            }
            Self::InterfaceWithoutMac(name) => {
                write!(f, "cannot announce on {name}: it is not an Ethernet interface; use another interface, or BGP")
            }
            Self::LabelTooLong(service) => {
                write!(
                    f,
                    "cannot label this node with Service {service}: name and namespace exceed the \
                     63 characters of a label; use a shorter name"
                )
            }
            Self::NodeUnknown(name) => {
                write!(
                    f,
                    "the cluster has no Node {name}, so Services with externalTrafficPolicy Local are not announced \
                     here: set vip_nodename to the name of this Node, unless the machine is joining or was removed"
                )
            }
            Self::NoControlPlaneAddress(names) => write!(
                f,
                "no control-plane address: no usable DNS record for {names}; check the records and the resolver of this host"
            ),
            Self::ControlPlaneAddressIsLocal(vip) => {
                write!(
                    f,
                    "control-plane address {vip} is an address of this host and cannot move to another node: set \
                     \"address\" to one that no host uses"
                )
            }
            Self::ForeignControlPlaneAddress(node, HostAddress { interface, ip, prefix_len, .. }) => write!(
                f,
                "the control-plane address cannot fail over, because {node} has it from another program, such as the \
                 original kube-vip or keepalived: stop that program, and run \"ip address del {ip}/{prefix_len} dev {interface}\" on {node}"
            ),
            Self::VipOfOtherInterface { vip, announced_on, belongs_to } => write!(
                f,
                "{vip} is announced on {announced_on} and belongs to the network of {belongs_to}, whose hosts do not learn of \
                 a new owner: give it an entry in \"vips\" with \"interface: {belongs_to}\""
            ),
            Self::NoElectionInterface(Some(name)) => write!(
                f,
                "no interface for leader election: this node has no Ethernet interface {name}, and none with a default \
                 route; set vip_servicesinterface to an Ethernet interface"
            ),
            Self::NoElectionInterface(None) => f.write_str(
                "no interface for leader election: no Ethernet interface has a default route; set vip_servicesinterface",
            ),
            Self::NoRouterId(name) => write!(
                f,
                "BGP sessions not started: interface {name} has no IPv4 address for the router ID; correct \
                 bgp_routerinterface, or set bgp_routerid"
            ),
            Self::WaitingForPeers(prefix, error) => {
                write!(f, "waiting for BGP peers in annotations {prefix}/... of this Node: {error}")
            }
            Self::WaitingForMetalPeers(error) => write!(f, "waiting for BGP peers from the Equinix Metal API: {error}"),
            Self::CloudAssignmentFailed(vip, reason) => {
                write!(f, "cannot assign the control-plane address {vip} to this node: {reason}")
            }
            Self::InterfaceDown(name) => {
                write!(f, "cannot announce on {name}: interface is down or has no carrier")
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn errors_name_the_configured_interface() {
        let errors = [
            NodeError::NoRouterId("tun7".to_owned()),
            NodeError::NoElectionInterface(Some("tun7".to_owned())),
        ];
        for error in errors {
            assert!(error.to_string().contains("interface tun7"), "{error}");
        }
    }
}
