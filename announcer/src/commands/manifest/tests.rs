use super::*;
use crate::config::file::ConfigFile;
use crate::config::options::examples::{example_value, prerequisites};
use crate::config::parse_config;

fn print_in(env: &Environment, command: &str) -> Result<GeneratedManifest, ConfigErrors> {
    let words: Vec<_> = command.split(' ').map(str::to_owned).collect();
    super::generate(&words[0], &words[1..], env)
}

fn print(command: &str) -> Result<String, ConfigErrors> {
    print_in(&Environment::default(), command).map(|printed| printed.yaml)
}

#[test]
fn flags_become_variables() {
    let flags = "manifest daemonset --interface eth9 --leaseDuration=15 --leaseRenewDuration=10";
    let text = print(flags).unwrap();
    for line in [
        "name: vip_interface\n          value: \"eth9\"",
        "name: vip_leaseduration\n          value: \"15\"",
    ] {
        assert!(text.contains(line), "{line} is missing in {text}");
    }
}

#[test]
fn every_option_with_a_variable_is_in_the_manifest() {
    // The file and the command do not exist in the pod, and a password or a key is read from a Secret.
    let elsewhere = ["config-file", "notifyCommand", "peerPass", "metalKey"];
    for setting in SETTINGS
        .iter()
        .filter(|setting| !setting.variable.is_empty() && !elsewhere.contains(&setting.name()))
    {
        let (value, mut environment) = (example_value(setting), prerequisites(setting));
        let mut command = "manifest pod".to_owned();
        if setting.flag.is_empty() {
            environment.push((setting.variable.to_owned(), value.to_owned()));
        } else {
            command = format!("{command} --{}={value}", setting.flag);
        }
        let env = Environment { variables: environment, ..Environment::default() };
        let text = print_in(&env, &command).unwrap().yaml;
        let line = format!("- name: {}\n      value: {value:?}\n", setting.variable);
        assert!(text.contains(&line), "{line} is missing in {text}");
    }
}

#[test]
fn config_file_becomes_variables_and_is_not_named() {
    let text = Ok("address: 192.0.2.40\nport: 7443\nenableBGP: false\n".to_owned());
    let file = Some(ConfigFile { path: "f.yaml".to_owned(), text });
    let env = Environment { config_file: file, ..Environment::default() };
    let text = print_in(&env, "manifest pod --config-file f.yaml").unwrap().yaml;
    for line in ["- name: port\n      value: \"7443\"", "- name: cp_enable\n      value: \"true\""]
    {
        assert!(text.contains(line), "{line} is missing in {text}");
    }
    assert!(!text.contains("config_file"), "{text}");
}

/// Returns the variables of the container in a pod manifest.
fn variables_of(text: &str) -> Vec<(String, String)> {
    let pod: serde_json::Value = serde_saphyr::from_str(text).unwrap();
    let variables = pod["spec"]["containers"][0]["env"].as_array().unwrap();
    let text = |value: &serde_json::Value| value.as_str().map(str::to_owned);
    let both = variables
        .iter()
        .map(|variable| Some((text(&variable["name"])?, text(&variable["value"])?)));
    both.flatten().collect()
}

#[test]
fn kubeconfig_with_custom_name_is_read_by_pod() {
    // Any existing file.
    let path = concat!(env!("CARGO_MANIFEST_DIR"), "/Cargo.toml");
    let join = "kubeadm join --interface eth0 --address 192.0.2.40 --config";
    let text = print(&format!("{join} {path}")).unwrap();
    let (environment, host) = (variables_of(&text), "node".to_owned());
    let env = Environment { variables: environment, host_name: host, ..Environment::default() };
    let daemon_config = parse_config(&[], &env).unwrap();
    assert_eq!(daemon_config.kubeconfig_search.preferred.as_deref(), Some(Path::new(path)));
    let mount_path = format!("mountPath: \"{}\"", env!("CARGO_MANIFEST_DIR"));
    assert!(text.contains(&mount_path), "{text}");
    let error = print(&format!("{join} {path} --k8sConfigPath /etc/other/x.conf")).unwrap_err();
    assert!(error.to_string().contains("remove one of them"), "{error}");
}

#[test]
fn static_pod_hides_the_keys_of_kubeadm_unless_its_kubeconfig_may_need_them() {
    let pod = "manifest pod --controlplane --interface eth0 --address 192.0.2.40";
    let hides_keys = |more: &str| {
        let text = print(&format!("{pod}{more}")).unwrap();
        text.contains("mountPath: \"/etc/kubernetes/pki\"\n      subPath: kube-vip-empty")
    };
    assert!(hides_keys("") && hides_keys(" --k8sConfigPath /etc/kubernetes/super-admin.conf"));
    assert!(!hides_keys(" --k8sConfigPath /etc/kubernetes/kube-vip.conf"));
}

#[test]
fn secrets_are_named_but_not_printed() {
    let secret = |name: &&str| ((*name).to_owned(), "192.0.2.1:65000:s3cret".to_owned());
    let variables = ["bgp_peerpass", "bgp_peers", "PACKET_AUTH_TOKEN"];
    let environment = variables.iter().map(secret).collect();
    let env = Environment { variables: environment, ..Environment::default() };
    let printed = print_in(&env, "manifest daemonset").unwrap();
    for part in variables.iter().chain(&["s3cret"]) {
        assert!(!printed.yaml.contains(part), "{}", printed.yaml);
    }
    let warning =
        "secret options left out of the manifest: bgppeers, peerPass, metalKey".to_owned();
    assert!(printed.warnings.contains(&warning), "{:?}", printed.warnings);
}

#[test]
fn pod_reads_passwords_from_secret() {
    let variable = |name: &str, text: &str| (name.to_owned(), text.to_owned());
    let environment =
        vec![variable("bgp_peerpass", "s3cret"), variable("bgp_peers", "192.0.2.1:65000")];
    let env = Environment { variables: environment, ..Environment::default() };
    let printed = print_in(&env, "manifest daemonset --bgp").unwrap();
    assert!(!printed.yaml.contains("s3cret"), "{}", printed.yaml);
    assert!(printed.yaml.contains("value: \"192.0.2.1:65000\""), "{}", printed.yaml);
    let from = "secretKeyRef:\n              name: kube-vip-bgp\n              key: bgp_peerpass\n";
    assert!(printed.yaml.contains(from), "{}", printed.yaml);
    let command = "kubectl -n kube-system create secret generic kube-vip-bgp";
    assert!(
        printed.warnings.iter().any(|warning| warning.contains(command)),
        "{:?}",
        printed.warnings
    );
}

#[test]
fn namespace_must_be_dns_label_and_stays_a_string() {
    for flags in [
        "rbac --namespace Kube_System",
        "rbac --servicesLeaseName a/b:c/d",
        "rbac --servicesLeaseName {a:b}/lock",
        "pod --namespace a.b --services",
        "daemonset --namespace=x/y",
    ] {
        let error = print(&format!("manifest {flags}")).unwrap_err();
        assert_eq!(error.0.len(), 1, "{flags}: {error}");
        let flag = flags.split([' ', '=']).find(|word| word.starts_with("--")).unwrap();
        assert!(error.0[0].starts_with(flag), "{flags}: {error}");
    }
    let text = print("manifest daemonset --namespace 42").unwrap();
    let set: serde_json::Value = serde_saphyr::from_str(&text).unwrap();
    assert_eq!(set["metadata"]["namespace"], "42");
    let text = print("manifest rbac --namespace 42 --servicesLeaseName true/lock").unwrap();
    let objects: Vec<serde_json::Value> = serde_saphyr::from_multiple(&text).unwrap();
    let role = objects.iter().find(|object| object["kind"] == "RoleBinding").unwrap();
    assert_eq!(role["metadata"]["namespace"], "true");
    assert_eq!(role["subjects"][0]["namespace"], "42");
}

#[test]
fn old_names_become_new_variables_with_a_warning() {
    let command = "manifest pod --interface ens192 --vip 192.0.2.75 --arp --leaderElection";
    let printed = print_in(&Environment::default(), command).unwrap();
    assert!(printed.yaml.contains("- name: address\n      value: \"192.0.2.75\""), "{printed:?}");
    assert_eq!(printed.warnings, ["--vip is deprecated, use --address"]);
}

#[test]
fn options_add_required_rights_and_volumes() {
    let plain = print("manifest rbac").unwrap();
    assert!(!plain.contains("verbs: [list, watch, patch]"));
    let labelling = print("manifest rbac --enableNodeLabeling").unwrap();
    assert!(labelling.contains("resources: [nodes]\n  verbs: [list, watch, patch]"));
    assert!(plain.contains("resources: [configmaps]"));
    assert!(!print("manifest rbac --role --namespace=edge").unwrap().contains("configmaps"));
    let usual = print("manifest daemonset").unwrap();
    assert_eq!(usual.matches("mountPath").count(), 1, "{usual}");
    assert!(usual.contains("optional: true"), "{usual}");
    let signing = print("manifest daemonset --helloKeyFile=/etc/kube-vip/key").unwrap();
    assert!(signing.contains("mountPath: \"/etc/kube-vip\""), "{signing}");
    assert!(signing.contains("secretName: kube-vip-hello-key"), "{signing}");
    let static_pod = print("manifest pod --services --helloKeyFile=/etc/kube-vip/key").unwrap();
    assert!(static_pod.contains("path: \"/etc/kube-vip\""), "{static_pod}");
    assert!(!static_pod.contains("secret"), "{static_pod}");
}

#[test]
fn image_without_tag_gets_this_version() {
    let text = print("manifest daemonset --image registry.example:5000/kube-vip").unwrap();
    let image =
        concat!("image: \"registry.example:5000/kube-vip:v", env!("CARGO_PKG_VERSION"), "\"");
    assert!(text.contains(image), "{text}");
}

#[test]
fn further_installation_steps_are_warnings() {
    let warnings = |command: &str| print_in(&Environment::default(), command).unwrap().warnings;
    let pod = warnings("manifest pod --services --inCluster").concat();
    assert!(pod.contains("apply this pod with kubectl"), "{pod}");
    let kubeconfig =
        "manifest daemonset --k8sConfigPath=/etc/kubernetes/admin.conf --helloKeyFile=";
    let prerequisites = warnings(&format!("{kubeconfig}/etc/kubernetes/sub/key")).concat();
    assert!(prerequisites.contains("/etc/kubernetes/sub on each node"), "{prerequisites}");
    assert_eq!(warnings(&format!("{kubeconfig}/etc/kube-vip/key")), [""; 0]);
}

#[test]
fn probes_use_the_health_check_port_without_metrics() {
    let flags = "manifest daemonset --prometheusHTTPServer= --healthCheckPort=8080";
    assert!(print(flags).unwrap().contains("httpGet: {path: /livez, port: 8080}"));
}

#[test]
fn disabled_metrics_are_disabled_in_the_pod() {
    let text = print("manifest daemonset --prometheusHTTPServer=").unwrap();
    assert!(text.contains("args: [manager, \"--prometheusHTTPServer=\"]"), "{text}");
    assert!(!text.contains("Probe") && !text.contains("prometheus_server"), "{text}");
}

#[test]
fn empty_class_stays_empty() {
    let flags = "manifest daemonset --lbClassName= --lbClassNameLegacyHandling=false";
    let text = print(flags).unwrap();
    assert!(text.contains("name: lb_class_name\n          value: \"\""), "{text}");
}

#[test]
fn manifest_that_would_not_start_is_not_printed() {
    let error =
        print("manifest daemonset --wireguard --leaseDuration=1 --nope --taint=maybe").unwrap_err();
    for part in ["wireguard", "lease duration", "--nope", "--taint"] {
        assert!(error.to_string().contains(part), "{part} is missing in {error}");
    }
}

#[test]
fn secret_is_not_mounted_over_image_certificates() {
    for path in ["/etc/api.yaml", "/etc/ssl/api.yaml"] {
        let error = print(&format!("manifest daemonset --cloudAPIFile {path}")).unwrap_err();
        assert!(error.to_string().contains("would hide the certificates"), "{error}");
    }
}
