//! `kube-vip manifest` and `kube-vip kubeadm`: print manifests with the given options as environment variables.

mod cloud;

use crate::commands::manifest::cloud::CloudMount;
use crate::config::control_plane::{ADDRESS, CONTROL_PLANE, PORT};
use crate::config::election::lease_timings;
use crate::config::flags::{
    IMAGE, IN_CLUSTER, JOIN_KUBECONFIG, MANIFEST_FLAGS, ROLE, ROLE_BINDING, TAINT,
};
use crate::config::options::SETTINGS;
use crate::config::process::{HTTP_ADDRESS, KUBECONFIG, NODE_NAME};
use crate::config::services::{LB_CLASS_NAME, ROUTING_TABLE, SERVICE_NAMESPACE, SERVICES};
use crate::config::unsupported::UNSUPPORTED;
use crate::config::{
    ADMIN_CONF, ConfigErrors, DaemonConfig, Environment, ParsedConfig, http_address, is_enabled,
    other_options, parse_sources,
};
use announcer_core::balancer::options::LOAD_BALANCERS;
use announcer_core::bgp::options::peer_list::contains_password;
use announcer_core::bgp::options::{BGP, BGP_PEERS, PEER_PASSWORD_FILE};
use announcer_core::cloud::options::{
    CLOUD_API_FILE, METAL, METAL_KEY, PROVIDER_CONFIG, PROVIDER_ID,
};
use announcer_core::election::options::{HELLO_KEY_FILE, LEADER_ELECTION};
use announcer_core::leases::options::{
    LEASE_DURATION, LEASE_NAME, LEASE_RENEW_DEADLINE, LEASE_RETRY_PERIOD, NAMESPACE,
    SERVICES_LEASE_NAME,
};
use announcer_core::manifest::{
    BGP_SECRET, Credentials, KUBEADM_DIR, NodeSelection, ObjectNames, PodOptions, RbacOptions,
    RbacScope, SecretDir, Variable, daemonset, is_kubeconfig_of_kubeadm, pod, rbac,
};
use announcer_core::model::config::{BgpConfig, PeerSource};
use announcer_core::model::options::mountable_parent_dir;
use announcer_core::raft::options::{DISABLE_VIP, LOCAL_PEER, REMOTE_PEERS};
use announcer_core::vip::options::{ARP, INTERFACE};
use std::path::Path;
use types::settings::{ParsedSettings, Setting, ValueKind, parse_go_bool};
use types::spelling::did_you_mean;
use types::text::without_url_passwords;

/// First arguments of `kube-vip manifest`.
pub(super) const MANIFEST_KINDS: &[&str] = &["pod", "daemonset", "rbac"];
/// First arguments of `kube-vip kubeadm`.
pub(super) const KUBEADM_KINDS: &[&str] = &["init", "join"];

/// Kind of manifest.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum ManifestKind {
    /// A static pod for /etc/kubernetes/manifests.
    Pod,
    /// A static pod for a kubeadm cluster.
    KubeadmPod,
    /// A DaemonSet.
    DaemonSet,
    /// The ServiceAccount and its RBAC rules.
    Rbac,
}

/// A manifest and its warnings.
#[derive(Debug, PartialEq, Eq)]
pub struct GeneratedManifest {
    /// The manifest.
    pub yaml: String,
    /// Warnings for standard error.
    pub warnings: Vec<String>,
}

/// Returns the manifest for `command` (`manifest` or `kubeadm`) and `arguments`: the kind, then flags.
///
/// # Errors
/// The kind is unknown, or kube-vip would not start with these options; the error has all messages.
pub fn generate(
    command: &str,
    arguments: &[String],
    env: &Environment,
) -> Result<GeneratedManifest, ConfigErrors> {
    let (kind, flags) = match arguments.split_first() {
        Some((kind, flags)) => (kind.as_str(), flags),
        None => ("", arguments),
    };
    let (manifest_kind, join) = match (command, kind) {
        ("kubeadm", "init") => (ManifestKind::KubeadmPod, false),
        ("kubeadm", "join") => (ManifestKind::KubeadmPod, true),
        ("manifest", "pod") => (ManifestKind::Pod, false),
        ("manifest", "daemonset") => (ManifestKind::DaemonSet, false),
        ("manifest", "rbac") => (ManifestKind::Rbac, false),
        _ => {
            let kinds = if command == "kubeadm" { KUBEADM_KINDS } else { MANIFEST_KINDS };
            return Err(ConfigErrors(vec![unknown_kind_message(command, kind, kinds)]));
        }
    };
    let accepted_options = accepted_options();
    let mut first_pass = parse_sources(&accepted_options, flags, env);
    if first_pass.file_unreadable {
        return Err(ConfigErrors(first_pass.errors));
    }
    let defaults = default_variables(
        &mut first_pass,
        manifest_kind == ManifestKind::DaemonSet || manifest_kind == ManifestKind::Rbac,
    );
    let mut parsed_config =
        ParsedConfig::parse(&accepted_options, flags, &with_defaults(env, &defaults, &first_pass));
    let mut errors = Vec::new();
    check_combinations(&mut errors, &mut parsed_config.options, manifest_kind, join);
    let credentials = credentials(&mut errors, &mut parsed_config.options, manifest_kind, join);
    let cloud_files = CloudMount::from_options(&mut parsed_config.options, &mut errors);
    let post_install_hint = post_install_hint(&parsed_config.options, manifest_kind, &credentials);
    let post_install_hint = post_install_hint.map_err(|error| errors.push(error)).ok().flatten();
    let taint = parsed_config.options.get(&TAINT);
    let rbac_scope = rbac_scope(&mut parsed_config.options);
    let image = parsed_config.options.get(&IMAGE);
    let secrets = SecretOptions::from_options(&accepted_options, &parsed_config.options);
    errors.extend(
        secrets.unusable_reason(&credentials).filter(|_| manifest_kind != ManifestKind::Rbac),
    );
    // Options that are parsed twice report the same error twice.
    let mut all_errors: Vec<String> = Vec::new();
    for error in parsed_config.options.errors.iter().chain(&errors) {
        if !all_errors.contains(error) {
            all_errors.push(error.clone());
        }
    }
    let daemon_config = match parsed_config.daemon_config {
        Ok(daemon_config) if all_errors.is_empty() => daemon_config,
        _ => return Err(ConfigErrors(all_errors)),
    };
    let target = Target {
        kind: manifest_kind,
        credentials,
        taint,
        rbac_scope: rbac_scope.clone(),
        image,
        cloud_dir: cloud_files.as_ref().map(CloudMount::secret_dir),
    };
    let namespace = parsed_config.options.text(&NAMESPACE).unwrap_or("kube-system");
    let cloud_hint = cloud_files
        .filter(|_| manifest_kind != ManifestKind::Rbac)
        .map(|files| files.hint(namespace, &target));
    let keys_warning = visible_keys_warning(&parsed_config.options, &target);
    let yaml = render_manifest(
        &accepted_options,
        &parsed_config.options,
        &daemon_config,
        &defaults,
        target,
    );
    let mut warnings = daemon_config.warnings;
    warnings.extend(post_install_hint);
    warnings.extend(keys_warning);
    if let (RbacScope::Role(name) | RbacScope::RoleBinding(name), ManifestKind::Rbac) =
        (rbac_scope, manifest_kind)
    {
        warnings.push(format!(
            "these rights hold in namespace {name} only: run kube-vip with svc_namespace={name}. It cannot read Nodes, so it \
             does not notice a cordon, and knows no addresses of other nodes"
        ));
    }
    warnings.extend(cloud_hint);
    warnings.extend(secrets.warnings(namespace));
    Ok(GeneratedManifest { yaml, warnings })
}

/// Returns every option that the manifest generator accepts.
#[must_use]
pub fn accepted_options() -> Vec<Setting> {
    SETTINGS.iter().chain(MANIFEST_FLAGS).chain(other_options()).copied().collect()
}

/// Returns the message for the first argument of `command`, which is empty or none of its `kinds`.
pub(super) fn unknown_kind_message(command: &str, typed: &str, kinds: &[&str]) -> String {
    let choices = match kinds.split_last() {
        Some((last, others)) => format!("{} or {last}", others.join(", ")),
        None => String::new(),
    };
    if typed.is_empty() {
        return format!("{command}: a kind is required: {choices}");
    }
    format!("{command}: unknown kind {typed:?}{}; use {choices}", did_you_mean(typed, kinds))
}

/// Returns `env` with the defaults of a manifest added.
fn with_defaults(
    env: &Environment,
    defaults: &[Variable],
    configured: &ParsedSettings,
) -> Environment {
    let mut env = env.clone();
    // The name of the host that prints the manifest does not matter to the pod.
    "node".clone_into(&mut env.host_name);
    let namespace = configured.text(&NAMESPACE).unwrap_or("kube-system");
    env.pod_namespace = Some(namespace.to_owned());
    env.variables.retain(|(name, _)| defaults.iter().all(|(variable, _)| variable != name));
    env.variables.extend_from_slice(defaults);
    env
}

/// Reports combinations of options that cannot work in this manifest.
fn check_combinations(
    errors: &mut Vec<String>,
    options: &mut ParsedSettings,
    kind: ManifestKind,
    join: bool,
) {
    for (setting, feature, _) in UNSUPPORTED {
        if is_enabled(options, setting) {
            errors.push(format!("{}: {feature} is not supported yet; remove it", setting.name()));
        }
    }
    for setting in [LOCAL_PEER, REMOTE_PEERS, DISABLE_VIP.setting, LOAD_BALANCERS] {
        if is_enabled(options, &setting) {
            errors.push(format!(
                "{}: it belongs in the file of kube-vip sample manifest; remove it",
                setting.name()
            ));
        }
    }
    let control_plane = options.configured(&CONTROL_PLANE) == Some(true);
    let taint = options.get(&TAINT);
    if taint && matches!(kind, ManifestKind::Pod | ManifestKind::KubeadmPod) {
        errors.push("--taint: only valid for a DaemonSet".to_owned());
    }
    if kind == ManifestKind::DaemonSet && control_plane && !taint {
        let message = "--controlplane: needs an API server on the node; add --taint to run on control-plane nodes only";
        errors.push(message.to_owned());
    }
    if kind == ManifestKind::DaemonSet && options.text(&NODE_NAME).is_some() {
        errors
            .push("nodeName (vip_nodename): not valid for a DaemonSet, which runs on many nodes; remove it".to_owned());
    }
    if kind == ManifestKind::DaemonSet && options.text(&PROVIDER_ID).is_some() {
        errors.push("providerID (vip_provider_id): not valid for a DaemonSet, which runs on many nodes; remove it".to_owned());
    }
    if kind != ManifestKind::Rbac
        && http_address(options).is_some_and(|address| address.port() == 0)
    {
        let message = "prometheusHTTPServer (prometheus_server): the probes of the pod need a fixed port, not 0";
        errors.push(message.to_owned());
    }
    if options.text(&JOIN_KUBECONFIG).is_some() && !join {
        errors.push("--config: only valid for kubeadm join; use --k8sConfigPath".to_owned());
    }
    if kind == ManifestKind::KubeadmPod {
        for setting in [INTERFACE.setting, ADDRESS.setting] {
            if options.text(&setting).is_none() {
                errors.push(format!("--{}: required for kubeadm", setting.flag));
            }
        }
    }
}

/// Returns the credentials of the pod: its ServiceAccount or a kubeconfig.
fn credentials(
    errors: &mut Vec<String>,
    options: &mut ParsedSettings,
    kind: ManifestKind,
    join: bool,
) -> Credentials {
    let file = options.text(&KUBECONFIG).map(str::to_owned);
    let join_config = options.text(&JOIN_KUBECONFIG).filter(|_| join).map(str::to_owned);
    if let Some(path) = join_config.as_deref().filter(|path| !Path::new(path).exists()) {
        errors.push(format!(
            "--config: {path:?} does not exist; omit the flag on a node that has not joined yet"
        ));
    }
    if let (Some(join_config), Some(file)) = (&join_config, &file)
        && join_config != file
    {
        errors.push(format!("--config and k8s_config_file name different files, {join_config:?} and {file:?}; remove one of them"));
    }
    let in_cluster = match options.configured(&IN_CLUSTER) {
        Some(configured) => configured,
        None => matches!(kind, ManifestKind::DaemonSet | ManifestKind::Rbac) && file.is_none(),
    };
    if in_cluster && (file.is_some() || join_config.is_some()) && kind != ManifestKind::Rbac {
        let message = "--inCluster: conflicts with the kubeconfig, because it selects the ServiceAccount; remove one of them";
        errors.push(message.to_owned());
    }
    if in_cluster && kind == ManifestKind::KubeadmPod {
        let message = "--inCluster: a static pod has no ServiceAccount; remove the flag";
        errors.push(message.to_owned());
    }
    if in_cluster {
        return Credentials::ServiceAccount;
    }
    let path = join_config.or(file).unwrap_or_else(|| ADMIN_CONF.to_owned());
    let directory = mountable_parent_dir(&path).and_then(Path::to_str).unwrap_or_default();
    if directory.is_empty() {
        errors.push(format!(
            "{path:?}: the directory of the kubeconfig is mounted; use an absolute path to a file below a directory, without \"..\" and colons"
        ));
    }
    Credentials::Kubeconfig { dir: directory.to_owned() }
}

/// Returns what has to be done besides applying the manifest, if anything.
///
/// # Errors
/// The Secret with the hello key would hide the kubeconfig.
fn post_install_hint(
    options: &ParsedSettings,
    kind: ManifestKind,
    credentials: &Credentials,
) -> Result<Option<String>, String> {
    let kubeconfig = match credentials {
        Credentials::ServiceAccount if kind == ManifestKind::Pod => {
            let message = "--inCluster: apply this pod with kubectl, because a static pod has no ServiceAccount";
            return Ok(Some(message.to_owned()));
        }
        Credentials::Kubeconfig { dir: directory } if kind == ManifestKind::DaemonSet => {
            Path::new(directory)
        }
        _ => return Ok(None),
    };
    let Some(key) = options.text(&HELLO_KEY_FILE).and_then(mountable_parent_dir) else {
        return Ok(None);
    };
    let (key_directory, directory) = (key.display(), kubeconfig.display());
    if key.starts_with(kubeconfig) {
        return Ok(Some(format!(
            "the hello key is mounted with the directory of the kubeconfig: copy it to {key_directory} on each node; no Secret is used"
        )));
    }
    if kubeconfig.starts_with(key) {
        return Err(format!(
            "helloKeyFile (vip_hello_key): its Secret, mounted at {key_directory}, would hide the kubeconfig in {directory}; \
             use another directory"
        ));
    }
    Ok(None)
}

/// Returns the warning for a pod that can read the keys of the cluster.
fn visible_keys_warning(options: &ParsedSettings, target: &Target) -> Option<String> {
    let Credentials::Kubeconfig { dir } = &target.credentials else { return None };
    let path = options.text(&JOIN_KUBECONFIG).or(options.text(&KUBECONFIG));
    if dir != KUBEADM_DIR || is_kubeconfig_of_kubeadm(path) || target.kind == ManifestKind::Rbac {
        return None;
    }
    Some(format!(
        "the pod can read all of {KUBEADM_DIR}, with the keys of the cluster: put its kubeconfig into a directory of its own"
    ))
}

/// Kind, credentials, node selection and image of the manifest.
struct Target {
    kind: ManifestKind,
    credentials: Credentials,
    taint: bool,
    rbac_scope: RbacScope,
    image: String,
    /// Directory with the files of a cloud.
    cloud_dir: Option<SecretDir>,
}

fn render_manifest(
    accepted_options: &[Setting],
    options: &ParsedSettings,
    daemon_config: &DaemonConfig,
    defaults: &[Variable],
    target: Target,
) -> String {
    let namespace = options.text(&NAMESPACE).unwrap_or("kube-system");
    if target.kind == ManifestKind::Rbac {
        return rbac(namespace, &rbac_options(daemon_config, target.rbac_scope));
    }
    let parent_dir =
        |path: &Path| path.parent().map(|parent| parent.to_string_lossy().into_owned());
    let hello_key =
        daemon_config.hello_key.as_deref().and_then(parent_dir).map(SecretDir::hello_key);
    let password = options.text(&PEER_PASSWORD_FILE).and_then(|path| parent_dir(Path::new(path)));
    let password = password.map(SecretDir::peer_password);
    let program = PodOptions {
        image: target.image,
        version: env!("CARGO_PKG_VERSION").to_owned(),
        object_names: ObjectNames::new(daemon_config.planner.services),
        command: "manager",
        arguments: extra_arguments(options),
        variables: pod_variables(accepted_options, options, defaults),
        probe_address: daemon_config.http_address.or(daemon_config.probes_address),
        metrics_port: daemon_config
            .http_address
            .filter(|address| !address.ip().is_loopback())
            .map(|address| address.port()),
        credentials: target.credentials,
        secret_variables: SecretOptions::from_options(accepted_options, options).variables(),
        secret_dirs: hello_key.into_iter().chain(password).chain(target.cloud_dir).collect(),
        binds_low_port: daemon_config.planner.bgp.as_ref().is_some_and(|bgp| bgp.listen)
            || daemon_config.load_balancers.iter().any(|balancer| balancer.frontend.port < 1024),
        has_load_balancer: !daemon_config.load_balancers.is_empty(),
    };
    let nodes = if target.taint { NodeSelection::ControlPlanes } else { NodeSelection::All };
    match target.kind {
        ManifestKind::DaemonSet => daemonset(namespace, &program, nodes),
        ManifestKind::Pod | ManifestKind::KubeadmPod | ManifestKind::Rbac => {
            pod(namespace, &program)
        }
    }
}

/// Returns the features of `daemon_config` that need rights.
pub(super) fn rbac_options(daemon_config: &DaemonConfig, scope: RbacScope) -> RbacOptions {
    let config = &daemon_config.planner;
    let services = Some(&config.services_lease).filter(|_| config.services);
    let control_plane = config.control_plane.as_ref().map(|control_plane| &control_plane.lease);
    let leases = services.into_iter().chain(control_plane).map(|lease| lease.namespace.to_string());
    let annotations = |bgp: &BgpConfig| matches!(bgp.peers, PeerSource::Annotations(_));
    // A namespaced installation may lack the permission to create a Role in another namespace.
    let is_in_scope = match &scope {
        RbacScope::Cluster => true,
        RbacScope::Role(namespace) | RbacScope::RoleBinding(namespace) => {
            namespace.as_str() == &*config.pools_config_map.namespace
        }
    };
    let checks_pools = config.tenant_pools.is_some() || !config.followed_classes.is_empty();
    let reads_pools = config.services && (is_in_scope || checks_pools);
    RbacOptions {
        lease_namespaces: leases.collect(),
        services: config.services,
        read_own_node: config.bgp.as_ref().is_some_and(annotations)
            || daemon_config.cloud.may_read_node,
        label_node: config.label_node,
        pools: reads_pools.then(|| config.pools_config_map.clone()),
        scope,
    }
}

/// Returns where the rights hold. As in kube-vip, a Role implies a RoleBinding.
fn rbac_scope(options: &mut ParsedSettings) -> RbacScope {
    let namespace = options
        .text(&SERVICE_NAMESPACE)
        .or(options.text(&NAMESPACE))
        .unwrap_or("kube-system")
        .to_owned();
    match (options.get(&ROLE), options.get(&ROLE_BINDING)) {
        (true, _) => RbacScope::Role(namespace),
        (false, true) => RbacScope::RoleBinding(namespace),
        (false, false) => RbacScope::Cluster,
    }
}

/// Secret options: they are left out of the manifest, and the pod reads them from a Secret.
pub(crate) struct SecretOptions {
    configured: Vec<Setting>,
    /// Whether BGP is on. The secrets that become variables belong to BGP and have no effect without it.
    bgp: bool,
}

impl SecretOptions {
    /// Collects the secret options of `table` that are set; `bgp_peers` counts only if it contains a password.
    fn from_options(table: &[Setting], options: &ParsedSettings) -> Self {
        let has_secret = |setting: &Setting| {
            let text = options.text(setting);
            text.is_some_and(|text| *setting != BGP_PEERS.setting || contains_password(text))
        };
        let secrets = table.iter().filter(|setting| setting.kind == ValueKind::Secret).copied();
        let bgp = options.text(&BGP).is_some_and(|text| parse_go_bool(text) == Ok(true));
        Self { configured: secrets.filter(has_secret).collect(), bgp }
    }

    /// Returns whether `variable` is secret.
    fn is_secret(&self, variable: &str) -> bool {
        self.configured.iter().any(|setting| setting.variable == variable)
    }

    /// Returns the variables that the pod reads from a Secret.
    fn variables(&self) -> Vec<&'static str> {
        let is_effective =
            |setting: &&Setting| self.bgp && SETTINGS.contains(setting) && **setting != METAL_KEY;
        self.configured.iter().filter(is_effective).map(|setting| setting.variable).collect()
    }

    /// Returns an error message if a pod with these credentials cannot read a Secret.
    fn unusable_reason(&self, credentials: &Credentials) -> Option<String> {
        let variables = self.variables();
        let uses_kubeconfig = matches!(credentials, Credentials::Kubeconfig { .. });
        (uses_kubeconfig && !variables.is_empty()).then(|| {
            format!(
                "{}: a static pod cannot read Secrets; put the password into a file on the host and set --peerPassFile",
                variables.join(", ")
            )
        })
    }

    /// Returns warnings: the command that creates the Secret, and the options that are left out.
    fn warnings(&self, namespace: &str) -> Vec<String> {
        let in_secret = self.variables();
        let left_out =
            self.configured.iter().filter(|setting| !in_secret.contains(&setting.variable));
        let left_out: Vec<_> = left_out.map(|setting| setting.name()).collect();
        let mut warnings = Vec::new();
        if !in_secret.is_empty() {
            let literals: Vec<_> =
                in_secret.iter().map(|variable| format!("--from-literal={variable}=...")).collect();
            warnings.push(format!(
                "the pod reads passwords from a Secret; create it: kubectl -n {namespace} create secret generic {BGP_SECRET} {}",
                literals.join(" ")
            ));
        }
        if !left_out.is_empty() {
            let left_out = left_out.join(", ");
            warnings.push(format!("secret options left out of the manifest: {left_out}"));
        }
        warnings
    }
}

/// Variables that come first, in the order of kube-vip's manifests.
const LEADING_VARIABLES: &[&str] = &[
    "vip_arp",
    "port",
    "vip_interface",
    "dns_mode",
    "cp_enable",
    "cp_namespace",
    "address",
    "svc_enable",
    "svc_leasename",
    "vip_leaderelection",
    "vip_leasename",
    "vip_leaseduration",
    "vip_renewdeadline",
    "vip_retryperiod",
    "prometheus_server",
];

/// Variables that are left out: the options in a configuration file become variables, the file does not exist in the
/// pod.
const EXCLUDED_VARIABLES: &[&str] = &["config_file"];

/// Returns the variables that a manifest sets for options without a value. A DaemonSet is for Services unless a
/// control-plane VIP is given.
fn default_variables(options: &mut ParsedSettings, daemonset: bool) -> Vec<Variable> {
    let services = options.configured(&SERVICES);
    let control_plane = options.configured(&CONTROL_PLANE);
    let has_address = options.text(&ADDRESS).is_some();
    let control_plane = control_plane.unwrap_or(has_address && services != Some(true));
    let services = services.unwrap_or(daemonset && !control_plane);
    let namespace = options.text(&NAMESPACE).unwrap_or("kube-system").to_owned();
    // The directory of the kubeconfig is mounted, and the file in it may have any name.
    let kubeconfig =
        options.text(&JOIN_KUBECONFIG).filter(|path| *path != ADMIN_CONF).map(str::to_owned);
    let [lease_duration, renew_deadline, retry_period] =
        lease_timings(options).map(|time| time.as_secs().to_string());
    // With BGP or a routing table no ARP is needed, and every node may announce every VIP.
    let routed = [BGP, ROUTING_TABLE].iter().any(|mode| options.get(mode));
    let (is_metal, has_api_file) = (options.get(&METAL), options.text(&CLOUD_API_FILE).is_some());
    let arp = if routed || is_metal || has_api_file { "false" } else { "true" };
    let mut defaults: Vec<(Setting, &str)> = vec![(ARP.setting, arp)];
    if control_plane {
        defaults.push((CONTROL_PLANE.setting, "true"));
        defaults.push((NAMESPACE.setting, &namespace));
        defaults.push((LEASE_NAME.setting, LEASE_NAME.default));
        defaults.push((PORT.setting, PORT.default));
    }
    if services {
        defaults.push((SERVICES.setting, "true"));
        defaults.push((SERVICES_LEASE_NAME.setting, SERVICES_LEASE_NAME.default));
    }
    if is_metal {
        defaults.push((PROVIDER_CONFIG.setting, cloud::METAL_CONFIG_PATH));
    }
    if let Some(path) = &kubeconfig {
        defaults.push((KUBECONFIG.setting, path));
    }
    // Pods for Services and for the control plane may share a node and must not use the same port.
    let http_address = if services { ":2112" } else { ":2113" };
    if !routed {
        defaults.push((LEADER_ELECTION.setting, "true"));
    }
    defaults.extend([
        (LEASE_DURATION.setting, lease_duration.as_str()),
        (LEASE_RENEW_DEADLINE.setting, &renew_deadline),
        (LEASE_RETRY_PERIOD.setting, &retry_period),
        (HTTP_ADDRESS.setting, http_address),
    ]);
    defaults.retain(|(setting, _)| options.source_and_value(setting).is_none());
    defaults
        .iter()
        .map(|(setting, value)| (setting.variable.to_owned(), (*value).to_owned()))
        .collect()
}

/// Returns the variables of all options that are set, and the defaults, without secrets.
fn pod_variables(
    table: &[Setting],
    options: &ParsedSettings,
    defaults: &[Variable],
) -> Vec<Variable> {
    let value = |setting: &Setting| {
        // Only `lb_class_name` has a meaning when empty: no class.
        let is_empty = *setting == LB_CLASS_NAME.setting && options.is_explicitly_empty(setting);
        // Leave out the user and password of a URL: kube-vip never sends them in a request.
        let text = options.text(setting).map(without_url_passwords);
        text.or_else(|| is_empty.then(String::new))
    };
    let secrets = SecretOptions::from_options(table, options);
    let variable_and_value = |variable: &&str| {
        let defaults = defaults.iter().find(|(name, _)| name == variable);
        let matching = table.iter().find(|setting| setting.variable == *variable);
        let value = matching.and_then(value).or_else(|| defaults.map(|(_, value)| value.clone()));
        value.map(|value| ((*variable).to_owned(), value))
    };
    let rest = table.iter().map(|setting| setting.variable);
    let rest =
        rest.filter(|name| ![LEADING_VARIABLES, EXCLUDED_VARIABLES, &[""]].concat().contains(name));
    let rest = rest.filter(|name| !secrets.is_secret(name));
    LEADING_VARIABLES
        .iter()
        .copied()
        .chain(rest)
        .filter_map(|variable| variable_and_value(&variable))
        .collect()
}

/// Returns arguments for options that a variable cannot express, because an empty variable counts as unset.
fn extra_arguments(options: &ParsedSettings) -> Vec<String> {
    let is_empty = options.is_explicitly_empty(&HTTP_ADDRESS);
    is_empty.then(|| "--prometheusHTTPServer=".to_owned()).into_iter().collect()
}

#[cfg(test)]
mod tests;
