//! `make install` with a real sshd behind a real ufw. Only the node's `ctr` is a mock.

use super::Site;
use anyhow::{Result, ensure};
use tests::lan::netns_lan::MadeLan;
use tests::local::root;
use tests::process::{Running, output, run};
use tests::wait::SOON;
use tokio::process::Command;

/// Writes the keys and the files of the node, and replaces the mock of ssh by the real one in the namespace `$0`.
const FILES: &str = r#"
for key in host id; do ssh-keygen -q -t ed25519 -N '' -f $key; done
printf '%s\n' "root:*:0:0::$PWD:/bin/sh" 'sshd:*:101:65534::/run/sshd:/bin/false' >passwd
printf '%s\n' "HostKey $PWD/host" "AuthorizedKeysFile $PWD/id.pub" 'StrictModes no' 'PidFile none' "SetEnv PATH=$PWD/node:$PATH" >sshd.conf
echo 'root:*:::::::' >shadow
mkdir node && rm bin/ssh
printf '%s\n' '#!/bin/sh' 'case "$*" in *"import -") cat >>imported ;; esac' >node/ctr
options="-F none -i $PWD/id -o UserKnownHostsFile=$PWD/known -o StrictHostKeyChecking=accept-new"
printf '%s\n' '#!/bin/sh' "exec nsenter --net=$0 $(type -P ssh) $options \"\$@\"" >bin/ssh
chmod +x node/ctr bin/ssh
"#;

/// Runs sshd with users of its own.
const SSHD: &str = "mount -t tmpfs run /run; mkdir /run/sshd; mount --bind passwd /etc/passwd; mount --bind shadow /etc/shadow
    exec $(type -P sshd) -D -e -f $PWD/sshd.conf";

#[tokio::test]
async fn installation_and_upgrade_stay_below_the_ssh_limit_of_ufw() -> Result<()> {
    let lan = MadeLan::make(1).await?;
    let site = Site::new().await?;
    site.kubectl("delete nodes n2 n3").await?;
    let mut files = Command::new("bash");
    files.current_dir(site.folder.path()).args(["-ec", FILES, &lan.path("client")]);
    output(files).await?;
    let mut sshd = lan.on("n1", "unshare");
    sshd.current_dir(site.folder.path()).args(["--mount", "bash", "-ec", SSHD]);
    let mut sshd = Running::start(sshd)?;
    sshd.line(0, |line| line.contains("listening").then_some(()), "its start", SOON).await?;
    for arguments in [["limit", "ssh"], ["--force", "enable"]] {
        let mut ufw = lan.on("n1", &root().join("tests/netns/platforms/ufw.sh").to_string_lossy());
        ufw.arg(site.folder.join("ufw")).args(arguments);
        output(ufw).await?;
    }

    let node = "root@198.18.0.11";
    site.succeeds(&[("NODES", node)]).await?;
    site.succeeds(&[("NODES", node), ("SSH", "ssh -p 22")]).await?;
    let image = std::fs::read(site.folder.join("image.tar"))?;
    ensure!(std::fs::read(site.folder.join("imported"))? == image.repeat(4));

    // The limit is in force: a login for each command is too much.
    let mut unshared = Command::new(site.folder.join("manifests/load-images.sh"));
    let ssh = format!("{} -o ControlPath=none", site.folder.join("bin/ssh").display());
    unshared.env("SSH", ssh).arg(node);
    let ended = run(unshared).await?;
    ensure!(ended.stderr.contains("Connection refused"), "{ended:?}");
    Ok(())
}
