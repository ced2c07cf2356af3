//! Runs the tests that tests/build.sh has built, each in a process of its own. tests/test.sh starts it, at the top of the repository.
//!
//! ```text
//!   catalog    the tests that exist            suites     tier, queue and needs of each (tests/suites.txt)
//!   schedule   what runs beside what           process    one test, with its log, time limit and processor time
//!   report     what is printed and recorded
//! ```

#![allow(clippy::print_stdout, reason = "the results are the output")]

mod catalog;
mod process;
mod report;
mod schedule;
mod suites;

use anyhow::{Context, Result, bail};
use report::Report;
use std::collections::BTreeMap;
use std::process::ExitCode;
use suites::{Selection, Suites, Tier};
use tests::process::output;
use tokio::process::Command;

const USAGE: &str = "usage: tests/test.sh [--extended] [--list] [--repeat COUNT] [NAME...]";

struct Options {
    selection: Selection,
    /// The tests are those of the optimised build.
    is_extended: bool,
    only_lists: bool,
    repetitions: usize,
}

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<ExitCode> {
    let options = parse(std::env::args().skip(1))?;
    let suites = Suites::parse(&std::fs::read_to_string("tests/suites.txt")?)?;
    let jobs = suites.select(catalog::all().await?, &options.selection)?;
    if options.only_lists {
        for job in &jobs {
            println!("{}", job.test.name);
        }
        return Ok(ExitCode::SUCCESS);
    }

    let requires_all = std::env::var("REQUIRE_ALL").is_ok_and(|it| !it.is_empty() && it != "0");
    let mut report = Report::new(requires_all);
    let missing = missing().await?;
    let mut runnable = Vec::new();
    for job in jobs {
        match job.needs.iter().find_map(|need| missing.get(need)) {
            Some(remedy) => report.skip(remedy),
            None => runnable.extend(std::iter::repeat_n(job, options.repetitions)),
        }
    }

    let name = options.selection.name();
    schedule::run(&runnable, &format!("target/test/logs/{name}"), &report).await?;
    let times = format!("target/test/logs/{name}.tsv");
    std::fs::write(&times, report.times())?;
    println!("Seconds and processor time of each test: {times}");
    print!("{}", report.summary(runnable.len(), command_with_same_build(&options)));
    Ok(if report.is_success(runnable.len()) { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}

/// Returns the command that runs a test by its name, without compiling the programs again.
fn command_with_same_build(options: &Options) -> &'static str {
    if options.is_extended {
        "tests/test.sh --extended"
    } else if std::env::var("CARGO_INCREMENTAL").is_ok_and(|value| value == "0") {
        "CARGO_INCREMENTAL=0 tests/test.sh"
    } else {
        "tests/test.sh"
    }
}

fn parse(mut arguments: impl Iterator<Item = String>) -> Result<Options> {
    let mut options = Options {
        selection: Selection::Tier(Tier::Test),
        is_extended: false,
        only_lists: false,
        repetitions: 1,
    };
    let mut names = Vec::new();
    while let Some(argument) = arguments.next() {
        match argument.as_str() {
            "--extended" => {
                options.selection = Selection::Tier(Tier::Extended);
                options.is_extended = true;
            }
            "--check" => options.selection = Selection::Check,
            "--list" => options.only_lists = true,
            "--repeat" => {
                let count = arguments.next().and_then(|count| count.parse().ok());
                options.repetitions = count.filter(|count| *count > 0).context(USAGE)?;
            }
            option if option.starts_with('-') => bail!("there is no option {option}\n{USAGE}"),
            _ => names.push(argument),
        }
    }
    if !names.is_empty() {
        options.selection = Selection::Names(names);
    }
    Ok(options)
}

/// The needs that this machine does not meet, each with its remedy.
async fn missing() -> Result<BTreeMap<String, String>> {
    let mut command = Command::new("tests/setup.sh");
    command.arg("missing");
    let text = output(command).await?;
    let pairs = text.lines().filter_map(|line| line.split_once('\t'));
    Ok(pairs.map(|(need, remedy)| (need.to_owned(), remedy.to_owned())).collect())
}
