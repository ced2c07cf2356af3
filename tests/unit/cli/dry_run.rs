//! What `--dry-run` says to a configuration file.

use super::end_of;
use anyhow::{Context, Result, ensure};
use serde_json::Value;
use tests::local::program;
use tests::process::Ended;
use tests::scratch::ScratchFolder;

const HEAD: &str = "vip: 192.0.2.100\nsingleNode: true\n";
const BACKENDS: &str = "backends: [{address: 192.0.2.1, port: 80}]";

fn with_balancer(keys: &str) -> String {
    format!("{HEAD}loadBalancers:\n- {{port: 80, {keys}, {BACKENDS}}}\n")
}

/// Runs `kube-vip` with `words` and `--dry-run`, in a folder with `files`.
async fn dry_run(words: &str, files: &[(&str, &str)]) -> Result<Ended> {
    let folder = ScratchFolder::new()?;
    for (name, text) in files {
        std::fs::write(folder.join(name), text)?;
    }
    let mut command = program("kube-vip")?;
    command.current_dir(folder.path()).args(words.split(' ')).arg("--dry-run");
    end_of(command).await
}

async fn check(text: &str) -> Result<Ended> {
    dry_run("start -c f.yaml -o json", &[("f.yaml", text)]).await
}

/// Asserts that the table of keys has all `expected` rows, written as `KEY = VALUE (FROM)`.
fn assert_rows(ended: &Ended, expected: &[&str]) -> Result<()> {
    let printed: Value = serde_json::from_str(&ended.stdout).context(ended.stderr.clone())?;
    let row = |row: &Value| {
        let [key, value, from] = ["key", "value", "from"]
            .map(|name| row.get(name).and_then(Value::as_str).unwrap_or("?"));
        format!("{key} = {value} ({from})")
    };
    let rows: Vec<_> =
        printed.get("keys").and_then(Value::as_array).context("no keys")?.iter().map(row).collect();
    for expected in expected {
        ensure!(rows.iter().any(|row| row.ends_with(expected)), "{expected} is not in {rows:#?}");
    }
    Ok(())
}

#[tokio::test]
async fn misspelt_key_fails_at_every_depth_and_the_right_one_is_named() -> Result<()> {
    let file = format!(
        "{HEAD}helloKeyFile: /proc/version\nlocalPeer: {{id: a, address: h, port: 1}}\nbgpConfig: {{routerID: ''}}\nloadBalancers:\n\
         - {{port: 80, idleTimeout: 1s, healthCheck: {{interval: 1s}}, backends: [{{address: a, port: 1, weight: 2}}]}}\n"
    );
    ensure!(check(&file).await?.status.success());
    for (right, wrong, meant) in [
        ("helloKeyFile", "helloKeyFil", "helloKeyFile"),
        ("loadBalancers", "loadBalancer", "loadBalancers"),
        ("routerID", "routerDI", "routerID"),
        ("h, port", "h, prot", "port"),
        ("backends", "backend", "backends"),
        ("idleTimeout", "idle_time_out", "idleTimeout"),
        ("healthCheck", "healthChek", "healthCheck"),
        ("interval", "intervall", "interval"),
        ("weight", "wieght", "weight"),
    ] {
        let ended = check(&file.replace(right, wrong)).await?;
        let is_named = ended.stderr.to_lowercase().contains(&format!("{}?)", meant.to_lowercase()));
        ensure!(ended.status.code() == Some(2) && is_named, "{wrong}: {ended:?}");
    }
    Ok(())
}

#[tokio::test]
async fn keys_of_the_original_and_anchors_pass() -> Result<()> {
    let file = "x-check: &check {type: tls}\nVIP: 192.0.2.100\nSingleNode: true\nAddPeersAsBackends: true\nEnableLoadBalancer: true\n\
        Peers: null\nEnablePacket: false\nPacketAPIKey: ''\nBGPConfig: {AS: 0, IPv6: true, NextHop: '', Peers: null, RouterID: ''}\n\
        LoadBalancers:\n- {Name: '', Port: 0, Type: '', BackendPort: 0, BindToVip: false, Backends: null}\n\
        - {Port: 80, BackendPort: 1, healthCheck: *check, Backends: [{Address: a, Port: 1, RawURL: '', ParsedURL: null}]}\n";
    assert_rows(&check(file).await?, &["[1].healthCheck.type = tls (f.yaml)"])
}

#[tokio::test]
async fn all_values_of_a_load_balancer_are_shown_but_what_a_check_sends() -> Result<()> {
    let file = format!(
        "{HEAD}loadBalancers:\n- port: 0443\n  algorithm: Source\n  connectTimeout: 1500ms\n  idleTimeout: off\n  slowStart: Off\n  \
         drainTime: 'off'\n  proxyProtocol: 'off'\n  healthCheck: {{send: \"AUTH s3cret\\r\\n\", expect: '+OK\\r\\n', fall: 03}}\n  \
         backends: [{{address: a, port: 0080, weight: 7, backup: yes}}]\n- {{port: 81, {BACKENDS}}}\n- {{port: 82, healthCheck: off, {BACKENDS}}}\n"
    );
    let ended = check(&file).await?;
    assert_rows(
        &ended,
        &[
            "loadBalancers[0].port = 443 (f.yaml)",
            "[0].algorithm = source (f.yaml)",
            "[0].connectTimeout = 1.5s (f.yaml)",
            "[0].retries = 2 (default)",
            "[0].idleTimeout = off (f.yaml)",
            "[0].slowStart = off (f.yaml)",
            "[0].drainTime = off (f.yaml)",
            "[0].healthCheck.type = tcp (default)",
            "[0].healthCheck.send = (hidden) (f.yaml)",
            r"[0].healthCheck.expect = +OK\r\n (f.yaml)",
            "[0].healthCheck.fall = 3 (f.yaml)",
            "[0].backends[0].port = 80 (f.yaml)",
            "[0].backends[0].weight = 7 (f.yaml)",
            "[0].backends[0].backup = true (f.yaml)",
            "[1].healthCheck.type = halfOpen (default)",
            "[2].healthCheck = off (f.yaml)",
        ],
    )?;
    let text = dry_run("start -c f.yaml", &[("f.yaml", &file)]).await?;
    ensure!(text.stdout.contains("backends[0].weight"), "{text:?}");
    ensure!(!format!("{ended:?}{text:?}").contains("s3cret"));
    Ok(())
}

#[tokio::test]
async fn flags_take_the_place_of_the_keys_that_they_override() -> Result<()> {
    let words = "start -c f.yaml -o json --lbPort 81 --lbBackends 192.0.2.9:90";
    let ended = dry_run(words, &[("f.yaml", &with_balancer("retries: 1"))]).await?;
    ensure!(!ended.stdout.contains("backends[0]"), "{ended:?}");
    assert_rows(
        &ended,
        &[
            "[0].port = 81 (--lbPort)",
            "[0].backends = 192.0.2.9:90 (--lbBackends)",
            "[0].retries = 1 (f.yaml)",
        ],
    )
}

#[tokio::test]
async fn check_with_keys_that_do_not_fit_is_refused_with_the_cause() -> Result<()> {
    for (keys, cause) in [
        ("path: /x", "it needs the type http or https"),
        ("type: http, sni: a", "it needs the type tls or https"),
        ("type: https, sni: 192.0.2.1", "not a DNS name"),
        (r#"type: http, host: "a\r\nX: y""#, "is not a host"),
        ("type: http, method: DELETE", "GET, HEAD or OPTIONS"),
        ("send: s3cret", "required beside send"),
        (r"send: 's3cret\q', expect: a", "a backslash has to begin"),
        ("expect: on", "put it in quotes"),
        ("type: passive", "only for udp"),
    ] {
        let ended = check(&with_balancer(&format!("healthCheck: {{{keys}}}"))).await?;
        let is_refused = ended.status.code() == Some(2) && ended.stderr.contains(cause);
        ensure!(is_refused && !ended.stderr.contains("s3cret"), "{keys}: {ended:?}");
    }
    Ok(())
}

#[tokio::test]
async fn cloud_api_file_is_shown_without_secrets() -> Result<()> {
    let file = "url: https://api.example.com\ntimeout: 7s\n\
        headers: {Authorization: 'Bearer {secret:token}', X-Account: s3cret, Accept: text/json}\n\
        look: {name: get, url: '/a/{address}?api_key=s3cret&all=1', done: {/state: active}}\n\
        move: [{name: put, method: PUT, url: /a, body: '{\"password\": \"s3cret\", \"to\": \"{node}\"}'}]\n";
    let words = "manager --services --cloudAPIFile ./api.yaml -o json";
    let ended = dry_run(words, &[("api.yaml", file), ("token", "s3cret")]).await?;
    ensure!(!ended.stdout.contains("s3cret"), "{}", ended.stdout);
    assert_rows(
        &ended,
        &[
            "cloudAPIFile.timeout = 7s (./api.yaml)",
            ".headers.Authorization = Bearer {secret:token} (./api.yaml)",
            ".headers.Accept = text/json (./api.yaml)",
            ".look.url = /a/{address}?api_key=(hidden)&all=1 (./api.yaml)",
            ".move[0].body.to = {node} (./api.yaml)",
        ],
    )
}

#[tokio::test]
async fn empty_file_is_named_where_it_leaves_nothing_to_do() -> Result<()> {
    for text in ["", "# nothing yet\n"] {
        let ended = dry_run("manager --config-file f.yaml", &[("f.yaml", text)]).await?;
        ensure!(ended.stderr.contains("f.yaml is empty"), "{ended:?}");
    }
    Ok(())
}

#[tokio::test]
async fn keys_of_vips_are_shown_and_slips_in_them_fail() -> Result<()> {
    let file = format!(
        "singleNode: true
vips:
- {{name: db, address: 192.0.2.100/24, interface: eth1, preferredPeer: a, healthCheck: {{command: [ask, hunter2], fall: 3}}}}
- {{name: web, address: 192.0.2.101, preferredPeer: b, preemptDelay: 1s, healthCheck: {{port: 8080}}}}
loadBalancers: [{{port: 80, vip: web, {BACKENDS}}}]\n"
    );
    let ended = check(&file).await?;
    ensure!(!ended.stdout.contains("hunter2"), "{ended:?}");
    assert_rows(
        &ended,
        &[
            "vips[0].address = 192.0.2.100/24 (f.yaml)",
            "vips[0].interface = eth1 (f.yaml)",
            "vips[0].preemptDelay = 10s (default)",
            "vips[0].healthCheck.command = ask (arguments hidden) (f.yaml)",
            "vips[1].healthCheck.address = 127.0.0.1 (default)",
            "[0].vip = web (f.yaml)",
        ],
    )?;
    for (right, wrong) in [
        ("vips:", "vipps:"),
        ("interface", "interfase"),
        ("preferredPeer: a", "preferedPeer: a"),
        ("preemptDelay", "preemtDelay"),
        ("healthCheck", "healthChek"),
        ("command", "comand"),
        ("fall", "fal"),
        ("vip: web", "vip: wep"),
    ] {
        let ended = check(&file.replace(right, wrong)).await?;
        ensure!(ended.status.code() == Some(2), "{wrong}: {ended:?}");
        ensure!(!ended.stderr.contains("hunter2"), "{wrong}: {ended:?}");
    }
    Ok(())
}

#[tokio::test]
async fn election_of_services_with_bgp_is_explained_until_it_is_chosen() -> Result<()> {
    for (flags, is_explained) in [
        ("--leaderElection", true),
        ("--leaderElection --servicesLeaderElection=false", false),
        ("--leaderElection --servicesLeaderElection", false),
        ("--leaderElection --servicesElection", false),
        ("--leaderElection=false", false),
        ("--arp", false),
    ] {
        let ended =
            dry_run(&format!("manager --services --bgp --bgppeers=192.0.2.1:65001 {flags}"), &[])
                .await?;
        ensure!(ended.status.success(), "{ended:?}");
        assert_eq!(ended.stderr.contains("svc_leaderelection=false"), is_explained, "{flags}");
    }
    Ok(())
}
