//! The command line: kubectl's usual flags, and those of each command.

use crate::PROGRAM_NAME;
use crate::kubeconfig;
use cloud_provider::commands::api::Api;
use cloud_provider::commands::{self as provider, COMMANDS};
use shared::cli::{OUTPUT_FLAG, OutputFormat};
use shared::kube_client::KubeClientOptions;
use std::path::PathBuf;
use std::time::Duration;
use types::address::is_dns_label;
use types::define_settings;
use types::settings::{
    ParsedSettings, Setting, ValueKind, parse_as, parse_from_str, parse_go_bool, parse_go_duration,
    parse_text,
};
use types::spelling::did_you_mean;

/// Most connections that a drill holds; macOS allows a process 256 open files.
const MAX_CONNECTIONS: usize = 100;

define_settings! {
    pub(crate) const KUBECTL_FLAGS = [
        KUBECONFIG: PathBuf {
            flag: "kubeconfig",
            default_description: "$KUBECONFIG, else ~/.kube/config", parser: parse_from_str,
            value_name: "FILE",
            help: "Kubeconfig to use.",
        }
        CONTEXT: String {
            flag: "context",
            default_description: "the current one", parser: parse_text,
            value_name: "NAME",
            help: "Context of the kubeconfig to use.",
        }
        NAMESPACE: String {
            flag: "namespace", aliases: &["n"],
            default_description: "all for status, else that of the context", parser: parse_name,
            value_name: "NAME",
            help: "Namespace of the Services.",
        }
        ALL_NAMESPACES: bool {
            flag: "all-namespaces", aliases: &["A"],
            kind: Bool, default: "false", parser: parse_go_bool,
            help: "Look for Services in all namespaces.",
        }
        REQUEST_TIMEOUT: Duration {
            flag: "request-timeout",
            default_description: "30s for the API server, 3s for a node", parser: parse_duration,
            value_name: "DURATION",
            help: "How long to wait for an answer.",
        }
    ];
}

define_settings! {
    pub(crate) const EXPLAIN_FLAGS = [
        CONNECT: bool {
            flag: "connect",
            kind: Bool, default: "true", parser: parse_go_bool,
            help: "Open a TCP connection to the Service from this machine; --connect=false does not.",
        }
    ];
}

define_settings! {
    pub(crate) const DOCTOR_FLAGS = [
        NODE {
            flag: "node",
            default_description: "all",
            value_name: "NAME",
            help: "Check only this node. May be repeated.",
        }
        STRICT: bool {
            flag: "strict",
            kind: Bool, default: "false", parser: parse_go_bool,
            help: "Exit with status 1 on warnings, too.",
        }
    ];
}

define_settings! {
    pub(crate) const DRILL_FLAGS = [
        WATCH: bool {
            flag: "watch", aliases: &["w"],
            kind: Bool, default: "false", parser: parse_go_bool,
            help: "Change nothing, and only measure while you cause the failover.",
        }
        YES: bool {
            flag: "yes", aliases: &["y"],
            kind: Bool, default: "false", parser: parse_go_bool,
            help: "Cordon the node without asking.",
        }
        PORT: u16 {
            flag: "port",
            default_description: "its first TCP port", parser: |text| parse_as(text, "a port, such as 443"),
            value_name: "PORT",
            help: "Port of the Service to connect to. Required for a server that greets first, as for SSH.",
        }
        CONNECTIONS: usize {
            flag: "connections",
            default: "20", parser: parse_connections,
            value_name: "NUMBER",
            help: "Connections to hold open, at most 100.",
        }
        TIMEOUT: Duration {
            flag: "timeout",
            default_description: "30s, with --watch 5m", parser: parse_duration,
            value_name: "DURATION",
            help: "How long to wait for the failover.",
        }
    ];
}

define_settings! {
    pub(crate) const ROUTER_CONFIG_FLAGS = [
        PEER: String {
            flag: "peer", default_description: "the only one", parser: parse_text,
            value_name: "NAME",
            help: "The router, by the NAME of its key peer-NAME.",
        }
    ];
}

define_settings! {
    pub(crate) const UNINSTALL_FLAGS = [
        UNINSTALL_YES: bool {
            flag: "yes",
            kind: Bool, default: "false", parser: parse_go_bool,
            help: "Do not ask first.",
        }
    ];
}

define_settings! {
    pub(crate) const CLEANUP_FLAGS = [
        DRY_RUN: bool {
            flag: "dry-run",
            kind: Bool, default: "false", parser: parse_go_bool,
            help: "Change nothing, and list what would be removed. This also works while the programs run.",
        }
    ];
}

/// What all commands are told.
#[derive(Debug)]
pub(crate) struct Args<'a> {
    pub(crate) kubeconfigs: KubeClientOptions,
    pub(crate) namespace: Option<String>,
    pub(crate) all_namespaces: bool,
    pub(crate) request_timeout: Option<Duration>,
    pub(crate) output: OutputFormat,
    pub(crate) environment: &'a [(String, String)],
}

impl Args<'_> {
    /// Returns the flags that make kubectl use the same cluster.
    pub(crate) fn kubectl_flags(&self) -> Vec<String> {
        let file = self.kubeconfigs.explicit.iter();
        let file = file.map(|path| format!("--kubeconfig={}", path.display()));
        let context = self.kubeconfigs.context.iter().map(|name| format!("--context={name}"));
        file.chain(context).collect()
    }
}

/// A command with its own options.
#[derive(Debug)]
pub(crate) enum Command {
    Status,
    Explain(ExplainOptions),
    Doctor(DoctorOptions),
    Drill(DrillOptions),
    Cleanup {
        dry_run: bool,
    },
    Uninstall {
        is_confirmed: bool,
    },
    RouterConfig(RouterConfigOptions),
    /// A command of the cloud provider, with the arguments that it parses itself.
    OfProvider(&'static provider::Command, Vec<String>),
}

/// A Service as the user has named it.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct ServiceName {
    pub(crate) namespace: Option<String>,
    pub(crate) name: String,
}

#[derive(Debug)]
pub(crate) struct ExplainOptions {
    pub(crate) service: ServiceName,
    pub(crate) connect: bool,
}

#[derive(Debug)]
pub(crate) struct DoctorOptions {
    /// Empty: all.
    pub(crate) nodes: Vec<String>,
    pub(crate) strict: bool,
}

#[derive(Debug)]
pub(crate) struct DrillOptions {
    pub(crate) service: ServiceName,
    pub(crate) watch: bool,
    pub(crate) yes: bool,
    pub(crate) port: Option<u16>,
    pub(crate) connections: usize,
    pub(crate) timeout: Option<Duration>,
}

#[derive(Debug)]
pub(crate) struct RouterConfigOptions {
    pub(crate) syntax: RouterSyntax,
    pub(crate) peer: Option<String>,
}

#[derive(Debug, Clone, Copy)]
pub(crate) enum RouterSyntax {
    Frr,
    Bird,
}

/// Moves the command before any flags, and turns `-ojson` into `-o=json`. kubectl allows both.
pub(crate) fn command_first(arguments: Vec<String>) -> Vec<String> {
    let mut arguments: Vec<String> = arguments.into_iter().map(separate_short_flag).collect();
    let common = [KUBECTL_FLAGS, &[OUTPUT_FLAG.setting]].concat();
    let mut position = 0;
    while let Some(words) = arguments.get(position).and_then(|word| flag_len(&common, word)) {
        position += words;
    }
    if position < arguments.len() {
        let command = arguments.remove(position);
        arguments.insert(0, command);
    }
    arguments
}

fn separate_short_flag(word: String) -> String {
    match word.split_at_checked(2) {
        Some((flag @ ("-o" | "-n" | "-f"), value))
            if !value.is_empty() && !value.starts_with('=') =>
        {
            format!("{flag}={value}")
        }
        _ => word,
    }
}

/// Returns the number of arguments that the flag `word` takes up; `None` if it is none of `flags`.
fn flag_len(flags: &[Setting], word: &str) -> Option<usize> {
    let name = word.strip_prefix('-')?.trim_start_matches('-');
    let (name, value) = name.split_once('=').map_or((name, None), |(a, b)| (a, Some(b)));
    let flag = flags.iter().find(|flag| flag.flag == name || flag.aliases.contains(&name))?;
    Some(if value.is_some() || flag.kind == ValueKind::Bool { 1 } else { 2 })
}

/// Parses `arguments`, which begin with the command. The error has all faults, one per line.
pub(crate) fn parse<'a>(
    arguments: &[String],
    environment: &'a [(String, String)],
) -> Result<(Args<'a>, Command), String> {
    let name = arguments.first().map_or("", String::as_str);
    let rest = arguments.get(1..).unwrap_or_default();
    let with = |own: &[Setting]| {
        ParsedSettings::parse(&[KUBECTL_FLAGS, &[OUTPUT_FLAG.setting], own].concat(), rest, &[])
    };
    let mut parsed;
    let command = match name {
        "status" => {
            parsed = with(&[]);
            Command::Status
        }
        "explain" => {
            parsed = with(EXPLAIN_FLAGS);
            let service = take_service(&mut parsed);
            Command::Explain(ExplainOptions { service, connect: parsed.get(&CONNECT) })
        }
        "doctor" => {
            parsed = with(DOCTOR_FLAGS);
            let nodes = parsed.all_values(&NODE).map(str::to_owned).collect();
            Command::Doctor(DoctorOptions { nodes, strict: parsed.get(&STRICT) })
        }
        "router-config" => {
            parsed =
                ParsedSettings::parse(&[KUBECTL_FLAGS, ROUTER_CONFIG_FLAGS].concat(), rest, &[]);
            Command::RouterConfig(router_config_options(&mut parsed))
        }
        "cleanup" => {
            parsed = with(CLEANUP_FLAGS);
            if parsed.configured(&NAMESPACE).is_some() {
                parsed.errors.push("cleanup always covers all namespaces: leave out -n".to_owned());
            }
            Command::Cleanup { dry_run: parsed.get(&DRY_RUN) }
        }
        "uninstall" => {
            parsed = with(UNINSTALL_FLAGS);
            if parsed.configured(&NAMESPACE).is_some() || parsed.configured(&OUTPUT_FLAG).is_some()
            {
                parsed.errors.push(
                    "uninstall covers all namespaces, and prints text: leave out -n and -o"
                        .to_owned(),
                );
            }
            Command::Uninstall { is_confirmed: parsed.get(&UNINSTALL_YES) }
        }
        "drill" => {
            parsed = with(DRILL_FLAGS);
            Command::Drill(drill_options(&mut parsed))
        }
        _ => {
            let command = COMMANDS.into_iter().find(|command| command.name == name);
            let command = command.ok_or_else(|| unknown_command_message(name))?;
            let (ours, others) = split_off_kubectl_flags(rest);
            parsed = ParsedSettings::parse(KUBECTL_FLAGS, &ours, &[]);
            Command::OfProvider(command, others)
        }
    };
    for word in std::mem::take(&mut parsed.positional) {
        parsed.errors.push(format!("unknown argument {word:?}"));
    }
    let args = Args {
        kubeconfigs: kubeconfigs(&mut parsed, environment),
        namespace: parsed.configured(&NAMESPACE),
        all_namespaces: parsed.get(&ALL_NAMESPACES),
        // For kubectl 0 is the default.
        request_timeout: parsed.configured(&REQUEST_TIMEOUT).filter(|limit| !limit.is_zero()),
        output: parsed.get(&OUTPUT_FLAG),
        environment,
    };
    if parsed.errors.is_empty() {
        return Ok((args, command));
    }
    let faults = parsed.errors.join("\n  ");
    Err(format!(
        "invalid arguments for {PROGRAM_NAME} {name}:\n  {faults}\nsee --help for all flags"
    ))
}

impl Args<'_> {
    /// Loads the credentials. Nothing is sent yet.
    pub(crate) async fn connect(&self) -> Result<Api, String> {
        Api::connect(&self.kubeconfigs, self.request_timeout)
            .await
            .map_err(|error| error.to_string())
    }
}

fn unknown_command_message(word: &str) -> String {
    let own = [
        "status",
        "explain",
        "doctor",
        "drill",
        "router-config",
        "cleanup",
        "uninstall",
        "version",
        "help",
    ];
    let names: Vec<&str> = own.into_iter().chain(COMMANDS.map(|command| command.name)).collect();
    format!("unknown command {word:?}{}; see {PROGRAM_NAME} --help", did_you_mean(word, &names))
}

/// Returns the [`KUBECTL_FLAGS`] among `arguments` with their values, and all others.
fn split_off_kubectl_flags(arguments: &[String]) -> (Vec<String>, Vec<String>) {
    let mut ours = Vec::new();
    let mut others = Vec::new();
    let mut words = arguments.iter().cloned();
    while let Some(word) = words.next() {
        match flag_len(KUBECTL_FLAGS, &word) {
            Some(len) => ours.extend(std::iter::once(word).chain(words.by_ref().take(len - 1))),
            None => others.push(word),
        }
    }
    (ours, others)
}

fn kubeconfigs(parsed: &mut ParsedSettings, environment: &[(String, String)]) -> KubeClientOptions {
    let in_home = std::env::home_dir().map(|home| home.join(".kube/config"));
    let has_variable =
        environment.iter().any(|(name, value)| name == "KUBECONFIG" && !value.is_empty());
    let explicit: Option<std::path::PathBuf> = parsed.configured(&KUBECONFIG);
    // The client follows changes of the files. A drill must undo its cordon in the cluster where it began.
    let current = || kubeconfig::current_context(&kubeconfig::read_all(explicit.as_deref()));
    KubeClientOptions {
        context: parsed.configured(&CONTEXT).or_else(current),
        explicit,
        // In a pod kubectl, too, takes the service account only if there is no kubeconfig.
        ignore_service_account: has_variable || in_home.as_ref().is_some_and(|file| file.exists()),
        is_interactive: true,
        defaults: in_home.into_iter().collect(),
        ..KubeClientOptions::default()
    }
}

fn drill_options(parsed: &mut ParsedSettings) -> DrillOptions {
    DrillOptions {
        service: take_service(parsed),
        watch: parsed.get(&WATCH),
        yes: parsed.get(&YES),
        port: parsed.configured(&PORT),
        connections: parsed.get(&CONNECTIONS),
        timeout: parsed.configured(&TIMEOUT),
    }
}

fn router_config_options(parsed: &mut ParsedSettings) -> RouterConfigOptions {
    let syntax = match std::mem::take(&mut parsed.positional).join(" ").to_lowercase().as_str() {
        "frr" => RouterSyntax::Frr,
        "bird" => RouterSyntax::Bird,
        _ => {
            parsed
                .errors
                .push("name the router's program, frr or bird, and a peer by --peer".to_owned());
            RouterSyntax::Frr
        }
    };
    RouterConfigOptions { syntax, peer: parsed.configured(&PEER) }
}

/// Takes `NAME`, `NAMESPACE/NAME`, `service/NAME` or `service NAME` from the arguments.
fn take_service(parsed: &mut ParsedSettings) -> ServiceName {
    let is_kind = |word: &str| matches!(word, "service" | "services" | "svc");
    if matches!(parsed.positional.as_slice(), [kind, _] if is_kind(kind)) {
        parsed.positional.remove(0);
    }
    if parsed.positional.is_empty() {
        parsed.errors.push("name a Service, such as web or shop/web".to_owned());
        return ServiceName::default();
    }
    let word = parsed.positional.remove(0);
    let (namespace, name) = match word.split_once('/') {
        Some((kind, name)) if is_kind(kind) => (None, name),
        Some((namespace, name)) => (Some(namespace), name),
        None => (None, word.as_str()),
    };
    let faults = namespace.into_iter().chain([name]).filter_map(|part| parse_name(part).err());
    parsed.errors.extend(faults);
    ServiceName { namespace: namespace.map(str::to_owned), name: name.to_owned() }
}

fn parse_name(text: &str) -> Result<String, String> {
    if is_dns_label(text) {
        return Ok(text.to_owned());
    }
    Err(format!("{text:?} is not a name: use lowercase letters, digits and '-'"))
}

/// As kubectl does, it takes a number without a unit for seconds.
fn parse_duration(text: &str) -> Result<Duration, String> {
    match text.parse::<u32>() {
        Ok(seconds) => Ok(Duration::from_secs(seconds.into())),
        Err(_) => parse_go_duration(text).map_err(|error| error.to_string()),
    }
}

fn parse_connections(text: &str) -> Result<usize, String> {
    let number = text.parse().ok().filter(|number| *number <= MAX_CONNECTIONS);
    number.ok_or_else(|| format!("{text:?} is not a number from 0 to {MAX_CONNECTIONS}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parsed(line: &str) -> Result<(Args<'static>, Command), String> {
        parse(&command_first(line.split(' ').map(str::to_owned).collect()), &[])
    }

    #[test]
    fn flags_of_kubectl_work_before_and_after_the_command() {
        let (args, command) =
            parsed("--context lab -nshop status -ojson --request-timeout 5").unwrap();
        assert!(matches!(command, Command::Status));
        assert_eq!(args.kubectl_flags(), ["--context=lab"]);
        assert_eq!(args.namespace.as_deref(), Some("shop"));
        assert_eq!(args.output, OutputFormat::Json);
        assert_eq!(args.request_timeout, Some(Duration::from_secs(5)));
    }

    #[test]
    fn command_of_the_provider_gets_all_but_the_flags_of_kubectl() {
        let (args, command) = parsed("-A check -f a.yaml --kubeconfig k -o json").unwrap();
        let Command::OfProvider(command, rest) = command else { panic!("{command:?}") };
        assert_eq!((command.name, rest.join(" ").as_str()), ("check", "-f a.yaml -o json"));
        assert_eq!(args.kubectl_flags(), ["--kubeconfig=k"]);
    }

    #[test]
    fn service_is_named_as_for_kubectl_or_with_its_namespace() {
        for (words, namespace) in
            [("web", None), ("svc/web", None), ("service web", None), ("shop/web", Some("shop"))]
        {
            let (_, command) = parsed(&format!("explain {words}")).unwrap();
            let Command::Explain(ExplainOptions { service, .. }) = command else { panic!() };
            assert_eq!((service.namespace.as_deref(), &*service.name), (namespace, "web"));
        }
    }

    #[test]
    fn mistakes_are_named() {
        for (line, expected) in [
            ("explain", "name a Service"),
            ("explain ../nodes", "\"..\" is not a name"),
            ("status web", "unknown argument \"web\""),
            ("stats", "did you mean status?"),
            ("drill web --wach", "did you mean --watch?"),
            ("drill web --connections 5000", "from 0 to 100"),
            ("pools --context", "missing value"),
        ] {
            let error = parsed(line).unwrap_err();
            assert!(error.contains(expected), "{line}: {error}");
        }
    }
}
