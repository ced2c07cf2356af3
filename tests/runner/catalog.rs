//! All tests that exist: those of the programs that cargo has built, and some scripts.

use anyhow::{Context, Result};
use serde::Deserialize;
use std::path::{Path, PathBuf};
use tests::process::output;
use tokio::process::Command;

/// Cargo's messages, as tests/build.sh leaves them.
const ARTIFACTS: &str = "target/test/artifacts.json";

const SCRIPTS: [(&str, &str); 8] = [
    ("lint::format", "tests/lint.sh format"),
    ("lint::clippy", "tests/lint.sh clippy"),
    ("lint::rustdoc", "tests/lint.sh rustdoc"),
    ("lint::shell", "tests/lint.sh shell"),
    ("lint::workflows", "tests/lint.sh workflows"),
    ("lint::dependencies", "tests/lint.sh dependencies"),
    (
        "doctests::all",
        "packaging/cargo.sh native test --workspace --locked --doc --config tests/optimised.toml",
    ),
    ("bed::leaves_nothing_behind", "tests/bed/leaves-nothing.sh"),
];

#[derive(Debug, Clone)]
pub(crate) struct Test {
    /// Its program, and its path in there: `netns::dhcp::walk::…`.
    pub(crate) name: String,
    pub(crate) command: Vec<String>,
    /// The folder that it starts in.
    pub(crate) folder: PathBuf,
}

#[derive(Deserialize)]
struct Artifact {
    manifest_path: PathBuf,
    executable: String,
    target: Target,
    profile: Profile,
}

#[derive(Deserialize)]
struct Target {
    name: String,
    kind: Vec<String>,
}

#[derive(Deserialize)]
struct Profile {
    test: bool,
}

/// All of them, by name.
pub(crate) async fn all() -> Result<Vec<Test>> {
    let mut tests = Vec::new();
    let messages = std::fs::read_to_string(ARTIFACTS).context("run tests/build.sh first")?;
    for line in messages.lines() {
        // The other messages are about libraries and build scripts.
        if let Ok(artifact) = serde_json::from_str::<Artifact>(line)
            && artifact.profile.test
        {
            tests.extend(tests_of(&artifact).await?);
        }
    }
    for (name, command) in SCRIPTS {
        let command = command.split(' ').map(str::to_owned).collect();
        tests.push(Test { name: name.to_owned(), command, folder: PathBuf::from(".") });
    }
    tests.sort_by(|one, other| one.name.cmp(&other.name));
    Ok(tests)
}

async fn tests_of(artifact: &Artifact) -> Result<Vec<Test>> {
    let folder = artifact.manifest_path.parent().unwrap_or(Path::new("."));
    // A test has one name, whether it was compiled with all others or only with those of `make test`.
    let mut program = artifact.target.name.trim_end_matches("-quick").replace('-', "_");
    // The test programs of these packages have general names, such as `documentation`.
    for package in ["announcer", "cloud_provider", "kubectl_vip"] {
        if folder.ends_with(package.replace('_', "-")) && program != package {
            program = format!("{package}::{program}");
        }
    }
    // The long runs have the name of this library, and another tier than unit tests.
    if program == "simulation" && artifact.target.kind == ["lib"] {
        program.push_str("_lib");
    }
    let mut command = Command::new(&artifact.executable);
    command.args(["--list", "--format=terse"]);
    let listed = output(command).await?;
    let paths = listed.lines().filter_map(|line| line.strip_suffix(": test"));
    let test = |path: &str| Test {
        name: format!("{program}::{path}"),
        command: [&artifact.executable, "--exact", "--include-ignored", "--nocapture", path]
            .map(str::to_owned)
            .to_vec(),
        folder: folder.to_owned(),
    };
    Ok(paths.map(test).collect())
}
