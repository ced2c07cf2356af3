//! The Debian package, installed by dpkg into an empty folder.

use anyhow::{Context, Result, ensure};
use tests::failover::client_probes::Watch;
use tests::local::{binary, root};
use tests::peers::{Peers, VIP};
use tests::process::{Running, output};
use tokio::process::Command;

#[tokio::test]
async fn packaged_service_is_enabled_and_works_with_its_capabilities() -> Result<()> {
    let peers = Peers::make(1).await?;
    let mut pack = Command::new(root().join("packaging/deb.sh"));
    pack.arg(binary("kube-vip")?.with_file_name("")).arg(peers.path("dist"));
    pack.env("DPKG_DEB_COMPRESSOR_LEVEL", "0");
    let (package, host) = (output(pack).await?, peers.path("host"));
    std::fs::create_dir_all(host.join("var/lib/dpkg/updates"))?;
    let dpkg = async |arguments: &[&str]| {
        let mut command = Command::new("dpkg");
        command.arg(format!("--root={}", host.display())).arg("--log=/dev/null");
        command.args(["--force-depends", "--force-script-chrootless"]).args(arguments);
        output(command).await
    };
    dpkg(&["--install", package.trim()]).await?;
    let link = host.join("etc/systemd/system/multi-user.target.wants/kube-vip.service");
    ensure!(link.is_symlink(), "the service is not enabled");

    // The unit as it would be on this host, with the folder before its paths.
    let unit = std::fs::read_to_string(host.join("lib/systemd/system/kube-vip.service"))?;
    let moved = |text: String, path: &str| text.replace(path, &format!("{}{path}", host.display()));
    let unit = ["/usr/bin/kube-vip", "/etc/kube-vip"].into_iter().fold(unit, moved);
    std::fs::write(peers.path("kube-vip.service"), &unit)?;
    let mut verify = Command::new("systemd-analyze");
    verify.args(["verify", "--recursive-errors=no"]).arg(peers.path("kube-vip.service"));
    output(verify).await?;

    let value =
        |key: &str| unit.lines().find_map(|line| line.strip_prefix(key)).context(key.to_owned());
    // The others are for commands, and the manual says that they can be taken away.
    let own: Vec<_> = value("CapabilityBoundingSet=")?.split(' ').take(3).collect();
    let capabilities = own.join(",").to_lowercase().replace("cap_", "+");
    let config = host.join("etc/kube-vip/config.yaml");
    std::fs::write(
        &config,
        crate::standalone::fixture::file("backends: [{address: 198.18.0.11, port: 80}]"),
    )?;
    let mut service = peers.lan.on("n1", "setpriv");
    service.args([
        "--pdeathsig",
        "KILL",
        "--no-new-privs",
        &format!("--bounding-set=-all,{capabilities}"),
    ]);
    let _service = Running::start({
        service.args(value("ExecStart=")?.split(' '));
        service
    })?;
    ensure!(Watch::start(&peers.lan, &[VIP]).await?.owner().await? == "n1");
    let status = peers.command("n1", &["status"]).await?;
    ensure!(status.contains("by nftables") && !status.contains("cannot"), "{status}");

    dpkg(&["--purge", "kube-vip"]).await?;
    ensure!(!link.is_symlink() && !host.join("usr/bin/kube-vip").exists() && config.exists());
    Ok(())
}
