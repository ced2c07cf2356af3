//! Settings of DHCP. An invalid mode or number of attempts is only a warning, because files and manifests that work today may have one.

use announcer_core::dhcp::options::{DDNS, DHCP_ATTEMPTS, DHCP_MODE, DHCP_NODE_MAC};
use announcer_core::dns::options::parse_dns_mode;
use announcer_core::model::config::{ControlPlaneAddress, ControlPlaneConfig, DhcpConfig, DnsMode};
use types::address::Family;
use types::settings::ParsedSettings;

pub(super) fn config(
    options: &mut ParsedSettings,
    control_plane: Option<&ControlPlaneConfig>,
    dns_mode: DnsMode,
) -> DhcpConfig {
    let mode =
        options.text(&DHCP_MODE).map_or(Ok(dns_mode), parse_dns_mode).unwrap_or_else(|error| {
            options.warnings.push(format!("ignoring dhcpMode (dhcp_mode): {error}"));
            dns_mode
        });
    let attempts = options.text(&DHCP_ATTEMPTS).map_or(Ok(0), str::parse).unwrap_or_else(|_| {
        options.warnings.push(
            "ignoring dhcpBackoffAttempts (dhcp_backoff_attempts): it is not a number".to_owned(),
        );
        0
    });
    let ddns = options.get(&DDNS);
    if ddns
        && control_plane.is_some_and(|config| {
            !matches!(config.addresses.as_slice(), [ControlPlaneAddress::Dns(_)])
        })
    {
        options
            .warnings
            .push("ddns (vip_ddns) has no effect: address has to be one DNS name".to_owned());
    } else if ddns && mode == DnsMode::Dual && dns_mode != mode {
        options.warnings.push("dhcp_mode is dual: set dns_mode to dual as well, so that all nodes know both addresses".to_owned());
    }
    DhcpConfig {
        name_families: match mode {
            DnsMode::First | DnsMode::Ipv4 => [Family::V4].into(),
            DnsMode::Ipv6 => [Family::V6].into(),
            DnsMode::Dual => [Family::V4, Family::V6].into(),
        },
        ddns,
        node_mac: options.get(&DHCP_NODE_MAC),
        // To kube-vip, 0 means that it never gives up.
        attempts: if attempts == 0 { DhcpConfig::default().attempts } else { attempts },
    }
}
