//! `kube-vip manager --dry-run`: prints the value of each option and its source, and fails for a key that nothing reads.

use crate::config::election::LeaseNamespace;
use crate::config::options::SETTINGS;
use crate::config::{DaemonConfig, ParsedConfig, other_options, unknown_key_warning};
use announcer_core::balancer::{Backends, LoadBalancerConfig};
use serde::Serialize;
use shared::cli::{
    OutputFormat, exit_with_usage_error, format_table, print_stderr, print_stdout, to_json,
};
use std::process::ExitCode;
use types::settings::{
    NestedValue, ParsedSettings, Setting, SettingSource, ValueKind, parse_go_bool,
};
use types::text::without_url_passwords;

/// Printed instead of a secret.
const HIDDEN: &str = "(hidden)";

/// Options where an empty value means "none"; for all others it means "not set".
const NULLABLE_OPTIONS: [&str; 2] = ["lb_class_name", "prometheus_server"];

/// The JSON output.
#[derive(Debug, Serialize)]
struct DryRunOutput<'a> {
    settings: Vec<OptionRow>,
    keys: Vec<KeyRow<'a>>,
    warnings: &'a [String],
    notes: &'a [&'static str],
}

/// Value and source of a key inside an option, or inside the cloud API file.
#[derive(Debug, Serialize)]
struct KeyRow<'a> {
    key: &'a str,
    value: String,
    /// The file, flag or variable, or `default`.
    from: &'a str,
}

impl<'a> KeyRow<'a> {
    fn new(NestedValue { key, text, source }: &'a NestedValue) -> Self {
        let value = without_url_passwords(text.as_deref().unwrap_or(HIDDEN));
        Self { key, value, from: source.as_deref().unwrap_or("default") }
    }
}

/// Value and source of one option.
#[derive(Debug, PartialEq, Eq, Serialize)]
struct OptionRow {
    setting: &'static str,
    value: String,
    from: ValueSource,
    #[serde(skip_serializing_if = "String::is_empty")]
    name: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    file: String,
}

/// Source of a value.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
enum ValueSource {
    Flag,
    Variable,
    File,
    Pod,
    Default,
}

impl OptionRow {
    fn new(setting: &Setting, options: &ParsedSettings, daemon_config: &DaemonConfig) -> Self {
        let name = if setting.variable.is_empty() { setting.name() } else { setting.variable };
        let is_set = |text: &str| !text.is_empty() || NULLABLE_OPTIONS.contains(&name);
        let configured = options.source_and_value(setting).filter(|(_, text)| is_set(text));
        let (from, source_name, file) = match configured.map(|(source, _)| source) {
            // The namespace of the pod overrides the option.
            _ if name == "cp_namespace"
                && matches!(daemon_config.lease_namespace, LeaseNamespace::Pod(_)) =>
            {
                (ValueSource::Pod, "", "")
            }
            None => (ValueSource::Default, "", ""),
            Some(SettingSource::Flag(flag)) => (ValueSource::Flag, flag.as_str(), ""),
            Some(SettingSource::Variable(name)) => (ValueSource::Variable, name.as_str(), ""),
            Some(SettingSource::File { path, key }) => {
                (ValueSource::File, key.as_str(), path.as_str())
            }
        };
        let text = configured.map_or(setting.default, |(_, text)| text);
        let is_inside = |nested: &NestedValue| {
            nested.key.strip_prefix(source_name).is_some_and(|rest| rest.starts_with(['.', '[']))
        };
        let value = match setting.kind {
            // Its text may have secrets.
            ValueKind::Object if options.nested_values.iter().any(is_inside) => {
                "(see its keys)".to_owned()
            }
            ValueKind::Secret if !text.is_empty() => HIDDEN.to_owned(),
            ValueKind::Bool => parse_go_bool(text).map_or(text.to_owned(), |on| on.to_string()),
            ValueKind::Text | ValueKind::Object | ValueKind::Secret => text.to_owned(),
        };
        let value = without_url_passwords(&effective_value(name, daemon_config).unwrap_or(value));
        Self { setting: name, value, from, name: source_name.to_owned(), file: file.to_owned() }
    }

    fn text(&self) -> [String; 3] {
        let Self { name, file, .. } = self;
        let from = match self.from {
            ValueSource::Flag => format!("flag {name}"),
            ValueSource::Variable => format!("variable {name}"),
            ValueSource::File => format!("file {file}, key {name}"),
            ValueSource::Pod => "pod namespace".to_owned(),
            ValueSource::Default => "default".to_owned(),
        };
        [self.setting.to_owned(), self.value.clone(), from]
    }
}

/// Returns the effective value where it can differ from the configured or default text: it was detected on this host or
/// derived from other options.
fn effective_value(variable: &str, daemon_config: &DaemonConfig) -> Option<String> {
    let (config, timings) = (&daemon_config.planner, &daemon_config.election.settings);
    let interface = config.services_interface.as_ref().filter(|_| !config.interface_by_subnet);
    let standalone = daemon_config.mode.standalone();
    Some(match variable {
        "vip_arp" => {
            (config.arp && standalone.is_none_or(|standalone| standalone.announces)).to_string()
        }
        "vip_localpeer" => standalone?.local_peer.as_ref()?.to_string(),
        "vip_peers" => {
            standalone?.remote_peers.iter().map(ToString::to_string).collect::<Vec<_>>().join(",")
        }
        "loadBalancers" => daemon_config
            .load_balancers
            .iter()
            .map(describe_balancer)
            .collect::<Vec<_>>()
            .join("; "),
        "vip_leaderelection" => daemon_config.leader_election.to_string(),
        "cp_enable" => config.control_plane.is_some().to_string(),
        "vip_nodename" => config.node.0.clone(),
        "vip_servicesinterface" => interface?.to_string(),
        "instance_name" => daemon_config.hello.sender.instance.clone(),
        "cp_namespace" => daemon_config.lease_namespace.name().to_owned(),
        "lb_class_name" => config.class.name.clone(),
        "vip_leaseduration" => timings.duration.as_secs().to_string(),
        "vip_renewdeadline" => timings.renew_deadline.as_secs().to_string(),
        "vip_retryperiod" => timings.retry_period.as_secs().to_string(),
        "vip_hello_interval" => {
            daemon_config.hello.interval.map_or("0".to_owned(), |interval| format!("{interval:?}"))
        }
        _ => return None,
    })
}

fn describe_balancer(config: &LoadBalancerConfig) -> String {
    let backends: Vec<_> = match &config.backends {
        Backends::Configured(all) => {
            all.iter().map(|backend| backend.host.with_port(backend.port)).collect()
        }
        Backends::ApiServers { .. } => vec!["the API servers".to_owned()],
    };
    let addresses = if config.bind_to_vip { "the VIP" } else { "all addresses" };
    format!("{}: {} on {addresses} to {}", config.name, config.frontend, backends.join(","))
}

/// Returns a row for each general option, and for each other one that is set.
fn option_rows(options: &ParsedSettings, daemon_config: &DaemonConfig) -> Vec<OptionRow> {
    let others = other_options().filter(|setting| options.text(setting).is_some());
    SETTINGS
        .iter()
        .chain(others)
        .map(|setting| OptionRow::new(setting, options, daemon_config))
        .collect()
}

/// Prints the parsed configuration and returns exit status 0, or prints all errors and returns 2.
#[must_use]
pub fn print(parsed_config: &ParsedConfig, output: OutputFormat) -> ExitCode {
    let daemon_config = match &parsed_config.daemon_config {
        Ok(daemon_config) => daemon_config,
        Err(error) => return exit_with_usage_error(error),
    };
    let ParsedSettings { unknown_keys, nested_values, .. } = &parsed_config.options;
    if !unknown_keys.is_empty() {
        let repeated: Vec<_> = unknown_keys.iter().map(|key| unknown_key_warning(key)).collect();
        for warning in daemon_config.warnings.iter().filter(|warning| !repeated.contains(warning)) {
            print_stderr(warning);
        }
        let list = unknown_keys.join("\n  ");
        return exit_with_usage_error(&format!(
            "unknown keys, which a start would ignore:\n  {list}"
        ));
    }
    let rows = option_rows(&parsed_config.options, daemon_config);
    let keys: Vec<_> = nested_values.iter().map(KeyRow::new).collect();
    if output == OutputFormat::Json {
        return print_stdout(&to_json(&DryRunOutput {
            settings: rows,
            keys,
            warnings: &daemon_config.warnings,
            notes: &daemon_config.notes,
        }));
    }
    for warning in &daemon_config.warnings {
        print_stderr(warning);
    }
    for note in &daemon_config.notes {
        print_stderr(note);
    }
    let rows: Vec<_> = rows.iter().map(OptionRow::text).collect();
    let mut tables = vec![format_table(["SETTING", "VALUE", "FROM"], &rows)];
    let keys: Vec<_> =
        keys.into_iter().map(|row| [row.key.to_owned(), row.value, row.from.to_owned()]).collect();
    tables.extend((!keys.is_empty()).then(|| format_table(["KEY", "VALUE", "FROM"], &keys)));
    print_stdout(&tables.join("\n"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config;
    use crate::config::Environment;
    use crate::config::file::ConfigFile;

    fn rows_of(flags: &[&str], env: &Environment) -> Vec<[String; 3]> {
        let flags: Vec<_> = flags.iter().map(ToString::to_string).collect();
        let parsed_config = ParsedConfig::parse(&config::all_options(), &flags, env);
        let daemon_config =
            parsed_config.daemon_config.as_ref().map_err(ToString::to_string).unwrap();
        option_rows(&parsed_config.options, daemon_config).iter().map(OptionRow::text).collect()
    }

    #[test]
    fn cp_namespace_row_ignores_namespace_of_lease_name() {
        let flags = ["--address=192.0.2.2", "--leaseName", "other/lock"];
        let env = Environment { host_name: "node".to_owned(), ..Environment::default() };
        let row = |value: &str, from: &str| ["cp_namespace", value, from].map(str::to_owned);
        assert!(rows_of(&flags, &env).contains(&row("kube-system", "default")));
        let flags = [&flags[..], &["--namespace", "red"]].concat();
        assert!(rows_of(&flags, &env).contains(&row("red", "flag --namespace")));
        let env = Environment { pod_namespace: Some("blue".to_owned()), ..env };
        assert!(rows_of(&flags, &env).contains(&row("blue", "pod namespace")));
    }

    #[test]
    fn election_with_bgp_is_on_only_if_configured() {
        let flags = ["--services", "--bgp", "--bgppeers=192.0.2.1:65000", "--leaderElection"];
        let row = |value: &str, from: &str| ["vip_leaderelection", value, from].map(str::to_owned);
        let env = Environment { host_name: "node".to_owned(), ..Environment::default() };
        let expected = row("true", "flag --leaderElection");
        assert!(rows_of(&flags, &env).contains(&expected));
        assert!(rows_of(&flags[..3], &env).contains(&row("false", "default")));
    }

    #[test]
    fn unset_secret_is_not_hidden() {
        let env = Environment { host_name: "node".to_owned(), ..Environment::default() };
        let rows = rows_of(&["--services"], &env);
        for name in ["bgp_peerpass", "bgp_peers"] {
            assert!(rows.contains(&[name, "", "default"].map(str::to_owned)), "{name}: {rows:#?}");
        }
    }

    #[test]
    fn effective_value_is_printed() {
        let variable = |name: &str, value: &str| (name.to_owned(), value.to_owned());
        let variables =
            [("lb_class_name", ""), ("vip_arpRate", "100"), ("vip_leaderelection", "0")];
        let environment = variables.map(|(name, value)| variable(name, value)).to_vec();
        let env = Environment { variables: environment, ..Environment::default() };
        let flags = [
            "--services=T",
            "--nodeName=Node-A",
            "--leaseName=",
            "--leaseRenewDuration=10",
            "--helloInterval=20",
            "--interface=eth1",
            "--prometheusHTTPServer=",
        ];
        let rows = rows_of(&flags, &env);
        for expected in [
            ["lb_class_name", "", "variable lb_class_name"],
            ["vip_arpRate", "3000", "default"],
            ["vip_leaderelection", "true", "default"],
            ["svc_enable", "true", "flag --services"],
            ["vip_nodename", "node-a", "flag --nodeName"],
            ["vip_leasename", "plndr-cp-lock", "default"],
            ["vip_leaseduration", "15", "default"],
            ["vip_hello_interval", "20ms", "flag --helloInterval"],
            ["vip_servicesinterface", "eth1", "default"],
            ["prometheus_server", "", "flag --prometheusHTTPServer"],
        ] {
            assert!(rows.contains(&expected.map(str::to_owned)), "{expected:?} in {rows:#?}");
        }
    }

    #[test]
    fn each_option_has_its_source() {
        let variable = |name: &str, value: &str| (name.to_owned(), value.to_owned());
        let text = Ok("port: 7443\naddress: 192.0.2.1\nleaseName: lock\npeerPass: x\n".to_owned());
        let env = Environment {
            variables: vec![
                variable("config_file", "f.yaml"),
                variable("vip_leasename", "ns/lock"),
                variable("bgp_peerpass", "secret"),
                variable("bgp_peers", "192.0.2.9:65000:secret"),
            ],
            config_file: Some(ConfigFile { path: "f.yaml".to_owned(), text }),
            host_name: "Node".to_owned(),
            ..Environment::default()
        };
        let rows = rows_of(&["--address=192.0.2.2"], &env);
        for expected in [
            ["address", "192.0.2.2", "flag --address"],
            ["vip_leasename", "ns/lock", "variable vip_leasename"],
            ["port", "7443", "file f.yaml, key port"],
            ["vip_nodename", "node", "default"],
            ["cp_enable", "true", "default"],
            ["dns_mode", "first", "default"],
            ["bgp_peerpass", "(hidden)", "variable bgp_peerpass"],
            ["bgp_peers", "(hidden)", "variable bgp_peers"],
        ] {
            assert!(rows.contains(&expected.map(str::to_owned)), "{expected:?} in {rows:#?}");
        }
    }
}
