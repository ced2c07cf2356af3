use super::*;
use crate::commands::manifest::generate;
use crate::config::{DaemonConfig, parse_config};
use announcer_core::model::config::{OwnershipMode, PeerSource, UnusableMode};

const HETZNER: &str = include_str!("../../../../manifests/cloud-api/hetzner.yaml");
const METAL_FILE: &str =
    r#"{"apiKey": "s3cret", "projectID": "from-file", "base-url": "https://metal.example/v1"}"#;

/// Parses the words of `arguments`; every file that they name has the text `file`.
fn read(arguments: &str, file: &str) -> Result<DaemonConfig, String> {
    let text = |flag: &str| arguments.contains(flag).then(|| Ok(file.to_owned()));
    let cloud_files = Some(CloudFiles {
        provider_config: text("--provider-config"),
        api_file: text("--cloudAPIFile"),
    });
    let arguments: Vec<_> = arguments.split(' ').map(str::to_owned).collect();
    parse_config(
        &arguments,
        &Environment { host_name: "n1".to_owned(), cloud_files, ..Environment::default() },
    )
    .map_err(|errors| errors.to_string())
}

fn metal_of(daemon_config: &DaemonConfig) -> &MetalConfig {
    match &daemon_config.cloud.api {
        Some(ApiConfig::Metal(metal)) => metal,
        other => panic!("{other:?}"),
    }
}

fn warns(daemon_config: &DaemonConfig, text: &str) -> bool {
    daemon_config.warnings.iter().any(|warning| warning.contains(text))
}

#[test]
fn cloud_always_has_one_owner_and_no_arp() {
    for (cloud, file) in [
        ("--metal --provider-config=/sa.json", METAL_FILE),
        ("--cloudAPIFile=/etc/api.yaml", HETZNER),
    ] {
        let read = read(&format!("--services --arp --leaderElection=false {cloud}"), file).unwrap();
        assert_eq!(
            (read.planner.arp, read.planner.routed_by_cloud, read.planner.ownership_mode),
            (false, true, OwnershipMode::Single)
        );
        assert!(
            warns(&read, "vip_arp=true has no effect")
                && warns(&read, "vip_leaderelection=false has no effect")
        );
    }
}

#[test]
fn packet_flags_override_the_file() {
    let from_file = read("--services --metal --provider-config=/sa.json", METAL_FILE).unwrap();
    assert_eq!(metal_of(&from_file).key, Secrets::MetalFile("/sa.json".into()));
    assert_eq!(metal_of(&from_file).project, Project::Id("from-file".to_owned()));
    let flags = "--vip=192.0.2.1 --arp=false --packet --packetKey=other --packetProject=racks --metalURL=http://a.example/";
    let from_flags = read(&format!("{flags} --provider-config=/sa.json"), METAL_FILE).unwrap();
    let metal = metal_of(&from_flags);
    assert_eq!(
        (&metal.key, metal.api.url.as_str()),
        (&Secrets::Value("other".to_owned().into()), "http://a.example")
    );
    assert_eq!(metal.project, Project::Name("racks".to_owned()));
    assert!(warns(&from_flags, "sent unencrypted") && !format!("{from_flags:?}").contains("other"));
}

#[test]
fn metal_with_bgp_gives_peers_and_assigns_no_address() {
    let read = read("--services --bgp --metal --provider-config=/sa.json", METAL_FILE).unwrap();
    assert_eq!(
        (read.planner.routed_by_cloud, read.planner.ownership_mode),
        (false, OwnershipMode::AllNodes)
    );
    assert!(metal_of(&read).bgp && read.planner.bgp.unwrap().peers == PeerSource::MetalApi);
}

#[test]
fn metal_without_url_is_unused_but_no_error() {
    let alone = read("--services --metal --metalKey=s3cret --metalProjectID=p", "").unwrap();
    assert_eq!(
        (&alone.cloud.api, alone.planner.unsupported_mode),
        (&None, Some(UnusableMode::MetalWithoutUrl))
    );
    assert!(warns(&alone, "no default URL"));
    let beside_arp = read("--services --arp --metal --provider-config=/sa.json", "{").unwrap();
    assert!(
        beside_arp.planner.arp && warns(&beside_arp, "has no effect: /sa.json: not valid JSON")
    );
    let errors = read("--services --metal --metalURL=https://a.example", "").unwrap_err();
    assert!(
        errors.contains("an API key is required") && errors.contains("a project is required"),
        "{errors}"
    );
}

#[test]
fn bgp_with_metal_names_the_missing_url() {
    let file = r#"{"apiKey": "s3cret", "projectId": "p"}"#;
    let errors = read("--services --bgp --metal --provider-config=/sa.json", file).unwrap_err();
    assert!(errors.contains("base-url") && !errors.contains("no peer"), "{errors}");
}

#[test]
fn notify_command_runs_beside_arp_or_replaces_it() {
    let modes = |more: &str| {
        read(&format!("--services --notifyCommand=/bin/x{more}"), "")
            .map(|parsed| (parsed.planner.arp, parsed.planner.routed_by_cloud))
    };
    assert_eq!([modes(""), modes(" --arp=false")], [Ok((true, false)), Ok((false, true))]);
    assert!(
        read("--services --notifyCommand=notify.sh", "")
            .unwrap_err()
            .contains("not an absolute path")
    );
}

#[test]
fn files_for_failover_are_checked_at_start() {
    let errors = read("--services --cloudAPIFile=/nowhere/api.yaml --notifyCommand=/", HETZNER)
        .unwrap()
        .cloud
        .check_files();
    assert!(
        errors[0].starts_with("{secret:token} in cloudAPIFile: cannot read /nowhere/token"),
        "{errors:?}"
    );
    assert!(errors[1].ends_with("not an executable file"), "{errors:?}");
}

#[test]
fn manifests_mount_cloud_files_and_hide_the_key() {
    let manifest = |arguments: &str| {
        generate(
            "manifest",
            &arguments.split(' ').map(str::to_owned).collect::<Vec<_>>(),
            &Environment::default(),
        )
    };
    let daemonset = manifest("daemonset --services --bgp --metal --metalKey=s3cret").unwrap();
    for part in [
        "secretName: metal-cloud-config",
        "mountPath: \"/etc/cloud-sa\"",
        "value: \"/etc/cloud-sa/cloud-sa.json\"",
    ] {
        assert!(daemonset.yaml.contains(part), "{}", daemonset.yaml);
    }
    let pod = manifest("pod --arp=false --interface lo --vip 192.0.2.1 --leaderElection --packet --packetKey s3cret --packetProject p").unwrap();
    assert!(pod.yaml.contains("hostPath:\n      path: \"/etc/cloud-sa\""), "{}", pod.yaml);
    assert!(
        !format!("{daemonset:?}{pod:?}").contains("s3cret")
            && !daemonset.yaml.contains("PACKET_AUTH_TOKEN")
    );
    assert!(manifest("daemonset --services --notifyCommand=/bin/x").is_err());
    assert!(manifest("daemonset --services --cloudAPIFile=api.yaml").is_err());
}

#[test]
fn token_in_the_place_of_the_file_is_not_printed() {
    let errors = read("--services --cloudAPIFile=/etc/api.yaml", "s3cret\n").unwrap_err();
    assert!(errors.contains("expected a mapping") && !errors.contains("s3cret"), "{errors}");
}
