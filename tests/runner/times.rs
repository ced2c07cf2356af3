//! Where the time of a run goes: wall and CPU time of the build and of each queue.

use crate::process::TICK;
use std::cell::RefCell;
use std::fmt;
use std::time::{Duration, Instant};

/// The seconds of the build, as tests/test.sh has measured them: wall, user and system.
const BUILD_VARIABLE: &str = "KUBE_VIP_BUILD_SECONDS";
const BUILD: &str = "build";

#[derive(Default)]
pub(crate) struct TimeTable {
    rows: RefCell<Vec<Row>>,
}

#[derive(Default)]
struct Row {
    name: String,
    tests: usize,
    wall: Duration,
    /// Of the processes of this row: not of a borrowed API server, or of a cluster.
    own_cpu: Duration,
    /// Of the whole machine meanwhile. `None` where it was not measured.
    machine_cpu: Option<Duration>,
}

/// Measures one step of a run.
pub(crate) struct Stopwatch {
    started: Instant,
    machine_cpu: Option<Duration>,
}

impl Stopwatch {
    pub(crate) fn start() -> Self {
        Self { started: Instant::now(), machine_cpu: machine_cpu() }
    }
}

impl TimeTable {
    pub(crate) fn with_build() -> Self {
        let build = std::env::var(BUILD_VARIABLE).ok().and_then(|text| build_row(&text));
        Self { rows: RefCell::new(Vec::from_iter(build)) }
    }

    /// Adds the time since the start of `stopwatch` to the row `name`. A queue may run in several stretches.
    pub(crate) fn add(&self, name: &str, stopwatch: &Stopwatch, tests: usize, own_cpu: Duration) {
        let mut rows = self.rows.borrow_mut();
        if rows.iter().all(|row| row.name != name) {
            rows.push(Row { name: name.to_owned(), ..Row::default() });
        }
        let Some(row) = rows.iter_mut().find(|row| row.name == name) else { return };
        row.tests += tests;
        row.wall += stopwatch.started.elapsed();
        row.own_cpu += own_cpu;
        if let (Some(before), Some(now)) = (stopwatch.machine_cpu, machine_cpu()) {
            *row.machine_cpu.get_or_insert_default() += now.saturating_sub(before);
        }
    }

    /// Adds a row for all queues, which is less than the sum of their wall times, because some run side by side.
    pub(crate) fn add_total(&self, stopwatch: &Stopwatch) {
        let (mut tests, mut own_cpu) = (0, Duration::ZERO);
        for row in self.rows.borrow().iter().filter(|row| row.name != BUILD) {
            tests += row.tests;
            own_cpu += row.own_cpu;
        }
        self.add("all queues", stopwatch, tests, own_cpu);
    }
}

impl fmt::Display for TimeTable {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(
            f,
            "{:<26}{:>6}{:>8}{:>9}{:>13}",
            "seconds of", "tests", "wall", "own CPU", "machine CPU"
        )?;
        for Row { name, tests, wall, own_cpu, machine_cpu } in self.rows.borrow().iter() {
            let tests = if *tests == 0 { String::new() } else { tests.to_string() };
            let machine_cpu =
                machine_cpu.map(|time| time.as_secs().to_string()).unwrap_or_default();
            writeln!(
                f,
                "{name:<26}{tests:>6}{:>8}{:>9}{machine_cpu:>13}",
                wall.as_secs(),
                own_cpu.as_secs()
            )?;
        }
        Ok(())
    }
}

fn build_row(seconds: &str) -> Option<Row> {
    let mut times =
        seconds.split(' ').map(|word| Duration::try_from_secs_f64(word.parse().ok()?).ok());
    let (wall, user, system) = (times.next()??, times.next()??, times.next()??);
    Some(Row { name: BUILD.to_owned(), wall, own_cpu: user + system, ..Row::default() })
}

fn machine_cpu() -> Option<Duration> {
    busy_time(&std::fs::read_to_string("/proc/stat").ok()?)
}

/// Returns the time in which the processors have worked, by the first line of proc_stat(5).
fn busy_time(stat: &str) -> Option<Duration> {
    let fields = stat.lines().next()?.split_whitespace().skip(1).map(|field| field.parse().ok());
    let ticks: Vec<u64> = fields.collect::<Option<_>>()?;
    let [user, nice, system, _idle, _iowait, irq, softirq, ..] = ticks.as_slice() else {
        return None;
    };
    let tick = u64::try_from(TICK.as_millis()).ok()?;
    Some(Duration::from_millis((user + nice + system + irq + softirq) * tick))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn idle_waiting_and_stolen_time_is_no_cpu_time() {
        let stat = "cpu  100 200 300 9000 9000 40 60 9000 0 0\ncpu0 1 2 3 4 5 6 7 8 0 0\n";
        assert_eq!(busy_time(stat), Some(Duration::from_secs(7)));
        assert_eq!(busy_time("cpu  1 2"), None);
    }

    #[test]
    fn stretches_of_one_queue_are_added_up_below_the_build() {
        let table = TimeTable { rows: RefCell::new(Vec::from_iter(build_row("60.5 100.0 11.5"))) };
        for (name, tests) in [("cluster", 2), ("cluster-shared", 9), ("cluster", 3)] {
            table.add(name, &Stopwatch::start(), tests, Duration::from_secs(4));
        }
        let text = table.to_string();
        let rows = Vec::from_iter(
            text.lines().skip(1).map(|line| Vec::from_iter(line.split_whitespace())),
        );
        assert_eq!(rows[0], ["build", "60", "111"]);
        assert_eq!([rows[1][0], rows[1][1], rows[1][3]], ["cluster", "5", "8"]);
        assert_eq!(rows.len(), 3, "{text}");
    }
}
