//! What the DaemonSets of MetalLB's speakers say about its behaviour: where it runs, and which BGP implementation it uses.
//! Our DaemonSet runs on all nodes, so the nodes of the speakers become those of each pool and peer.

use super::fields::{Fields, items_at, text_at};
use super::messages::Messages;
use super::resources::{Resources, labels_of};
use super::selectors::Selectors;
use serde_json::{Value, json};
use types::text::short_list;

const POD_SPEC: &str = "/spec/template/spec";
const NODE_TERMS: &str =
    "/affinity/nodeAffinity/requiredDuringSchedulingIgnoredDuringExecution/nodeSelectorTerms";
/// kube-vip runs only on Linux, too.
const OS_LABELS: [&str; 2] = ["kubernetes.io/os", "beta.kubernetes.io/os"];
/// Most alternatives for the nodes of the speakers. Each multiplies the selectors of every pool and peer.
const MAX_SELECTORS: usize = 16;

/// The speakers of all DaemonSets. Without any, nothing is restricted.
#[derive(Default)]
pub(super) struct Speakers {
    /// They run on nodes that match one of these; empty: on all.
    nodes: Vec<String>,
    /// Whether all of them leave BGP to FRR, as a sidecar or as frr-k8s.
    pub(super) use_frr: bool,
}

impl Speakers {
    /// Reads them, and reports what cannot be carried over. `class` is the one that the provider serves.
    pub(super) fn read(
        resources: &Resources,
        class: Option<&str>,
        messages: &mut Messages,
    ) -> Self {
        let mut selectors = Selectors::default();
        let mut use_frr = !resources.speakers.is_empty();
        for daemon_set in &resources.speakers {
            let subject = format!("DaemonSet {}", text_at(daemon_set, "/metadata/name"));
            let mut fields = Fields::new(&subject, &Value::Null, messages);
            add_node_selectors(&mut selectors, pod_spec(daemon_set), &mut fields);
            let Some(container) = speaker_container(daemon_set) else { continue };
            use_frr &= uses_frr(container);
            report_flags(container, class, &mut fields);
        }
        let mut nodes = selectors.texts();
        if nodes.len() > MAX_SELECTORS {
            messages.warn(format!(
                "the node affinity of the speakers is not carried over, because it has more than {MAX_SELECTORS} terms; \
                 give it to the DaemonSet of kube-vip"
            ));
            nodes.clear();
        }
        report_tainted_nodes(resources, &selectors, messages);
        Self { nodes, use_frr }
    }

    /// Returns the selectors for those of `nodes` that have a speaker. An empty list means all nodes.
    pub(super) fn restrict(&self, nodes: Vec<String>) -> Vec<String> {
        if self.nodes.is_empty() {
            return nodes;
        }
        if nodes.is_empty() {
            return self.nodes.clone();
        }
        let mut both = Vec::new();
        for selector in nodes {
            if self.nodes.contains(&selector) {
                both.push(selector);
            } else {
                both.extend(self.nodes.iter().map(|own| format!("{selector},{own}")));
            }
        }
        both
    }
}

/// Returns the speaker, if `object` is its DaemonSet. The content decides, because charts give it different names.
pub(super) fn speaker_container(object: &Value) -> Option<&Value> {
    if text_at(object, "/kind") != "DaemonSet" {
        return None;
    }
    items_at(pod_spec(object), "/containers").iter().find(|container| {
        let is_speaker =
            ["/name", "/image"].iter().any(|field| text_at(container, field).contains("speaker"));
        is_speaker && container.to_string().to_lowercase().contains("metallb")
    })
}

fn pod_spec(daemon_set: &Value) -> &Value {
    daemon_set.pointer(POD_SPEC).unwrap_or(&Value::Null)
}

/// A node has to match `nodeSelector`, and one term of the required affinity.
fn add_node_selectors(selectors: &mut Selectors, pod: &Value, fields: &mut Fields<'_>) {
    let mut labels =
        pod.get("nodeSelector").and_then(Value::as_object).cloned().unwrap_or_default();
    labels.retain(|name, _| !OS_LABELS.contains(&name.as_str()));
    let terms = items_at(pod, NODE_TERMS);
    if terms.is_empty() {
        selectors.add(fields.nested("nodeSelector", &json!({"matchLabels": labels})));
    }
    // One more than the limit shows that it is exceeded.
    for term in terms.iter().take(MAX_SELECTORS + 1) {
        if !items_at(term, "/matchFields").is_empty() {
            fields.warn(
                "matchFields of the node affinity is not carried over, so kube-vip announces from other nodes, too; \
                 give its DaemonSet the same affinity",
            );
        }
        let mut expressions = items_at(term, "/matchExpressions").to_vec();
        expressions.retain(|expression| !OS_LABELS.contains(&text_at(expression, "/key")));
        let selector = json!({"matchLabels": labels, "matchExpressions": expressions});
        selectors.add(fields.nested("affinity", &selector));
    }
}

/// Without the variable, the speaker uses its native implementation.
fn uses_frr(container: &Value) -> bool {
    items_at(container, "/env").iter().any(|variable| {
        text_at(variable, "/name") == "METALLB_BGP_TYPE"
            && text_at(variable, "/value").starts_with("frr")
    })
}

fn report_flags(container: &Value, class: Option<&str>, fields: &mut Fields<'_>) {
    let mut words = items_at(container, "/args").iter().filter_map(Value::as_str);
    while let Some(word) = words.next() {
        let flag = word.trim_start_matches('-');
        let (name, value) = match flag.split_once('=') {
            Some((name, value)) => (name, Some(value)),
            None => (flag, None),
        };
        if name == "ignore-exclude-lb" && value != Some("false") {
            fields.warn(
                "--ignore-exclude-lb is not carried over, so a node with the label \
                 node.kubernetes.io/exclude-from-external-load-balancers announces only what no other node can; \
                 remove the label to use it like the others",
            );
        } else if name == "lb-class"
            && let Some(value) = value.or_else(|| words.next())
            && !value.is_empty()
            && class != Some(value)
        {
            fields.warn(&format!(
                "--lb-class {value} is not part of the ConfigMap; give both programs that class, \
                 as docs/guides/migrate-from-metallb.md shows"
            ));
        }
    }
}

/// Our DaemonSet tolerates every taint, and no selector can ask for one.
fn report_tainted_nodes(resources: &Resources, selectors: &Selectors, messages: &mut Messages) {
    let mut names = Vec::new();
    for node in &resources.nodes {
        let is_tolerated = |daemon_set: &Value| tolerates_node(pod_spec(daemon_set), node);
        if selectors.matches(&labels_of(node)) && !resources.speakers.iter().any(is_tolerated) {
            names.push(text_at(node, "/metadata/name"));
        }
    }
    if !names.is_empty() {
        messages.warn(format!(
            "taints keep the speakers off the nodes {}, but kube-vip tolerates all; give its DaemonSet the tolerations of the speakers",
            short_list(names)
        ));
    }
}

fn tolerates_node(pod: &Value, node: &Value) -> bool {
    items_at(node, "/spec/taints").iter().all(|taint| {
        // Kubernetes sets these for a while, and pods of a DaemonSet stay.
        let is_condition = text_at(taint, "/key").starts_with("node.kubernetes.io/");
        is_condition
            || text_at(taint, "/effect") == "PreferNoSchedule"
            || items_at(pod, "/tolerations").iter().any(|toleration| tolerates(toleration, taint))
    })
}

fn tolerates(toleration: &Value, taint: &Value) -> bool {
    let is_equal = |field: &str| text_at(toleration, field) == text_at(taint, field);
    let is_unset_or_equal = |field: &str| text_at(toleration, field).is_empty() || is_equal(field);
    let accepts_value = text_at(toleration, "/operator") == "Exists" || is_equal("/value");
    is_unset_or_equal("/key") && is_unset_or_equal("/effect") && accepts_value
}
