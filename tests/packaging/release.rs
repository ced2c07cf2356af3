//! What `make release` leaves for a release page, made from programs that are headers only.

use anyhow::{Context, Result, ensure};
use serde_json::Value;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use tests::local::{binary, root};
use tests::scratch::ScratchFolder;

const PROGRAMS: [&str; 2] = ["kube-vip", "kube-vip-cloud-provider"];
const PLUGIN: &str = "kubectl-vip";
const REPOSITORY_URL: &str = "https://git.example.com/team/kube-vip";
const VERSION: &str = env!("CARGO_PKG_VERSION");
/// Platforms as the names of files have them, with the class and the machine of ELF.
const PLATFORMS: [(&str, u8, u8); 3] =
    [("linux-amd64", 2, 62), ("linux-arm64", 2, 183), ("linux-arm-v7", 1, 40)];

/// A static binary that is a header only.
fn program(class: u8, machine: u8) -> Vec<u8> {
    let mut header = vec![0x7f, b'E', b'L', b'F', class, 1, 1];
    header.resize(18, 0);
    header.push(machine);
    header.resize(64, 0);
    header
}

/// Makes a release for `registry` in the folder `page` below `folder`, where a file of another version lies.
pub(crate) fn release(folder: &ScratchFolder, registry: &str) -> Result<PathBuf> {
    let page = folder.join("page");
    fs::create_dir(&page)?;
    fs::write(page.join("kube-vip-v0.0.1-linux-amd64"), "of another version")?;
    let mut command = Command::new(root().join("packaging/release.sh"));
    command.env("REGISTRY", registry).env("REPOSITORY_URL", REPOSITORY_URL).arg(&page);
    for (platform, class, machine) in PLATFORMS {
        let binaries = folder.join(platform);
        fs::create_dir(&binaries)?;
        for name in PROGRAMS.into_iter().chain([PLUGIN]) {
            fs::write(binaries.join(name), program(class, machine))?;
        }
        command.arg(binaries);
    }
    stdout(&mut command)?;
    Ok(page)
}

/// What `command` prints, where it ends well.
pub(crate) fn stdout(command: &mut Command) -> Result<Vec<u8>> {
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

/// Checks the archive of `program`: one image under `name`, with each binary and the `notices` under its platform.
fn check_image(archive: &Path, name: &str, program: &str, notices: &str) -> Result<()> {
    let follow = |link: &Value| document(archive, link["digest"].as_str().unwrap_or_default());
    let index = document(archive, "index.json")?;
    let [image] = index["manifests"].as_array().context("no images")?.as_slice() else {
        anyhow::bail!("not one image: {index}");
    };
    assert_eq!(image["annotations"]["org.opencontainers.image.ref.name"], name);
    let list = follow(image)?;
    let entries = list["manifests"].as_array().context("no platforms")?;
    assert_eq!(entries.len(), PLATFORMS.len());
    for (entry, (platform, class, machine)) in entries.iter().zip(PLATFORMS) {
        let manifest = follow(entry)?;
        let config = follow(&manifest["config"])?;
        for described in [&entry["platform"], &config] {
            let parts = ["os", "architecture", "variant"].map(|key| described[key].as_str());
            let named = parts.into_iter().flatten().collect::<Vec<_>>().join("-");
            assert_eq!(named.trim_end_matches("-v8"), platform);
        }
        assert_eq!(config["config"]["Labels"]["org.opencontainers.image.version"], VERSION);
        assert_eq!(config["config"]["Entrypoint"][0], format!("/{program}"));
        let layer = manifest["layers"][0]["digest"].as_str().context("no layer")?;
        let file = |path: &str| {
            let mut extract = Command::new("sh");
            extract.args(["-c", r#"tar -xOf "$0" "blobs/sha256/${1#sha256:}" | tar -xzO "$2""#]);
            stdout(extract.arg(archive).args([layer, path]))
        };
        assert_eq!(file(program)?, self::program(class, machine), "{platform}");
        ensure!(file("licenses/NOTICES.txt")? == notices.as_bytes(), "{platform}: other notices");
    }
    Ok(())
}

/// Checks that the manifest for krew leads to the plugin of each platform. `sums` is SHA256SUMS.
fn check_krew_manifest(page: &Path, sums: &str) -> Result<()> {
    let text = fs::read_to_string(page.join(format!("{PLUGIN}-v{VERSION}.krew.yaml")))?;
    let manifest: Value = serde_saphyr::from_str(&text)?;
    assert_eq!(manifest["metadata"]["name"], "vip");
    let entries = manifest["spec"]["platforms"].as_array().context("no platforms")?;
    assert_eq!(entries.len(), PLATFORMS.len());
    for (entry, (platform, class, machine)) in entries.iter().zip(PLATFORMS) {
        let archive = format!("{PLUGIN}-v{VERSION}-{platform}.tar.gz");
        assert_eq!(
            entry["uri"],
            format!("{REPOSITORY_URL}/releases/download/v{VERSION}/{archive}")
        );
        assert_eq!(entry["selector"]["matchLabels"]["arch"].as_str(), platform.split('-').nth(1));
        let sum = entry["sha256"].as_str().context("no checksum")?;
        ensure!(sums.contains(&format!("{sum}  {archive}\n")), "{archive} has another checksum");
        let bin = entry["bin"].as_str().context("no program")?;
        let packed = stdout(Command::new("tar").arg("-xzOf").arg(page.join(archive)).arg(bin))?;
        assert_eq!(packed, program(class, machine), "{platform}");
    }
    Ok(())
}

/// Checks that `notices` has our licence and a text of each kind of part.
fn check_notices(notices: &str) -> Result<()> {
    ensure!(notices.contains(&fs::read_to_string(root().join("LICENSE"))?), "ours is missing");
    for text in [
        "\nopenraft 0.", // a crate without a licence file
        "Tokio Contributors",
        "/third_party/fiat/LICENSE", // of others' code in a crate
        "The Rust Standard Library",
        "GNU LESSER GENERAL PUBLIC LICENSE",
        "Mozilla Public License Version 2.0",
    ] {
        ensure!(notices.contains(text), "the notices lack {text:?}");
    }
    ensure!(!notices.contains("\nproptest "), "a crate of the tests is named");
    Ok(())
}

#[test]
fn smoke_test_passes_only_programs_that_start() -> Result<()> {
    let smoke_test = |binaries: &Path| {
        let mut command = Command::new(root().join("packaging/smoke-test.sh"));
        stdout(command.arg(binaries).env_remove("REGISTRY"))
    };
    let announcer = binary("kube-vip")?;
    smoke_test(&announcer.with_file_name(""))?;

    let folder = ScratchFolder::new()?;
    // With whole headers the kernel starts it; with less, a shell would read it as a script.
    let mut truncate = Command::new("sh");
    truncate.args(["-c", r#"head -c 4096 "$0" >"$1" && chmod +x "$1""#]);
    stdout(truncate.arg(announcer).arg(folder.join("kube-vip")))?;
    let error = smoke_test(folder.path()).err().context("a truncated program has passed")?;
    ensure!(error.to_string().contains("kube-vip --version ends with status"), "{error}");
    Ok(())
}

#[test]
fn release_has_one_multi_platform_image_per_program() -> Result<()> {
    let folder = ScratchFolder::new()?;
    let page = release(&folder, "registry.example.com/Team/")?;
    let mut expected = vec!["SHA256SUMS".to_owned(), format!("manifests-v{VERSION}.yaml")];
    expected.push(format!("NOTICES-v{VERSION}.txt"));
    for program in PROGRAMS {
        expected.push(format!("{program}-{VERSION}.tgz"));
        expected.push(format!("{program}-v{VERSION}.oci.tar"));
        expected.extend(PLATFORMS.map(|(platform, ..)| format!("{program}-v{VERSION}-{platform}")));
    }
    expected.extend(PLATFORMS.map(|(platform, ..)| format!("kube-vip-v{VERSION}-{platform}.deb")));
    expected
        .extend(PLATFORMS.map(|(platform, ..)| format!("{PLUGIN}-v{VERSION}-{platform}.tar.gz")));
    expected.push(format!("{PLUGIN}-v{VERSION}.krew.yaml"));
    let names = fs::read_dir(&page)?.map(|entry| Ok(entry?.file_name().into_string().ok()));
    let mut names: Vec<_> = names.collect::<Result<Vec<_>>>()?.into_iter().flatten().collect();
    names.sort();
    expected.sort();
    assert_eq!(names, expected);
    let sums = fs::read_to_string(page.join("SHA256SUMS"))?;
    assert_eq!(sums.lines().count(), names.len() - 1, "{sums}");
    let check = ["--check", "--strict", "--quiet", "SHA256SUMS"];
    stdout(Command::new("sha256sum").args(check).current_dir(&page))?;
    check_krew_manifest(&page, &sums)?;

    let notices = fs::read_to_string(page.join(format!("NOTICES-v{VERSION}.txt")))?;
    check_notices(&notices)?;
    for (platform, ..) in PLATFORMS {
        let mut extract = Command::new("sh");
        extract.args(["-c", r#"dpkg-deb --fsys-tarfile "$0" | tar -xO "$1""#]);
        extract.arg(page.join(format!("kube-vip-v{VERSION}-{platform}.deb")));
        let copyright = stdout(extract.arg("./usr/share/doc/kube-vip/copyright"))?;
        ensure!(copyright == notices.as_bytes(), "the package for {platform} has other notices");
    }

    let manifests = fs::read_to_string(page.join(format!("manifests-v{VERSION}.yaml")))?;
    ensure!(!manifests.contains("localhost/"), "{manifests}");
    for program in PROGRAMS {
        let name = format!("registry.example.com/team/{program}:v{VERSION}");
        check_image(&page.join(format!("{program}-v{VERSION}.oci.tar")), &name, program, &notices)?;
        ensure!(manifests.contains(&format!("image: \"{name}\"\n")), "{name} is not named");
    }
    Ok(())
}

/// What `make` would run.
fn planned(arguments: &[&str]) -> Result<String> {
    let mut make = Command::new("make");
    make.arg("--dry-run").args(arguments).current_dir(root()).env_remove("MAKEFLAGS");
    Ok(String::from_utf8(stdout(make.env_remove("PLATFORM"))?)?)
}

#[test]
fn cross_build_keeps_native_programs_and_images() -> Result<()> {
    let native = planned(&["images"])?;
    ensure!(native.contains(" target/release") && native.contains(" target/images"), "{native}");
    for arguments in [&["images", "deb", "PLATFORM=linux/arm/v7"][..], &["release"]] {
        let cross = planned(arguments)?;
        ensure!(cross.contains(" target/linux-arm-v7"), "{cross}");
        ensure!(!cross.contains(" target/release") && !cross.contains(" target/images"), "{cross}");
    }
    Ok(())
}

/// What `packaging/static.sh` says where `rustc` is one for `host`, has the standard library of a target in `library`, and there is no
/// linker.
fn refusal(platform: &str, host: &str, library: &Path) -> Result<String> {
    let folder = ScratchFolder::new()?;
    let answers = format!("#!/bin/sh\n[ $# = 2 ] && echo {host} || echo {}\n", library.display());
    fs::write(folder.join("text"), answers)?;
    // Written by another process: a child of this one could inherit the open file, which then cannot be run.
    stdout(Command::new("install").args([folder.join("text"), folder.join("rustc")]))?;
    let path = format!("{}:{}", folder.path().display(), std::env::var("PATH")?);
    let mut command = Command::new(root().join("packaging/static.sh"));
    command.args([platform, "release", "/nowhere", "kube-vip"]).env("PATH", path);
    command.env("KUBE_VIP_TOOLS", folder.path());
    for target in ["AARCH64_UNKNOWN_LINUX_GNU", "ARMV7_UNKNOWN_LINUX_GNUEABIHF"] {
        command.env(format!("CARGO_TARGET_{target}_LINKER"), "/nowhere/gcc");
    }
    let output = command.output()?;
    ensure!(!output.status.success(), "{platform} was built");
    Ok(String::from_utf8(output.stderr)?)
}

#[test]
fn missing_target_or_linker_is_named_with_install_command() -> Result<()> {
    let here = ScratchFolder::new()?;
    for platform in ["linux/arm64", "linux/arm/v7"] {
        for (library, fault) in [(Path::new("/nowhere"), "Rust has no"), (here.path(), "no linker")]
        {
            let said = refusal(platform, "x86_64-unknown-linux-gnu", library)?;
            let remedy = format!("make toolchain PLATFORM={platform}");
            assert!(said.contains(fault) && said.contains(&remedy), "{said}");
        }
    }
    Ok(())
}

#[test]
fn native_platform_comes_from_compiler_not_kernel() -> Result<()> {
    let said = refusal("native", "armv7-unknown-linux-gnueabihf", Path::new("/nowhere"))?;
    assert!(said.contains("PLATFORM=linux/arm/v7"), "{said}");
    Ok(())
}

#[test]
fn macos_user_is_told_to_use_docker() -> Result<()> {
    for platform in ["native", "linux/arm64"] {
        let said = refusal(platform, "aarch64-apple-darwin", Path::new("/nowhere"))?;
        assert!(said.contains("docker build -f Dockerfile.announcer ."), "{said}");
    }
    Ok(())
}
