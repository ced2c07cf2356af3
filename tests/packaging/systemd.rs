//! The packaged unit under the systemd of Debian 13, with the health and notify commands that users of keepalived have.

use crate::debian_host::DebianHost;
use anyhow::{Context, Result, ensure};
use serde_json::json;
use std::fs::{self, Permissions};
use std::os::unix::fs::{PermissionsExt, chown};
use tests::cluster::{SOON, wait};
use tests::process::Running;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::UnixListener;
use tokio::net::unix::pipe;

/// The ID of the user `named`.
const SERVER_USER: u32 = 1053;

/// Names of VIPs, and checks that pass while the server `named` runs.
const PROCESS_CHECKS: [(&str, &str); 8] = [
    ("killall", "killall -0 named"),
    ("killall-path", "killall -0 /usr/sbin/named"),
    ("pidof", "pidof /usr/sbin/named"),
    ("pgrep", "pgrep -x named"),
    ("systemctl", "systemctl is-active named"),
    ("pid-file", "pgrep --pidfile /tmp/named.pid"),
    ("script", "/home/named/check"),
    ("runuser", "runuser -u named -- killall -0 named"),
];
/// Checks that pass all the time.
const SOCKET_CHECKS: [(&str, &str); 2] = [
    ("curl", "curl -fsS http://127.0.0.1:2112/metrics"),
    ("socket", "curl -fsS --unix-socket /srv/named.socket http://localhost/"),
];

const FILES: [(&str, &str); 9] = [
    ("/etc/systemd/system/default.target", "[Unit]\nWants=named.service kube-vip.service\n"),
    ("/etc/systemd/system/sysinit.target", "[Unit]\nDescription=Required by every service\n"),
    // The server is `cat`, and ends when the test has opened and closed a pipe.
    (
        "/etc/systemd/system/named.service",
        "[Unit]
Before=kube-vip.service
[Service]
Type=exec
User=named
UMask=077
ExecStartPre=+install /usr/bin/cat /usr/sbin/named
ExecStartPre=+install -d -o named -m 700 /home/named
ExecStartPre=+mkfifo -m 644 /srv/stop
ExecStart=/usr/sbin/named /srv/stop
ExecStartPost=sh -c 'echo $MAINPID >/tmp/named.pid'
",
    ),
    // No journal runs.
    (
        "/etc/systemd/system/kube-vip.service.d/log.conf",
        "[Service]\nStandardOutput=append:/srv/log\n",
    ),
    (
        "/home/named/check",
        "#!/bin/sh\necho >>/srv/runs\ncat /srv/zone && kill -0 $(cat /tmp/named.pid)\n",
    ),
    (
        "/usr/local/bin/notify",
        "#!/bin/sh -e
for folder in /run /var/log /etc /home/named; do
  echo $3 >$folder/state
  chown named $folder/state
  chmod 600 $folder/state
done
systemctl start sysinit.target
",
    ),
    ("/srv/log", ""),
    ("/srv/zone", ""),
    // Debian's includes files that only the installation of its package writes.
    ("/etc/pam.d/other", "account required pam_permit.so\n"),
];

fn write_files(host: &DebianHost) -> Result<()> {
    for (path, text) in FILES {
        host.write(path, text)?;
    }
    let users = format!("root:x:0:0::/root:/bin/sh\nnamed:x:{SERVER_USER}:100::/:/bin/sh\n");
    host.write("/etc/passwd", &users)?;
    host.write("/etc/group", "root:x:0:\nusers:x:100:\n")?;
    // With an ID it is not the first boot, at which systemd would enable Debian's units.
    host.write("/etc/machine-id", &"1".repeat(32))?;
    let unit = host.path("/usr/lib/systemd/system/kube-vip.service");
    fs::copy(unit, host.path("/etc/systemd/system/kube-vip.service"))?;

    let mut vips = Vec::new();
    for ((name, command), number) in PROCESS_CHECKS.into_iter().chain(SOCKET_CHECKS).zip(100..) {
        let check = json!({"command": command, "interval": "500ms", "timeout": "10s"});
        let address = format!("198.18.0.{number}");
        vips.push(json!({"name": name, "address": address, "healthCheck": check}));
    }
    let config = json!({
        "localPeer": {"id": "n1", "address": "198.18.0.11"},
        "interface": "eth0",
        "notifyCommand": "/usr/local/bin/notify",
        "vips": vips,
    });
    host.write("/etc/kube-vip/config.yaml", &config.to_string())
}

/// Answers HTTP on a socket that only the server's user may open, until the test ends.
fn serve_socket(host: &DebianHost) -> Result<()> {
    let path = host.path("/srv/named.socket");
    let listener = UnixListener::bind(&path)?;
    chown(&path, Some(SERVER_USER), None)?;
    fs::set_permissions(&path, Permissions::from_mode(0o600))?;
    tokio::spawn(async move {
        while let Ok((mut stream, _)) = listener.accept().await {
            let _ = stream.read_u8().await;
            let _ = stream.write_all(b"HTTP/1.1 204 No Content\r\n\r\n").await;
            let _ = stream.read_to_end(&mut Vec::new()).await;
        }
    });
    Ok(())
}

/// Waits for lines with all `parts` in the log of the service, and returns how many there are.
async fn logged(host: &DebianHost, parts: &[&str]) -> Result<usize> {
    wait::answer(&format!("{parts:?} in the log"), SOON, || async {
        let log = fs::read_to_string(host.path("/srv/log"))?;
        let count = log.lines().filter(|line| parts.iter().all(|part| line.contains(part))).count();
        ensure!(count > 0);
        Ok(count)
    })
    .await
}

/// Waits until the checks of exactly these VIPs fail, and returns the notes of the status. One without a result counts as failing.
async fn failing(host: &DebianHost, expected: &[&str]) -> Result<String> {
    wait::answer(&format!("the checks {expected:?} to fail"), SOON, || async {
        let notes = host.lan.status_of("n1").await?.notes.join("\n");
        for (name, _) in PROCESS_CHECKS.into_iter().chain(SOCKET_CHECKS) {
            let fails = notes.contains(&format!("VIP {name:?} fails"));
            ensure!(fails == expected.contains(&name), "{name}: {notes}");
        }
        Ok(notes)
    })
    .await
}

async fn check_commands(host: &DebianHost) -> Result<()> {
    logged(host, &["health check of the VIP succeeded"]).await?;
    failing(host, &[]).await?;
    logged(host, &["notify command succeeded", "MASTER"]).await?;

    fs::remove_file(host.path("/srv/zone"))?;
    let stderr = "cat: /srv/zone: No such file";
    let notes = failing(host, &["script"]).await?;
    ensure!(!notes.contains(stderr), "anybody can read standard error: {notes}");
    let runs = || fs::read_to_string(host.path("/srv/runs")).map(|text| text.lines().count());
    let runs_before = runs()?;
    wait::answer("two more runs of the script", SOON, || async {
        ensure!(runs()? > runs_before + 2);
        Ok(())
    })
    .await?;
    ensure!(logged(host, &[stderr]).await? == 1, "standard error is logged at each run");

    drop(pipe::OpenOptions::new().open_sender(host.path("/srv/stop"))?);
    failing(host, &PROCESS_CHECKS.map(|(name, _)| name)).await?;
    Ok(())
}

#[tokio::test]
async fn commands_under_the_unit_follow_a_server_of_another_user() -> Result<()> {
    let host = DebianHost::with_package("13").await?;
    write_files(&host)?;
    serve_socket(&host)?;
    let mut systemd = Running::start(host.boot())?;
    let log = || fs::read_to_string(host.path("/srv/log")).unwrap_or_default();
    let result = check_commands(&host).await.with_context(|| log() + &systemd.last_lines());
    // Also after a failure, so that its cgroup is removed.
    systemd.signal("TERM").await?;
    let status = systemd.ended(SOON).await?;
    result?;
    ensure!(status.success(), "{}", systemd.last_lines());
    Ok(())
}
