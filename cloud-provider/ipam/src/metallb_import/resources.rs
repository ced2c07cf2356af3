//! Picks the objects that MetalLB reads, and turns its two older formats into today's resources.

use super::Input;
use super::fields::{Fields, text_at};
use super::messages::Messages;
use super::speakers::speaker_container;
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};
use types::labels::Labels;
use types::text::short_list;

/// Longest name that fits into the key of a ConfigMap after `pool-` or `peer-`.
const MAX_NAME_LEN: usize = 248;

/// A resource of MetalLB, or an entry of its legacy ConfigMap.
pub(super) struct Resource {
    /// Kind and name, for messages.
    pub(super) subject: String,
    pub(super) labels: Labels,
    spec: Value,
}

impl Resource {
    fn new(subject: String, spec: Value) -> Self {
        Self { subject, labels: Labels::default(), spec }
    }

    pub(super) fn fields<'a>(&self, messages: &'a mut Messages) -> Fields<'a> {
        Fields::new(&self.subject, &self.spec, messages)
    }

    /// Returns the value of `field` as it is written in today's resource; null if there is none.
    pub(super) fn get(&self, field: &str) -> &Value {
        self.spec.get(field).unwrap_or(&Value::Null)
    }

    /// Removes a field that today's resource does not have.
    fn remove(&mut self, field: &str) -> Option<Value> {
        self.spec.as_object_mut()?.remove(field)
    }
}

/// Resources of one kind.
type ByName = BTreeMap<String, Resource>;

/// The configuration of MetalLB.
#[derive(Default)]
pub(super) struct Resources {
    pub(super) pools: ByName,
    pub(super) peers: ByName,
    pub(super) bfd_profiles: ByName,
    pub(super) layer2_advertisements: ByName,
    pub(super) bgp_advertisements: ByName,
    /// Values of communities by name.
    pub(super) communities: BTreeMap<String, String>,
    /// Labels of Namespaces by name.
    pub(super) namespaces: BTreeMap<String, Labels>,
    /// The DaemonSets of the speakers.
    pub(super) speakers: Vec<Value>,
    pub(super) nodes: Vec<Value>,
}

impl Resources {
    pub(super) fn collect(input: &Input<'_>, messages: &mut Messages) -> Self {
        let mut resources = Self::default();
        let has_pool_resource = input.objects.iter().any(is_pool);
        let Some(own_namespace) = metallb_namespace(input, has_pool_resource, messages) else {
            return resources;
        };
        for object in input.objects {
            let kind = text_at(object, "/kind");
            let name = text_at(object, "/metadata/name");
            let namespace = text_at(object, "/metadata/namespace");
            let is_elsewhere =
                !namespace.is_empty() && !own_namespace.is_empty() && namespace != own_namespace;
            if !is_resource(object) && !is_legacy_config_map(object) {
                resources.add_other_object(object, is_elsewhere, messages);
            } else if is_elsewhere {
                messages.warn(format!(
                    "{kind} {namespace}/{name} is ignored, because MetalLB reads only its own namespace, {own_namespace}"
                ));
            } else if is_resource(object) {
                resources.add_resource(object, messages);
            } else if has_pool_resource {
                messages.warn(format!(
                    "ConfigMap {name} is ignored, because MetalLB's resources have replaced it"
                ));
            } else {
                resources.add_legacy_config_map(object, input, messages);
            }
        }
        if resources.pools.is_empty() && !messages.has_error() {
            messages.error(
                "found no address pool of MetalLB; the input needs an IPAddressPool, an AddressPool or a ConfigMap with address-pools",
            );
        }
        resources
    }

    /// Adds an object that is no resource of `metallb.io`. `is_elsewhere`: it is outside MetalLB's namespace.
    fn add_other_object(&mut self, object: &Value, is_elsewhere: bool, messages: &mut Messages) {
        let name = text_at(object, "/metadata/name");
        match text_at(object, "/kind") {
            "Namespace" => {
                self.namespaces.insert(name.to_owned(), labels_of(object));
            }
            "Node" => self.nodes.push(object.clone()),
            // frr-k8s may have a namespace of its own.
            "FRRConfiguration" if !is_written_by_speaker(object) => messages.warn(format!(
                "FRRConfiguration {name} is not carried over, because kube-vip uses no routes that it receives and \
                 advertises only Services; a router has one session with a node, so frr-k8s cannot go on with the same router"
            )),
            _ if is_elsewhere => {}
            "ConfigMap" if name == "bgpextras" && !text_at(object, "/data/extras").is_empty() => {
                messages.warn("ConfigMap bgpextras is not carried over, because kube-vip does not run FRR");
            }
            _ if speaker_container(object).is_some() => self.speakers.push(object.clone()),
            _ => {}
        }
    }

    fn add_resource(&mut self, object: &Value, messages: &mut Messages) {
        let kind = text_at(object, "/kind");
        let name = text_at(object, "/metadata/name");
        let resource = Resource {
            subject: format!("{kind} {name}"),
            labels: labels_of(object),
            spec: object.get("spec").cloned().unwrap_or_default(),
        };
        match kind {
            "IPAddressPool" => insert(&mut self.pools, name, resource, messages),
            "AddressPool" => self.add_pool_with_protocol(name, resource, messages),
            "BGPPeer" => insert(&mut self.peers, name, resource, messages),
            "BFDProfile" => insert(&mut self.bfd_profiles, name, resource, messages),
            "L2Advertisement" => insert(&mut self.layer2_advertisements, name, resource, messages),
            "BGPAdvertisement" => insert(&mut self.bgp_advertisements, name, resource, messages),
            "Community" => self.add_communities(resource.fields(messages)),
            // MetalLB only writes these.
            "ServiceL2Status" | "ServiceBGPStatus" | "ConfigurationState" => {}
            _ => messages.warn(format!(
                "{kind} {name} is not carried over, because kube-vip has nothing of that kind"
            )),
        }
    }

    fn add_communities(&mut self, mut fields: Fields<'_>) {
        for value in fields.list("communities") {
            let mut entry = fields.nested("communities", &value);
            let name = entry.word("name").unwrap_or_default();
            if let Some(community) = entry.word("value") {
                self.communities.insert(name, community);
            }
            entry.finish();
        }
        fields.finish();
    }

    fn add_legacy_config_map(
        &mut self,
        object: &Value,
        input: &Input<'_>,
        messages: &mut Messages,
    ) {
        let subject = format!("ConfigMap {}", text_at(object, "/metadata/name"));
        let config = match (input.parse_yaml)(text_at(object, "/data/config")) {
            Ok(documents) => documents.into_iter().next().unwrap_or_default(),
            Err(fault) => {
                messages.error(format!("{subject}: cannot read the key config: {fault}"));
                return;
            }
        };
        let mut fields = Fields::new(&subject, &config, messages);
        let peers = fields.list("peers");
        let profiles = fields.list("bfd-profiles");
        let pools = fields.list("address-pools");
        self.communities.extend(fields.pairs("bgp-communities"));
        fields.finish();

        // These peers have no names.
        for (index, spec) in peers.into_iter().enumerate() {
            let name = (index + 1).to_string();
            let peer = Resource::new(format!("peer {name}"), spec);
            insert(&mut self.peers, &name, peer, messages);
        }
        for spec in profiles {
            let (name, profile) = legacy_entry("BFD profile", spec);
            self.bfd_profiles.insert(name, profile);
        }
        for spec in pools {
            let (name, pool) = legacy_entry("address pool", spec);
            self.add_pool_with_protocol(&name, pool, messages);
        }
    }

    /// Adds a pool of the older formats, which contains its advertisements.
    fn add_pool_with_protocol(&mut self, name: &str, mut pool: Resource, messages: &mut Messages) {
        let protocol = pool.remove("protocol").unwrap_or_default();
        let mut specs = Vec::new();
        let advertisements = match protocol.as_str() {
            Some("layer2") => &mut self.layer2_advertisements,
            Some("bgp") => {
                specs = pool.fields(messages).list("bgpAdvertisements");
                pool.remove("bgpAdvertisements");
                pool.remove("bgp-advertisements");
                &mut self.bgp_advertisements
            }
            _ => {
                messages.error(format!("{}: protocol is neither layer2 nor bgp", pool.subject));
                return;
            }
        };
        if specs.is_empty() {
            specs.push(Value::Null);
        }
        for (index, spec) in specs.iter().enumerate() {
            let mut fields = spec.as_object().cloned().unwrap_or_default();
            fields.insert("ipAddressPools".to_owned(), json!([name]));
            let subject = format!("advertisement {} of {}", index + 1, pool.subject);
            advertisements.insert(subject.clone(), Resource::new(subject, Value::Object(fields)));
        }
        insert(&mut self.pools, name, pool, messages);
    }
}

/// Returns the namespace that MetalLB reads; empty if the pools name none. `None` if they name several.
fn metallb_namespace<'a>(
    input: &Input<'a>,
    has_pool_resource: bool,
    messages: &mut Messages,
) -> Option<&'a str> {
    if input.namespace.is_some() {
        return input.namespace;
    }
    let mut namespaces = BTreeSet::new();
    for object in input.objects {
        if is_pool(object) || (!has_pool_resource && is_legacy_config_map(object)) {
            namespaces.insert(text_at(object, "/metadata/namespace"));
        }
    }
    namespaces.remove("");
    if namespaces.len() > 1 {
        messages.error(format!(
            "there are pools in the namespaces {}, but MetalLB reads only its own; name it with --metallb-namespace",
            short_list(&namespaces)
        ));
        return None;
    }
    Some(namespaces.pop_first().unwrap_or_default())
}

/// The group decides, because Calico also has a kind BGPPeer.
fn is_resource(object: &Value) -> bool {
    text_at(object, "/apiVersion").starts_with("metallb.io/")
}

/// The speaker of each node turns the BGP resources into such an object, so it says nothing new.
fn is_written_by_speaker(configuration: &Value) -> bool {
    let node = text_at(configuration, "/spec/nodeSelector/matchLabels/kubernetes.io~1hostname");
    text_at(configuration, "/metadata/name").strip_prefix("metallb-") == Some(node)
}

fn is_pool(object: &Value) -> bool {
    is_resource(object) && matches!(text_at(object, "/kind"), "IPAddressPool" | "AddressPool")
}

/// The content decides, because charts give it different names.
fn is_legacy_config_map(object: &Value) -> bool {
    text_at(object, "/kind") == "ConfigMap"
        && text_at(object, "/data/config").contains("address-pools")
}

pub(super) fn labels_of(object: &Value) -> Labels {
    let mut labels = Vec::new();
    if let Some(Value::Object(written)) = object.pointer("/metadata/labels") {
        for (name, value) in written {
            labels.push((name.as_str(), value.as_str().unwrap_or_default()));
        }
    }
    // The API server adds this label, so a manifest lacks it.
    if text_at(object, "/kind") == "Namespace" {
        labels.push(("kubernetes.io/metadata.name", text_at(object, "/metadata/name")));
    }
    if text_at(object, "/kind") == "Node" {
        return Labels::of_node(labels);
    }
    Labels::new(labels)
}

fn legacy_entry(kind: &str, spec: Value) -> (String, Resource) {
    let name = text_at(&spec, "/name").to_owned();
    let mut resource = Resource::new(format!("{kind} {name}"), spec);
    resource.remove("name");
    (name, resource)
}

fn insert(by_name: &mut ByName, name: &str, resource: Resource, messages: &mut Messages) {
    let subject = &resource.subject;
    let fits_key = (1..=MAX_NAME_LEN).contains(&name.len())
        && name.chars().all(|letter| letter.is_ascii_alphanumeric() || "-_.".contains(letter));
    if !fits_key {
        messages.error(format!(
            "{subject}: the name is unusable; write 1 to {MAX_NAME_LEN} letters, digits, '-', '_' and '.'"
        ));
    } else if by_name.contains_key(name) {
        messages.warn(format!("{subject} is defined more than once; the last one is used"));
    }
    by_name.insert(name.to_owned(), resource);
}
