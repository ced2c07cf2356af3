use crate::kube_client::*;

fn path(name: &str) -> PathBuf {
    // Paths whose existence does not depend on the machine.
    Path::new(env!("CARGO_MANIFEST_DIR")).join(name)
}

fn file(name: &str) -> CredentialSource {
    CredentialSource::Kubeconfig(path(name))
}

#[test]
fn explicit_kubeconfig_is_the_only_source() {
    let kubeconfigs = KubeClientOptions {
        explicit: Some(path("none")),
        preferred: Some(path("Cargo.toml")),
        ..KubeClientOptions::default()
    };
    let selected = select_source(&kubeconfigs, &ClusterEnvironment::default()).unwrap();
    assert_eq!(selected, file("none"));
}

#[test]
fn environment_ranks_between_preferred_and_default_files() {
    let environment =
        ClusterEnvironment { kubeconfigs: vec![path("from-the-environment")], service: None };
    let defaults = vec![path("none"), path("Cargo.toml")];
    let mut kubeconfigs = KubeClientOptions { defaults, ..KubeClientOptions::default() };
    let selected = |kubeconfigs: &KubeClientOptions, environment: &ClusterEnvironment| {
        select_source(kubeconfigs, environment).unwrap()
    };
    assert_eq!(selected(&kubeconfigs, &ClusterEnvironment::default()), file("Cargo.toml"));
    assert_eq!(selected(&kubeconfigs, &environment), file("from-the-environment"));
    kubeconfigs.preferred = Some(path("none"));
    assert_eq!(selected(&kubeconfigs, &environment), file("from-the-environment"));
    kubeconfigs.preferred = Some(path("src"));
    assert_eq!(selected(&kubeconfigs, &environment), file("src"));
}

#[test]
fn container_without_token_has_no_service_account() {
    let service = Some(("192.0.2.1".to_owned(), "443".to_owned()));
    let environment = ClusterEnvironment { kubeconfigs: Vec::new(), service };
    let found = select_source(&KubeClientOptions::default(), &environment);
    assert!(matches!(found, Err(ConnectError::NoCluster(_))), "{found:?}");
}
