//! tools/bench.sh, with a script in the place of the program that measures.

use anyhow::{Result, ensure};
use std::fs;
use std::os::unix::fs::symlink;
use tests::local::root;
use tests::process::{Ended, output, run};
use tests::scratch::ScratchFolder;
use tokio::process::Command;

/// Runs `parts` with the programs in `folder`, so that nothing is built.
async fn bench(folder: &ScratchFolder, parts: &str) -> Result<Ended> {
    let mut command = Command::new(root().join("tools/bench.sh"));
    command.arg(parts).env("RESULTS", folder.join("results")).env_remove("RUNS");
    command.env("BENCH_TOOLS", folder.path()).env("KUBE_VIP_BIN_DIR", folder.path());
    run(command).await
}

#[tokio::test]
async fn unknown_part_is_an_error_before_any_part_runs() -> Result<()> {
    let folder = ScratchFolder::new()?;
    let ended = bench(&folder, "peers,balancr").await?;
    ensure!(!ended.status.success() && ended.stderr.contains("\"balancr\""), "{}", ended.stderr);
    ensure!(!folder.join("results").exists(), "a part has begun");
    Ok(())
}

#[tokio::test]
async fn failed_part_is_listed_and_does_not_stop_the_next() -> Result<()> {
    let folder = ScratchFolder::new()?;
    fs::write(folder.join("script"), "#!/bin/sh\n[ $1 = balancer ] && echo $1 >\"$2\"\n")?;
    // By another process: a file that a forked test still has open for writing cannot be run.
    let mut install = Command::new("install");
    install.current_dir(folder.path()).args(["script", "bench"]);
    output(install).await?;
    for program in ["probe", "kube-vip"] {
        symlink("bench", folder.join(program))?;
    }
    fs::create_dir(folder.join("results"))?;
    for earlier in ["results/peers.json", "results/bgp.json"] {
        fs::write(folder.join(earlier), "{}")?;
    }
    let ended = bench(&folder, "peers,balancer").await?;
    assert_eq!(ended.status.code(), Some(1));
    for line in ["again with \"make bench PART=peers\"", "1 measured, 1 failed"] {
        ensure!(ended.stdout.contains(line), "{}{}", ended.stdout, ended.stderr);
    }
    assert_eq!(fs::read_to_string(folder.join("results/balancer.json"))?, "balancer\n");
    ensure!(!folder.join("results/peers.json").exists(), "an old result passes for a new one");
    ensure!(folder.join("results/bgp.json").exists(), "the result of another part is gone");
    Ok(())
}
