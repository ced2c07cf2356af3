//! Kubeconfig files that appear, change and disappear.

use super::*;

#[tokio::test]
async fn lazy_client_exists_before_and_after_the_cluster() {
    let (dir, mut server) = (TempDir::new(), server().await);
    let client = connection_with(dir.kubeadm(), ALWAYS_REFRESH).client;
    let message = get_version(&client).await.unwrap_err();
    for name in ["admin.conf", "super-admin.conf"] {
        let path = dir.path(name).display().to_string();
        assert!(message.contains(&path), "{message}");
    }
    dir.write("admin.conf", &kubeconfig(&url(&server), "first"));
    assert_eq!(get_version(&client).await, Ok(()));
    dir.write("admin.conf", &kubeconfig(&url(&server), "renewed"));
    assert_eq!(get_version(&client).await, Ok(()));
    assert_eq!(tokens(&mut server), ["first", "renewed"]);
    dir.remove("admin.conf");
    assert!(get_version(&client).await.unwrap_err().contains("no cluster found"));
}

#[tokio::test]
async fn connect_fails_at_start_without_cluster() {
    let dir = TempDir::new();
    let named = KubeClientOptions { explicit: Some(dir.path("none.conf")), ..dir.kubeadm() };
    let error = connect(&named, &ApiRequestMetrics::default()).await.map(drop).unwrap_err();
    let message = error.to_string();
    assert!(message.contains("cannot use kubeconfig"), "{message}");
    assert!(message.contains("none.conf"), "{message}");
}

#[tokio::test]
async fn files_are_not_checked_for_every_request() {
    let (dir, mut server) = (TempDir::new(), server().await);
    let hourly = RefreshIntervals { check_files: Duration::from_secs(3600), ..ALWAYS_REFRESH };
    let client = connection_with(dir.kubeadm(), hourly).client;
    dir.write("admin.conf", &kubeconfig(&url(&server), "first"));
    assert_eq!(get_version(&client).await, Ok(()));
    dir.write("admin.conf", &kubeconfig(&url(&server), "renewed"));
    assert_eq!(get_version(&client).await, Ok(()));
    let received = server.take_requests();
    let requests: Vec<_> =
        received.iter().map(|request| (request.connection, request.token.as_str())).collect();
    assert_eq!(requests, [(1, "first"), (1, "first")], "one connection, kept");
}

#[tokio::test]
async fn certificate_named_in_kubeconfig_is_checked_for_changes() {
    let (dir, mut server) = (TempDir::new(), server().await);
    let authority = include_str!(concat!(env!("CARGO_MANIFEST_DIR"), "/testdata/ca.pem"));
    let text =
        kubeconfig(&url(&server), "t").replace("server:", "certificate-authority: ca.pem, server:");
    dir.write("ca.pem", authority);
    dir.write("admin.conf", &text);
    let client = connection_with(dir.kubeadm(), ALWAYS_REFRESH).client;
    let mut connections = Vec::new();
    for text in [None, Some(format!("{authority}\n")), None] {
        if let Some(text) = text {
            dir.write("ca.pem", &text);
        }
        assert_eq!(get_version(&client).await, Ok(()));
        connections.push(server.next_request().await.connection);
    }
    assert_eq!(connections, [1, 2, 2]);
}

#[tokio::test]
async fn preferred_file_comes_first_while_it_exists() {
    let (dir, mut server) = (TempDir::new(), server().await);
    let preferred = Some(dir.path("kube-vip.conf"));
    let client =
        connection_with(KubeClientOptions { preferred, ..dir.kubeadm() }, ALWAYS_REFRESH).client;
    dir.write("admin.conf", &kubeconfig(&url(&server), "admin"));
    assert_eq!(get_version(&client).await, Ok(()));
    dir.write("kube-vip.conf", &kubeconfig(&url(&server), "preferred"));
    assert_eq!(get_version(&client).await, Ok(()));
    dir.remove("kube-vip.conf");
    assert_eq!(get_version(&client).await, Ok(()));
    assert_eq!(tokens(&mut server), ["admin", "preferred", "admin"]);
}

#[tokio::test]
async fn invalid_kubeconfig_is_named_without_its_contents() {
    let dir = TempDir::new();
    let client = connection_with(dir.kubeadm(), ALWAYS_REFRESH).client;
    let broken = [
        "users:\n- name: u\n  user:\n    token: [sesame\n",
        "users: sesame\n",
        "users:\n- name: u\n  user: sesame\n",
        "users:\n- {name: u, user: {client-certificate-data: AAAA, client-key-data: sesame!}}\n\
         current-context: x\n\
         clusters: [{name: c, cluster: {server: 'https://127.0.0.1:1'}}]\n\
         contexts: [{name: x, context: {cluster: c, user: u}}]\n",
    ];
    for text in broken {
        dir.write("admin.conf", text);
        let message = get_version(&client).await.unwrap_err();
        assert!(message.contains("admin.conf"), "{message}");
        assert!(!message.contains("sesame"), "{message}");
    }
}

#[test]
fn only_admin_conf_default_precedes_service_account() {
    let dir = TempDir::new();
    let account = Some(("192.0.2.1".to_owned(), "443".to_owned()));
    let selected = |name: &str| {
        let options =
            KubeClientOptions { defaults: vec![dir.path(name)], ..KubeClientOptions::default() };
        select_with_account(&options, &ClusterEnvironment::default(), account.clone()).unwrap()
    };
    let service_account = CredentialSource::ServiceAccount("192.0.2.1".into(), "443".into());
    assert_eq!(selected("admin.conf"), service_account);
    dir.write("config", "");
    assert_eq!(selected("config"), service_account);
    dir.write("admin.conf", "");
    let admin = selected("admin.conf");
    assert_eq!(admin.to_string(), dir.path("admin.conf").display().to_string());
    // Its certificate may have expired.
    assert_eq!(admin.fallback(), Some(service_account));
    dir.write("super-admin.conf", "");
    let super_admin = CredentialSource::Kubeconfig(dir.path("super-admin.conf"));
    assert_eq!(admin.fallback(), Some(super_admin));
}

#[tokio::test]
async fn kubeconfigs_in_environment_are_merged_like_kubectl() {
    let (dir, mut server) = (TempDir::new(), server().await);
    let kubeconfigs = ["first", "none", "second"].map(|name| dir.path(name)).to_vec();
    let environment = ClusterEnvironment { kubeconfigs, service: None };
    let client = |environment| {
        let options = KubeClientOptions::default();
        let store = CredentialStore::with_intervals(options, environment, ALWAYS_REFRESH);
        build_connection(&Arc::new(store), &ApiRequestMetrics::default()).client
    };
    let client = client(environment);
    let error = get_version(&client).await.unwrap_err();
    assert!(error.contains(&dir.path("first").display().to_string()), "{error}");
    // The first file has the user, and the second one the rest.
    dir.write("first", "current-context: ''\nusers: [{name: u, user: {token: first}}]\n");
    dir.write("second", &kubeconfig(&url(&server), "second"));
    assert_eq!(get_version(&client).await, Ok(()));
    dir.remove("first");
    assert_eq!(get_version(&client).await, Ok(()));
    assert_eq!(tokens(&mut server), ["first", "second"]);
}

#[tokio::test]
async fn token_file_may_end_in_newline() {
    let (dir, mut server) = (TempDir::new(), server().await);
    let text = kubeconfig(&url(&server), "").replace("token: \"\"", "tokenFile: token");
    dir.write("admin.conf", &text);
    let client = connection_with(dir.kubeadm(), ALWAYS_REFRESH).client;
    for token in ["first", "renewed"] {
        dir.write("token", &format!("{token}\n"));
        assert_eq!(get_version(&client).await, Ok(()));
    }
    assert_eq!(tokens(&mut server), ["first", "renewed"]);
}

#[tokio::test]
async fn request_cancelled_during_credential_load_affects_no_other() {
    let (dir, server) = (TempDir::new(), server().await);
    dir.write("admin.conf", &kubeconfig(&url(&server), "admin"));
    for steps in 0..20 {
        let seldom = RefreshIntervals { check_files: AN_HOUR, ..ALWAYS_REFRESH };
        let client = connection_with(dir.kubeadm(), seldom).client;
        let cancelled = tokio::spawn({
            let client = client.clone();
            async move { get_version(&client).await }
        });
        for _ in 0..steps {
            tokio::task::yield_now().await;
        }
        cancelled.abort();
        assert_eq!(get_version(&client).await, Ok(()), "cancelled after {steps} steps");
    }
}

#[tokio::test]
async fn kubeconfig_is_read_as_by_kubectl() {
    let dir = TempDir::new();
    let mut server = server().await;
    dir.write("token", "from-file");
    let client = connection_with(dir.kubeadm(), ALWAYS_REFRESH).client;
    // A part of the kubeconfig, its replacement, and the token that the server gets.
    let cases = [
        ("server:", "certificate-authority: '', tls-server-name: '', server:", "t"),
        ("server:", "certificate-authority-data: \"IyBu\\nb25l\\n\", server:", "t"),
        ("token:", "client-certificate-data: '', username: '', password: '', token:", "t"),
        ("token:", "client-key: unused.pem, token:", "t"),
        ("token:", "tokenFile: token, token:", "from-file"),
        ("token:", "tokenFile: missing, token:", "t"),
        ("\"t\"", "\"t\\n\"", "t"),
        ("http://", "", ""),
    ];
    for (part, replacement, token) in cases {
        dir.write("admin.conf", &kubeconfig(&url(&server), "t").replace(part, replacement));
        assert_eq!(get_version(&client).await, Ok(()), "{replacement}");
        assert_eq!(tokens(&mut server), [token], "{replacement}");
    }
}

#[tokio::test]
async fn errors_of_tokens_and_plugins_quote_no_credentials() {
    let dir = TempDir::new();
    let client = connection_with(dir.kubeadm(), ALWAYS_REFRESH).client;
    let cases = [
        ("token: \"open\\nsesame\"", "control character"),
        ("exec: {command: sh, args: ['-c', 'echo sesame; exit 3']}", "failed (exit status: 3)"),
        ("exec: {command: echo, args: [sesame]}", "did not print a valid ExecCredential"),
    ];
    for (user, expected) in cases {
        let text = kubeconfig("http://127.0.0.1:1", "t").replace("token: \"t\"", user);
        dir.write("admin.conf", &text);
        let message = get_version(&client).await.unwrap_err();
        assert!(message.contains(expected) && !message.contains("sesame"), "{message}");
    }
}
