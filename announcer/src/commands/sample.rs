//! `kube-vip sample config` and `kube-vip sample manifest`: print a configuration file for hosts outside a cluster, and the static
//! pod that runs with it.

use crate::commands::manifest::{GeneratedManifest, unknown_kind_message};
use crate::config::control_plane::ADDRESS;
use crate::config::flags::IMAGE;
use crate::config::{ConfigErrors, DaemonConfig, Environment, all_options, parse_config};
use announcer_core::balancer::options::{LB_BACKENDS, LB_BIND_TO_VIP, LB_NAME, LB_PORT, LB_TYPE};
use announcer_core::balancer::{BackendConfig, Backends, LoadBalancerConfig, Protocol};
use announcer_core::election::options::HELLO_KEY_FILE;
use announcer_core::manifest::{standalone_pod, yaml_string};
use announcer_core::model::config::ControlPlaneAddress;
use announcer_core::raft::Peer;
use announcer_core::raft::options::{LOCAL_PEER, REMOTE_PEERS, SINGLE_NODE, START_AS_LEADER};
use announcer_core::vip::options::{ARP, INTERFACE};
use types::settings::{ParsedSettings, Setting};

/// First arguments of `kube-vip sample`.
pub(super) const KINDS: &[&str] = &["config", "manifest"];

const API_SERVER_PORT: u16 = 6443;

/// Options of the sample file, with the value of those that are not given.
const CONFIG_OPTIONS: [(Setting, &str); 13] = [
    (LOCAL_PEER, "server1:192.168.0.1:10000"),
    (REMOTE_PEERS, "server2:192.168.0.2:10000,server3:192.168.0.3:10000"),
    (ADDRESS.setting, "192.168.0.100"),
    (INTERFACE.setting, "eth0"),
    (ARP.setting, "true"),
    (SINGLE_NODE.setting, "false"),
    (START_AS_LEADER.setting, "false"),
    (HELLO_KEY_FILE.setting, ""),
    (LB_NAME.setting, "Example Load Balancer"),
    (LB_TYPE.setting, "tcp"),
    (LB_PORT, "8443"),
    (LB_BIND_TO_VIP.setting, "false"),
    (LB_BACKENDS, "192.168.0.1:6443,192.168.0.2:6443,192.168.0.3:6443"),
];

/// Returns the options of both kinds.
#[must_use]
pub fn options() -> Vec<Setting> {
    CONFIG_OPTIONS.iter().map(|(setting, _)| *setting).chain([IMAGE.setting]).collect()
}

/// Returns the options of `sample config`, with the values of the sample as their defaults.
pub(super) fn config_options() -> Vec<Setting> {
    CONFIG_OPTIONS.into_iter().map(|(setting, default)| Setting { default, ..setting }).collect()
}

/// Returns the sample that `arguments` ask for: the kind, then flags.
///
/// # Errors
/// The kind is unknown, or kube-vip would not start with these options; the error has all messages.
pub fn generate(
    arguments: &[String],
    env: &Environment,
) -> Result<GeneratedManifest, ConfigErrors> {
    match arguments.split_first() {
        Some((kind, flags)) if kind == "config" => generate_config(flags, env),
        Some((kind, flags)) if kind == "manifest" => generate_manifest(flags),
        Some((kind, _)) => Err(ConfigErrors(vec![unknown_kind_message("sample", kind, KINDS)])),
        None => Err(ConfigErrors(vec![unknown_kind_message("sample", "", KINDS)])),
    }
}

fn generate_manifest(flags: &[String]) -> Result<GeneratedManifest, ConfigErrors> {
    let mut options = ParsedSettings::parse(&[IMAGE.setting], flags, &[]);
    let image = options.get(&IMAGE);
    options.errors.extend(
        options.positional.iter().map(|argument| format!("unexpected argument {argument:?}")),
    );
    if !options.errors.is_empty() {
        return Err(ConfigErrors(options.errors));
    }
    Ok(GeneratedManifest {
        yaml: standalone_pod(&image, env!("CARGO_PKG_VERSION")),
        warnings: Vec::new(),
    })
}

fn generate_config(flags: &[String], env: &Environment) -> Result<GeneratedManifest, ConfigErrors> {
    let given = ParsedSettings::parse(&all_options(), flags, &env.variables);
    let is_single = given.clone().get(&SINGLE_NODE);
    let is_missing = |setting: &Setting| {
        given.text(setting).is_none() && !(is_single && *setting == REMOTE_PEERS)
    };
    let defaults = CONFIG_OPTIONS.iter().filter(|(setting, _)| is_missing(setting));
    let defaults = defaults.map(|(setting, value)| format!("--{}={value}", setting.flag));
    let arguments: Vec<_> = defaults.chain(flags.iter().cloned()).collect();
    let env = Environment { config_file: None, ..env.clone() };
    let daemon_config = parse_config(&arguments, &env)?;
    let yaml = render_config(&daemon_config, is_single).ok_or_else(|| {
        ConfigErrors(vec![
            "the sample is for hosts outside a cluster that have a VIP: remove --leaderElection and --disableVIP"
                .to_owned(),
        ])
    })?;
    let is_printed =
        |setting: &Setting| CONFIG_OPTIONS.iter().any(|(printed, _)| printed == setting);
    let left_out = all_options()
        .into_iter()
        .filter(|setting| !is_printed(setting) && given.text(setting).is_some());
    let warnings = left_out
        .map(|setting| format!("{} is not part of the sample; add it to the file", setting.name()));
    Ok(GeneratedManifest { yaml, warnings: warnings.collect() })
}

/// Returns `text` without quotes if YAML reads it as the same string.
fn yaml_scalar(text: &str) -> String {
    let is_plain = text
        .chars()
        .all(|character| character.is_ascii_alphanumeric() || " ./-_".contains(character))
        && serde_saphyr::from_str::<serde_json::Value>(text).is_ok_and(|parsed| parsed == text)
        && !text.starts_with('-');
    if is_plain { text.to_owned() } else { yaml_string(text) }
}

fn render_config(daemon_config: &DaemonConfig, is_single: bool) -> Option<String> {
    let standalone = daemon_config.mode.standalone()?;
    let peer = |first: &str, Peer { id, host, port }: &Peer| {
        format!(
            "{first}id: {}\n  address: {}\n  port: {port}\n",
            yaml_scalar(&id.0),
            yaml_scalar(&host.to_string())
        )
    };
    let local = peer("  ", standalone.local_peer.as_ref()?);
    let remote: String = standalone.remote_peers.iter().map(|remote| peer("- ", remote)).collect();
    let remote = if remote.is_empty() { remote } else { format!("remotePeers:\n{remote}") };
    let addresses = standalone.addresses.iter().map(|address| match address {
        ControlPlaneAddress::Vip(vip) => vip.to_string(),
        ControlPlaneAddress::Dns(name) => name.clone(),
    });
    let vip = yaml_scalar(&addresses.collect::<Vec<_>>().join(","));
    let interface =
        yaml_scalar(&daemon_config.planner.control_plane.as_ref()?.interface.as_ref()?.0);
    let key = match &daemon_config.hello_key {
        Some(path) => format!("helloKeyFile: {}", yaml_scalar(&path.to_string_lossy())),
        None => "# helloKeyFile: /etc/kube-vip/key   # the same secret on all peers; without it they talk in the clear".to_owned(),
    };
    let (arp, preferred) = (standalone.announces, standalone.start_as_leader);
    let balancers: String = daemon_config.load_balancers.iter().map(render_balancer).collect();
    Some(format!(
        "localPeer:\n{local}{remote}vip: {vip}\ngratuitousARP: {arp}\nsingleNode: {is_single}\nstartAsLeader: {preferred}\n\
         interface: {interface}\n{key}\nloadBalancers:\n{balancers}"
    ))
}

fn render_balancer(config: &LoadBalancerConfig) -> String {
    let LoadBalancerConfig { name, frontend, bind_to_vip, backends, .. } = config;
    let is_api_server = |backend: &BackendConfig| backend.port == API_SERVER_PORT;
    // The default check does not notice a server that hangs. With `tls` an API server needs no anonymous access.
    let check = match backends {
        Backends::Configured(all)
            if frontend.protocol == Protocol::Tcp && all.iter().all(is_api_server) =>
        {
            "healthCheck: {type: tls}   # notices an API server that hangs; {type: https, path: /readyz} also one that is not ready"
        }
        _ => "# healthCheck: {type: http, path: /}   # notices a server that hangs",
    };
    let backends: String = match backends {
        Backends::Configured(all) => all
            .iter()
            .map(|backend| {
                format!(
                    "  - port: {}\n    address: {}\n",
                    backend.port,
                    yaml_scalar(&backend.host.to_string())
                )
            })
            .collect(),
        Backends::ApiServers { .. } => String::new(),
    };
    format!(
        "- name: {}\n  type: {}\n  port: {}\n  bindToVip: {bind_to_vip}\n  \
         {check}\n  \
         # drainTime: 60s   # moves long connections when a backend goes or comes back\n  backends:\n{backends}",
        yaml_scalar(name),
        frontend.protocol,
        frontend.port
    )
}
