//! Runs the tests that tests/build.sh has built, each in a process of its own. tests/test.sh starts it, at the top of the repository.
//!
//! ```text
//!   catalog    the tests that exist            suites     tier, queue and needs of each (tests/suites.txt)
//!   schedule   what runs beside what           process    one test, with its log, time limit and processor time
//!   report     what is printed and recorded     times      wall and CPU time of the build and of each queue
//!   kernel_log warnings of netfilter, with the tests that ran then
//! ```

#![allow(clippy::print_stdout, reason = "the results are the output")]

mod catalog;
mod kernel_log;
mod process;
mod report;
mod schedule;
mod suites;
mod times;

use anyhow::{Context, Result, bail};
use report::Report;
use std::collections::BTreeMap;
use std::process::ExitCode;
use suites::{Part, Selection, Suites, Tier};
use tests::process::output;
use times::TimeTable;
use tokio::process::Command;

const USAGE: &str = "usage: tests/test.sh [--extended | --all | --variants] [--only lints|labs|clusters] [--list] [--repeat COUNT] [NAME...]";

struct Options {
    selection: Selection,
    /// The tests are those of the optimised build.
    is_extended: bool,
    part: Option<Part>,
    only_lists: bool,
    repetitions: usize,
}

impl Options {
    /// The parts of a run have logs of their own, so that one does not replace those of another.
    fn log_name(&self) -> String {
        match self.part {
            Some(part) => format!("{}-{part:?}", self.selection.name()).to_lowercase(),
            None => self.selection.name().to_owned(),
        }
    }
}

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<ExitCode> {
    let options = parse(std::env::args().skip(1))?;
    let suites = Suites::parse(&std::fs::read_to_string("tests/suites.txt")?)?;
    let mut jobs = suites.select(catalog::all().await?, &options.selection)?;
    jobs.retain(|job| options.part.is_none_or(|part| job.queue.part() == part));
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

    let name = options.log_name();
    let time_table = TimeTable::with_build();
    schedule::run(&runnable, &format!("target/test/logs/{name}"), &report, &time_table).await?;
    print!("\n{time_table}");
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
        part: None,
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
            "--all" => {
                options.selection = Selection::All;
                options.is_extended = true;
            }
            "--variants" => {
                options.selection = Selection::Tier(Tier::Variant);
                options.is_extended = true;
            }
            "--only" => {
                options.part = Some(match arguments.next().as_deref() {
                    Some("lints") => Part::Lints,
                    Some("labs") => Part::Labs,
                    Some("clusters") => Part::Clusters,
                    _ => bail!(USAGE),
                });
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
