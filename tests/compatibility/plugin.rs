//! The flags, the JSON and the exit statuses of `kubectl vip`. It runs on the test cluster, because `doctor` and `drill` need real pods.

use crate::command_line::add_help;
use crate::facts::Facts;
use anyhow::{Context, Result, ensure};
use serde_json::Value;
use tests::cluster::service::NewService;
use tests::cluster::{Cluster, LATER, wait};
use tests::failover::e2e::ClusterScenario;
use tests::help::listed_commands;
use tests::local::kubectl_with_plugin;
use tests::process::{Ended, run};

const POOL: &str = "198.18.0.146/32,fd98:18::1146/128";

/// The fields whose values scripts select by. The texts of the others are sentences, or differ from cluster to cluster.
const CHOICES: [&str; 6] = ["firstBrokenLink", "level", "name", "part", "program", "reason"];

async fn plugin(namespace: &str, line: &str) -> Result<Ended> {
    let words = format!("vip -n {namespace} {line}");
    run(kubectl_with_plugin(&words.split(' ').collect::<Vec<_>>())?).await
}

/// Replaces all texts in `value` but those of the fields `choices`, so that only their type is a fact.
fn hide_texts(value: &mut Value, choices: &[&str]) {
    match value {
        Value::String(text) => "any text".clone_into(text),
        Value::Array(items) => items.iter_mut().for_each(|item| hide_texts(item, choices)),
        Value::Object(fields) => {
            for (name, field) in fields {
                if !choices.contains(&name.as_str()) {
                    hide_texts(field, choices);
                }
            }
        }
        Value::Null | Value::Bool(_) | Value::Number(_) => {}
    }
}

/// Adds the exit status and the JSON of a command.
fn add_answer(facts: &mut Facts, name: &str, ended: &Ended, choices: &[&str]) -> Result<()> {
    let mut answer: Value =
        serde_json::from_str(&ended.stdout).with_context(|| format!("{name}: {ended:?}"))?;
    hide_texts(&mut answer, choices);
    facts.add(format!("{name} ends with {}", ended.status));
    facts.add_fields(&format!("{name}: "), &answer);
    Ok(())
}

async fn add_command_line(facts: &mut Facts, namespace: &str) -> Result<()> {
    for command in listed_commands(&plugin(namespace, "--help").await?.stdout) {
        facts.add(format!("command {command}"));
        add_help(facts, &command, &plugin(namespace, &format!("{command} --help")).await?.stdout);
    }
    for line in [
        "--help",
        "version",
        "unknown-command",
        "status --unknown-flag",
        "status --kubeconfig /nowhere",
        "explain",
        "explain missing",
        "drill missing",
        "doctor --node missing",
        "check -f /nowhere",
        "import metallb",
    ] {
        facts.add(format!("{line} ends with {}", plugin(namespace, line).await?.status));
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn flags_json_and_exit_statuses_match_recording() -> Result<()> {
    let cluster = Cluster::ready().await?;
    let scene = ClusterScenario::set(&cluster, "recorded", POOL).await?;
    let namespace = &scene.workspace.name;
    cluster.owner_on_a_worker().await?;
    cluster.settled().await?;
    let mut facts = Facts::about("plugin");
    add_command_line(&mut facts, namespace).await?;

    for line in ["explain web", "status"] {
        let awaited = format!("{line} to find all well");
        let ended = wait::answer(&awaited, LATER, || async {
            let ended = plugin(namespace, &format!("{line} -o json")).await?;
            ensure!(ended.status.success() && !ended.stdout.contains("\"unknown\""), "{ended:?}");
            Ok(ended)
        });
        add_answer(&mut facts, line, &ended.await?, &CHOICES)?;
    }
    // The levels of these depend on the machine, and on what earlier tests have left.
    for line in ["doctor", "pools", "check", "drill web --yes"] {
        add_answer(&mut facts, line, &plugin(namespace, &format!("{line} -o json")).await?, &[])?;
    }

    let late = scene.workspace.create(NewService::called("late")).await?;
    late.event("Exhausted", LATER).await?;
    cluster.settled().await?;
    for line in ["explain late", "status"] {
        let ended = plugin(namespace, &format!("{line} -o json")).await?;
        let name = format!("{line} with a full pool");
        add_answer(&mut facts, &name, &ended, &["firstBrokenLink", "name", "reason"])?;
    }
    facts.settle()
}
