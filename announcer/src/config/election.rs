//! Builds the configuration of hellos and of Leases from their options.

use crate::config::Environment;
use crate::config::services::CONTROL_PLANE_NAMESPACES;
use announcer_core::election::options::{HELLO_INTERVAL, HELLO_PORT, INSTANCE_NAME};
use announcer_core::leases::options::{
    LEASE_DURATION, LEASE_NAME, LEASE_RENEW_DEADLINE, LEASE_RETRY_PERIOD, NAMESPACE, PRESERVE_VIP,
    SERVICES_LEASE_NAME,
};
use announcer_core::model::config::{ControlPlaneConfig, HelloConfig};
use announcer_core::model::hello::Sender;
use std::path::Path;
use std::time::Duration;
use types::kubernetes::{NodeName, ObjectKey};
use types::leader_election::{LeaseSettings, validate_lease_timing};
use types::settings::{ParsedSettings, TypedSetting};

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

/// Says that the secret file at `path` cannot be read. What may be the secret itself, such as a key in Base64, is not shown.
pub(super) fn unreadable_secret_message(path: &Path, error: &std::io::Error) -> String {
    let text = path.to_string_lossy();
    let is_base64 = text.len() >= 16
        && text.chars().all(|letter| letter.is_ascii_alphanumeric() || "+/=".contains(letter));
    let is_real = path.ancestors().any(|ancestor| ancestor.parent().is_some() && ancestor.exists());
    if is_real || path.is_absolute() && !is_base64 {
        format!("cannot read {}: {error}", path.display())
    } else {
        format!("cannot read the file that it names: {error}")
    }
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

/// The Leases of a process.
pub(super) struct LeaseNames {
    pub(super) services: ObjectKey,
    /// That for Services, or that of the control plane where Services are off.
    pub(super) election: ObjectKey,
    /// Set if the settings give both the same name.
    pub(super) shared_legacy: Option<ObjectKey>,
    /// That of the control plane, if it is set although another process announces that.
    pub(super) named_control_plane: Option<ObjectKey>,
}

impl LeaseNames {
    pub(super) fn new(
        options: &mut ParsedSettings,
        namespace: &LeaseNamespace,
        has_services: bool,
        control_plane: Option<&ControlPlaneConfig>,
    ) -> Self {
        let mut services = options.get(&SERVICES_LEASE_NAME).in_namespace(namespace.name());
        let own = control_plane.map(|config| config.lease.clone());
        // Only with the setting that needs it: in other manifests the name may be a leftover.
        let is_read = own.is_none() && options.text(&CONTROL_PLANE_NAMESPACES).is_some();
        let other = is_read.then(|| options.get(&LEASE_NAME).in_namespace(namespace.name()));
        let of_control_plane = own.clone().or_else(|| other.clone());
        let shared_legacy = of_control_plane.filter(|lease| has_services && *lease == services);
        // Services still have an election of their own, so that they cannot move the control-plane address.
        if shared_legacy.is_some() {
            services.name = format!("{}.services", services.name).into();
        }
        let is_named = options.text(&LEASE_NAME).is_some();
        Self {
            election: own.filter(|_| !has_services).unwrap_or_else(|| services.clone()),
            services,
            shared_legacy,
            named_control_plane: other.filter(|_| is_named),
        }
    }
}

#[cfg(test)]
mod tests;
