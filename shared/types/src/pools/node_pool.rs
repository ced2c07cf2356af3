//! The fields of a named pool with `addresses: nodes`, whose Services get the addresses of the nodes.

use crate::host_ports;
use crate::kubernetes::{Protocol, ServicePort};
use crate::labels::{Labels, Selector};
use crate::pools::announcement::PoolAnnouncement;
use crate::pools::fields::{KnownFields, parse_selectors, parse_words, scalar};
use serde_json::Value;
use std::collections::BTreeSet;

/// The value of `addresses`.
pub const NODES: &str = "nodes";
const PORTS: &str = "ports";
const KUBE_PROXY_MODE: &str = "kube-proxy-mode";
/// HTTP and HTTPS; by UDP that is HTTP/3.
const DEFAULT_PORTS: [u16; 2] = [80, 443];

/// Which nodes and ports the Services of such a pool get.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NodePool {
    /// A node has to match one of these; empty: no condition.
    pub nodes: Vec<Selector>,
    /// The ports that Services may take. None of them is in [`host_ports`].
    pub ports: BTreeSet<ServicePort>,
}

impl NodePool {
    /// The fields that no other pool has.
    pub(super) const FIELDS: [&'static str; 2] = [PORTS, KUBE_PROXY_MODE];

    pub(super) fn from_fields(fields: &KnownFields<'_>) -> Result<Self, String> {
        let mut announcing = PoolAnnouncement::FIELDS.into_iter().filter(|field| *field != NODES);
        if let Some(field) = announcing.find(|field| fields.has(field)) {
            return Err(format!(
                "{field}: the addresses of nodes are not announced; remove the field"
            ));
        }
        // The cloud provider cannot see kube-proxy, so the administrator has to look.
        if fields.get(KUBE_PROXY_MODE, check_kube_proxy_mode)?.is_none() {
            return Err(format!(
                "{KUBE_PROXY_MODE}: the field is required, because in mode ipvs kube-proxy would cut the nodes off \
                 from each other; write the mode of this cluster: iptables, nftables, or none without kube-proxy"
            ));
        }
        let by_default = || DEFAULT_PORTS.into_iter().flat_map(tcp_and_udp).collect();
        Ok(Self {
            nodes: fields.get(NODES, parse_selectors)?.unwrap_or_default(),
            ports: fields.get(PORTS, parse_ports)?.unwrap_or_else(by_default),
        })
    }

    /// Returns whether a node with `labels` is in the pool.
    #[must_use]
    pub fn selects(&self, labels: &Labels) -> bool {
        self.nodes.is_empty() || self.nodes.iter().any(|selector| selector.matches(labels))
    }

    /// Returns the ports as the field has them: a number alone stands for TCP and UDP.
    #[must_use]
    pub fn describe_ports(&self) -> Vec<String> {
        let mut ports: Vec<_> = self.ports.iter().collect();
        ports.sort_by_key(|port| (port.port, port.protocol));
        let mut texts = Vec::new();
        for port in ports {
            let has_both = tcp_and_udp(port.port).iter().all(|it| self.ports.contains(it));
            match port.protocol {
                Protocol::Tcp if has_both => texts.push(port.port.to_string()),
                Protocol::Udp if has_both => {}
                _ => texts.push(port.to_string()),
            }
        }
        texts
    }
}

const fn tcp_and_udp(port: u16) -> [ServicePort; 2] {
    [ServicePort::tcp(port), ServicePort { protocol: Protocol::Udp, port }]
}

fn check_kube_proxy_mode(value: &Value) -> Result<(), String> {
    match scalar(value).unwrap_or_default().to_lowercase().as_str() {
        "iptables" | "nftables" | "none" => Ok(()),
        "ipvs" => Err("in mode ipvs kube-proxy puts the address of each node on all nodes, which cuts them off \
                       from each other; change its mode, or list other addresses"
            .to_owned()),
        _ => Err(format!("{value} is not one of iptables, nftables, none")),
    }
}

fn parse_ports(value: &Value) -> Result<BTreeSet<ServicePort>, String> {
    let mut ports = BTreeSet::new();
    for word in parse_words(value)? {
        match (word.parse::<u16>(), word.parse::<ServicePort>()) {
            (Ok(number @ 1..), _) => ports.extend(tcp_and_udp(number)),
            (_, Ok(port)) => ports.extend([port]),
            _ => {
                return Err(format!("{word:?} is not a port; write for example [80, 443, 53/UDP]"));
            }
        }
    }
    for port in &ports {
        if let Some(purpose) = host_ports::purpose(*port) {
            return Err(format!("{port} of the nodes is for {purpose}; remove it"));
        }
    }
    Ok(ports)
}

#[cfg(test)]
mod tests {
    use crate::pools::{NodePool, Pools};

    fn parse(value: &str) -> Result<NodePool, String> {
        let pools = Pools::parse(&[("pool-hosts".to_owned(), value.to_owned())].into());
        assert!(!pools.has_unreadable_addresses(), "other pools would have to wait");
        let pool = pools.named("hosts").unwrap().as_ref().map_err(ToString::to_string)?;
        assert_eq!(pool.announcement, None);
        Ok(pool.node_pool.clone().unwrap())
    }

    #[test]
    fn ports_are_80_and_443_unless_they_are_listed() {
        let ports = |value| parse(value).unwrap().describe_ports();
        assert_eq!(ports("addresses: nodes\nkube-proxy-mode: none"), ["80", "443"]);
        assert_eq!(
            ports(
                "addresses: [Nodes]\r\nkubeProxyMode: NFTables\r\nports: 8080, 53/udp\r\nnodes: a=b"
            ),
            ["53/UDP", "8080"]
        );
    }

    #[test]
    fn invalid_field_is_named() {
        for (fields, expected) in [
            ("", "kube-proxy-mode: the field is required"),
            ("kube-proxy-mode: ipvs", "cuts them off"),
            ("kube-proxy-mode: ebpf", "is not one of iptables, nftables, none"),
            ("kube-proxy-mode: none\nports: [80, 22]", "22/TCP of the nodes is for SSH"),
            ("kube-proxy-mode: none\nports: [6443/TCP]", "for the API server"),
            ("kube-proxy-mode: none\nports: 1-100", "is not a port"),
            ("kube-proxy-mode: none\nports: 0", "is not a port"),
            ("kube-proxy-mode: none\nannounce: bgp", "announce: the addresses of nodes are not"),
        ] {
            let error = parse(&format!("addresses: nodes\n{fields}")).unwrap_err();
            assert!(error.contains(expected), "{error}");
        }
    }

    #[test]
    fn other_pool_cannot_have_its_fields() {
        let data = [("pool-a".to_owned(), "addresses: 192.0.2.1\nports: 80".to_owned())];
        let error = Pools::parse(&data.into()).faults().next().unwrap().to_string();
        assert!(error.contains("ports: the field is only for addresses: nodes"), "{error}");
    }
}
