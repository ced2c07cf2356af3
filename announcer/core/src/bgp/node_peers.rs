//! BGP peers in annotations of this Node, where a cloud gives each host its own (`--annotations metal.equinix.com`).
//!
//! | `PREFIX/…` | | |
//! | --- | --- | --- |
//! | `node-asn` | local AS number | |
//! | `src-ip` | source address of sessions, and router ID | |
//! | `peer-asn` | AS number of the peers | |
//! | `peer-ip` | addresses of the peers, separated by commas | |
//! | `bgp-pass` | TCP MD5 password, in Base64 | optional |
//! | `peer-multi-hop` | `true`: the peers are behind other routers | optional |
//!
//! Clouds with one annotation set per peer write `bgp-peers-0-` before each name, then `bgp-peers-1-` and so on. Values
//! missing in a set are those of the first.

use crate::model::bgp_peer::{NextHopMode, NodePeers, PeerName, PeerSpec};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use std::collections::BTreeMap;
use std::net::IpAddr;
use types::bgp::peer_options::{MULTIHOP_DISTANCE, PeerDistance, PeerOptions};
use types::bgp::{AsNumber, Password};

/// Maximum number of annotation sets.
const MAX_PEER_SETS: usize = 64;

/// Parses the annotations of a Node whose names begin with `prefix` and a slash.
///
/// # Errors
/// The annotation that is missing or invalid, with the reason.
pub fn read(prefix: &str, annotations: &BTreeMap<String, String>) -> Result<NodePeers, String> {
    let peer_annotations = PeerAnnotations { prefix, annotations };
    let local_as = peer_annotations.required(0, "node-asn", parse_as_number)?;
    let source = peer_annotations.required(0, "src-ip", parse_address)?;
    let mut peers: Vec<PeerSpec> = Vec::new();
    for set in 0..MAX_PEER_SETS {
        let found = peer_annotations.optional(set, "peer-ip", parse_addresses)?.unwrap_or_default();
        let peer_as = peer_annotations.required(set, "peer-asn", parse_as_number)?;
        let password = peer_annotations.optional(set, "bgp-pass", password)?.flatten();
        let multihop =
            peer_annotations.optional(set, "peer-multi-hop", types::settings::parse_go_bool)?;
        let distance =
            if multihop == Some(true) { MULTIHOP_DISTANCE } else { PeerDistance::Direct };
        let peer_as = Some(peer_as);
        let options = PeerOptions { peer_as, password, distance, ..PeerOptions::default() };
        for address in found {
            let name = PeerName::Address(address);
            if peers.iter().all(|known| known.name != name) {
                let options = options.clone();
                peers.push(PeerSpec { name, options, next_hops: NextHopMode::Auto });
            }
        }
    }
    if peers.is_empty() {
        return Err(format!("{prefix}/peer-ip is missing"));
    }
    Ok(NodePeers { local_as, source, peers })
}

struct PeerAnnotations<'a> {
    prefix: &'a str,
    annotations: &'a BTreeMap<String, String>,
}

impl PeerAnnotations<'_> {
    /// Returns the value `name` of annotation set number `set`. Other values than `peer-ip` default to those of the
    /// first set.
    fn optional<T>(
        &self,
        set: usize,
        name: &str,
        parse: fn(&str) -> Result<T, String>,
    ) -> Result<Option<T>, String> {
        let prefix = self.prefix;
        let own_key = format!("{prefix}/bgp-peers-{set}-{name}");
        let first = [format!("{prefix}/{name}"), format!("{prefix}/bgp-peers-0-{name}")];
        let default_keys = first.into_iter().filter(|_| set == 0 || name != "peer-ip");
        let mut keys = std::iter::once(own_key).chain(default_keys);
        let text = |key: String| self.annotations.get(&key).map(|text| (key, text.trim()));
        let found = keys.find_map(|key| text(key).filter(|(_, text)| !text.is_empty()));
        let parsed =
            found.map(|(key, text)| parse(text).map_err(|error| format!("{key}: {error}")));
        parsed.transpose()
    }

    fn required<T>(
        &self,
        set: usize,
        name: &str,
        parse: fn(&str) -> Result<T, String>,
    ) -> Result<T, String> {
        let missing = || format!("{}/{name} is missing", self.prefix);
        self.optional(set, name, parse)?.ok_or_else(missing)
    }
}

fn parse_as_number(text: &str) -> Result<AsNumber, String> {
    let number = text.parse().ok().filter(|number| *number > 0);
    number.map(AsNumber).ok_or_else(|| format!("{text:?} is not an AS number"))
}

fn parse_address(text: &str) -> Result<IpAddr, String> {
    text.parse().map_err(|_| format!("{text:?} is not an IP address"))
}

fn parse_addresses(text: &str) -> Result<Vec<IpAddr>, String> {
    text.split(',').map(str::trim).filter(|text| !text.is_empty()).map(parse_address).collect()
}

/// Decodes a password. The errors do not contain the value, because they are logged.
fn password(text: &str) -> Result<Option<Password>, String> {
    let octets = STANDARD.decode(text).map_err(|_| "not valid Base64".to_owned())?;
    let text = String::from_utf8(octets).map_err(|_| "not UTF-8 text in Base64".to_owned())?;
    Ok(Some(text).filter(|text| !text.is_empty()).map(Password::from))
}

#[cfg(test)]
mod tests {
    use super::*;

    const ONE_SET: [(&str, &str); 6] = [
        ("node-asn", "65000"),
        ("src-ip", "192.0.2.9"),
        ("peer-asn", "65530"),
        ("peer-ip", "169.254.255.1,169.254.255.2, 169.254.255.1"),
        ("bgp-pass", "cGFzc3dvcmQ="),
        ("peer-multi-hop", "true"),
    ];

    fn read(annotations: &[(&str, &str)]) -> Result<NodePeers, String> {
        let named = |(name, text): &(&str, &str)| (format!("cloud.example/{name}"), (*text).into());
        super::read("cloud.example", &annotations.iter().map(named).collect())
    }

    fn password(peer: &PeerSpec) -> Option<&str> {
        peer.options.password.as_ref().map(Password::clear_text)
    }

    #[test]
    fn single_annotation_set_applies_to_all_peers() {
        let read = read(&ONE_SET).unwrap();
        assert_eq!((read.local_as.0, read.source), (65000, "192.0.2.9".parse().unwrap()));
        assert_eq!(read.peers.len(), 2);
        for peer in &read.peers {
            let PeerOptions { peer_as, distance, .. } = peer.options;
            assert_eq!((peer_as, distance), (Some(AsNumber(65530)), MULTIHOP_DISTANCE));
            assert_eq!(password(peer), Some("password"));
        }
    }

    #[test]
    fn per_peer_annotation_sets_default_to_first() {
        let read = read(&[
            ("bgp-peers-0-node-asn", "65000"),
            ("bgp-peers-0-src-ip", "192.0.2.9"),
            ("bgp-peers-0-peer-asn", "65530"),
            ("bgp-peers-0-peer-ip", "169.254.255.1"),
            ("bgp-peers-0-bgp-pass", "b25l"),
            ("bgp-peers-1-peer-asn", "65531"),
            ("bgp-peers-1-peer-ip", "169.254.255.2"),
        ]);
        let peers = read.unwrap().peers;
        let found: Vec<_> =
            peers.iter().map(|peer| (peer.options.peer_as.unwrap().0, password(peer))).collect();
        assert_eq!(found, [(65530, Some("one")), (65531, Some("one"))]);
        assert_eq!(peers[0].options.distance, PeerDistance::Direct);
    }

    #[test]
    fn annotations_of_cherry_servers_are_read() {
        let set = |number: u8, peer_as: &'static str| {
            let peer = format!("198.51.100.{}", number + 1);
            let values = [
                ("node-asn", "65020"),
                ("peer-asn", peer_as),
                ("peer-ip", &peer),
                ("src-ip", "192.0.2.9"),
                ("peer-multi-hop", "true"),
            ];
            values.map(|(name, text)| {
                (format!("cherryservers.com/bgp-peers-{number}-{name}"), text.to_owned())
            })
        };
        let annotations = [set(0, "16125"), set(1, "59642")].concat().into_iter().collect();
        let read = super::read("cherryservers.com", &annotations).unwrap();
        let found: Vec<_> = read
            .peers
            .iter()
            .map(|peer| {
                (peer.name.to_string(), peer.options.peer_as.unwrap().0, peer.options.distance)
            })
            .collect();
        let expected = [("198.51.100.1", 16125), ("198.51.100.2", 59642)]
            .map(|(name, peer_as)| (name.to_owned(), peer_as, MULTIHOP_DISTANCE));
        assert_eq!((read.local_as.0, found), (65020, expected.into()));
    }

    #[test]
    fn errors_name_the_annotation_but_never_the_password() {
        for (name, _) in &ONE_SET[..4] {
            let without: Vec<_> = ONE_SET.into_iter().filter(|(other, _)| other != name).collect();
            assert_eq!(read(&without), Err(format!("cloud.example/{name} is missing")));
        }
        let mut wrong = ONE_SET;
        wrong[4].1 = "s3cret!";
        assert_eq!(read(&wrong), Err("cloud.example/bgp-pass: not valid Base64".to_owned()));
        let mut without = ONE_SET;
        without[4].1 = "";
        assert_eq!(password(&read(&without).unwrap().peers[0]), None);
    }
}
