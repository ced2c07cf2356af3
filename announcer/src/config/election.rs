//! Options of hellos, the heartbeats between nodes.

use crate::config::Environment;
use crate::config::options::{
    HELLO_INTERVAL, HELLO_PORT, INSTANCE_NAME, LEASE_DURATION, LEASE_RENEW_DEADLINE,
    LEASE_RETRY_PERIOD, NAMESPACE, PRESERVE_VIP,
};
use announcer_core::model::config::HelloConfig;
use announcer_core::model::hello::Sender;
use std::path::{Component, Path, PathBuf};
use std::time::Duration;
use types::hash::hash64;
use types::kubernetes::{NodeName, ObjectKey, is_dns_label, is_dns_subdomain};
use types::leader_election::{LeaseSettings, validate_lease_timing};
use types::settings::{ParsedSettings, TypedSetting, parse_as, parse_go_duration};

/// Minimum and maximum interval: threads are not scheduled reliably below 5 ms, and above 2 s a Lease is as fast.
const HELLO_INTERVAL_RANGE: [Duration; 2] = [Duration::from_millis(5), Duration::from_secs(2)];
/// Maximum length of an instance name in kube-vip.
const MAX_INSTANCE_LEN: usize = 243;
/// Maximum length of an instance name in a hello.
const MAX_HELLO_INSTANCE_LEN: usize = 63;

/// Returns sender name, interval and port of hellos; `default_instance` is used if no instance name is configured.
pub(super) fn hello_config(
    options: &mut ParsedSettings,
    node: NodeName,
    default_instance: &str,
) -> HelloConfig {
    let hello_interval = options.get(&HELLO_INTERVAL);
    let port = options.get(&HELLO_PORT);
    if options.get(&PRESERVE_VIP) && hello_interval.is_none() {
        let message = "vip_preserve_on_leadership_loss has no effect: without hellos (vip_hello_interval=0) a node that \
                        loses the Lease releases its VIPs";
        options.warnings.push(message.to_owned());
    }
    let instance_name =
        options.configured(&INSTANCE_NAME).unwrap_or_else(|| default_instance.to_owned());
    HelloConfig { sender: Sender { node, instance: instance_name }, interval: hello_interval, port }
}

/// Parses the path of a secret file, whose directory a manifest can mount.
pub(super) fn parse_secret_path(text: &str) -> Result<PathBuf, String> {
    let message = || {
        // The value is not shown: it may be the secret itself.
        "the value is not an absolute path to a file below a directory, without \"..\" and colons; put the secret into a file"
            .to_owned()
    };
    mountable_parent_dir(text).map(|_| PathBuf::from(text)).ok_or_else(message)
}

/// Says that the secret file at `path` cannot be read. What may be the secret itself, such as a key in Base64, is not shown.
pub(super) fn unreadable_secret(path: &Path, error: &std::io::Error) -> String {
    let text = path.to_string_lossy();
    let is_base64 =
        text.len() >= 16 && text.chars().all(|letter| letter.is_ascii_alphanumeric() || "+/=".contains(letter));
    let is_real = path.ancestors().any(|ancestor| ancestor.parent().is_some() && ancestor.exists());
    if is_real || path.is_absolute() && !is_base64 {
        format!("cannot read {}: {error}", path.display())
    } else {
        format!("cannot read the file that it names: {error}")
    }
}

/// Returns the directory of the file at `path` if a pod can mount it: the API server accepts absolute paths without
/// `..` and colons, and nothing can be mounted at the root.
pub(crate) fn mountable_parent_dir(path: &str) -> Option<&Path> {
    let is_normal = |part| matches!(part, Component::RootDir | Component::Normal(_));
    let is_absolute = path.starts_with('/') && Path::new(path).components().all(is_normal);
    let directory = Path::new(path).parent().filter(|_| is_absolute && !path.contains(':'))?;
    directory.parent().map(|_| directory)
}

/// Parses a Go duration or a number of milliseconds; zero turns hellos off.
pub(super) fn parse_hello_interval(text: &str) -> Result<Option<Duration>, String> {
    let millis = text.parse::<u32>().map(|millis| Duration::from_millis(u64::from(millis)));
    let duration =
        millis.or_else(|_| parse_go_duration(text).map_err(|error| error.to_string()))?;
    let [min, max] = HELLO_INTERVAL_RANGE;
    if duration.is_zero() {
        return Ok(None);
    }
    if duration < min || duration > max {
        return Err(format!("{text:?} is not between {min:?} and {max:?}, or 0 for off"));
    }
    Ok(Some(duration))
}

/// Parses an instance name by kube-vip's rule, which counts bytes. A name that is too long for a hello is cut and gets
/// a hash as suffix.
pub(super) fn parse_instance(text: &str) -> Result<String, String> {
    let is_allowed = |octet: u8| octet.is_ascii_alphanumeric() || b".-_".contains(&octet);
    if text.len() > MAX_INSTANCE_LEN || !text.bytes().all(is_allowed) {
        return Err(format!(
            "{text:?} is not an instance name: use up to {MAX_INSTANCE_LEN} letters, digits, dots, hyphens and underscores"
        ));
    }
    if text.len() <= MAX_HELLO_INSTANCE_LEN {
        return Ok(text.to_owned());
    }
    let hash = format!("-{:016x}", hash64(text.as_bytes()));
    let prefix: String = text.chars().take(MAX_HELLO_INSTANCE_LEN - hash.len()).collect();
    Ok(prefix + &hash)
}

// Options of Leases: namespace, name and timing.

/// Namespace of Leases that are configured without one.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum LeaseNamespace {
    /// The namespace of the pod, which overrides `cp_namespace`.
    Pod(String),
    /// Outside a pod: `cp_namespace`, or kube-system.
    Configured(String),
}

impl LeaseNamespace {
    pub(super) fn from_options(options: &mut ParsedSettings, env: &Environment) -> Self {
        let configured = options.configured(&NAMESPACE);
        match &env.pod_namespace {
            Some(own) => Self::Pod(own.clone()),
            None => Self::Configured(configured.unwrap_or_else(|| "kube-system".to_owned())),
        }
    }

    /// Returns the name of the namespace.
    #[must_use]
    pub fn name(&self) -> &str {
        match self {
            Self::Pod(name) | Self::Configured(name) => name,
        }
    }
}

/// Lease as configured, `name` or `namespace/name`.
#[derive(Debug)]
pub(crate) struct LeaseName {
    namespace: Option<String>,
    name: String,
}

impl LeaseName {
    /// Returns the Lease; without a namespace of its own it is in `namespace`.
    pub(super) fn in_namespace(self, namespace: &LeaseNamespace) -> ObjectKey {
        ObjectKey::new(self.namespace.as_deref().unwrap_or(namespace.name()), self.name)
    }
}

pub(super) fn parse_lease_name(text: &str) -> Result<LeaseName, String> {
    let (namespace, name) = match text.split_once('/') {
        Some((namespace, name)) => (Some(namespace), name),
        None => (None, text),
    };
    if !namespace.is_none_or(is_dns_label) || !is_dns_subdomain(name) {
        return Err(format!("{text:?} is not a Lease, written as name or namespace/name"));
    }
    Ok(LeaseName { namespace: namespace.map(str::to_owned), name: name.to_owned() })
}

pub(super) fn parse_seconds(text: &str) -> Result<Duration, String> {
    let seconds = parse_as::<u32>(text, "a number of whole seconds, such as 15");
    seconds.map(|seconds| Duration::from_secs(seconds.into()))
}

/// Lease duration, renew deadline and retry period of kube-vip. A configuration that sets only some of the three may
/// depend on them.
const KUBE_VIP_TIMINGS: [Duration; 3] =
    [Duration::from_secs(15), Duration::from_secs(10), Duration::from_secs(2)];

/// Returns lease duration, renew deadline and retry period. What is not configured gets the default, or that of
/// kube-vip if only that is consistent with the configured values.
pub(crate) fn lease_timings(options: &mut ParsedSettings) -> [Duration; 3] {
    let settings = [LEASE_DURATION, LEASE_RENEW_DEADLINE, LEASE_RETRY_PERIOD];
    let own_defaults = settings.each_ref().map(TypedSetting::default_value);
    let [duration, renew_deadline, retry_period] =
        settings.each_ref().map(|setting| options.configured(setting));
    let with_defaults = |[a, b, c]: [Duration; 3]| {
        [duration.unwrap_or(a), renew_deadline.unwrap_or(b), retry_period.unwrap_or(c)]
    };
    let is_consistent = |[a, b, c]: &[Duration; 3]| validate_lease_timing(*a, *b, *c).is_empty();
    [own_defaults, KUBE_VIP_TIMINGS]
        .map(with_defaults)
        .into_iter()
        .find(is_consistent)
        .unwrap_or_else(|| with_defaults(own_defaults))
}

/// Returns the settings of the leader election for the holder `identity`.
pub(super) fn lease_settings(options: &mut ParsedSettings, identity: String) -> LeaseSettings {
    let [duration, renew_deadline, retry_period] = lease_timings(options);
    options.errors.extend(validate_lease_timing(duration, renew_deadline, retry_period));
    LeaseSettings { identity, duration, renew_deadline, retry_period }
}

#[cfg(test)]
mod tests;
