//! Recognises the container of either program in a pod or a workload, and reads its settings.

use serde_json::Value;
use types::settings::parse_go_bool;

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
            let is_announcer =
                is_named(&spec, "kube-vip") && words(&spec).any(|word| word == "manager");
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
