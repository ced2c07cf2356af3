//! What `make release` leaves for a release page, made from programs that are headers only.

use anyhow::{Context, Result, ensure};
use serde_json::Value;
use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::process::Command;
use tests::cluster::programs::root;
use tests::scratch::ScratchFolder;

/// A static binary for 32-bit ARM: 32 bits, no program headers, machine 40.
fn arm_program() -> Vec<u8> {
    let mut header = b"\x7fELF\x01\x01\x01".to_vec();
    header.resize(18, 0);
    header.push(40);
    header.resize(52, 0);
    header
}

/// What `command` prints, where it ends well.
fn stdout(command: &mut Command) -> Result<Vec<u8>> {
    let output = command.output().with_context(|| format!("cannot run {command:?}"))?;
    let errors = String::from_utf8_lossy(&output.stderr);
    ensure!(output.status.success(), "{command:?}: {errors}");
    Ok(output.stdout)
}

/// A JSON document in an OCI archive; `name` is a path, or a digest.
fn document(archive: &Path, name: &str) -> Result<Value> {
    let path = name.replace("sha256:", "blobs/sha256/");
    Ok(serde_json::from_slice(&stdout(Command::new("tar").arg("-xOf").arg(archive).arg(path))?)?)
}

#[test]
fn files_of_a_release_name_their_version_and_platform() -> Result<()> {
    let folder = ScratchFolder::new()?;
    let (binaries, page) = (folder.join("binaries"), folder.join("page"));
    fs::create_dir(&binaries)?;
    fs::create_dir(&page)?;
    fs::write(page.join("kube-vip-v0.0.1-linux-amd64"), "of another version")?;
    for program in ["kube-vip", "kube-vip-cloud-provider"] {
        fs::write(binaries.join(program), arm_program())?;
    }
    stdout(Command::new(root().join("tests/release.sh")).args([&binaries, &page]))?;

    let version = env!("CARGO_PKG_VERSION");
    let expected = ["kube-vip", "kube-vip-cloud-provider"].map(|program| {
        let name = format!("{program}-v{version}-linux-arm-v7");
        [name.clone(), format!("{name}.oci.tar")]
    });
    let mut expected = [expected.concat(), vec!["SHA256SUMS".to_owned()]].concat();
    let names = fs::read_dir(&page)?.map(|entry| Ok(entry?.file_name().into_string().ok()));
    let mut names: Vec<_> = names.collect::<Result<Vec<_>>>()?.into_iter().flatten().collect();
    names.sort();
    expected.sort();
    assert_eq!(names, expected);
    let sums = fs::read_to_string(page.join("SHA256SUMS"))?;
    assert_eq!(sums.lines().count(), names.len() - 1, "{sums}");
    let check = ["--check", "--strict", "--quiet", "SHA256SUMS"];
    stdout(Command::new("sha256sum").args(check).current_dir(&page))?;

    for program in ["kube-vip", "kube-vip-cloud-provider"] {
        let archive = page.join(format!("{program}-v{version}-linux-arm-v7.oci.tar"));
        let index = document(&archive, "index.json")?;
        let manifest = index.pointer("/manifests/0").context("the archive has no image")?;
        let name = manifest.pointer("/annotations/org.opencontainers.image.ref.name");
        assert_eq!(name, Some(&format!("localhost/{program}:v{version}").into()));
        let digest = |it: &Value| it["digest"].as_str().unwrap_or_default().to_owned();
        let manifest = document(&archive, &digest(manifest))?;
        let config = document(&archive, &digest(&manifest["config"]))?;
        let platform = ["os", "architecture", "variant"].map(|key| config[key].as_str());
        assert_eq!(platform, [Some("linux"), Some("arm"), Some("v7")]);
        let label = &config["config"]["Labels"]["org.opencontainers.image.version"];
        assert_eq!(label, version);
    }
    Ok(())
}

/// What `tests/static.sh` says where `rustc` has the standard library of a target in `library`, and there is no linker.
fn refusal(platform: &str, library: &Path) -> Result<String> {
    let folder = ScratchFolder::new()?;
    let rustc = folder.join("rustc");
    let answers = format!("#!/bin/sh\n[ $# = 2 ] && echo other || echo {}\n", library.display());
    fs::write(&rustc, answers)?;
    fs::set_permissions(&rustc, fs::Permissions::from_mode(0o755))?;
    let path = format!("{}:{}", folder.path().display(), std::env::var("PATH")?);
    let mut command = Command::new(root().join("tests/static.sh"));
    command.args([platform, "release", "/nowhere", "kube-vip"]).env("PATH", path);
    for target in ["AARCH64_UNKNOWN_LINUX_GNU", "ARMV7_UNKNOWN_LINUX_GNUEABIHF"] {
        command.env(format!("CARGO_TARGET_{target}_LINKER"), "/nowhere/gcc");
    }
    let output = command.output()?;
    ensure!(!output.status.success(), "{platform} was built");
    Ok(String::from_utf8(output.stderr)?)
}

#[test]
fn a_missing_target_or_linker_is_named_with_the_command_that_installs_it() -> Result<()> {
    let here = ScratchFolder::new()?;
    for (platform, target, package) in [
        ("linux/arm64", "aarch64-unknown-linux-gnu", "gcc-aarch64-linux-gnu"),
        ("linux/arm/v7", "armv7-unknown-linux-gnueabihf", "gcc-arm-linux-gnueabihf"),
    ] {
        let said = refusal(platform, Path::new("/nowhere"))?;
        assert!(said.contains(&format!("rustup target add {target}\n")), "{said}");
        let said = refusal(platform, here.path())?;
        assert!(said.contains(&format!("apt-get install {package} ")), "{said}");
    }
    Ok(())
}
