//! Credentials rejected by the API server.

use super::*;

/// Writes both administrator kubeconfigs of kubeadm for one server.
fn write_both_kubeconfigs(dir: &TempDir, server: &FakeHttpServer) {
    dir.write("admin.conf", &kubeconfig(&url(server), "admin"));
    dir.write("super-admin.conf", &kubeconfig(&url(server), "super"));
}

/// Responds with `status` to requests with this token, and with 200 to others.
fn reject_token(
    token: &'static str,
    status: u16,
) -> impl Fn(&ReceivedRequest) -> Option<u16> + Send + Sync {
    move |request| Some(if request.token == token { status } else { 200 })
}

#[tokio::test]
async fn super_admin_replaces_missing_admin() {
    let (dir, mut server) = (TempDir::new(), server().await);
    let client = connection_with(dir.kubeadm(), ALWAYS_REFRESH).client;
    dir.write("super-admin.conf", &kubeconfig(&url(&server), "super"));
    assert_eq!(get_version(&client).await, Ok(()));
    dir.write("admin.conf", &kubeconfig(&url(&server), "admin"));
    assert_eq!(get_version(&client).await, Ok(()));
    assert_eq!(tokens(&mut server), ["super", "admin"]);
}

#[tokio::test]
async fn super_admin_replaces_rejected_admin_without_losing_requests() {
    for status in [401, 403] {
        let (dir, mut server) = (TempDir::new(), server().await);
        write_both_kubeconfigs(&dir, &server);
        server.set_behaviour(reject_token("admin", status));
        let client = connection_with(dir.kubeadm(), ALWAYS_REFRESH).client;
        assert_eq!(get_version(&client).await, Ok(()));
        assert_eq!(get_version(&client).await, Ok(()));
        assert_eq!(tokens(&mut server), ["admin", "super", "super"], "{status}");
    }
}

#[tokio::test]
async fn request_is_resent_unchanged() {
    let (dir, mut server) = (TempDir::new(), server().await);
    write_both_kubeconfigs(&dir, &server);
    server.set_behaviour(reject_token("admin", 401));
    let client = connection_with(dir.kubeadm(), ALWAYS_REFRESH).client;
    post(&client).await.unwrap();
    let uris: Vec<_> = server.take_requests().into_iter().map(|request| request.uri).collect();
    assert_eq!(uris, ["/api/v1/events?x=1", "/api/v1/events?x=1"]);
}

async fn post(client: &kube::Client) -> Result<String, kube::Error> {
    let request = Request::post("/api/v1/events?x=1").body(b"{}".to_vec()).unwrap();
    client.request_text(request).await
}

#[tokio::test]
async fn forbidden_write_is_not_retried_with_more_rights() {
    let (dir, mut server) = (TempDir::new(), server().await);
    write_both_kubeconfigs(&dir, &server);
    server.set_behaviour(reject_token("admin", 403));
    let client = connection_with(
        dir.kubeadm(),
        RefreshIntervals { retry_rejected: Duration::ZERO, ..ALWAYS_REFRESH },
    )
    .client;
    post(&client).await.unwrap_err();
    assert_eq!(tokens(&mut server), ["admin"]);
    // 403 for a read shows that the credentials have no rights at all.
    assert_eq!(get_version(&client).await, Ok(()));
    post(&client).await.unwrap();
    assert_eq!(tokens(&mut server), ["admin", "super", "admin", "super"]);
}

#[tokio::test]
async fn explicit_kubeconfig_has_no_fallback() {
    let (dir, mut server) = (TempDir::new(), server().await);
    write_both_kubeconfigs(&dir, &server);
    server.set_behaviour(reject_token("admin", 403));
    let file = dir.path("admin.conf");
    let named = KubeClientOptions { explicit: Some(file.clone()), ..KubeClientOptions::default() };
    let environment = ClusterEnvironment { kubeconfigs: vec![file], service: None };
    for identities in [
        CredentialStore::with_intervals(named, ClusterEnvironment::default(), ALWAYS_REFRESH),
        CredentialStore::with_intervals(KubeClientOptions::default(), environment, ALWAYS_REFRESH),
    ] {
        let client = build_connection(&Arc::new(identities), &ApiRequestMetrics::default()).client;
        get_version(&client).await.unwrap_err();
        assert_eq!(tokens(&mut server), ["admin"]);
        dir.remove("admin.conf");
        get_version(&client).await.unwrap_err();
        assert_eq!(tokens(&mut server), [""; 0]);
        dir.write("admin.conf", &kubeconfig(&url(&server), "admin"));
    }
}

#[tokio::test]
async fn super_admin_also_replaces_preferred_admin() {
    let (dir, mut server) = (TempDir::new(), server().await);
    write_both_kubeconfigs(&dir, &server);
    server.set_behaviour(reject_token("admin", 403));
    let preferred = Some(dir.path("admin.conf"));
    let client = connection_with(
        KubeClientOptions { preferred, ..KubeClientOptions::default() },
        ALWAYS_REFRESH,
    )
    .client;
    assert_eq!(get_version(&client).await, Ok(()));
    assert_eq!(tokens(&mut server), ["admin", "super"]);
}

#[tokio::test]
async fn admin_is_retried_and_kept_once_it_works() {
    let (dir, mut server) = (TempDir::new(), server().await);
    write_both_kubeconfigs(&dir, &server);
    server.set_behaviour(reject_token("admin", 403));
    let client = connection_with(
        dir.kubeadm(),
        RefreshIntervals { retry_rejected: Duration::ZERO, ..ALWAYS_REFRESH },
    )
    .client;
    assert_eq!(get_version(&client).await, Ok(()));
    assert_eq!(get_version(&client).await, Ok(()));
    assert_eq!(tokens(&mut server), ["admin", "super", "admin", "super"]);
    server.set_behaviour(|_| Some(200));
    assert_eq!(get_version(&client).await, Ok(()));
    server.set_behaviour(reject_token("super", 403));
    assert_eq!(get_version(&client).await, Ok(()));
    assert_eq!(tokens(&mut server), ["admin", "admin"]);
}

#[tokio::test]
async fn renewed_admin_is_tried_at_once() {
    let (dir, mut server) = (TempDir::new(), server().await);
    write_both_kubeconfigs(&dir, &server);
    server.set_behaviour(reject_token("admin", 401));
    let client = connection_with(dir.kubeadm(), ALWAYS_REFRESH).client;
    assert_eq!(get_version(&client).await, Ok(()));
    dir.write("admin.conf", &kubeconfig(&url(&server), "renewed"));
    assert_eq!(get_version(&client).await, Ok(()));
    assert_eq!(tokens(&mut server), ["admin", "super", "renewed"]);
}

#[tokio::test]
async fn rejection_of_all_credentials_is_returned() {
    let (dir, mut server) = (TempDir::new(), server().await);
    write_both_kubeconfigs(&dir, &server);
    server.set_behaviour(|_| Some(403));
    let client = connection_with(dir.kubeadm(), ALWAYS_REFRESH).client;
    let request = Request::get("/version").body(Vec::new()).unwrap();
    let error = client.request_text(request).await.unwrap_err();
    assert!(matches!(error, kube::Error::Api(status) if status.code == 403));
    server.set_behaviour(|_| Some(200));
    assert_eq!(get_version(&client).await, Ok(()));
    assert_eq!(tokens(&mut server), ["admin", "super", "admin"]);
}

#[tokio::test]
async fn changed_token_file_is_read_before_a_rejection() {
    let (dir, mut server) = (TempDir::new(), server().await);
    dir.write("token", "old");
    let text = kubeconfig(&url(&server), "").replace("token: \"\"", "tokenFile: token");
    dir.write("admin.conf", &text);
    let client = connection_with(dir.kubeadm(), ALWAYS_REFRESH).client;
    assert_eq!(get_version(&client).await, Ok(()));
    dir.write("token", "renewed");
    assert_eq!(get_version(&client).await, Ok(()));
    assert_eq!(tokens(&mut server), ["old", "renewed"]);
}

/// The token is from a plugin, so no file of the kubeconfig changes.
#[tokio::test]
async fn unauthorized_credentials_are_reloaded() {
    let (dir, mut server) = (TempDir::new(), server().await);
    dir.write("output", r#"{"status": {"token": "old"}}"#);
    let plugin = format!(
        "exec: {{apiVersion: client.authentication.k8s.io/v1, command: cat, args: ['{}']}}",
        dir.path("output").display()
    );
    dir.write("admin.conf", &kubeconfig(&url(&server), "").replace("token: \"\"", &plugin));
    let client = connection_with(dir.kubeadm(), ALWAYS_REFRESH).client;
    assert_eq!(get_version(&client).await, Ok(()));
    dir.write("output", r#"{"status": {"token": "new"}}"#);
    server.set_behaviour(reject_token("old", 401));
    get_version(&client).await.unwrap_err();
    assert_eq!(get_version(&client).await, Ok(()));
    assert_eq!(tokens(&mut server), ["old", "old", "new"]);
}
