//! A host with another release of Debian, and the files of our package on it.

use anyhow::{Context, Result};
use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt;
use std::path::PathBuf;
use tests::lan::netns_lan::MadeLan;
use tests::local::{binary, root};
use tests::process::output;
use tests::scratch::ScratchFolder;
use tokio::process::Command;

/// The host `n1` of a segment of its own.
pub(crate) struct DebianHost {
    pub(crate) lan: MadeLan,
    /// Debian's files, in the cache.
    debian: String,
    /// The files of the package and of the test, which hide those.
    files: ScratchFolder,
}

impl DebianHost {
    /// `release` is 11 or 13.
    pub(crate) async fn with_package(release: &str) -> Result<Self> {
        let mut unpack = Command::new(root().join("tests/packaging/debian-root.sh"));
        unpack.arg(release);
        let debian = output(unpack).await?.trim().to_owned();

        let files = ScratchFolder::new()?;
        let mut pack = Command::new(root().join("packaging/deb.sh"));
        pack.arg(binary("kube-vip")?.with_file_name("")).arg(files.path());
        pack.env("DPKG_DEB_COMPRESSOR_LEVEL", "0");
        let mut extract = Command::new("dpkg-deb");
        extract.arg("--extract").arg(output(pack).await?.trim()).arg(files.path());
        output(extract).await?;
        // The folder would hide the link /lib, which dpkg follows.
        fs::rename(files.join("lib"), files.join("usr/lib"))?;
        Ok(Self { lan: MadeLan::make(1).await?, debian, files })
    }

    /// Where the test finds what the host has as `path`. While a program runs, that holds only below /srv.
    pub(crate) fn path(&self, path: &str) -> PathBuf {
        self.files.join(path.trim_start_matches('/'))
    }

    /// Writes a file, which is executable if it is a script.
    pub(crate) fn write(&self, path: &str, text: &str) -> Result<()> {
        let path = self.path(path);
        fs::create_dir_all(path.parent().context("no folder")?)?;
        fs::write(&path, text)?;
        let mode = if text.starts_with("#!") { 0o755 } else { 0o644 };
        Ok(fs::set_permissions(path, Permissions::from_mode(mode))?)
    }

    /// The command that runs the words of `line` on the host.
    pub(crate) fn command(&self, line: &str) -> Command {
        let mut command = self.script("in-root.sh");
        command.args(line.split(' '));
        command
    }

    /// The command that runs systemd on the host. It cleans up at SIGTERM.
    pub(crate) fn boot(&self) -> Command {
        self.script("boot.sh")
    }

    fn script(&self, name: &str) -> Command {
        let mut command = self.lan.on("n1", "setpriv");
        command.args(["--pdeathsig", "TERM", "--"]).arg(root().join("tests/packaging").join(name));
        command.arg(&self.debian).arg(self.files.path());
        command
    }
}
