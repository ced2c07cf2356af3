//! Options with their flags, environment variables and configuration file keys, named exactly as in kube-vip.
//!
//! Each option is one constant with names, default, description and parser. Its value is read with
//! [`ParsedSettings::get`](types::settings::ParsedSettings::get).

use crate::config::balancer::{self, BalancerType};
use crate::config::election::{self, LeaseName};
use crate::config::{
    ADMIN_CONF, PrefixLengths, bgp, cloud, control_plane, parse_http_address, parse_log_level,
    parse_namespace, parse_prefix_lengths, parse_probes_port, services,
};
use ValueKind::{Bool, Object, Secret, Text};
use announcer_core::manifest::image::image_reference;
use announcer_core::model::bgp_peer::RouterId;
use announcer_core::model::config::{ControlPlaneAddress, DnsMode, RouteType};
use announcer_core::model::interface::InterfaceName;
use ipnet::IpNet;
use shared::cli::OUTPUT_FLAG;
use shared::kube_client::ServerAddress;
use shared::kube_client::local_api_server::HealthUrl;
use shared::log::LogLevel;
use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, SocketAddr};
use std::path::PathBuf;
use std::time::Duration;
use types::bgp::AsNumber;
use types::metal::config::parse_url;
use types::settings::{
    Setting, TypedSetting, ValueKind, parse_as, parse_from_str, parse_go_bool, parse_text,
};

/// The supported options. `--help` and docs/reference/kube-vip.md are generated from them, in this order.
pub const SETTINGS: &[Setting] = &[
    ARP.setting,
    CONTROL_PLANE.setting,
    SERVICES.setting,
    ADDRESS.setting,
    DNS_MODE.setting,
    DDNS.setting,
    DHCP_MODE,
    DHCP_ATTEMPTS,
    DHCP_NODE_MAC.setting,
    PORT.setting,
    VIP_SUBNET.setting,
    DETECT_CONTROL_PLANE.setting,
    INTERFACE.setting,
    SERVICES_INTERFACE.setting,
    NODE_NAME.setting,
    LEADER_ELECTION.setting,
    SERVICES_ELECTION.setting,
    PER_SERVICE_ELECTION_ON_DEMAND.setting,
    SERVICES_LEASE_NAME.setting,
    LEASE_DURATION.setting,
    LEASE_RENEW_DEADLINE.setting,
    LEASE_RETRY_PERIOD.setting,
    LEASE_NAME.setting,
    LEASE_ANNOTATIONS.setting,
    NAMESPACE.setting,
    PRESERVE_VIP.setting,
    LOSE_LEADERSHIP.setting,
    LOSE_LEADERSHIP_TIMEOUT.setting,
    ALLOW_INTERFACE_NOT_UP.setting,
    HTTP_ADDRESS.setting,
    HEALTH_CHECK_PORT.setting,
    ARP_RATE.setting,
    HELLO_INTERVAL.setting,
    HELLO_PORT.setting,
    HELLO_KEY_FILE.setting,
    INSTANCE_NAME.setting,
    SERVICE_NAMESPACE.setting,
    LB_CLASS_NAME.setting,
    LB_CLASS_ONLY.setting,
    LB_CLASS_LEGACY_HANDLING.setting,
    DISABLE_SERVICE_UPDATES.setting,
    ENABLE_NODE_LABELING.setting,
    ENABLE_SERVICE_SECURITY.setting,
    ENABLE_UPNP.setting,
    TENANT_ISOLATION.setting,
    POOLS_NAMESPACE.setting,
    POOLS_CONFIG_MAP.setting,
    KEEP_CONNECTIONS.setting,
    LOG_LEVEL.setting,
    KUBECONFIG.setting,
    KUBERNETES_ADDRESS.setting,
    CONFIG_FILE.setting,
    BGP.setting,
    LOCAL_AS.setting,
    BGP_PEERS.setting,
    PEER_ADDRESS.setting,
    PEER_AS.setting,
    PEER_PASSWORD.setting,
    PEER_PASSWORD_FILE.setting,
    MULTIHOP.setting,
    ROUTER_ID.setting,
    ROUTER_INTERFACE.setting,
    SOURCE_ADDRESS.setting,
    SOURCE_INTERFACE.setting,
    MPBGP_NEXT_HOP.setting,
    MPBGP_IPV4.setting,
    MPBGP_IPV6.setting,
    HOLD_TIME.setting,
    KEEPALIVE_INTERVAL.setting,
    BGP_LISTEN.setting,
    BGP_AGGREGATE.setting,
    BGP_ATTACH_VIPS.setting,
    ANNOTATIONS.setting,
    LO_GLOBAL_SCOPE.setting,
    METAL.setting,
    METAL_URL.setting,
    METAL_METADATA_URL.setting,
    METAL_KEY,
    METAL_PROJECT.setting,
    METAL_PROJECT_ID.setting,
    PROVIDER_CONFIG.setting,
    CLOUD_API_FILE.setting,
    PROVIDER_ID.setting,
    NOTIFY_COMMAND.setting,
    HEALTH_CHECK_URL.setting,
    HEALTH_CHECK_PERIOD.setting,
    HEALTH_CHECK_TIMEOUT.setting,
    HEALTH_CHECK_THRESHOLD.setting,
    HEALTH_CHECK_CA_FILE.setting,
    ROUTING_TABLE.setting,
    ROUTING_TABLE_ID.setting,
    ROUTE_TYPE.setting,
    ROUTE_PROTOCOL.setting,
    CLEAN_ROUTING_TABLE.setting,
];

// General options, and those of ARP/NDP mode.

pub(crate) const ARP: TypedSetting<bool> = Setting::new(
    "arp",
    "vip_arp",
    Bool,
    "true unless BGP or routing table mode is on",
    "Announce VIPs by ARP and NDP.",
)
.with_file_keys(&["enableARP"])
.with_aliases(&["gratuitousARP"])
.parsed_by(parse_go_bool);
pub(crate) const CONTROL_PLANE: TypedSetting<bool> = Setting::new(
    "controlplane",
    "cp_enable",
    Bool,
    "true if an address is set and Services are off",
    "Announce the control-plane VIP.",
)
.with_file_keys(&["enableControlPlane"])
.with_aliases(&["controlPlane", "enableControlPane"])
.parsed_by(parse_go_bool);
pub(crate) const SERVICES: TypedSetting<bool> = Setting::new(
    "services",
    "svc_enable",
    Bool,
    "false",
    "Announce Services of type LoadBalancer.",
)
.with_file_keys(&["enableServices"])
.parsed_by(parse_go_bool);
pub(crate) const ADDRESS: TypedSetting<Vec<ControlPlaneAddress>> = Setting::new(
    "address",
    "address",
    Text,
    "",
    "Control-plane VIPs: addresses and DNS names, comma-separated. Names are resolved every 3 s; an address that is no longer in DNS is kept for 60 s.",
)
.with_aliases(&["vip", "vip_address"])
.parsed_by(control_plane::parse_vip_list);
pub(crate) const DNS_MODE: TypedSetting<DnsMode> = Setting::new(
    "dnsMode",
    "dns_mode",
    Text,
    "first",
    "Addresses to use from a DNS name: first, ipv4, ipv6, dual.",
)
.with_file_keys(&["dnsMode", "dnsDualStackMode"])
.parsed_by(control_plane::parse_dns_mode);
pub(crate) const DDNS: TypedSetting<bool> = Setting::new("ddns", "vip_ddns", Bool, "false",
    "Lease the control-plane address by DHCP; the server publishes it under the DNS name in address.").parsed_by(parse_go_bool);
pub(crate) const DHCP_MODE: Setting = Setting::new(
    "dhcpMode",
    "dhcp_mode",
    Text,
    "as dns_mode",
    "Addresses to lease for a DNS name: ipv4, ipv6, dual.",
)
.with_file_keys(&["dhcpMode", "dhcpDualStackMode"]);
pub(crate) const DHCP_ATTEMPTS: Setting = Setting::new(
    "dhcpBackoffAttempts",
    "dhcp_backoff_attempts",
    Text,
    "3",
    "Attempts to find a DHCP server until that is reported; the client goes on trying.",
);
pub(crate) const DHCP_NODE_MAC: TypedSetting<bool> = Setting::new(
    "dhcpNodeMac",
    "dhcp_node_mac",
    Bool,
    "false",
    "Use the MAC address of the node for DHCP leases, where the network refuses a second one.",
)
.parsed_by(parse_go_bool);
pub(crate) const PORT: TypedSetting<u16> =
    Setting::new("port", "port", Text, "6443", "Port of the API server on this node.")
        .parsed_by(control_plane::parse_port);
pub(crate) const VIP_SUBNET: TypedSetting<PrefixLengths> = Setting::new(
    "vipSubnet",
    "vip_subnet",
    Text,
    "32 and 128",
    "No effect: a VIP is always a /32 or /128, on an interface and for BGP.",
)
.with_aliases(&["cidr", "vip_cidr", "vipCidr"])
.parsed_by(parse_prefix_lengths);
pub(crate) const DETECT_CONTROL_PLANE: TypedSetting<bool> = Setting::new(
    "autodetectcp",
    "cp_detect",
    Bool,
    "false",
    "No effect: the API server of this node is always found at 127.0.0.1.",
)
.with_file_keys(&["detectControlPlane"])
.parsed_by(parse_go_bool);
pub(crate) const INTERFACE: TypedSetting<InterfaceName> = Setting::new(
    "interface",
    "vip_interface",
    Text,
    "that of the default route",
    "Interface for VIPs.",
)
.parsed_by(parse_from_str);
pub(crate) const SERVICES_INTERFACE: TypedSetting<InterfaceName> = Setting::new(
    "serviceInterface",
    "vip_servicesinterface",
    Text,
    "vip_interface",
    "Interface for Service VIPs; auto: the one whose subnet contains the VIP, else vip_interface.",
)
.with_file_keys(&["servicesInterface"])
.parsed_by(parse_from_str);
pub(crate) const NODE_NAME: TypedSetting<String> = Setting::new(
    "nodeName",
    "vip_nodename",
    Text,
    "the host name",
    "Name of this Node, used as holder of the Lease. If no Node is called like the host, the one with an address of this host is used.",
)
.with_file_keys(&["nodeName", "leaseNodeName"])
.parsed_by(parse_text);
pub(crate) const LEADER_ELECTION: TypedSetting<bool> = Setting::new(
    "leaderElection",
    "vip_leaderelection",
    Bool,
    "true with ARP, else false",
    "Elect one owner for the VIPs. Always on with ARP; without an election every node that can serve a VIP announces it.",
)
.with_file_keys(&["enableLeaderElection"])
.parsed_by(parse_go_bool);
pub(crate) const SERVICES_ELECTION: TypedSetting<bool> = Setting::new(
    "servicesElection",
    "svc_election",
    Bool,
    "false",
    "Elect an owner for each Service, spread over the nodes.",
)
.with_file_keys(&["enableServicesElection"])
.parsed_by(parse_go_bool);
pub(crate) const PER_SERVICE_ELECTION_ON_DEMAND: TypedSetting<bool> = Setting::new(
    "perServiceElectionOnDemand",
    "per_service_election_on_demand",
    Bool,
    "false",
    "No effect: the annotation kube-vip.io/forcePerServiceElection always applies.",
)
.parsed_by(parse_go_bool);
pub(crate) const SERVICES_LEASE_NAME: TypedSetting<LeaseName> = Setting::new(
    "servicesLeaseName",
    "svc_leasename",
    Text,
    "plndr-svcs-lock",
    "Lease for Services, as name or namespace/name.",
)
.parsed_by(election::parse_lease_name);
pub(crate) const LEASE_DURATION: TypedSetting<Duration> =
    Setting::new("leaseDuration", "vip_leaseduration", Text, "5", "Lease duration in seconds.")
        .parsed_by(election::parse_seconds);
pub(crate) const LEASE_RENEW_DEADLINE: TypedSetting<Duration> = Setting::new(
    "leaseRenewDuration",
    "vip_renewdeadline",
    Text,
    "3",
    "Lease renew deadline in seconds.",
)
.with_file_keys(&["renewDeadline"])
.parsed_by(election::parse_seconds);
pub(crate) const LEASE_RETRY_PERIOD: TypedSetting<Duration> = Setting::new(
    "leaseRetry",
    "vip_retryperiod",
    Text,
    "1",
    "Time between attempts to acquire or renew the Lease, in seconds.",
)
.with_file_keys(&["retryPeriod"])
.parsed_by(election::parse_seconds);
pub(crate) const LEASE_NAME: TypedSetting<LeaseName> = Setting::new(
    "leaseName",
    "vip_leasename",
    Text,
    "plndr-cp-lock",
    "Lease for the control-plane VIP, as name or namespace/name.",
)
.parsed_by(election::parse_lease_name);
pub(crate) const LEASE_ANNOTATIONS: TypedSetting<BTreeMap<String, String>> = Setting::new(
    "",
    "vip_leaseannotations",
    Object,
    "",
    "Annotations of the control-plane Lease, as a JSON object of strings.",
)
.with_file_keys(&["leaseAnnotations"])
.parsed_by(control_plane::parse_annotations);
pub(crate) const NAMESPACE: TypedSetting<String> = Setting::new(
    "namespace",
    "cp_namespace",
    Text,
    "the pod's namespace, else kube-system",
    "Namespace of the Leases.",
)
.with_aliases(&["n"])
.parsed_by(parse_namespace);
pub(crate) const PRESERVE_VIP: TypedSetting<bool> = Setting::new(
    "preserveVipOnLeadershipLoss",
    "vip_preserve_on_leadership_loss",
    Bool,
    "false",
    "No effect: with hellos a node always keeps its VIPs when it loses the Lease; with vip_hello_interval=0 it releases them.",
)
.parsed_by(parse_go_bool);
pub(crate) const LOSE_LEADERSHIP: TypedSetting<bool> = Setting::new(
    "loseLeadership",
    "vip_loseleadership",
    Bool,
    "false",
    "No effect: when an interface loses its carrier, its VIPs always move to another node at once.",
)
.parsed_by(parse_go_bool);
pub(crate) const LOSE_LEADERSHIP_TIMEOUT: TypedSetting<u32> = Setting::new(
    "loseLeadershiptTimeoutSeconds",
    "vip_loseleadership_timeout_seconds",
    Text,
    "",
    "No effect: VIPs move without a delay.",
)
.with_file_keys(&["loseLeadershipTimeoutSeconds"])
.parsed_by(|text| parse_as(text, "a number of whole seconds, such as 30"));
pub(crate) const ALLOW_INTERFACE_NOT_UP: TypedSetting<bool> = Setting::new(
    "allowInterfaceNotUp",
    "vip_allow_interface_not_up",
    Bool,
    "false",
    "No effect: kube-vip always waits for an interface that is missing or down.",
)
.parsed_by(parse_go_bool);
pub(crate) const HTTP_ADDRESS: TypedSetting<SocketAddr> = Setting::new(
    "prometheusHTTPServer",
    "prometheus_server",
    Text,
    ":2112",
    "Address of the HTTP server for metrics, status and probes; an empty flag turns it off.",
)
.parsed_by(parse_http_address);
pub(crate) const HEALTH_CHECK_PORT: TypedSetting<Option<SocketAddr>> = Setting::new(
    "healthCheckPort",
    "health_check_port",
    Text,
    "0",
    "Additional port for probes, with /healthz for the manifests of kube-vip: 1024 or more; 0 for none.",
)
.parsed_by(parse_probes_port);
pub(crate) const ARP_RATE: TypedSetting<u32> = Setting::new(
    "",
    "vip_arpRate",
    Text,
    "3000",
    "Interval of gratuitous ARP and NDP announcements after the first burst, in milliseconds; at least 500.",
)
.with_file_keys(&["arpBroadcastRate"])
.parsed_by(|text| parse_as(text, "a number of whole milliseconds, such as 3000"));
pub(crate) const HELLO_INTERVAL: TypedSetting<Option<Duration>> = Setting::new(
    "helloInterval",
    "vip_hello_interval",
    Text,
    "50ms",
    "Interval of hellos, the heartbeats between nodes: a duration or milliseconds, 5ms to 2s; 0 turns them off, so that failover depends on the Leases.",
)
.parsed_by(election::parse_hello_interval);
// This port is not assigned to another multicast protocol.
pub(crate) const HELLO_PORT: TypedSetting<u16> =
    Setting::new("helloPort", "vip_hello_port", Text, "2119", "UDP port of hellos.")
        .parsed_by(control_plane::parse_port);
pub(crate) const HELLO_KEY_FILE: TypedSetting<PathBuf> = Setting::new(
    "helloKeyFile",
    "vip_hello_key",
    Text,
    "",
    "File with the key that signs hellos and encrypts raft, at least 16 bytes; must be the same on all nodes.",
)
.parsed_by(election::parse_secret_path);
pub(crate) const INSTANCE_NAME: TypedSetting<String> = Setting::new(
    "instanceName",
    "instance_name",
    Text,
    "svc; cp if only the control plane is announced",
    "Nodes with the same name share addresses. Processes on one node that differ in class, Lease or interface need no names of their own.",
)
.with_aliases(&["INSTANCE_NAME"])
.parsed_by(election::parse_instance);
pub(crate) const SERVICE_NAMESPACE: TypedSetting<String> = Setting::new(
    "",
    "svc_namespace",
    Text,
    "all namespaces",
    "Namespace whose Services are announced.",
)
.with_file_keys(&["serviceNamespace"])
.parsed_by(parse_namespace);
pub(crate) const LB_CLASS_NAME: TypedSetting<String> = Setting::new(
    "lbClassName",
    "lb_class_name",
    Text,
    "kube-vip.io/kube-vip-class",
    "loadBalancerClass to serve; set it to an empty value for none.",
)
.with_file_keys(&["lbClassName", "loadBalancerClassName"])
.empty_means_none()
.parsed_by(parse_text);
pub(crate) const LB_CLASS_ONLY: TypedSetting<bool> = Setting::new(
    "lbClassOnly",
    "lb_class_only",
    Bool,
    "false",
    "Ignore Services without a loadBalancerClass.",
)
.with_file_keys(&["lbClassOnly", "loadBalancerClassOnly"])
.parsed_by(parse_go_bool);
pub(crate) const LB_CLASS_LEGACY_HANDLING: TypedSetting<bool> = Setting::new(
    "lbClassNameLegacyHandling",
    "lb_class_legacy_handling",
    Bool,
    "true",
    "Also announce Services without a loadBalancerClass; false: only if lb_class_name is set to an empty value.",
)
.with_file_keys(&["lbClassNameLegacyHandling", "loadBalancerClassLegacyHandling"])
.parsed_by(parse_go_bool);
pub(crate) const DISABLE_SERVICE_UPDATES: TypedSetting<bool> = Setting::new(
    "disableServiceUpdates",
    "disable_service_updates",
    Bool,
    "false",
    "Do not write the status and the annotation kube-vip.io/vipHost of Services, but announce an address that another controller has written into the status.",
)
.parsed_by(parse_go_bool);
pub(crate) const ENABLE_NODE_LABELING: TypedSetting<bool> = Setting::new(
    "enableNodeLabeling",
    "enable_node_labeling",
    Bool,
    "false",
    "Label the Node with the Services that it announces, and with the control-plane address if it owns that.",
)
.parsed_by(parse_go_bool);
pub(crate) const ENABLE_SERVICE_SECURITY: TypedSetting<bool> = Setting::new(
    "onlyAllowTrafficServicePorts",
    "enable_service_security",
    Bool,
    "false",
    "Drop packets to a VIP, except to the ports of its Services, UDP port 68 and ICMP.",
)
.with_file_keys(&["enableServiceSecurity"])
.parsed_by(parse_go_bool);
pub(crate) const ENABLE_UPNP: TypedSetting<bool> = Setting::new(
    "enableUPNP",
    "enable_upnp",
    Bool,
    "false",
    "Ask the router to forward the ports of Services with the annotation kube-vip.io/forwardUPNP.",
)
.with_aliases(&["enableUPNP"])
.since("0.2.0")
.parsed_by(parse_go_bool);
pub(crate) const TENANT_ISOLATION: TypedSetting<bool> = Setting::new(
    "tenantIsolation",
    "tenant_isolation",
    Bool,
    "false",
    "Announce only addresses of a namespace's own pool, share none across namespaces, and allow DHCP, hardware addresses, interfaces and port mappings only by allow-features-NAMESPACE in the ConfigMap. Set it for the cloud provider, too.",
)
.since("0.3.0")
.parsed_by(parse_go_bool);
// The names of the cloud provider, so that both programs can have the same variables.
pub(crate) const POOLS_NAMESPACE: TypedSetting<String> = Setting::new(
    "poolsNamespace",
    "KUBEVIP_NAMESPACE",
    Text,
    "kube-system",
    "Namespace of the ConfigMap with the address pools, for tenant_isolation.",
)
.since("0.3.0")
.parsed_by(parse_text);
pub(crate) const POOLS_CONFIG_MAP: TypedSetting<String> = Setting::new(
    "poolsConfigMap",
    "KUBEVIP_CONFIG_MAP",
    Text,
    "kubevip",
    "Name of the ConfigMap with the address pools, for tenant_isolation.",
)
.since("0.3.0")
.parsed_by(parse_text);
pub(crate) const KEEP_CONNECTIONS: TypedSetting<bool> = Setting::new(
    "keepConnections",
    "vip_keep_connections",
    Bool,
    "true",
    "When the VIP of a Service moves to another node on purpose, forward established TCP connections to the former one.",
)
.since("0.2.0")
.parsed_by(parse_go_bool);
pub(crate) const LOG_LEVEL: TypedSetting<LogLevel> =
    Setting::new("log", "vip_loglevel", Text, "0", "Log level: -4 debug, 0 info, 4 warn, 8 error.")
        .with_file_keys(&["logging"])
        .parsed_by(parse_log_level);
pub(crate) const KUBECONFIG: TypedSetting<String> = Setting::new(
    "k8sConfigPath",
    "k8s_config_file",
    Text,
    ADMIN_CONF,
    "Kubeconfig; if the file exists, it takes precedence over the pod's ServiceAccount.",
)
.with_file_keys(&["k8sConfigFile"])
.with_aliases(&["kubeConfig"])
.parsed_by(parse_text);
pub(crate) const KUBERNETES_ADDRESS: TypedSetting<ServerAddress> =
    Setting::new("", "kubernetes_addr", Text, "from the kubeconfig", "URL of the API server.")
        .with_file_keys(&["kubernetesAddr"])
        .parsed_by(|text| parse_as(text, "a URL, such as https://192.0.2.1:6443"));
pub(crate) const CONFIG_FILE: TypedSetting<String> = Setting::new(
    "config-file",
    "config_file",
    Text,
    "",
    "Configuration file, .yaml, .yml or .json; flags and variables take precedence.",
)
.with_file_keys(&["configFile"])
.parsed_by(parse_text);

// Options of BGP.

pub(crate) const BGP: TypedSetting<bool> = Setting::new(
    "bgp",
    "bgp_enable",
    Bool,
    "false",
    "Advertise VIPs by BGP, from every node that can serve them, or with leader election from one.",
)
.with_file_keys(&["enableBGP"])
.parsed_by(parse_go_bool);
pub(crate) const LOCAL_AS: TypedSetting<AsNumber> =
    Setting::new("localAS", "bgp_as", Text, "65000", "AS number of this node.")
        .with_file_keys(&["BGPConfig.AS"])
        .parsed_by(bgp::parse_as_number);
// A secret, because it contains the passwords of the peers.
pub(crate) const BGP_PEERS: TypedSetting<String> = Setting::new(
    "bgppeers",
    "bgp_peers",
    Secret,
    "",
    "BGP peers, comma-separated: address:AS:password:multihop:port:options:BFD.",
)
.with_file_keys(&["BGPConfig.Peers"])
.parsed_by(parse_text);
pub(crate) const PEER_ADDRESS: TypedSetting<IpAddr> =
    Setting::new("peerAddress", "bgp_peeraddress", Text, "", "Address of an additional peer.")
        .with_file_keys(&["BGPPeerConfig.Address"])
        .parsed_by(parse_from_str);
pub(crate) const PEER_AS: TypedSetting<AsNumber> = Setting::new(
    "peerAS",
    "bgp_peeras",
    Text,
    "65000",
    "AS number of the peer at bgp_peeraddress.",
)
.with_file_keys(&["BGPPeerConfig.AS"])
.parsed_by(bgp::parse_as_number);
pub(crate) const PEER_PASSWORD: TypedSetting<String> = Setting::new(
    "peerPass",
    "bgp_peerpass",
    Secret,
    "",
    "TCP MD5 password of the peer at bgp_peeraddress; without such a peer, of all peers in bgp_peers that have none.",
)
.with_file_keys(&["BGPPeerConfig.Password"]).parsed_by(parse_text);
pub(crate) const PEER_PASSWORD_FILE: TypedSetting<PathBuf> =
    Setting::new("peerPassFile", "bgp_peerpass_file", Text, "", "File with this password.")
        .parsed_by(election::parse_secret_path);
pub(crate) const MULTIHOP: TypedSetting<bool> = Setting::new(
    "multihop",
    "bgp_multihop",
    Bool,
    "false",
    "Whether the peer at bgp_peeraddress is behind other routers.",
)
.with_file_keys(&["BGPPeerConfig.MultiHop"])
.with_aliases(&["multiHop"])
.parsed_by(parse_go_bool);
pub(crate) const ROUTER_ID: TypedSetting<RouterId> = Setting::new(
    "bgpRouterID",
    "bgp_routerid",
    Text,
    "the first IPv4 address of the default route's interface",
    "BGP router ID of this node, written as an IPv4 address; must be unique.",
)
.with_file_keys(&["BGPConfig.RouterID"])
.parsed_by(bgp::parse_router_id);
pub(crate) const ROUTER_INTERFACE: TypedSetting<String> = Setting::new(
    "",
    "bgp_routerinterface",
    Text,
    "",
    "Interface whose first IPv4 address is the router ID.",
)
.parsed_by(parse_text);
pub(crate) const SOURCE_ADDRESS: TypedSetting<IpAddr> = Setting::new(
    "sourceIP",
    "bgp_sourceip",
    Text,
    "from the routing table",
    "Source address of BGP connections.",
)
.with_file_keys(&["BGPConfig.SourceIP"])
.with_aliases(&["bgp_source_ip"])
.parsed_by(parse_from_str);
pub(crate) const SOURCE_INTERFACE: TypedSetting<String> = Setting::new(
    "sourceIF",
    "bgp_sourceif",
    Text,
    "from the routing table",
    "Source interface of BGP connections, instead of an address.",
)
.with_file_keys(&["BGPConfig.SourceIF"])
.with_aliases(&["bgp_source_if"])
.parsed_by(parse_text);
pub(crate) const MPBGP_NEXT_HOP: TypedSetting<String> = Setting::new(
    "",
    "mpbgp_nexthop",
    Text,
    "auto_sourceif",
    "Next hop for the address family that the session does not use: auto_sourceip and auto_sourceif take it from the interface to the peer, fixed takes mpbgp_ipv4 and mpbgp_ipv6.",
)
.with_file_keys(&["BGPConfig.MpbgpNexthop"]).parsed_by(parse_text);
pub(crate) const MPBGP_IPV4: TypedSetting<String> =
    Setting::new("", "mpbgp_ipv4", Text, "", "IPv4 next hop for mpbgp_nexthop=fixed.")
        .with_file_keys(&["BGPConfig.MpbgpIPv4"])
        .parsed_by(parse_text);
pub(crate) const MPBGP_IPV6: TypedSetting<String> =
    Setting::new("", "mpbgp_ipv6", Text, "", "IPv6 next hop for mpbgp_nexthop=fixed.")
        .with_file_keys(&["BGPConfig.MpbgpIPv6"])
        .parsed_by(parse_text);
pub(crate) const HOLD_TIME: TypedSetting<Duration> = Setting::new(
    "bgpHoldTimer",
    "bgp_hold_time",
    Text,
    "30",
    "BGP hold time in seconds: 3 or more, or 0 for none.",
)
.with_file_keys(&["BGPConfig.HoldTime"])
.parsed_by(bgp::parse_hold_time);
pub(crate) const KEEPALIVE_INTERVAL: TypedSetting<Duration> = Setting::new(
    "bgpKeepAliveInterval",
    "bgp_keepalive_interval",
    Text,
    "10",
    "BGP keepalive interval in seconds; at most a third of the hold time is used.",
)
.with_file_keys(&["BGPConfig.KeepaliveInterval"])
.parsed_by(bgp::parse_keepalive);
pub(crate) const BGP_LISTEN: TypedSetting<bool> = Setting::new(
    "bgpListen",
    "bgp_listen",
    Bool,
    "false",
    "Also accept connections from peers, on port 179.",
)
.parsed_by(parse_go_bool);
pub(crate) const BGP_AGGREGATE: TypedSetting<BTreeSet<IpNet>> = Setting::new(
    "bgpAggregate",
    "bgp_aggregate",
    Text,
    "",
    "Prefixes to advertise instead of the VIPs in them, comma-separated.",
)
.parsed_by(bgp::parse_aggregates);
pub(crate) const BGP_ATTACH_VIPS: TypedSetting<bool> = Setting::new(
    "bgpAttachIPToInterface",
    "bgp_attach_ip_to_interface",
    Bool,
    "false",
    "Also configure Service VIPs on vip_servicesinterface (not needed for BGP).",
)
.parsed_by(parse_go_bool);
pub(crate) const ANNOTATIONS: TypedSetting<String> = Setting::new(
    "annotations",
    "annotation",
    Text,
    "",
    "Read peers from annotations of the Node with this prefix, such as metal.equinix.com, and wait for them.",
)
.parsed_by(parse_text);
pub(crate) const LO_GLOBAL_SCOPE: TypedSetting<bool> = Setting::new(
    "loInterfaceGlobalScope",
    "vip_interfaceloglobal",
    Bool,
    "false",
    "Configure VIPs on the interface lo with global scope instead of host scope.",
)
.parsed_by(parse_go_bool);

// Options of clouds that move addresses by an API.

pub(crate) const METAL: TypedSetting<bool> = Setting::new("metal", "vip_metal", Bool, "false",
    "Have the Equinix Metal API assign each VIP to its owner; with bgp, read the peers from it instead.")
    .with_file_keys(&["enableMetal"]).with_aliases(&["packet", "vip_packet", "enablePacket"]).since("0.2.0").parsed_by(parse_go_bool);
pub(crate) const METAL_URL: TypedSetting<String> = Setting::new(
    "metalURL",
    "vip_metal_url",
    Text,
    "",
    "Base URL of the Equinix Metal API; required, here or in the file of provider-config.",
)
.since("0.2.0")
.parsed_by(parse_url);
pub(crate) const METAL_METADATA_URL: TypedSetting<String> = Setting::new("metalMetadataURL", "vip_metal_metadata_url", Text, "",
    "URL of the metadata with the ID of this device; without it, the device with the name of this node is used.").since("0.2.0").parsed_by(parse_url);
pub(crate) const METAL_KEY: Setting =
    Setting::new("metalKey", "PACKET_AUTH_TOKEN", Secret, "", "Key of the Equinix Metal API.")
        .with_file_keys(&["metalAPIKey", "packetAPIKey"])
        .with_aliases(&["packetKey"])
        .since("0.2.0");
pub(crate) const METAL_PROJECT: TypedSetting<String> = Setting::new(
    "metalProject",
    "vip_metalproject",
    Text,
    "",
    "Name of the Equinix Metal project; needs the key of a user.",
)
.with_aliases(&["packetProject", "vip_packetproject"])
.since("0.2.0")
.parsed_by(parse_text);
pub(crate) const METAL_PROJECT_ID: TypedSetting<String> = Setting::new(
    "metalProjectID",
    "vip_metalprojectid",
    Text,
    "",
    "ID of the Equinix Metal project; takes precedence over its name.",
)
.with_aliases(&["packetProjectID", "vip_packetprojectid"])
.since("0.2.0")
.parsed_by(parse_text);
pub(crate) const PROVIDER_CONFIG: TypedSetting<PathBuf> = Setting::new(
    "provider-config",
    "provider_config",
    Text,
    "",
    "JSON file with apiKey, projectID and base-url of Equinix Metal.",
)
.with_file_keys(&["providerConfig"])
.since("0.2.0")
.parsed_by(parse_from_str);
pub(crate) const CLOUD_API_FILE: TypedSetting<PathBuf> = Setting::new(
    "cloudAPIFile",
    "vip_cloud_api_file",
    Text,
    "",
    "File with the requests that have a cloud assign a VIP to its owner.",
)
.since("0.2.0")
.parsed_by(parse_from_str);
pub(crate) const PROVIDER_ID: TypedSetting<String> = Setting::new(
    "providerID",
    "vip_provider_id",
    Text,
    "spec.providerID of the Node",
    "ID of this server in the cloud, for those requests.",
)
.since("0.2.0")
.parsed_by(parse_text);
pub(crate) const NOTIFY_COMMAND: TypedSetting<PathBuf> = Setting::new("notifyCommand", "vip_notify_command", Text, "",
    "Program to run when this host gets or loses a VIP, with the arguments of keepalived's notify scripts.").since("0.2.0").parsed_by(cloud::parse_command);

// Options of the control-plane health check.

pub(crate) const HEALTH_CHECK_URL: TypedSetting<HealthUrl> = Setting::new(
    "controlPlaneHealthCheckAddress",
    "control_plane_health_check_address",
    Text,
    "",
    "URL of the control-plane health check, instead of /readyz of the API server on this node.",
)
.with_file_keys(&["controlPlaneHealthCheck.address"])
.parsed_by(parse_from_str);
pub(crate) const HEALTH_CHECK_PERIOD: TypedSetting<u32> = Setting::new(
    "controlPlaneHealthCheckPeriodSeconds",
    "control_plane_health_check_period_seconds",
    Text,
    "5",
    "Interval of the control-plane health check in seconds.",
)
.with_file_keys(&["controlPlaneHealthCheck.periodSeconds"])
.parsed_by(control_plane::parse_positive);
pub(crate) const HEALTH_CHECK_TIMEOUT: TypedSetting<u32> = Setting::new(
    "controlPlaneHealthCheckTimeoutSeconds",
    "control_plane_health_check_timeout_seconds",
    Text,
    "3",
    "Timeout of the control-plane health check in seconds.",
)
.with_file_keys(&["controlPlaneHealthCheck.timeoutSeconds"])
.parsed_by(control_plane::parse_positive);
pub(crate) const HEALTH_CHECK_THRESHOLD: TypedSetting<u32> = Setting::new(
    "controlPlaneHealthCheckFailureThreshold",
    "control_plane_health_check_failure_threshold",
    Text,
    "3",
    "Consecutive failures after which the control plane counts as down; one success ends that.",
)
.with_file_keys(&["controlPlaneHealthCheck.failureThreshold"])
.parsed_by(control_plane::parse_positive);
pub(crate) const HEALTH_CHECK_CA_FILE: TypedSetting<String> = Setting::new(
    "controlPlaneHealthCheckCAPath",
    "control_plane_health_check_ca_path",
    Text,
    "from the system",
    "File with the CA certificates for an HTTPS health check.",
)
.with_file_keys(&["controlPlaneHealthCheck.caPath"])
.parsed_by(parse_text);

// Options of the kernel routing table that a routing daemon reads.

pub(crate) const ROUTING_TABLE: TypedSetting<bool> = Setting::new(
    "table",
    "vip_routingtable",
    Bool,
    "false",
    "Routing table mode: keep routes to the VIPs that this node serves in a kernel routing table, for a routing daemon on this host.",
)
.with_file_keys(&["enableRoutingTable"]).parsed_by(parse_go_bool);
pub(crate) const ROUTING_TABLE_ID: TypedSetting<u32> =
    Setting::new("tableID", "vip_routingtableid", Text, "198", "Number of the routing table.")
        .with_file_keys(&["routingTableID"])
        .parsed_by(services::parse_table_id);
pub(crate) const ROUTE_TYPE: TypedSetting<RouteType> = Setting::new(
    "tableType",
    "vip_routingtabletype",
    Text,
    "1",
    "Type of the routes: 1 unicast, 2 local, 6 blackhole, 7 unreachable, 8 prohibit.",
)
.with_file_keys(&["routingTableType"])
.parsed_by(services::parse_route_type);
pub(crate) const ROUTE_PROTOCOL: TypedSetting<u8> = Setting::new(
    "routingProtocol",
    "vip_routingprotocol",
    Text,
    "248; 249 if only the control plane is announced",
    "Protocol number that marks the routes of kube-vip.",
)
.parsed_by(services::parse_route_protocol);
pub(crate) const CLEAN_ROUTING_TABLE: TypedSetting<bool> = Setting::new(
    "cleanRoutingTable",
    "vip_cleanroutingtable",
    Bool,
    "true",
    "Remove routes that a previous kube-vip process left there.",
)
.parsed_by(parse_go_bool);

// Options of hosts outside a cluster, and of load balancers.

/// These options. Other than [`SETTINGS`], they have an effect in some combinations only, and a warning says so in the others.
pub const STANDALONE_SETTINGS: &[Setting] = &[
    LOCAL_PEER,
    REMOTE_PEERS,
    SINGLE_NODE.setting,
    START_AS_LEADER.setting,
    DISABLE_VIP.setting,
    LOAD_BALANCERS,
    LB_ENABLE.setting,
    LB_PORT,
    LB_FORWARDING_METHOD,
    LB_CHECK_INTERVAL,
    LB_DRAIN_TIME.setting,
    LB_BACKENDS,
    LB_NAME.setting,
    LB_TYPE.setting,
    LB_BIND_TO_VIP.setting,
];

pub(crate) const LOCAL_PEER: Setting = Setting::new("localPeer", "vip_localpeer", Object, "",
    "This host as a raft peer, id:address:port; in a file also with the keys id, address and port. With peers no cluster is used.").since("0.2.0");
pub(crate) const REMOTE_PEERS: Setting = Setting::new(
    "remotePeers",
    "vip_peers",
    Object,
    "",
    "The other peers, in the same form and comma-separated; in a file also as a list.",
)
.with_aliases(&["vip_remotepeers"])
.since("0.2.0");
pub(crate) const SINGLE_NODE: TypedSetting<bool> = Setting::new("singleNode", "vip_singlenode", Bool, "false",
    "Own the VIP without peers and without a cluster. The variable counts only beside a peer or a load balancer.").with_aliases(&["s"]).since("0.2.0").parsed_by(parse_go_bool);
pub(crate) const START_AS_LEADER: TypedSetting<bool> = Setting::new(
    "startAsLeader",
    "vip_startleader",
    Bool,
    "false",
    "Prefer this peer when all start together; the others wait a second for it.",
)
.with_aliases(&["l"])
.since("0.2.0")
.parsed_by(parse_go_bool);
pub(crate) const DISABLE_VIP: TypedSetting<bool> = Setting::new(
    "disableVIP",
    "",
    Bool,
    "false",
    "Never own the VIP: only run the load balancers, and vote as a raft peer.",
)
.with_aliases(&["d"])
.since("0.2.0")
.parsed_by(parse_go_bool);
pub(crate) const LOAD_BALANCERS: Setting = Setting::new(
    "",
    "",
    Object,
    "",
    "List of load balancers, in a file only; docs/reference/load-balancers.md has their keys.",
)
.with_file_keys(&["loadBalancers"])
.since("0.2.0");
pub(crate) const LB_ENABLE: TypedSetting<bool> = Setting::new(
    "enableLoadBalancer",
    "lb_enable",
    Bool,
    "false",
    "In a cluster: balance connections to the control-plane VIP over all ready API servers.",
)
.since("0.2.0")
.parsed_by(parse_go_bool);
pub(crate) const LB_PORT: Setting =
    Setting::new("lbPort", "lb_port", Text, "6443 with lb_enable", "Port of the load balancer.")
        .with_file_keys(&["lbPort", "loadBalancerPort"])
        .since("0.2.0");
pub(crate) const LB_FORWARDING_METHOD: Setting = Setting::new("lbForwardingMethod", "lb_fwdmethod", Text, "local",
    "With lb_enable: local or masquerade, which both proxy connections; the other methods of IPVS do the same, with a warning.")
    .with_file_keys(&["lbForwardingMethod", "loadBalancerForwardingMethod"]).since("0.2.0");
pub(crate) const LB_CHECK_INTERVAL: Setting = Setting::new(
    "",
    "backend_health_check_interval",
    Text,
    "half a second",
    "With lb_enable: seconds between two health checks of an API server.",
)
.with_file_keys(&["backendHealthCheckInterval"])
.since("0.2.0");
pub(crate) const LB_DRAIN_TIME: TypedSetting<Option<Duration>> = Setting::new("lbDrainTime", "lb_drain_time", Text, "60s with lb_enable, else 0",
    "Time over which long connections are closed to move them, when a backend goes or comes back; 0 for never.").since("0.2.0").parsed_by(balancer::parse_optional_duration);
pub(crate) const LB_BACKENDS: Setting = Setting::new(
    "lbBackends",
    "lb_backends",
    Text,
    "",
    "Backends of the first load balancer, address:port, comma-separated.",
)
.since("0.2.0");
pub(crate) const LB_NAME: TypedSetting<String> =
    Setting::new("lbName", "lb_name", Text, "its port", "Name of the first load balancer.")
        .since("0.2.0")
        .parsed_by(balancer::parse_name);
pub(crate) const LB_TYPE: TypedSetting<BalancerType> = Setting::new(
    "lbType",
    "lb_type",
    Text,
    "tcp",
    "Its type: tcp, udp, or http, which is served as tcp.",
)
.since("0.2.0")
.parsed_by(balancer::parse_type);
pub(crate) const LB_BIND_TO_VIP: TypedSetting<bool> =
    Setting::new("lbBindToVip", "lb_bindtovip", Bool, "false", "It listens on the VIP only.")
        .since("0.2.0")
        .parsed_by(parse_go_bool);

// Options of `kube-vip manager` that exist only as flags.

pub(crate) const DRY_RUN: TypedSetting<bool> = Setting::new(
    "dry-run",
    "",
    Bool,
    "false",
    "Print the value and source of each option and exit.",
)
.parsed_by(parse_go_bool);

/// Accepted from kube-vip 0.x, where `start` had it; the ServiceAccount is found without it.
const START_IN_CLUSTER: Setting = Setting::new(
    "inCluster",
    "",
    Bool,
    "false",
    "No effect: the ServiceAccount of a pod is used where there is no kubeconfig.",
);

/// These options.
pub const DAEMON_FLAGS: &[Setting] = &[DRY_RUN.setting, OUTPUT_FLAG.setting, START_IN_CLUSTER];

pub(crate) const STRICT: TypedSetting<bool> =
    Setting::new("strict", "", Bool, "false", "Exit with status 1 on warnings, too.")
        .parsed_by(parse_go_bool);

/// Flags of `kube-vip doctor` itself, besides the options of the daemon.
pub const DOCTOR_FLAGS: &[Setting] = &[OUTPUT_FLAG.setting, STRICT.setting];

// Options of `kube-vip manifest` and `kube-vip kubeadm` themselves, besides those that become part of the manifest.

/// A build that is published names its own image, so that the manifests that it prints can be applied as they are.
const DEFAULT_IMAGE: &str = match option_env!("KUBE_VIP_IMAGE") {
    Some(image) if !image.is_empty() => image,
    _ => concat!("localhost/kube-vip:v", env!("CARGO_PKG_VERSION")),
};

pub(crate) const IMAGE: TypedSetting<String> = Setting::new(
    "image",
    "",
    Text,
    DEFAULT_IMAGE,
    "Container image; the default tag is this version.",
)
.parsed_by(|text| image_reference(text, concat!("v", env!("CARGO_PKG_VERSION"))));
pub(crate) const IN_CLUSTER: TypedSetting<bool> = Setting::new(
    "inCluster",
    "",
    Bool,
    "true for a DaemonSet, false for a pod",
    "Use the ServiceAccount kube-vip; false: mount the directory of the kubeconfig (k8s_config_file).",
)
.parsed_by(parse_go_bool);
pub(crate) const TAINT: TypedSetting<bool> = Setting::new(
    "taint",
    "",
    Bool,
    "false",
    "DaemonSet only: run on control-plane nodes only, and tolerate all taints.",
)
.parsed_by(parse_go_bool);
pub(crate) const JOIN_KUBECONFIG: TypedSetting<String> = Setting::new(
    "config",
    "",
    Text,
    ADMIN_CONF,
    "kubeadm join only: kubeconfig to mount; if set, the file must exist.",
)
.parsed_by(parse_text);

pub(crate) const ROLE: TypedSetting<bool> = Setting::new(
    "role",
    "",
    Bool,
    "false",
    "manifest rbac: print a Role and a RoleBinding for svc_namespace, or else for the namespace of the pod, instead of cluster-wide rights.",
)
.since("0.3.0")
.parsed_by(parse_go_bool);
pub(crate) const ROLE_BINDING: TypedSetting<bool> = Setting::new(
    "rolebinding",
    "",
    Bool,
    "false",
    "manifest rbac: bind the ClusterRole in that namespace only.",
)
.since("0.3.0")
.parsed_by(parse_go_bool);

/// Options of the manifest generator.
pub const MANIFEST_FLAGS: &[Setting] = &[
    IMAGE.setting,
    IN_CLUSTER.setting,
    TAINT.setting,
    JOIN_KUBECONFIG.setting,
    ROLE.setting,
    ROLE_BINDING.setting,
];

// Options of kube-vip that are accepted but not supported.

/// What becomes of a process whose configuration enables a feature that is not supported.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Without {
    /// It does everything else.
    Continue,
    /// It announces nothing by other means, unless they are enabled as well: the feature is an announcement mode.
    Mode,
}

/// Options of kube-vip that enable an unsupported feature, with its name.
pub const UNSUPPORTED: &[(Setting, &str, Without)] = &[
    (
        Setting::new("wireguard", "vip_wireguard", Bool, "", "")
            .with_file_keys(&["enableWireguard"]),
        "WireGuard",
        Without::Mode,
    ),
    (
        Setting::new("mirrorDestInterface", "mirror_dest_interface", Text, "", ""),
        "traffic mirroring",
        Without::Continue,
    ),
    (
        Setting::new("zebra", "zebra_enable", Bool, "", "")
            .with_file_keys(&["BGPConfig.Zebra.Enabled"]),
        "Zebra",
        Without::Continue,
    ),
    (Setting::new("etcdEndpoints", "", Text, "", ""), "leader election by etcd", Without::Continue),
    (
        Setting::new("", "", Object, "", "").with_file_keys(&["etcd"]),
        "leader election by etcd",
        Without::Continue,
    ),
];

/// Accepted with the value `kubernetes`, the only supported one.
pub(crate) const LEADER_ELECTION_TYPE: Setting =
    Setting::new("leaderElectionType", "", Text, "", "");

/// Options of kube-vip without effect, because their feature is off or unsupported: accepted with a warning.
pub const IGNORED: &[Setting] = &[
    Setting::new("debounceTime", "debounce_time", Text, "", ""),
    LEADER_ELECTION_TYPE,
    Setting::new("enableEndpoints", "enable_endpoints", Bool, "", ""),
    Setting::new("enableEndpointSlices", "enable_endpointslices", Bool, "", ""),
    Setting::new("", "vip_skipdad", Bool, "", "").with_file_keys(&["skipDAD"]),
    Setting::new("configMap", "vip_configmap", Text, "", "").with_aliases(&["c"]),
    Setting::new("", "iptables_backend", Text, "", "").with_file_keys(&["iptablesBackend"]),
    Setting::new("etcdCACert", "", Text, "", ""),
    Setting::new("etcdCert", "", Text, "", ""),
    Setting::new("etcdKey", "", Text, "", ""),
    Setting::new("zebraUrl", "zebra_url", Text, "", "").with_file_keys(&["BGPConfig.Zebra.URL"]),
    Setting::new("zebraVersion", "zebra_version", Text, "", "")
        .with_file_keys(&["BGPConfig.Zebra.Version"]),
    Setting::new("zebraSoftwareName", "zebra_software_name", Text, "", "")
        .with_file_keys(&["BGPConfig.Zebra.SoftwareName"]),
    Setting::new("", "egress_podcidr", Text, "", "").with_file_keys(&["egressPodCidr"]),
    Setting::new("", "egress_servicecidr", Text, "", "").with_file_keys(&["egressServiceCidr"]),
    Setting::new("egressWithNftables", "egress_withnftables", Bool, "", ""),
    Setting::new("", "egress_enableinternalsnat", Bool, "", "")
        .with_file_keys(&["enableInternalSNAT"]),
    Setting::new("", "egress_clean", Bool, "", "")
        .with_file_keys(&["egressClean"])
        .with_aliases(&["EGRESS_CLEAN"]),
    Setting::new("", "vip_addpeerstolb", Bool, "", "").with_file_keys(&["addPeersAsBackends"]),
    Setting::new("lbBackEndPort", "lb_backendport", Text, "", ""),
    // kube-vip overwrites these itself.
    Setting::new("", "", Bool, "", "").with_file_keys(&["isDualStack"]),
    Setting::new("", "", Bool, "", "").with_file_keys(&["requireDualStack"]),
];

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    #[test]
    fn option_names_are_unique() {
        let mut owners = BTreeMap::new();
        for setting in crate::config::all_options() {
            let names = [setting.flag, setting.variable].into_iter();
            let names = names.chain(setting.keys.iter().copied());
            for name in names.chain(setting.aliases.iter().copied()) {
                let name = name.to_lowercase();
                let owner = owners.entry(name.clone()).or_insert(setting.name());
                assert!(
                    name.is_empty() || *owner == setting.name(),
                    "{name}: {owner}, {setting:?}"
                );
            }
        }
    }
}

#[cfg(test)]
pub(crate) mod examples;
