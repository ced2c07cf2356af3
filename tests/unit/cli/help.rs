//! The help of both programs as a user gets it, and suggestions for what was mistyped.

use super::end_of;
use anyhow::{Context, Result, ensure};
use std::collections::BTreeSet;
use tests::help::listed_commands;
use tests::local::program;
use tests::process::Ended;

/// Runs the command line `typed` with this many `columns`.
async fn run_typed(typed: &str, columns: usize) -> Result<Ended> {
    let mut words = typed.split(' ');
    let mut command = program(words.next().context("no program")?)?;
    command.args(words).env("HOME", "/nowhere").env("COLUMNS", columns.to_string());
    end_of(command).await
}

async fn output_of(typed: &str, columns: usize) -> Result<String> {
    let ended = run_typed(typed, columns).await?;
    ensure!(ended.status.success() && ended.stderr.is_empty(), "{typed}: {ended:?}");
    Ok(ended.stdout)
}

fn assert_fits(help: &str, width: usize) {
    for line in help.lines() {
        assert!(line.chars().count() <= width, "wider than {width}: {line}");
    }
}

#[tokio::test]
async fn every_command_has_its_own_help_that_fits_the_terminal() -> Result<()> {
    let mut pending = vec!["kube-vip".to_owned(), "kube-vip-cloud-provider".to_owned()];
    let mut visited = BTreeSet::new();
    while let Some(command) = pending.pop() {
        let typed = format!("{command} --help");
        let help = output_of(&typed, 300).await?;
        assert_fits(&help, 100);
        assert_fits(&output_of(&typed, 60).await?, 60);
        assert!(help.contains(&format!("\nUsage:\n  {command}")), "{typed}: {help}");
        let (_, examples) = help.split_once("\nExamples:\n").context("no examples")?;
        assert!(examples.contains(&format!("\n  {command}")), "{typed}: {help}");
        for name in listed_commands(&help) {
            pending.push(format!("{command} {name}"));
        }
        visited.insert(command);
    }
    for command in ["kube-vip manifest pod", "kube-vip-cloud-provider check"] {
        assert!(visited.contains(command), "{visited:?}");
    }
    Ok(())
}

#[tokio::test]
async fn overview_fits_two_screens_and_says_where_all_options_are() -> Result<()> {
    let help = output_of("kube-vip --help", 80).await?;
    assert!(help.lines().count() <= 2 * 24, "{help}");
    assert!(help.contains("'kube-vip manager --help' for all options"), "{help}");
    Ok(())
}

#[tokio::test]
async fn all_ways_to_ask_give_the_same_help() -> Result<()> {
    let expected = output_of("kube-vip manager --help", 80).await?;
    for typed in ["kube-vip help manager", "kube-vip manager --nope -h", "kube-vip service --help"]
    {
        assert_eq!(output_of(typed, 80).await?, expected, "{typed}");
    }
    Ok(())
}

#[tokio::test]
async fn mistyped_flag_or_command_gets_a_suggestion() -> Result<()> {
    for (typed, meant, status) in [
        ("kube-vip manger", "manager", 2),
        ("kube-vip help manger", "manager", 0),
        ("kube-vip manifest deamonset", "daemonset", 2),
        ("kube-vip kubeadm jion", "join", 2),
        ("kube-vip sample cofnig", "config", 2),
        ("kube-vip manager --dry-run --servces", "--services", 2),
        ("kube-vip manager --dry-run --kubeconfig=x", "--k8sConfigPath", 2),
        ("kube-vip status --ouptut=json", "--output", 2),
        ("kube-vip-cloud-provider pool", "pools", 2),
        ("kube-vip-cloud-provider --leaderElect", "--leader-elect", 2),
        ("kube-vip-cloud-provider check --ofline", "--offline", 2),
    ] {
        let ended = run_typed(typed, 80).await?;
        assert!(ended.stderr.contains(&format!("(did you mean {meant}?)")), "{typed}: {ended:?}");
        assert_eq!(ended.status.code(), Some(status), "{typed}: {ended:?}");
    }
    Ok(())
}
