//! One test as a process: its log, its time limit, and the processor time that it took.

use ::tests::process::put_back;
use anyhow::{Context, Result};
use std::fs::File;
use std::io::Write;
use std::os::unix::process::CommandExt;
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

/// /proc counts in these, on every processor that Linux runs on (USER_HZ).
pub(crate) const TICK: Duration = Duration::from_millis(10);
const MAX_POLL_INTERVAL: Duration = Duration::from_millis(50);
/// After SIGTERM a script removes the cluster that it has started.
const TERMINATION_TIMEOUT: Duration = Duration::from_secs(30);

#[derive(Debug)]
pub(crate) struct Outcome {
    pub(crate) has_passed: bool,
    pub(crate) time: Duration,
    /// Of the process and all that it has waited for: not of a borrowed API server, or of a cluster.
    pub(crate) processor_time: Duration,
    pub(crate) log: PathBuf,
}

/// Runs `command` with its output in `log`. If the future is dropped, the process is ended with all that it has started.
pub(crate) async fn run(mut command: Command, log: PathBuf, limit: Duration) -> Result<Outcome> {
    let mut file = File::create(&log).with_context(|| format!("cannot write {}", log.display()))?;
    command.stdin(Stdio::null()).stdout(file.try_clone()?).stderr(file.try_clone()?);
    let started = Instant::now();
    let child = command.process_group(0).spawn();
    let leader = child.with_context(|| format!("cannot start {command:?}"))?;
    let mut group = ProcessGroup { leader, has_passed: false };
    let processor_time = loop {
        // The times of a process can be read until it is waited for.
        let (has_ended, processor_time) = state(group.leader.id())?;
        if has_ended {
            let status = group.leader.wait()?;
            group.has_passed = status.success();
            writeln!(file, "{status}")?;
            break processor_time;
        }
        if started.elapsed() > limit {
            writeln!(file, "The test has not ended within {limit:?}, and is killed.")?;
            break processor_time;
        }
        tokio::time::sleep((started.elapsed() / 4).min(MAX_POLL_INTERVAL)).await;
    };
    Ok(Outcome { has_passed: group.has_passed, time: started.elapsed(), processor_time, log })
}

/// Whether the process has ended, and its processor time: the fields 3 and 14 to 17 in proc_pid_stat(5).
fn state(pid: u32) -> Result<(bool, Duration)> {
    let stat = std::fs::read_to_string(format!("/proc/{pid}/stat"))?;
    let (_, after_name) = stat.rsplit_once(") ").unwrap_or_default();
    let times = after_name.split(' ').skip(11).take(4);
    let ticks: u32 = times.filter_map(|field| field.parse::<u32>().ok()).sum();
    Ok((after_name.starts_with('Z'), TICK * ticks))
}

struct ProcessGroup {
    leader: Child,
    has_passed: bool,
}

impl ProcessGroup {
    fn signal(&self, signal: &str) {
        // The group may be empty by now.
        put_back("bash", &["-c", &format!("kill -{signal} -- -{} || true", self.leader.id())]);
    }
}

impl Drop for ProcessGroup {
    /// A test that was killed or has crashed did not drop its fixtures. Their names have its process ID.
    fn drop(&mut self) {
        if self.has_passed {
            return;
        }
        self.signal("TERM");
        let deadline = Instant::now() + TERMINATION_TIMEOUT;
        while matches!(self.leader.try_wait(), Ok(None)) && Instant::now() < deadline {
            std::thread::sleep(TICK);
        }
        self.signal("KILL");
        let remove = r#"shopt -s nullglob
            for file in /run/netns/kv[st]"$0"-*; do ip netns delete "${file##*/}"; done
            rm -rf "${TMPDIR:-/tmp}/kube-vip-test-$0"-*"#;
        put_back("bash", &["-c", remove, &self.leader.id().to_string()]);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use ::tests::local::ScratchFile;

    async fn run_script(script: &str, limit: Duration) -> (Outcome, String) {
        let log = ScratchFile::with("").unwrap();
        let mut command = Command::new("sh");
        command.args(["-c", script]);
        let outcome = run(command, log.path().to_owned(), limit).await.unwrap();
        (outcome, std::fs::read_to_string(log.path()).unwrap())
    }

    #[tokio::test]
    async fn exit_status_decides_and_both_outputs_are_logged() {
        assert!(run_script("true", Duration::MAX).await.0.has_passed);
        let (outcome, log) = run_script("echo out; echo error >&2; exit 3", Duration::MAX).await;
        assert!(!outcome.has_passed);
        assert_eq!(log, "out\nerror\nexit status: 3\n");
    }

    #[tokio::test]
    async fn test_that_does_not_end_fails() {
        let (outcome, log) = run_script("sleep 1000", Duration::ZERO).await;
        assert!(!outcome.has_passed);
        assert!(log.contains("has not ended within"), "{log}");
    }
}
