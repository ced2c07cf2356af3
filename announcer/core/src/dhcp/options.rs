//! Options of DHCP.

use types::define_settings;
use types::settings::parse_go_bool;

define_settings! {
    /// All options of this feature.
    pub const SETTINGS = [
        DDNS: bool {
            flag: "ddns", variable: "vip_ddns",
            kind: Bool, default: "false", since: "0.2.0", parser: parse_go_bool,
            help: "Lease the control-plane address by DHCP; the server publishes it under the DNS name in address.",
        }
        DHCP_MODE {
            flag: "dhcpMode", variable: "dhcp_mode", keys: &["dhcpMode", "dhcpDualStackMode"],
            default_description: "as dns_mode", since: "0.2.0",
            help: "Addresses to lease for a DNS name: ipv4, ipv6, dual.",
        }
        DHCP_ATTEMPTS {
            flag: "dhcpBackoffAttempts", variable: "dhcp_backoff_attempts",
            default: "3", since: "0.2.0",
            help: "Attempts to find a DHCP server until that is reported; the client goes on trying.",
        }
        DHCP_NODE_MAC: bool {
            flag: "dhcpNodeMac", variable: "dhcp_node_mac",
            kind: Bool, default: "false", since: "0.2.0", parser: parse_go_bool,
            help: "Use the MAC address of the node for DHCP leases, where the network refuses a second one.",
        }
    ];
}
