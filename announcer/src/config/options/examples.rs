//! Test data: a value for each option that differs from its default.

use types::settings::{Setting, ValueKind};

/// Variables that other options need to take effect.
const PREREQUISITES: [(&str, &str); 10] = [
    ("svc_enable", "true"),
    ("cp_enable", "true"),
    ("address", "192.0.2.41"),
    ("bgp_enable", "true"),
    ("bgp_peers", "192.0.2.1:65000"),
    ("bgp_peeraddress", "192.0.2.4"),
    ("mpbgp_nexthop", "fixed"),
    ("mpbgp_ipv4", "192.0.2.8"),
    ("vip_routingtable", "true"),
    ("control_plane_health_check_address", "http://192.0.2.8/healthz"),
];

/// Values by option name; of switches only those that are on by default.
const EXAMPLE_VALUES: [(&str, &str); 85] = [
    ("address", "192.0.2.40"),
    ("dnsMode", "dual"),
    ("port", "7443"),
    ("vipSubnet", "24"),
    ("interface", "eth1"),
    ("serviceInterface", "eth2"),
    ("nodeName", "node-b"),
    ("servicesLeaseName", "others/services"),
    ("leaseName", "others/lock"),
    ("vip_leaseannotations", r#"{"team":"net"}"#),
    ("leaseDuration", "31"),
    ("leaseRenewDuration", "4"),
    ("leaseRetry", "2"),
    ("namespace", "red"),
    ("loseLeadershiptTimeoutSeconds", "9"),
    ("prometheusHTTPServer", ":9999"),
    ("healthCheckPort", "8080"),
    ("vip_arpRate", "1000"),
    ("arpMaxRate", "12"),
    ("helloInterval", "20ms"),
    ("helloPort", "2120"),
    ("helloKeyFile", "/etc/kube-vip/key"),
    ("instanceName", "edge"),
    ("svc_namespace", "blue"),
    ("servicesVLANs", "eth0.200"),
    ("gatewayMarkMask", "15"),
    ("lbClassName", "example.com/class"),
    ("lbClassNameLegacyHandling", "false"),
    ("ddns", "true"),
    ("dhcpMode", "dual"),
    ("dhcpBackoffAttempts", "5"),
    ("dhcpNodeMac", "true"),
    ("poolsNamespace", "pools"),
    ("poolsConfigMap", "addresses"),
    ("onlyAllowTrafficServicePorts", "false"),
    ("keepConnections", "false"),
    ("servicesDSR", "true"),
    ("avoidLostNodes", "false"),
    ("avoidLostBackends", "traefik/traefik"),
    ("egress_podcidr", "10.244.0.0/16"),
    ("egress_servicecidr", "10.43.0.0/16"),
    ("log", "4"),
    ("logFormat", "json"),
    ("logTimestampFormat", "unix-ms"),
    ("controlPlaneServiceNamespaces", "traefik"),
    ("lbClassesFromStatus", "example.com/gateway"),
    ("k8sConfigPath", "/etc/other/admin.conf"),
    ("kubernetes_addr", "https://192.0.2.1:6443"),
    ("localAS", "65010"),
    ("bgppeers", "192.0.2.2:65001"),
    ("peerAddress", "192.0.2.3"),
    ("peerAS", "65003"),
    ("peerPass", "s3cret"),
    ("peerPassFile", "/etc/kube-vip/password"),
    ("bgpRouterID", "192.0.2.9"),
    ("bgp_routerinterface", "eth3"),
    ("sourceIP", "192.0.2.9"),
    ("sourceIF", "eth3"),
    ("mpbgp_nexthop", "fixed"),
    ("mpbgp_ipv4", "192.0.2.9"),
    ("mpbgp_ipv6", "2001:db8::9"),
    ("bgpHoldTimer", "9"),
    ("bgpKeepAliveInterval", "3"),
    ("bgpGracefulRestartTime", "60"),
    ("bgpAggregate", "192.0.2.0/24"),
    ("annotations", "metal.equinix.com"),
    ("metalURL", "https://other.example/v1"),
    ("metalMetadataURL", "https://metadata.example/metadata"),
    ("metalKey", "s3cret"),
    ("metalProject", "racks"),
    ("metalProjectID", "p2"),
    ("provider-config", "/etc/cloud-sa/other.json"),
    ("cloudAPIFile", "/etc/kube-vip-cloud/api.yaml"),
    ("providerID", "hcloud://47"),
    ("notifyCommand", "/etc/kube-vip/notify.sh"),
    ("tableID", "199"),
    ("tableType", "6"),
    ("routingProtocol", "99"),
    ("cleanRoutingTable", "false"),
    ("controlPlaneHealthCheckAddress", "https://192.0.2.9/healthz"),
    ("controlPlaneHealthCheckPeriodSeconds", "7"),
    ("controlPlaneHealthCheckTimeoutSeconds", "2"),
    ("controlPlaneHealthCheckFailureThreshold", "9"),
    ("controlPlaneHealthCheckCAPath", "/etc/kubernetes/ca.crt"),
    ("controlPlaneHealthCheckPorts", "9345"),
];

/// Returns a value for `setting` that differs from its default.
pub(crate) fn example_value(setting: &Setting) -> &'static str {
    let example = EXAMPLE_VALUES.iter().find(|(name, _)| *name == setting.name());
    assert!(example.is_some() || setting.kind == ValueKind::Bool, "no value for {setting:?}");
    example.map_or("true", |(_, text)| text)
}

/// Returns the variables that `setting` needs to take effect.
pub(crate) fn prerequisites(setting: &Setting) -> Vec<(String, String)> {
    let of_cloud: &[_] = match setting.name() {
        "poolsNamespace" | "poolsConfigMap" => &[("tenant_isolation", "true")],
        "providerID" => &[("vip_cloud_api_file", "/etc/kube-vip-cloud/api.yaml")],
        "servicesLeaderElection" => &[("vip_arp", "false"), ("vip_leaderelection", "true")],
        name if name == "provider-config" || name.starts_with("metal") => &[("vip_metal", "true")],
        _ => &[],
    };
    let others =
        PREREQUISITES.iter().chain(of_cloud).filter(|(variable, _)| *variable != setting.variable);
    others.map(|(name, text)| ((*name).to_owned(), (*text).to_owned())).collect()
}
