//! Recognises the container of either program in a pod or a workload, and reads its settings.

use serde_json::Value;
use std::collections::BTreeMap;
use types::placement::settings::{ClassRule, Modes, ServiceSettings};
use types::pools::elements;
use types::settings::parse_go_bool;

const DEFAULT_HTTP_PORT: u16 = 2112;

/// The commands by which kube-vip announces addresses in a cluster.
pub const ANNOUNCER_COMMANDS: [&str; 2] = ["manager", "service"];

/// The container of kube-vip or of its cloud provider.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ProgramContainer {
    /// Whether it runs kube-vip, rather than the cloud provider.
    pub is_announcer: bool,
    spec: Value,
}

impl ProgramContainer {
    /// Returns the first of `containers` that runs one of the programs.
    pub fn find(containers: impl IntoIterator<Item = Value>) -> Option<Self> {
        containers.into_iter().find_map(|spec| {
            let is_announcer = is_named(&spec, "kube-vip")
                && words(&spec).any(|word| ANNOUNCER_COMMANDS.contains(&word));
            let is_ours = is_announcer || is_named(&spec, "kube-vip-cloud-provider");
            is_ours.then_some(Self { is_announcer, spec })
        })
    }

    /// Returns the container of a DaemonSet, StatefulSet or Deployment.
    pub(super) fn of_workload(object: &Value) -> Option<Self> {
        Self::find(items(object.pointer("/spec/template/spec")?, "containers").cloned())
    }

    /// Returns a field such as `name` or `image`; empty if it is missing.
    #[must_use]
    pub fn field(&self, name: &str) -> &str {
        text(&self.spec, name)
    }

    /// Returns `command`, followed by `args`.
    pub fn command_line(&self) -> impl DoubleEndedIterator<Item = &str> {
        words(&self.spec)
    }

    /// Returns whether a volume is mounted at `folder` or below it.
    #[must_use]
    pub fn mounts(&self, folder: &str) -> bool {
        items(&self.spec, "volumeMounts").any(|mount| text(mount, "mountPath").starts_with(folder))
    }

    /// Returns the value of the environment variable `name`, which is empty if it is not set.
    /// `None`: it may come from another object or from a file.
    #[must_use]
    pub fn variable(&self, name: &str) -> Option<&str> {
        if let Some(entry) = self.entry_of(name) {
            return entry.get("valueFrom").is_none().then(|| text(entry, "value"));
        }
        let has_other_source = self.spec.get("envFrom").is_some()
            || self.entry_of("config_file").is_some()
            || words(&self.spec).any(|word| word.starts_with("--config"));
        if has_other_source { None } else { Some("") }
    }

    /// Returns the text of a setting, as [`Self::variable`] does. The flag takes precedence.
    #[must_use]
    pub fn setting(&self, flag: &str, variable: &str) -> Option<&str> {
        self.flag(flag).or_else(|| self.variable(variable))
    }

    /// Returns whether the flag or the variable of a setting is there, even with an empty value.
    #[must_use]
    pub fn has_setting(&self, flag: &str, variable: &str) -> bool {
        self.flag(flag).is_some() || self.entry_of(variable).is_some()
    }

    /// Returns whether a setting that is off by default is on; `None` if that is unknown.
    #[must_use]
    pub fn switch(&self, flag: &str, variable: &str) -> Option<bool> {
        let flag = format!("--{flag}");
        for word in words(&self.spec).rev() {
            let (name, value) = word.split_once('=').unwrap_or((word, "true"));
            if name == flag {
                return parse_go_bool(value).ok();
            }
        }
        match self.variable(variable)? {
            "" => Some(false),
            value => parse_go_bool(value).ok(),
        }
    }

    /// Returns the port on which kube-vip answers the API server, in a pod with these `annotations`.
    #[must_use]
    pub fn http_port(&self, annotations: &BTreeMap<String, String>) -> Option<u16> {
        let (flag, variable) = ("prometheusHTTPServer", "prometheus_server");
        match self.setting(flag, variable) {
            // It is set in a file or in another object.
            None => {
                let annotated = annotations.get("prometheus.io/port");
                Some(annotated.and_then(|port| port.parse().ok()).unwrap_or(DEFAULT_HTTP_PORT))
            }
            // An empty flag turns the server off, an empty variable is no setting.
            Some("") => (!self.has_setting(flag, "")).then_some(DEFAULT_HTTP_PORT),
            Some(address) => {
                let (host, port) = address.rsplit_once(':')?;
                let is_loopback = matches!(host, "localhost" | "[::1]") || host.starts_with("127.");
                port.parse().ok().filter(|_| !is_loopback)
            }
        }
    }

    /// Reads the settings for Services; `None` if it announces none. This is only for a process that
    /// cannot be asked for its [`types::node_summary`], such as the original kube-vip, or a pod that does not answer.
    #[must_use]
    pub fn guess_service_settings(&self) -> Option<ServiceSettings> {
        let is_service_command = words(&self.spec).any(|word| word == "service");
        if !self.is_announcer
            || (!is_service_command && self.switch("services", "svc_enable") == Some(false))
        {
            return None;
        }
        let given = |flag, variable| self.setting(flag, variable).filter(|text| !text.is_empty());
        let switch = |flag, variable, default| {
            let is_given = self.flag(flag).is_some() || given(flag, variable).is_some();
            self.switch(flag, variable).filter(|_| is_given).unwrap_or(default)
        };
        let mut class = ClassRule::default();
        let class_name = self.setting("lbClassName", "lb_class_name");
        // Here an empty value means "none".
        if let Some(name) = class_name
            && self.has_setting("lbClassName", "lb_class_name")
        {
            name.clone_into(&mut class.name);
        }
        class.accept_unset = !switch("lbClassOnly", "lb_class_only", false)
            && (switch("lbClassNameLegacyHandling", "lb_class_legacy_handling", true)
                || class.name.is_empty());
        let bgp = switch("bgp", "bgp_enable", false);
        let routing_table = switch("table", "vip_routingtable", false);
        let layer2 = switch("arp", "vip_arp", !bgp && !routing_table);
        let followed = given("lbClassesFromStatus", "lb_classes_from_status").unwrap_or_default();
        let namespace = self.variable("svc_namespace");
        let pools_namespace = given("poolsNamespace", "KUBEVIP_NAMESPACE").unwrap_or("kube-system");
        let pools_name = given("poolsConfigMap", "KUBEVIP_CONFIG_MAP").unwrap_or("kubevip");
        let others = ["bgp_enable", "KUBEVIP_NAMESPACE", "KUBEVIP_CONFIG_MAP"]
            .map(|name| self.variable(name));
        Some(ServiceSettings {
            is_guess: class_name.is_none() || namespace.is_none() || others.contains(&None),
            class,
            followed_classes: elements(followed).map(str::to_owned).collect(),
            namespace: namespace.unwrap_or_default().to_owned(),
            leaves_status: switch("disableServiceUpdates", "disable_service_updates", false),
            modes: Modes { layer2, bgp, routing_table, cloud: false },
            tenant_isolation: switch("tenantIsolation", "tenant_isolation", false),
            config_map: format!("{pools_namespace}/{pools_name}"),
        })
    }

    /// Returns the last value of `--NAME=VALUE` or `--NAME VALUE`.
    fn flag(&self, name: &str) -> Option<&str> {
        let mut next_word = "";
        for word in words(&self.spec).rev() {
            let (flag, value) = word.split_once('=').unwrap_or((word, next_word));
            if flag.strip_prefix("--") == Some(name) {
                return Some(value);
            }
            next_word = word;
        }
        None
    }

    fn entry_of(&self, variable: &str) -> Option<&Value> {
        items(&self.spec, "env").rfind(|entry| text(entry, "name") == variable)
    }
}

fn is_named(container: &Value, program: &str) -> bool {
    text(container, "image").contains(program) || text(container, "name").contains(program)
}

fn words(container: &Value) -> impl DoubleEndedIterator<Item = &str> {
    items(container, "command").chain(items(container, "args")).filter_map(Value::as_str)
}

fn items<'a>(object: &'a Value, field: &str) -> std::slice::Iter<'a, Value> {
    object.get(field).and_then(Value::as_array).map_or(&[][..], Vec::as_slice).iter()
}

fn text<'a>(object: &'a Value, field: &str) -> &'a str {
    object.get(field).and_then(Value::as_str).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn flag_in_either_form_takes_precedence_over_the_variable() {
        let port = |args: &[&str]| {
            let env = [json!({"name": "port", "value": "1"})];
            let spec = json!({"image": "kube-vip:v1", "args": args, "env": env});
            ProgramContainer::find([spec]).unwrap().setting("port", "port").map(str::to_owned)
        };
        assert_eq!(port(&["manager"]).unwrap(), "1");
        assert_eq!(port(&["manager", "--port=2"]).unwrap(), "2");
        assert_eq!(port(&["manager", "--port=2", "--port", "3", "--arp"]).unwrap(), "3");
    }
}
