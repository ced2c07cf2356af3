//! Options of DHCP.

use types::define_settings;
use types::settings::parse_go_bool;

define_settings! {
    /// All options of this feature.
    pub const SETTINGS = [
        DDNS: bool {
            flag: "ddns", variable: "vip_ddns",
            kind: Bool, default: "false", parser: parse_go_bool,
            help: "Get the control-plane VIP by DHCP. The DHCP server registers it under the DNS name given in --address (dynamic DNS).",
        }
        DHCP_MODE {
            flag: "dhcpMode", variable: "dhcp_mode", keys: &["dhcpMode", "dhcpDualStackMode"],
            default_description: "as dns_mode",
            value_name: "MODE",
            help: "Address families to request by DHCP for a DNS name: ipv4, ipv6 or dual.",
        }
        DHCP_ATTEMPTS {
            flag: "dhcpBackoffAttempts", variable: "dhcp_backoff_attempts",
            default: "3",
            value_name: "NUMBER",
            help: "Number of failed attempts after which a missing DHCP server is reported. kube-vip keeps trying afterwards.",
        }
        DHCP_NODE_MAC: bool {
            flag: "dhcpNodeMac", variable: "dhcp_node_mac",
            kind: Bool, default: "false", parser: parse_go_bool,
            help: "Use the MAC address of the node for DHCP leases. For networks that allow only one MAC address per host.",
        }
    ];
}
