//! What is typed: flags, variables, keys of files, the values that they take, what they are when nobody says anything, and the exit
//! status; and the manifests that come of it.

use crate::facts::{Facts, read, recording, sources, versions};
use anyhow::{Context, Result, ensure};
use futures::stream::{StreamExt, TryStreamExt, iter};
use nix::sched::{CloneFlags, unshare};
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::fs;
use std::time::Duration;
use tests::help::{entries, entries_under, listed_commands};
use tests::local::{ScratchFile, program};
use tests::process::{Ended, run};
use tests::scratch::ScratchFolder;
use tokio::time::timeout;

/// Programs that run at the same time.
const AT_ONCE: usize = 4;

/// What has `kube-vip manager` print its settings.
const DRY_RUN: [&str; 4] = ["manager", "--dry-run", "-o", "json"];

/// Longest time that a program may take to answer.
const DEADLINE: Duration = Duration::from_secs(10);
/// Flags that settle what a program does instead of setting something: without `--dry-run` it would announce.
const NO_SETTINGS: [&str; 7] =
    ["--dry-run", "--output", "-o", "--image", "--inCluster", "--taint", "--config"];

/// Has everything that this thread starts from now on run in an empty network: whatever a program is told, and even if it starts to
/// announce, nothing of it reaches a network of this machine.
fn go_apart() -> Result<()> {
    unshare(CloneFlags::CLONE_NEWNET).context("an empty network takes root (CAP_SYS_ADMIN)")
}

/// Runs `program` to its end, where [`go_apart`] was called before.
async fn run_apart(program: &str, words: &[&str], variables: &[(&str, &str)]) -> Result<Ended> {
    let [ours, machines] =
        ["thread-self", "self"].map(|task| fs::read_link(format!("/proc/{task}/ns/net")));
    ensure!(ours? != machines?, "{program} would run on the network of this machine");
    let mut command = self::program(program)?;
    command.args(words).envs(variables.iter().copied());
    let ended = timeout(DEADLINE, run(command)).await;
    ended.with_context(|| format!("{program} {} still runs", words.join(" ")))?
}

/// The announcer, told `words` and `variables`.
pub(crate) async fn kube_vip(words: &[&str], variables: &[(&str, &str)]) -> Result<Ended> {
    run_apart("kube-vip", words, &[&[("HOME", "/nowhere")], variables].concat()).await
}

/// The cloud provider, told `words`.
pub(crate) async fn cloud_provider(words: &[&str]) -> Result<Ended> {
    run_apart("kube-vip-cloud-provider", words, &[("HOME", "/nowhere")]).await
}

/// Facts whose lines name the version by a placeholder, for a test whose programs run apart from every network.
pub(crate) async fn facts_about(subject: &'static str) -> Result<Facts> {
    go_apart()?;
    let mut facts = Facts::about(subject);
    let version = kube_vip(&["version"], &[]).await?.stdout;
    let version = version.trim().strip_prefix("kube-vip ").context("it says no version")?;
    // Alone it may be a part of an address.
    facts.replace(&format!("v{version}"), "v<version>");
    facts.replace(&format!("\"{version}\""), "\"<version>\"");
    Ok(facts)
}

/// Adds the flags, variables and defaults that a help text lists.
pub(crate) fn add_help(facts: &mut Facts, command: &str, help: &str) {
    for entry in entries(help) {
        let mut named = None;
        for flag in entry.split(' ').take_while(|word| word.starts_with('-')) {
            let flag = flag.trim_end_matches(',');
            facts.add(format!("{command}: flag {flag}"));
            named = Some(flag);
        }
        let variable = if entry.contains("(environment variable)") {
            entry.split('=').next()
        } else {
            detail(&entry, "[env: ")
        };
        if let Some(variable) = variable {
            facts.add(format!("{command}: name {variable}"));
            named = Some(variable);
        }
        if let Some(named) = named
            && let Some(default) = detail(&entry, "[default: ")
            && !default.contains(' ')
        {
            facts.add(format!("{command}: {named} is {default}"));
        }
    }
}

/// Returns what `entry` has between `opening` and the next closing bracket.
fn detail<'a>(entry: &'a str, opening: &str) -> Option<&'a str> {
    let (_, rest) = entry.split_once(opening)?;
    rest.split(']').next()
}

/// Adds the commands of both programs. A usage line with `manifest pod|daemonset` counts as two.
async fn add_commands(facts: &mut Facts) -> Result<()> {
    for name in listed_commands(&kube_vip(&["--help"], &[]).await?.stdout) {
        let help = kube_vip(&[name.as_str(), "--help"], &[]).await?.stdout;
        let usage = entries_under(&help, "Usage").join(" ");
        let Some(kinds) = usage.split(' ').find(|word| word.contains('|')) else {
            facts.add(format!("kube-vip: command kube-vip {name}"));
            continue;
        };
        for kind in kinds.split('|') {
            facts.add(format!("kube-vip: command kube-vip {name} {kind}"));
        }
    }
    for name in listed_commands(&cloud_provider(&["--help"]).await?.stdout) {
        facts.add(format!("kube-vip-cloud-provider: name {name}"));
    }
    Ok(())
}

#[tokio::test]
async fn flags_variables_and_defaults_match_recording() -> Result<()> {
    let mut facts = facts_about("flags").await?;
    add_commands(&mut facts).await?;
    // Together these pages have all options of the daemon and of its manifests.
    for typed in ["manager -h", "manifest daemonset -h", "manifest rbac -h", "kubeadm join -h"] {
        let words: Vec<_> = typed.split(' ').collect();
        add_help(&mut facts, "kube-vip", &kube_vip(&words, &[]).await?.stdout);
    }
    for name in ["status", "bgp", "doctor"] {
        let help = kube_vip(&[name, "--help"], &[]).await?.stdout;
        add_help(&mut facts, &format!("kube-vip {name}"), &help);
    }
    for words in [&["--help"][..], &["pools", "--help"], &["check", "--help"]] {
        let name = ["kube-vip-cloud-provider", words[0]].join(" ").replace(" --help", "");
        add_help(&mut facts, &name, &cloud_provider(words).await?.stdout);
    }
    for said in [
        &["--services"][..],
        &["--controlplane", "--address=192.0.2.7"],
        &["--services", "--bgp", "--bgppeers=192.0.2.1:65001"],
    ] {
        let words = [&DRY_RUN[..], said].concat();
        for setting in settings(&kube_vip(&words, &[("vip_nodename", "n1")]).await?)? {
            if !setting.value.contains(' ') {
                facts.add(format!(
                    "with {}: {} is {:?}",
                    said.join(" "),
                    setting.name,
                    setting.value
                ));
            }
        }
    }
    facts.settle()
}

/// A setting as `manager --dry-run` prints it.
#[derive(Debug)]
pub(crate) struct Setting {
    pub(crate) name: String,
    pub(crate) value: String,
    /// `flag`, `variable` or `file`, and the name that was understood there.
    pub(crate) said: Option<(String, String)>,
}

pub(crate) fn settings(ended: &Ended) -> Result<Vec<Setting>> {
    let printed: Value =
        serde_json::from_str(&ended.stdout).with_context(|| ended.stderr.clone())?;
    let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
    let all = printed["settings"].as_array().context("no settings")?;
    Ok(all
        .iter()
        .map(|entry| Setting {
            name: text(&entry["setting"]),
            value: text(&entry["value"]),
            said: entry["name"].as_str().map(|name| (text(&entry["from"]), name.to_owned())),
        })
        .collect())
}

/// Where a setting can be named.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Place {
    Flag,
    Variable,
    Key,
}

/// What settings are set to, until one is taken. (The file is one that is there, and long enough for a key.)
const SAMPLES: [&str; 17] = [
    "true",
    "false",
    "4",
    "2",
    "32",
    "1024",
    "192.0.2.7",
    "eth7",
    "dual",
    "http://192.0.2.7/",
    "/proc/version",
    ":2113",
    "192.0.2.0/24",
    "192.0.2.1:65001",
    "{\"a\": \"b\"}",
    "n1:192.0.2.1:10000",
    "tcp",
];

/// What else is said, so that nothing is missing.
const AROUND: [&[(&str, &str)]; 4] = [
    &[("svc_enable", "true")],
    &[("svc_enable", "true"), ("bgp_enable", "true"), ("bgp_peers", "192.0.2.1:65001")],
    &[("cp_enable", "true"), ("address", "192.0.2.7")],
    &[
        ("address", "192.0.2.7"),
        ("vip_localpeer", "n2:192.0.2.2:10000"),
        ("lb_port", "8443"),
        ("lb_backends", "192.0.2.1:6443"),
    ],
];

/// All names that are recorded; for a recording also those that the documentation lists in tables of settings.
fn names() -> Result<BTreeSet<(Place, String)>> {
    let mut names = BTreeSet::new();
    if recording() {
        let pages = ["kube-vip.md", "standalone.md"]
            .map(|name| sources().join("docs/reference").join(name));
        let page = pages.iter().map(fs::read_to_string).collect::<Result<String, _>>()?;
        let beginnings = ["| variable `", "| flag `", "| key `"];
        let rows = page.lines().filter(|line| beginnings.iter().any(|it| line.starts_with(it)));
        let words = rows.flat_map(|row| row.split('`').skip(1).step_by(2));
        for word in words.filter(|word| !word.contains([' ', '/']) && !NO_SETTINGS.contains(word)) {
            let places = if word.starts_with('-') {
                &[Place::Flag][..]
            } else {
                &[Place::Variable, Place::Key]
            };
            names.extend(places.iter().map(|place| (*place, word.to_owned())));
        }
        ensure!(names.len() > 200, "{} names: the tables are not where they were", names.len());
    }
    for version in versions()? {
        for fact in read(&version, "names")? {
            let mut words = fact.split(' ');
            let place = match words.next() {
                Some("flag") => Place::Flag,
                Some("variable") => Place::Variable,
                _ => Place::Key,
            };
            names.insert((place, words.next().context("a fact without a name")?.to_owned()));
        }
    }
    Ok(names)
}

/// Returns what the program takes `name` for. The sample in the `last` recording comes first, which saves most starts of the program.
async fn understood(place: Place, name: &str, last: &BTreeSet<String>) -> Result<Option<String>> {
    let kind = format!("{place:?}").to_lowercase();
    let is_recorded = |sample: &&str| {
        let beginning = format!("{kind} {name} {sample} is ");
        last.iter().any(|fact| fact.starts_with(&beginning))
    };
    let recorded = Vec::from_iter(SAMPLES.into_iter().filter(is_recorded));
    match try_samples(place, name, &recorded).await? {
        Some(fact) => Ok(Some(fact)),
        None => try_samples(place, name, &SAMPLES).await,
    }
}

/// Says `name` at `place` with one sample after the other, until the program takes it; then what it took it for.
async fn try_samples(place: Place, name: &str, samples: &[&str]) -> Result<Option<String>> {
    for around in AROUND {
        // What is said twice tells nothing.
        let around: Vec<_> = around.iter().copied().filter(|(other, _)| *other != name).collect();
        for sample in samples {
            let (ended, from) = said(place, name, sample, &around).await?;
            if !ended.status.success() {
                continue;
            }
            let all = settings(&ended)?;
            let ours = |setting: &&Setting| {
                setting.said.as_ref().is_some_and(|(kind, said)| {
                    kind == from && (said == name || place == Place::Flag)
                }) && setting.name != "config_file"
            };
            if let Some(setting) = all.iter().find(ours) {
                let (taken, value) = (&setting.name, &setting.value);
                return Ok(Some(format!(
                    "{} {name} {sample} is {taken} = {value}",
                    from.replace("file", "key")
                )));
            }
        }
    }
    Ok(None)
}

async fn said(
    place: Place,
    name: &str,
    sample: &str,
    around: &[(&str, &str)],
) -> Result<(Ended, &'static str)> {
    match place {
        Place::Flag => {
            let flag =
                if name.starts_with("--") { format!("{name}={sample}") } else { name.to_owned() };
            let mut words = [&DRY_RUN[..], &[flag.as_str()]].concat();
            if !name.starts_with("--") {
                words.push(sample);
            }
            Ok((kube_vip(&words, around).await?, "flag"))
        }
        Place::Variable => {
            Ok((kube_vip(&DRY_RUN, &[around, &[(name, sample)]].concat()).await?, "variable"))
        }
        Place::Key => {
            let value = serde_json::from_str::<Value>(sample).unwrap_or_else(|_| json!(sample));
            let nested = name.rsplit('.').fold(value, |value, part| json!({part: value}));
            let folder = ScratchFolder::new()?;
            let file = folder.join("config.json");
            fs::write(&file, nested.to_string())?;
            let flag = format!("--config-file={}", file.display());
            Ok((kube_vip(&[&DRY_RUN[..], &[flag.as_str()]].concat(), around).await?, "file"))
        }
    }
}

#[tokio::test]
async fn setting_names_match_recording() -> Result<()> {
    let mut facts = facts_about("names").await?;
    let last = &read(tests::released::last(), "names")?;
    let all: Vec<_> = iter(names()?)
        .map(|(place, name)| async move { understood(place, &name, last).await })
        .buffer_unordered(AT_ONCE)
        .try_collect()
        .await?;
    all.into_iter().flatten().for_each(|fact| facts.add(fact));
    for place in ["flag ", "variable ", "key "] {
        let count = facts.lines().filter(|line| line.starts_with(place)).count();
        ensure!(count > 50, "{count} names as a {place}");
    }
    facts.settle()
}

/// Variables, and values that each takes.
const VALUES: [(&str, &[&str]); 21] = [
    ("vip_arp", &["true", "TRUE", "t", "1", "yes"]),
    ("dns_mode", &["first", "ipv4", "ipv6", "dual"]),
    ("vip_subnet", &["32", "/32", "24,64", "32,128"]),
    ("vip_servicesinterface", &["auto", "lo"]),
    ("vip_interface", &["lo"]),
    ("svc_leasename", &["lock", "shop/lock"]),
    ("vip_leaseannotations", &["{\"a\": \"b\"}"]),
    ("vip_leaseduration", &["15", "15s"]),
    ("vip_hello_interval", &["0", "50", "50ms", "0.1s"]),
    ("prometheus_server", &["", ":2112", "127.0.0.1:2112", "2112", "[::1]:2112"]),
    ("health_check_port", &["0", "8080"]),
    ("lb_class_name", &["", "example.org/edge"]),
    ("vip_loglevel", &["-4", "0", "4", "8", "5"]),
    (
        "bgp_peers",
        &[
            "192.0.2.1:65001",
            "192.0.2.1:65001::false",
            "192.0.2.1:65001:secret:true:1179",
            "192.0.2.1:65001,192.0.2.2:65002",
            "[2001:db8::1]:65001",
            "192.0.2.1:65001::::ttl-security=1;next-hop=192.0.2.9;graceful-notification=true",
            "192.0.2.1:65001::::ttl_security=1;next_hop=192.0.2.9;graceful_notification=true",
            "192.0.2.1:65001::::local-preference=200",
            "192.0.2.1:65001::::local_pref=200",
            "[{\"address\": \"192.0.2.1\", \"as\": 65001}]",
        ],
    ),
    ("mpbgp_nexthop", &["auto_sourceif", "auto_sourceip"]),
    ("bgp_hold_time", &["0", "3", "30"]),
    ("bgp_aggregate", &["192.0.2.0/24,2001:db8::/64"]),
    ("vip_routingtabletype", &["1", "2", "6", "7", "8"]),
    ("vip_routingprotocol", &["248"]),
    ("annotation", &["metal.equinix.com"]),
    ("control_plane_health_check_address", &["https://127.0.0.1:6443/livez"]),
];

#[tokio::test]
async fn setting_values_match_recording() -> Result<()> {
    let mut facts = facts_about("values").await?;
    let around = [("svc_enable", "true"), ("bgp_enable", "true"), ("bgp_peers", "192.0.2.1:65001")];
    for (name, values) in VALUES {
        for value in values {
            let ended = kube_vip(&DRY_RUN, &[&around[..], &[(name, value)]].concat()).await?;
            // What is refused today may be taken some day.
            if !ended.status.success() {
                continue;
            }
            let all = settings(&ended)?;
            let taken = all.iter().find(|setting| setting.name == name).context(name)?;
            facts.add(format!("{name}={value:?} is {:?}", taken.value));
        }
    }
    facts.settle()
}

const GOOD: &str = "{apiVersion: v1, kind: ConfigMap, metadata: {name: kubevip, namespace: kube-system}, data: {cidr-global: 192.0.2.0/28}}";
const ODD: &str = "{apiVersion: v1, kind: ConfigMap, metadata: {name: kubevip}, data: {cidr-global: 192.0.2.0/28}}";
const BAD: &str = "{apiVersion: v1, kind: ConfigMap, metadata: {name: kubevip, namespace: kube-system}, data: {cidr-global: 192.0.2.0/33}}";

/// What scripts may type, but for files.
const COMMANDS: [(&str, &str); 31] = [
    ("kube-vip", "version"),
    ("kube-vip", "--version"),
    ("kube-vip", "help"),
    ("kube-vip", "--help"),
    ("kube-vip", "manger"),
    ("kube-vip", "manager --nope"),
    ("kube-vip", "manager --services"),
    ("kube-vip", "manager --services --dry-run"),
    ("kube-vip", "manager --services --dry-run --port=high"),
    ("kube-vip", "start --services --dry-run"),
    ("kube-vip", "service --services --dry-run"),
    ("kube-vip", "status"),
    ("kube-vip", "status --nope"),
    ("kube-vip", "doctor --nope"),
    ("kube-vip", "doctor -c /nowhere.yaml"),
    ("kube-vip", "sample config"),
    ("kube-vip", "bgp"),
    ("kube-vip", "bgp --nope"),
    ("kube-vip", "manifest pod --address 192.0.2.7 --interface eth0"),
    ("kube-vip", "manifest pod --nope"),
    ("kube-vip", "manifest nothing"),
    ("kube-vip", "kubeadm init --address 192.0.2.7 --interface eth0"),
    ("kube-vip", "kubeadm init"),
    ("kube-vip", "completion bash"),
    ("kube-vip", "completion zsh"),
    ("kube-vip", "completion fish"),
    ("kube-vip", "completion csh"),
    ("kube-vip-cloud-provider", "--version"),
    ("kube-vip-cloud-provider", "--nope"),
    ("kube-vip-cloud-provider", "pools"),
    ("kube-vip-cloud-provider", "pools -o yaml"),
];

/// The exit status, which a signal does not leave.
fn status(ended: &Ended) -> i32 {
    ended.status.code().unwrap_or(-1)
}

#[tokio::test]
async fn exit_statuses_match_recording() -> Result<()> {
    let mut facts = facts_about("statuses").await?;
    for (name, typed) in COMMANDS {
        let words: Vec<_> = typed.split(' ').collect();
        let ended = match name {
            "kube-vip" => kube_vip(&words, &[]).await?,
            _ => cloud_provider(&words).await?,
        };
        facts.add(format!("{name} {typed}: {}", status(&ended)));
    }
    for (what, text) in [("a good", GOOD), ("an odd", ODD), ("a bad", BAD)] {
        let file = ScratchFile::with(text)?;
        for strict in ["--strict=false", "--strict"] {
            let name = file.path().to_string_lossy();
            let ended = cloud_provider(&["check", "--offline", strict, "-f", &name]).await?;
            facts.add(format!(
                "kube-vip-cloud-provider check {strict}, {what} file: {}",
                status(&ended)
            ));
        }
    }
    let ended = cloud_provider(&["check", "--offline", "-f", "/nowhere"]).await?;
    facts.add(format!("kube-vip-cloud-provider check, no file: {}", status(&ended)));
    facts.settle()
}

/// Entries of a ConfigMap with pools, each of which means something or has a finding of its own.
const ENTRIES: [(&str, &str); 29] = [
    ("cidr-global", "192.0.2.0/28"),
    ("cidr-shop", "192.0.2.0/28,2001:db8::/120"),
    ("cidr-global", "0.0.0.0/32"),
    ("range-global", "192.0.2.1-192.0.2.9"),
    ("range-shop", "192.0.2.1-192.0.2.9"),
    ("search-order", "asc"),
    ("search-order", "desc"),
    ("search-order", "up"),
    ("skip-end-ips-in-cidr", "true"),
    ("skip-end-ips-in-cidr", "maybe"),
    ("allow-share-global", "true"),
    ("allow-share-shop", "true"),
    ("allow-share-shop", "maybe"),
    ("allow-features-shop", "everything"),
    ("interface-global", "eth1"),
    ("interface-shop", "eth1"),
    ("interface-shop", "eth 1"),
    ("cidr-global", "192.0.2.0/33"),
    ("range-global", "192.0.2.9-192.0.2.1"),
    ("cidr-global", ""),
    ("cidr-global", "192.0.2.0"),
    ("range-global", "192.0.2.255-192.0.3.0"),
    ("cidr-global", "192.0.2.0/28,0.0.0.0/32"),
    ("cdir-global", "192.0.2.0/28"),
    ("nothing", "192.0.2.0/28"),
    ("cidr-", "192.0.2.0/28"),
    ("cidr-Shop", "192.0.2.0/28"),
    ("a key", "192.0.2.0/28"),
    ("cidr-global", "192.0.2.0/28, 192.0.2.32 , 192.0.2.40-192.0.2.42"),
];

#[tokio::test]
async fn pool_keys_match_recording() -> Result<()> {
    let mut facts = facts_about("pools").await?;
    let config_map = |data: &Value| json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "kubevip", "namespace": "kube-system"}, "data": data});
    let mut files = vec![
        ("nothing".to_owned(), "[".to_owned()),
        ("another kind".to_owned(), json!({"kind": "Namespace"}).to_string()),
        ("no namespace".to_owned(), ODD.to_owned()),
        ("twice".to_owned(), format!("{GOOD}\n---\n{GOOD}\n")),
        ("a number".to_owned(), config_map(&json!({"cidr-global": 1})).to_string()),
        ("no pools".to_owned(), config_map(&json!({})).to_string()),
        (
            "all features of tenants".to_owned(),
            config_map(&json!({"cidr-global": "192.0.2.0/28", "allow-features-global": "dhcp,mac-address,interface,port-mapping,egress"})).to_string(),
        ),
        ("binary".to_owned(), GOOD.replace(" data:", " binaryData: {a: YQ==}, data:")),
        (
            "both kinds and an overlap".to_owned(),
            config_map(&json!({"cidr-shop": "192.0.2.0/28", "range-shop": "192.0.2.64-192.0.2.65", "cidr-global": "192.0.2.0/24"})).to_string(),
        ),
    ];
    files.extend(ENTRIES.map(|(key, value)| {
        (format!("{key}: {value:?}"), config_map(&json!({key: value})).to_string())
    }));
    for (what, text) in files {
        let file = ScratchFile::with(&text)?;
        let name = file.path().to_string_lossy();
        let ended = cloud_provider(&["check", "--offline", "-o", "json", "-f", &name]).await?;
        let said: Value =
            serde_json::from_str(&ended.stdout).with_context(|| ended.stderr.clone())?;
        let findings = said["findings"].as_array().context("no findings")?;
        if findings.is_empty() {
            facts.add(format!("{what} is good"));
        }
        for finding in findings {
            facts.add(format!("{what} is {} {}", finding["severity"], finding["rule"]));
        }
    }
    facts.settle()
}

/// Manifests that people have.
const MANIFESTS: [&str; 16] = [
    "manifest pod --interface eth0 --address 192.0.2.7 --controlplane --arp --leaderElection",
    "manifest pod --interface eth0 --address 192.0.2.7 --controlplane --services",
    "manifest pod --services --inCluster",
    "manifest daemonset",
    "manifest daemonset --interface eth0 --address 192.0.2.7 --controlplane --inCluster --taint",
    "manifest daemonset --services --bgp --localAS 65000 --bgppeers 192.0.2.1:65001:secret",
    "manifest daemonset --services --helloKeyFile=/etc/kube-vip/key",
    "manifest daemonset --services --table --healthCheckPort=8080",
    "manifest daemonset --services --servicesDSR --tenantIsolation",
    "manifest rbac",
    "manifest rbac --role",
    "manifest rbac --role --rolebinding",
    "manifest rbac --tenantIsolation",
    "manifest rbac --interface eth0 --address 192.0.2.7 --controlplane",
    "kubeadm init --interface eth0 --address 192.0.2.7",
    "kubeadm join --interface eth0 --address 192.0.2.7",
];

/// Adds what an object is called, and everything that it says but what it asks of processor and memory.
fn add_object(facts: &mut Facts, object: &Value) {
    let text = |name: &str| object.pointer(name).and_then(Value::as_str).unwrap_or_default();
    let name =
        format!("{} {}/{}", text("/kind"), text("/metadata/namespace"), text("/metadata/name"));
    let mut rest = object.clone();
    if let Some(rules) = rest.as_object_mut().and_then(|fields| fields.remove("rules")) {
        for rule in rules.as_array().into_iter().flatten() {
            let list = |name: &str| {
                let all = rule[name].as_array().map(Vec::as_slice).unwrap_or_default();
                if all.is_empty() {
                    vec![""]
                } else {
                    all.iter().filter_map(Value::as_str).collect()
                }
            };
            for (group, resource) in list("apiGroups").iter().flat_map(|group| {
                list("resources").into_iter().map(move |resource| (*group, resource))
            }) {
                for (verb, only) in list("verbs").iter().flat_map(|verb| {
                    list("resourceNames").into_iter().map(move |name| (*verb, name))
                }) {
                    facts.add(format!("{name} allows {verb} {resource}.{group} {only}"));
                }
            }
        }
    }
    if let Some(containers) =
        rest.pointer_mut("/spec/template/spec/containers").and_then(Value::as_array_mut)
    {
        for container in containers.iter_mut().filter_map(Value::as_object_mut) {
            container.remove("resources");
        }
    }
    facts.add_values(&name, &rest);
}

#[tokio::test]
async fn manifest_objects_match_recording() -> Result<()> {
    let mut facts = facts_about("manifests").await?;
    let parts = |text: &str| -> Result<Vec<Value>> { Ok(serde_saphyr::from_multiple(text)?) };
    for typed in MANIFESTS {
        let words: Vec<_> = typed.split(' ').collect();
        // Without a host's own name, which a manifest would have.
        let ended = run_apart("kube-vip", &words, &[]).await?;
        let mut own = Facts::about("manifests");
        for object in parts(&ended.stdout).with_context(|| format!("{typed}: {}", ended.stderr))? {
            add_object(&mut own, &object);
        }
        own.lines().for_each(|line| facts.add(format!("{typed}: {line}")));
    }
    let manifests = sources().join("manifests");
    for file in ["cloud-provider.yaml", "announcer.yaml"] {
        for object in parts(&fs::read_to_string(manifests.join(file))?)? {
            add_object(&mut facts, &object);
        }
    }
    facts.settle()
}
