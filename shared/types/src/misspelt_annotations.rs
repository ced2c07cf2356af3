//! Finds annotations whose name is nearly one of ours. Any other unknown name may belong to another version or program.

use crate::annotations as names;
use crate::spelling::{edit_distance, intended, plain};

/// The annotations that users set on a Service.
const SET_BY_USERS: [&str; 44] = [
    names::LOADBALANCER_IPS,
    names::POOL,
    names::SHARING_KEY,
    names::SERVICE_INTERFACE,
    names::IGNORE,
    names::LEASE_NAME,
    names::FORCE_PER_SERVICE_ELECTION,
    names::WITHOUT_ENDPOINTS,
    names::EGRESS,
    names::EGRESS_STRICT,
    names::EGRESS_IPV6,
    names::EGRESS_ALLOWED_NETWORKS,
    names::EGRESS_DENIED_NETWORKS,
    names::EGRESS_DESTINATION_PORTS,
    names::EGRESS_SOURCE_PORTS,
    names::EGRESS_NO_INTERNAL_TRAFFIC,
    names::EGRESS_DETECT_API_SERVER,
    names::SERVICE_VLAN,
    names::FORWARD_UPNP,
    names::UPNP_LEASE_DURATION,
    names::UPNP_ALLOW_OTHER_PORT,
    names::DSR,
    names::AVOID_LOST_NODES,
    names::FLUSH_CONNTRACK,
    names::IGNORE_SERVICE_SECURITY,
    names::HWADDR,
    names::REQUESTED_IP,
    names::HOSTNAME,
    names::MACVLAN_NAME,
    names::DHCP_BROADCAST,
    names::RP_FILTER,
    names::DDNS,
    names::DHCP_NODE_MAC,
    names::BGP_COMMUNITIES,
    names::BGP_LOCAL_PREF,
    names::BGP_MED,
    names::BGP_PREPEND,
    names::BGP_NEXT_HOP,
    names::METALLB_LOADBALANCER_IPS[0],
    names::METALLB_LOADBALANCER_IPS[1],
    names::METALLB_ADDRESS_POOL[0],
    names::METALLB_ADDRESS_POOL[1],
    names::METALLB_ALLOW_SHARED_IP[0],
    names::METALLB_ALLOW_SHARED_IP[1],
];

/// The annotations that the programs write on a Service.
const WRITTEN: [&str; 13] = [
    names::ALLOCATED_FROM,
    names::ALLOCATED_FOR,
    names::ALLOCATION,
    names::REFUSED_ADDRESSES,
    names::ANNOUNCED_BY_POOL,
    names::EGRESS_PORTS,
    names::ACTIVE_ENDPOINT,
    names::ACTIVE_ENDPOINT_IPV6,
    names::PORT_MAPPINGS,
    names::DHCP_LEASE,
    names::VIP_HOST,
    names::FENCE,
    names::PROBLEM,
];

/// What people write after our prefix because MetalLB or a pool calls it so.
const OTHER_WORDS: [(&str, &str); 7] = [
    ("address-pool", names::POOL),
    ("ip-pool", names::POOL),
    ("allow-shared-ip", names::SHARING_KEY),
    ("address", names::LOADBALANCER_IPS),
    ("ip", names::LOADBALANCER_IPS),
    ("interface", names::SERVICE_INTERFACE),
    ("vlan", names::SERVICE_VLAN),
];

/// Longer prefixes are far from all of ours.
const MAX_PREFIX_LEN: usize = 24;

/// Returns the warning about the first of the annotations `present` that is misspelt.
pub fn warning<'a>(present: impl IntoIterator<Item = &'a str>) -> Option<String> {
    let (typed, meant) = present.into_iter().find_map(|name| Some((name, meant_by(name)?)))?;
    Some(format!("ignoring the unknown annotation {typed}: did you mean {meant}?"))
}

fn meant_by(typed: &str) -> Option<&'static str> {
    if SET_BY_USERS.contains(&typed) || WRITTEN.contains(&typed) {
        return None;
    }
    let (prefix, word) = typed.split_once('/')?;
    if prefix.len() > MAX_PREFIX_LEN {
        return None;
    }
    let prefix = plain(prefix);
    let is_near = |known: &str| edit_distance(&prefix, &plain(known)) <= 1;
    let all = SET_BY_USERS.iter().filter_map(|name| Some((name.split_once('/')?, *name)));
    let mut words = Vec::new();
    if ["kube-vip.io", "bgp.kube-vip.io", "kube-vip"].into_iter().any(is_near) {
        // The two prefixes are mixed up, too.
        let ours = all.filter(|((prefix, _), _)| prefix.ends_with("kube-vip.io"));
        words.extend(ours.map(|((_, word), name)| (word, name)));
        words.extend(OTHER_WORDS);
    } else if prefix.starts_with("metal") {
        let of_metallb = all.filter(|((prefix, _), _)| is_near(prefix));
        words.extend(of_metallb.map(|((_, word), name)| (word, name)));
    }
    intended(word, &words)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn near_names_get_the_name_that_was_meant() {
        for (typed, meant) in [
            ("kube-vip.io/loadBalancerIPs", names::LOADBALANCER_IPS),
            ("kube-vip.io/loadbalancerIP", names::LOADBALANCER_IPS),
            ("kubevip.io/loadbalancerIPs", names::LOADBALANCER_IPS),
            ("kube-vip/pool", names::POOL),
            ("kube-vpi.io/egress", names::EGRESS),
            ("kube-vip.io/address-pool", names::POOL),
            ("kube-vip.io/communities", names::BGP_COMMUNITIES),
            ("kube-vip.io/service-interface", names::SERVICE_INTERFACE),
            ("metallb.io/loadbalancerIPs", "metallb.io/loadBalancerIPs"),
        ] {
            assert_eq!(meant_by(typed), Some(meant), "{typed}");
        }
    }

    #[test]
    fn names_of_other_programs_and_versions_get_no_warning() {
        let others = [
            "kubevirt.io/ignore",
            "kubernetes.io/egress",
            "kube-ovn.io/pool",
            "metallb.io/ip-allocated-from-pool",
            "metal.equinix.com/eip-metro",
            "kube-vip.io/egress-internal",
            "kube-vip.io/a-later-feature",
            "pool",
        ];
        assert_eq!(warning(others), None);
    }

    #[test]
    fn every_annotation_of_a_service_is_known() {
        let of_other_objects = [
            names::CONTROL_PLANE_ADDRESS,
            names::CONTROL_PLANE_PORTS,
            names::EPOCH,
            names::CLUSTER,
            names::LEASE_UID,
            names::OWNED,
            names::SUBNETS,
            names::RENEWED,
            names::HAS_IP_LABEL,
        ];
        let texts = include_str!("annotations.rs").split('"');
        for name in texts.filter(|text| text.contains("kube-vip.io/") && !text.contains(' ')) {
            let lists = [&SET_BY_USERS[..], &WRITTEN, &of_other_objects];
            assert!(lists.concat().contains(&name), "{name}");
        }
    }
}
