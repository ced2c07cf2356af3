use super::*;
use types::labels::Labels;

const GOOD: &str = "apiVersion: v1\nkind: ConfigMap\nmetadata: {name: kubevip, namespace: kube-system}\ndata: {cidr-global: 192.0.2.1}\n";

fn parsed(texts: &[&str]) -> ParsedConfigMap {
    let file = |(place, text): (usize, &&str)| InputFile {
        name: format!("{place}.yaml"),
        text: (*text).to_owned(),
    };
    let files: Vec<_> = texts.iter().enumerate().map(file).collect();
    find_config_map(&files, &ObjectKey::new("kube-system", "kubevip"))
}

fn rules(parsed: &ParsedConfigMap) -> Vec<Rule> {
    parsed.findings.iter().map(|finding| finding.rule).collect()
}

/// Parses a ConfigMap with this `data`. Returns the values and the messages of the findings.
fn parse_data(data: &str) -> (BTreeMap<String, String>, Vec<String>) {
    let text = format!(
        "apiVersion: v1\nkind: ConfigMap\nmetadata: {{name: kubevip, namespace: kube-system}}\n{data}\n"
    );
    let parsed = parsed(&[&text]);
    (parsed.data.unwrap(), parsed.findings.iter().map(ToString::to_string).collect())
}

fn pairs(data: &[(&str, &str)]) -> BTreeMap<String, String> {
    data.iter().map(|(key, value)| ((*key).to_owned(), (*value).to_owned())).collect()
}

#[test]
fn config_map_is_found_among_objects_in_yaml_and_json() {
    let other = "apiVersion: v1\nkind: Service\nmetadata: {name: kubevip}\n";
    let json = r#"{"apiVersion":"v1","kind":"ConfigMap","metadata":{"name":"kubevip","namespace":"kube-system"},"data":{"cidr-global":"192.0.2.1"}}"#;
    let list = format!(r#"{{"apiVersion":"v1","kind":"ConfigMapList","items":[{json}]}}"#);
    let many = format!("---\n# nothing\n---\n{other}---\n{GOOD}---\n");
    for texts in [vec![GOOD], vec![json], vec![&list], vec![&many], vec![other, "", GOOD]] {
        let parsed = parsed(&texts);
        assert_eq!(
            (parsed.data, parsed.findings.len()),
            (Some(pairs(&[("cidr-global", "192.0.2.1")])), 0),
            "{texts:?}"
        );
        assert_eq!(parsed.file, format!("{}.yaml", texts.len() - 1));
    }
}

#[test]
fn other_object_is_not_taken_for_the_config_map() {
    for (text, messages) in [
        ("", ""),
        ("just text", ""),
        (
            "kind: Secret\nmetadata: {name: kubevip, namespace: kube-system}",
            "(found Secret kube-system/kubevip)",
        ),
        (
            "apiVersion: v1\nkind: ConfigMap\nmetadata: {name: kubevip, namespace: default}",
            "(found ConfigMap default/kubevip)",
        ),
        (
            "apiVersion: v2\nkind: ConfigMap\nmetadata: {name: kubevip}",
            "(found ConfigMap kubevip of apiVersion \"v2\")",
        ),
        ("metadata: {name: kubevip}", "(found an object without a kind (kubevip))"),
        ("apiVersion: v1\nkind: Pod\nmetadata: {name: other}", ""),
    ] {
        let parsed = parsed(&[text]);
        assert_eq!(rules(&parsed)[0], Rule::NoConfigMap, "{text}");
        let sentence = parsed.findings[0].to_string();
        assert!(
            sentence.starts_with(&format!(
                "ConfigMap kube-system/kubevip not found{}",
                if messages.is_empty() { ":" } else { " " }
            )),
            "{sentence}"
        );
        assert!(sentence.contains(messages), "{sentence}");
    }
}

#[test]
fn sole_config_map_is_checked_under_any_name() {
    let misnamed = GOOD.replace("kubevip", "kube-vip");
    assert_eq!(parsed(&[&misnamed]).data, Some(pairs(&[("cidr-global", "192.0.2.1")])));
    assert_eq!(parsed(&[&misnamed, &misnamed]).data, None, "of two nobody knows which is meant");
}

#[test]
fn duplicate_config_map_is_an_error_and_last_one_counts() {
    let last = GOOD.replace("192.0.2.1", "192.0.2.2");
    let parsed = parsed(&[GOOD, &last]);
    assert_eq!(rules(&parsed), [Rule::Repeated]);
    assert_eq!(parsed.data, Some(pairs(&[("cidr-global", "192.0.2.2")])));
}

#[test]
fn config_map_without_namespace_is_reported() {
    let parsed = parsed(&[&GOOD.replace(", namespace: kube-system", "")]);
    assert_eq!(rules(&parsed), [Rule::NamespaceMissing]);
    assert!(parsed.data.is_some());
}

#[test]
fn invalid_yaml_is_reported_with_position() {
    let bad = parsed(&["data: [1"]);
    assert_eq!((rules(&bad), bad.data), (vec![Rule::NotYaml], None));
    let twice = parsed(&[&GOOD.replace("{cidr-global: 192.0.2.1}", "\n  a: x\n  a: y")]);
    let sentence = twice.findings[0].to_string();
    assert_eq!(
        sentence,
        "0.yaml is not valid YAML: duplicate mapping key: a not allowed here at line 6, column 3"
    );
    let beside = parsed(&["data: [1", GOOD]);
    assert_eq!(
        (rules(&beside), beside.file.as_str()),
        (vec![Rule::NotYaml], "1.yaml"),
        "the other file counts all the same"
    );
    assert!(beside.data.is_some());
}

#[test]
fn non_string_value_is_reported_and_read_as_text() {
    let (data, messages) = parse_data(
        "data: {skip-end-ips-in-cidr: yes, a: 10, b: 1.5, c: null, d: [x], e: '', f: 'true'}",
    );
    assert_eq!(
        data,
        pairs(&[
            ("skip-end-ips-in-cidr", "true"),
            ("a", "10"),
            ("b", "1.5"),
            ("e", ""),
            ("f", "true")
        ])
    );
    assert_eq!(
        messages,
        [
            "a: 10 is not a string: put it in quotes, \"10\"",
            "b: 1.5 is not a string: put it in quotes, \"1.5\"",
            "c: has no value: set one, or remove the key",
            "d: is not a string: write one string with comma-separated entries",
            "skip-end-ips-in-cidr: true is not a string: put it in quotes, \"true\"",
        ]
    );
}

#[test]
fn invalid_keys_are_reported_and_skipped() {
    let long = "k".repeat(254);
    let (data, messages) = parse_data(&format!(
        "data: {{'a b': x, '..': x, '..a': x, '': x, '.': x, {long}: x, .a_B-1: x}}"
    ));
    assert_eq!(data, pairs(&[(".a_B-1", "x")]));
    assert_eq!(messages.len(), 6, "{messages:?}");
}

#[test]
fn missing_data_means_no_pools_and_binary_data_is_ignored() {
    for nothing in ["", "data:", "data: {}", "binaryData: {}"] {
        assert_eq!(parse_data(nothing), (BTreeMap::new(), vec![]), "{nothing}");
    }
    assert_eq!(
        parse_data("binaryData: {cidr-global: MQ==}").1,
        ["binaryData is ignored: move its contents to data"]
    );
    assert_eq!(parse_data("data: [a, b]").1, ["data must be a mapping of keys to strings"]);
}

#[test]
fn leftovers_of_a_web_page_are_named_with_their_line() {
    let indented =
        GOOD.replace(" {cidr-global: 192.0.2.1}", "\n\u{a0}\u{a0}cidr-global: 192.0.2.1");
    for (text, expected) in [
        (GOOD.replace("apiVersion: ", "apiVersion:\u{a0}"), "line 1 has a no-break space"),
        (GOOD.replace("ConfigMap", "ConfigMap\u{a0}"), "line 2 has a no-break space"),
        (GOOD.replace("ConfigMap", "\u{201c}ConfigMap\u{201d}"), "line 2 has a typographic quote"),
        (indented, "line 5 has a no-break space"),
        (format!("```yaml\n{GOOD}```\n"), "line 1 is a Markdown code fence"),
        (format!("{GOOD}```\n"), "line 5 is a Markdown code fence"),
    ] {
        let messages: Vec<_> = parsed(&[&text]).findings.iter().map(ToString::to_string).collect();
        let [message] = &messages[..] else { panic!("{text}: {messages:?}") };
        assert!(message.starts_with("0.yaml is not valid YAML: "), "{message}");
        assert!(message.ends_with(expected), "{message}");
    }
    let harmless = format!("# a\u{a0}comment\n{GOOD}note: a\u{a0}text\n");
    assert_eq!(rules(&parsed(&[&harmless])), []);
    let role = "---\nkind: ClusterRole\nmetadata: {name: admin\u{2019}s}\n";
    assert_eq!(rules(&parsed(&[&format!("{GOOD}{role}")])), []);
    let other_error = parsed(&[&format!("{harmless}note: again\n")]);
    assert!(other_error.findings[0].message.contains("duplicate"), "{other_error:?}");
}

#[test]
fn wrong_kind_is_not_told_to_change_its_name() {
    for text in [GOOD.replace("ConfigMap", "Configmap"), GOOD.replace("v1", "apps/v1")] {
        let message = parsed(&[&text]).findings[0].to_string();
        assert!(message.ends_with(": write apiVersion: v1 and kind: ConfigMap"), "{message}");
    }
}

/// Checks `texts` without a cluster.
fn checked(texts: &[&str]) -> CheckResult {
    CheckResult::from_config_map(parsed(texts), None, Vec::new())
}

/// Returns a ConfigMap whose only key is `pool-dmz`.
fn with_named_pool(value: &str) -> String {
    GOOD.replace("cidr-global: 192.0.2.1", &format!("pool-dmz: {value}"))
}

#[test]
fn error_in_a_named_pool_names_pool_field_and_remedy() {
    for (value, words) in [
        ("'{addresses: 192.0.2.1, namspaces: [shop]}'", ["namspaces", "did you mean namespaces?"]),
        ("'{addresses: 192.0.2.1, services: [a in b]}'", ["services", "as for kubectl"]),
        ("'addresses: 192.0.2.0/33'", ["addresses", "from 0 to 32"]),
        ("{addresses: 192.0.2.1}", ["is not a string", "\"pool-dmz: |\""]),
    ] {
        let result = checked(&[&with_named_pool(value)]);
        let text = result.text();
        assert!(!result.is_valid(false), "{text}");
        assert!(text.contains("0.yaml: error: pool-dmz: "), "{text}");
        assert!(words.iter().all(|word| text.contains(word)), "{text}");
        assert!(text.ends_with("0.yaml: 1 error, 0 warnings\n"), "{text}");
    }
}

#[test]
fn unreadable_service_is_noted_and_is_no_error() {
    let service = "{apiVersion: v1, kind: Service, metadata: {name: web}, spec: {type: LoadBalancer, ports: 80}}";
    let result = checked(&[GOOD, service]);
    assert!(result.is_valid(true));
    assert!(result.notes[0].starts_with("Service \"web\" not checked: "), "{:?}", result.notes);
}

#[test]
fn service_without_a_family_is_not_promised_an_ipv6_pool() {
    let service =
        "{apiVersion: v1, kind: Service, metadata: {name: web}, spec: {type: LoadBalancer}}";
    let text = checked(&[&with_named_pool("'addresses: 2001:db8::/64'"), service]).text();
    assert!(text.contains("pool-dmz has no IPv4 addresses"), "{text}");
}

#[test]
fn config_map_is_found_among_the_manifests_of_a_large_repository() {
    let many_documents = "---\nkind: ServiceAccount\n".repeat(1_500);
    let many_values = format!("kind: Other\nvalues: [{}]\n", "1,".repeat(260_000));
    let many_aliases = format!("base: &a {{b: c}}\nuses:\n{}", "- <<: *a\n".repeat(11_000));
    let many_comments = format!("a:\n{}  - b\n", "  # a line\n".repeat(2_000));
    for other in [many_documents, many_values, many_aliases, many_comments] {
        let parsed = parsed(&[&format!("{other}---\n{GOOD}")]);
        assert_eq!(parsed.findings, [], "{}", other.lines().next().unwrap());
        assert!(parsed.data.is_some());
    }
}

#[test]
fn file_beyond_a_limit_is_not_called_invalid() {
    let deep = format!("{}{}", "[".repeat(200), "]".repeat(200));
    let message = parsed(&[&deep]).findings[0].to_string();
    assert!(message.starts_with("0.yaml has too many values, aliases or levels"), "{message}");
}

#[test]
fn output_is_bounded_with_1000_nodes() {
    let node = |number: usize| (format!("n{number:04}"), Labels::of_node([("rack", "a")]));
    let snapshot = Snapshot { nodes: Some((0..1_000).map(node).collect()), ..Snapshot::default() };
    let config_map = parsed(&[&with_named_pool("'{addresses: 192.0.2.1, nodes: rack=a}'")]);
    let result = CheckResult::from_config_map(config_map, Some(snapshot), Vec::new());
    let text = result.text();
    assert!(text.contains("pool-dmz   n0000,n0001,n0002,n0003,n0004 and 995 more\n"), "{text}");
    let json: Value = serde_json::from_str(&result.json()).unwrap();
    assert_eq!(json["pools"][0]["nodes"]["count"], 1_000);
    assert_eq!(json["pools"][0]["nodes"]["names"].as_array().unwrap().len(), 100);
}
