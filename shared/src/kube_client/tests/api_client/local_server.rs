//! Health requests to the API server on this host.

use super::*;
use crate::kube_client::tests::api_client::server_order::{
    control_plane, tls_server, verifying_kubeconfig,
};

/// Health client with the credentials in `dir`.
fn prober(dir: &TempDir, port: u16) -> LocalApiServer {
    let server = ServerOverrides { local_port: Some(port), address: None };
    connection_with(KubeClientOptions { server, ..dir.kubeadm() }, ALWAYS_REFRESH).local.unwrap()
}

#[tokio::test]
async fn probe_uses_own_connection_to_local_server_only() {
    let (dir, mut local, configured) = (TempDir::new(), server().await, server().await);
    let connection = control_plane(&dir, local.address, &url(&configured));
    let prober = connection.local.unwrap();
    assert_eq!(prober.get("/readyz").await.unwrap(), 200);
    assert_eq!(get_version(&connection.client).await, Ok(()));
    assert_eq!(prober.get("/readyz").await.unwrap(), 200);
    let connections: Vec<_> =
        local.take_requests().into_iter().map(|request| request.connection).collect();
    assert_eq!(connections, [1, 2, 1]);
    let address = local.address.to_string();
    local.stop().await;
    // The broken connection is detected now or by the next request.
    prober.get("/readyz").await.unwrap_err();
    let message = prober.get("/readyz").await.unwrap_err().to_string();
    assert!(message.contains(&address), "{message}");
}

#[tokio::test]
async fn local_client_uses_no_other_server() {
    let (dir, mut local, mut configured) = (TempDir::new(), server().await, server().await);
    let client = control_plane(&dir, local.address, &url(&configured)).local.unwrap().client();
    assert_eq!(get_version(&client).await, Ok(()));
    assert_eq!(local.take_requests().len(), 1);
    local.stop().await;
    assert!(get_version(&client).await.is_err());
    assert_eq!(configured.take_requests().len(), 0);
}

#[tokio::test]
async fn probe_without_credentials_is_anonymous_and_unverified() {
    let dir = TempDir::new();
    let prober = prober(&dir, tls_server().port());
    assert_eq!(prober.get("/readyz").await.unwrap(), 200);
    dir.write("ca.pem", include_str!(concat!(env!("CARGO_MANIFEST_DIR"), "/testdata/ca.pem")));
    dir.write("admin.conf", &verifying_kubeconfig("https://127.0.0.1:1"));
    assert_eq!(prober.get("/readyz").await.unwrap(), 200);
}

#[tokio::test]
async fn probe_keeps_credentials_that_became_unreadable() {
    let (dir, mut server) = (TempDir::new(), server().await);
    let prober = prober(&dir, server.address.port());
    dir.write("admin.conf", &kubeconfig("http://192.0.2.1", "first"));
    assert_eq!(prober.get("/readyz").await.unwrap(), 200);
    dir.write("admin.conf", "no kubeconfig");
    assert_eq!(prober.get("/readyz").await.unwrap(), 200);
    dir.remove("admin.conf");
    assert_eq!(prober.get("/readyz").await.unwrap(), 200);
    dir.write("admin.conf", &kubeconfig("http://192.0.2.1", "renewed"));
    assert_eq!(prober.get("/readyz").await.unwrap(), 200);
    let requests =
        server.take_requests().into_iter().map(|request| (request.connection, request.token));
    let expected = [(1, "first"), (1, "first"), (1, "first"), (2, "renewed")];
    assert_eq!(requests.collect::<Vec<_>>(), expected.map(|(on, token)| (on, token.to_owned())));
}

#[tokio::test]
async fn unanswered_credentials_do_not_replace_working_ones() {
    let dir = TempDir::new();
    let prober = prober(&dir, tls_server().port());
    dir.write("ca.pem", include_str!(concat!(env!("CARGO_MANIFEST_DIR"), "/testdata/ca.pem")));
    dir.write("admin.conf", &verifying_kubeconfig("https://127.0.0.1:1"));
    assert_eq!(prober.get("/readyz").await.unwrap(), 200);
    let other = include_str!(concat!(env!("CARGO_MANIFEST_DIR"), "/testdata/server.pem"));
    dir.write("other.pem", other);
    let unrelated = verifying_kubeconfig("https://127.0.0.1:1").replace("ca.pem", "other.pem");
    dir.write("admin.conf", &unrelated);
    assert_eq!(prober.get("/readyz").await.unwrap(), 200);
}

#[tokio::test]
async fn slow_exec_plugin_does_not_block_probe() {
    for answered_before in [false, true] {
        let (dir, server) = (TempDir::new(), tls_server());
        let server = ServerOverrides { local_port: Some(server.port()), address: None };
        let impatient =
            RefreshIntervals { load_timeout: Duration::from_millis(100), ..ALWAYS_REFRESH };
        let connection = connection_with(KubeClientOptions { server, ..dir.kubeadm() }, impatient);
        let prober = connection.local.unwrap();
        if answered_before {
            dir.write(
                "ca.pem",
                include_str!(concat!(env!("CARGO_MANIFEST_DIR"), "/testdata/ca.pem")),
            );
            dir.write("admin.conf", &verifying_kubeconfig("https://127.0.0.1:1"));
            assert_eq!(prober.get("/readyz").await.unwrap(), 200);
        }
        dir.write("admin.conf", &kubeconfig_with_hanging_plugin(&dir));
        let answers = async {
            for _ in 0..3 {
                assert_eq!(prober.get("/readyz").await.unwrap(), 200);
            }
        };
        tokio::select! {
            biased;
            // Start loading the credentials with the first request.
            _ = get_version(&connection.client) => panic!("the program has ended"),
            () = answers => {}
        }
    }
}

/// Kubeconfig with an exec plugin that runs until `dir` is removed.
fn kubeconfig_with_hanging_plugin(dir: &TempDir) -> String {
    dir.write("running", "");
    let wait = format!("while test -e {}; do sleep 0.1; done", dir.path("running").display());
    let program = format!(
        "exec: {{apiVersion: client.authentication.k8s.io/v1, interactiveMode: Never, \
         command: sh, args: [-c, \"{wait}\"]}}"
    );
    kubeconfig("http://192.0.2.1", "t").replace("token: \"t\"", &program)
}
