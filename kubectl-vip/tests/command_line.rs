//! The program without a cluster: help, exit statuses, and an API server that does not answer.

#![allow(clippy::unwrap_used, reason = "tests")]

use std::net::TcpListener;
use std::process::Command;

/// Returns the exit status, and all that it prints.
fn run(line: &str) -> (Option<i32>, String) {
    // cargo puts tests one folder deeper than programs.
    let this_test = std::env::current_exe().unwrap();
    let mut command = Command::new(this_test.parent().unwrap().with_file_name("kubectl-vip"));
    let output = command.args(line.split_whitespace()).env_clear().output().unwrap();
    (output.status.code(), String::from_utf8([output.stdout, output.stderr].concat()).unwrap())
}

#[test]
fn help_and_usage_errors_need_no_cluster() {
    for (line, status, words) in [
        ("", 0, "Commands:\n  status"),
        ("--context lab drill --help", 0, "--watch"),
        ("help pools", 0, "kubectl vip pools [OPTIONS]"),
        ("version", 0, env!("CARGO_PKG_VERSION")),
        ("expalin web", 2, "did you mean explain?"),
        ("pools --sumary", 2, "invalid arguments for kubectl vip pools"),
        ("explain help --kubeconfig /nowhere", 1, "cannot use kubeconfig /nowhere"),
    ] {
        let (code, text) = run(line);
        assert!(code == Some(status) && text.contains(words), "{line}: {code:?}, {text}");
    }
}

#[test]
fn request_timeout_ends_the_wait_for_a_silent_api_server() {
    let silent = TcpListener::bind("127.0.0.1:0").unwrap();
    let port = silent.local_addr().unwrap().port();
    let file = format!("{}/kubectl-vip-test-{port}", std::env::temp_dir().display());
    let kubeconfig = serde_json::json!({
        "clusters": [{"name": "it", "cluster": {"server": format!("http://127.0.0.1:{port}")}}],
        "contexts": [{"name": "silent", "context": {"cluster": "it"}}],
    });
    std::fs::write(&file, kubeconfig.to_string()).unwrap();
    for command in ["status", "explain web", "doctor", "drill web", "pools"] {
        let (code, text) =
            run(&format!("{command} --kubeconfig {file} --context silent --request-timeout 100ms"));
        assert!(code == Some(1) && text.ends_with(" within 100ms\n"), "{command}: {text}");
    }
    std::fs::remove_file(file).unwrap();
}
