//! Each folder of `tests/golden/import/` has a `metallb.yaml`, and what the command prints for it: `stdout.yaml` and
//! `stderr.txt`. `UPDATE=1` writes those again; review the difference.

use super::*;
use crate::commands::check::{CheckResult, InputFile, find_config_map};
use std::fs;

const CASES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../tests/golden/import");
const PASSWORD: &str = "hunter2";

fn file(text: &str) -> [InputFile; 1] {
    [InputFile { name: "metallb.yaml".to_owned(), text: text.to_owned() }]
}

/// Returns the ConfigMap and the messages. Every ConfigMap has to pass `check`, and nothing may have the password.
fn imported(text: &str, namespace: Option<&str>) -> (Option<String>, String) {
    let key = ObjectKey::new("kube-system", "kubevip");
    let mut messages = Messages::default();
    let source = files::read(&file(text), None, &mut messages);
    let manifest = convert(source, namespace, &key, &mut messages);
    let stderr = messages.lines().join("\n") + "\n";
    assert!(!stderr.contains(PASSWORD), "{stderr}");
    if let Some(manifest) = &manifest {
        assert!(!manifest.contains(PASSWORD), "{manifest}");
        let found = find_config_map(&file(manifest), &key);
        let report = CheckResult::from_config_map(found, None, Vec::new()).text();
        assert!(report.ends_with(": 0 errors, 0 warnings\n"), "{manifest}\n{report}");
    }
    (manifest, stderr)
}

fn resource(kind: &str, metadata: &str, spec: &str) -> String {
    format!(
        "---\napiVersion: metallb.io/v1beta1\nkind: {kind}\nmetadata: {{{metadata}}}\nspec: {spec}\n"
    )
}

fn pool(metadata: &str, more_fields: &str) -> String {
    resource("IPAddressPool", metadata, &format!("{{addresses: [10.1.0.8/29], {more_fields}}}"))
}

#[test]
fn output_matches_the_golden_files() {
    let cases: Vec<_> = fs::read_dir(CASES).unwrap().map(|entry| entry.unwrap().path()).collect();
    assert!(cases.len() >= 4, "only {} cases found in {CASES}", cases.len());
    for case in cases {
        let input = fs::read_to_string(case.join("metallb.yaml")).unwrap();
        let (manifest, stderr) = imported(&input, None);
        for (name, text) in [("stderr.txt", stderr), ("stdout.yaml", manifest.unwrap_or_default())]
        {
            let path = case.join(name);
            if std::env::var_os("UPDATE").is_some() {
                fs::write(&path, &text).unwrap();
            }
            assert_eq!(text, fs::read_to_string(&path).unwrap(), "{}", path.display());
        }
    }
}

#[test]
fn unusable_input_gives_its_mistake_and_no_config_map() {
    let selector =
        "serviceAllocation: {serviceSelectors: [{matchExpressions: [{key: a, operator: In}]}]}";
    let unknown_community = resource("BGPAdvertisement", "name: b", "{communities: [gold]}");
    let cases = [
        (String::new(), "found no address pool"),
        ("a: [".to_owned(), "not valid YAML"),
        ([pool("name: a", ""), pool("name: b", "")].concat(), "overlaps with pool-b"),
        (pool("name: a b", ""), "the name is unusable"),
        (pool("name: a", "autoAssign: never"), "autoAssign is not a boolean"),
        (pool("name: a", "serviceAllocation: [shop]"), "a mapping of fields is expected"),
        (pool("name: a", "serviceAllocation: {namespaces: shop}"), "namespaces is not a list"),
        (pool("name: a", "serviceAllocation: {priority: -1}"), "priority is not a whole number"),
        (pool("name: a", selector), "the condition for \"a\" is invalid"),
        ([pool("name: a", ""), unknown_community].concat(), "gold"),
        (resource("IPAddressPool", "name: a", "{}"), "needs a list of addresses"),
        (resource("IPAddressPool", "name: a", "{addresses: [10.1.0.8/33]}"), "10.1.0.8/33"),
        (resource("AddressPool", "name: a", "{protocol: arp}"), "neither layer2 nor bgp"),
    ];
    for (input, mistake) in cases {
        let (manifest, stderr) = imported(&input, None);
        assert_eq!(manifest, None, "{input}");
        let is_named =
            stderr.lines().any(|line| line.starts_with("error: ") && line.contains(mistake));
        assert!(is_named, "{input}\n{stderr}");
    }
}

#[test]
fn mistyped_password_is_not_printed() {
    let lines = [
        "password: *hunter2",
        "password: !hunter2",
        "password: \"hunter2",
        "password: [hunter2]",
        "password:hunter2: x",
        "pasword: hunter2",
        "  password:hunter2",
        "nodeSelectors: [{password: hunter2}]",
    ];
    for line in lines {
        let spec = format!("\n  myASN: 65010\n  peerASN: 65020\n  peerAddress: 10.0.0.1\n  {line}");
        let input = [pool("name: a", ""), resource("BGPPeer", "name: b", &spec)].concat();
        let printed = format!("{:?}", imported(&input, None));
        assert!(!printed.contains(PASSWORD), "{printed}");
    }
}

#[test]
fn pools_in_two_namespaces_need_the_flag() {
    let input = [pool("name: a, namespace: lb", ""), pool("name: b, namespace: lab", "")].concat();
    let (manifest, stderr) = imported(&input, None);
    assert_eq!(manifest, None);
    assert!(stderr.contains("--metallb-namespace"), "{stderr}");

    let (manifest, stderr) = imported(&input, Some("lb"));
    assert!(manifest.unwrap().contains("pool-a:"));
    assert!(stderr.contains("IPAddressPool lab/b is ignored"), "{stderr}");
}

#[test]
fn command_needs_the_word_metallb() {
    let is_accepted = |line: &str| {
        let arguments: Vec<_> = line.split_whitespace().map(str::to_owned).collect();
        let invocation = Invocation {
            program: "it",
            arguments: &arguments,
            environment: &[],
            kubeconfigs: None,
        };
        COMMAND.parse(invocation, |_, _, _| ()).is_ok()
    };
    assert!(is_accepted("metallb -f -"));
    for line in ["", "cilium", "metallb pools.yaml"] {
        assert!(!is_accepted(line), "{line}");
    }
}
