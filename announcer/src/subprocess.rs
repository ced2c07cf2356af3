//! Runs commands of the user: without a shell, without our secrets, and for a limited time.

use announcer_core::bgp::options::peer_list::contains_password;
use nix::sys::signal::{Signal, killpg};
use nix::unistd::Pid;
use shared::cli::SECRET_VARIABLES;
use shared::log::{Stream, write_lines};
use std::path::Path;
use std::process::Stdio;
use std::time::Duration;
use tokio::io::{AsyncBufReadExt, AsyncRead, AsyncReadExt, BufReader};
use tokio::process::{Child, ChildStderr, Command};
use tokio::sync::watch;
use tokio::time::timeout;

/// Bytes after which a line of output is split.
const MAX_LINE_LEN: u64 = 2_048;
/// Bytes that are kept of the end of a quiet command's standard error.
const MAX_STDERR_LEN: usize = 512;
/// Time limit for the rest of standard error after a failure. A process in the background may keep it open.
const STDERR_TIMEOUT: Duration = Duration::from_millis(100);

/// Why a quiet command has failed.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Failure {
    /// Its exit status, or why it has none.
    pub(crate) reason: String,
    /// The end of its standard error, if it has written any.
    pub(crate) stderr: Option<String>,
}

impl From<String> for Failure {
    fn from(reason: String) -> Self {
        Self { reason, stderr: None }
    }
}

/// Returns the command for `program`.
pub(crate) fn command(program: &Path) -> Command {
    let mut command = Command::new(program);
    for name in SECRET_VARIABLES {
        let is_harmless = name == "bgp_peers"
            && std::env::var(name).is_ok_and(|peers| !contains_password(&peers));
        if !is_harmless {
            command.env_remove(name);
        }
    }
    command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped()).process_group(0);
    command
}

/// Runs `command`, and kills it with its children after `limit`. Its output goes to the log of this process.
///
/// # Errors
/// Why it has not ended with status 0.
pub(crate) async fn run(mut command: Command, limit: Duration) -> Result<(), String> {
    let mut child = spawn(&mut command)?;
    child.stdout.take().map(|output| tokio::spawn(copy_lines_to_log(output, Stream::Output)));
    child.stderr.take().map(|output| tokio::spawn(copy_lines_to_log(output, Stream::Error)));
    wait(child, limit).await
}

/// Like [`run`], but logs nothing: for a command that runs every second.
///
/// # Errors
/// Why it has not ended with status 0.
pub(crate) async fn run_quietly(mut command: Command, limit: Duration) -> Result<(), Failure> {
    let mut child = spawn(command.stdout(Stdio::null()))?;
    let (tail_tx, tail_rx) = watch::channel(Vec::new());
    let reader = child.stderr.take().map(|stderr| tokio::spawn(keep_tail(stderr, tail_tx)));
    let Err(reason) = wait(child, limit).await else { return Ok(()) };
    if let Some(reader) = reader {
        let _ = timeout(STDERR_TIMEOUT, reader).await;
    }
    let stderr = tail_as_text(&tail_rx.borrow());
    Err(Failure { reason, stderr })
}

fn spawn(command: &mut Command) -> Result<Child, String> {
    command.spawn().map_err(|error| format!("cannot start it: {error}"))
}

async fn wait(mut child: Child, limit: Duration) -> Result<(), String> {
    let mut group = KillOnDrop(child.id().and_then(|id| i32::try_from(id).ok()).map(Pid::from_raw));
    let status =
        timeout(limit, child.wait()).await.map_err(|_| format!("killed after {limit:?}"))?;
    // Processes that a finished command has left in the background are meant to go on.
    group.0 = None;
    match status {
        Ok(status) if status.success() => Ok(()),
        Ok(status) => Err(status.to_string()),
        Err(error) => Err(format!("cannot wait for it: {error}")),
    }
}

/// Passes the lines of `output` on until its last writer has ended. A blocked log must not block the command.
async fn copy_lines_to_log(output: impl AsyncRead + Unpin, stream: Stream) {
    let (mut reader, mut line) = (BufReader::new(output), Vec::new());
    while (&mut reader)
        .take(MAX_LINE_LEN)
        .read_until(b'\n', &mut line)
        .await
        .is_ok_and(|length| length > 0)
    {
        write_lines(stream, String::from_utf8_lossy(&line).trim_end());
        line.clear();
    }
}

/// Keeps the last bytes of `stderr` until its last writer has ended, which a closed pipe would kill.
async fn keep_tail(mut stderr: ChildStderr, tail_tx: watch::Sender<Vec<u8>>) {
    let mut chunk = Vec::with_capacity(8 << 10);
    while stderr.read_buf(&mut chunk).await.is_ok_and(|length| length > 0) {
        tail_tx.send_modify(|tail| {
            tail.append(&mut chunk);
            tail.drain(..tail.len().saturating_sub(MAX_STDERR_LEN));
        });
    }
}

fn tail_as_text(tail: &[u8]) -> Option<String> {
    let text = String::from_utf8_lossy(tail);
    let mut text = text.trim().to_owned();
    if tail.len() == MAX_STDERR_LEN {
        // The log hides the password in a URL, but would not find it in a part of one.
        let (_, whole_words) = text.split_once(char::is_whitespace).unwrap_or_default();
        text = format!("... {whole_words}");
    }
    (!text.is_empty()).then_some(text)
}

/// The process group of a running command.
struct KillOnDrop(Option<Pid>);

impl Drop for KillOnDrop {
    fn drop(&mut self) {
        if let Some(group) = self.0 {
            // It fails only if all processes of the group have ended.
            let _ = killpg(group, Signal::SIGKILL);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    async fn failure_of(script: &str) -> Failure {
        let mut shell = command(Path::new("sh"));
        shell.args(["-c", script]);
        run_quietly(shell, Duration::from_secs(30)).await.unwrap_err()
    }

    #[tokio::test]
    async fn failure_has_status_and_stderr_as_text() {
        let failure = failure_of(r"echo out; printf 'no \377 server\n' >&2; exit 3").await;
        assert_eq!(failure.reason, "exit status: 3");
        assert_eq!(failure.stderr.unwrap(), "no \u{fffd} server");
        assert_eq!(failure_of("echo out; exit 1").await.stderr, None);
    }

    #[tokio::test]
    async fn long_stderr_keeps_its_last_whole_words() {
        let failure = failure_of("printf 'http://me:%0200000d@db is down' 0 >&2; exit 1").await;
        assert_eq!(failure.stderr.unwrap(), "... is down");
    }

    #[tokio::test]
    async fn background_process_does_not_hold_the_result_back() {
        let failure = failure_of("sleep 60 & echo $$ >&2; exit 1").await;
        let group = Pid::from_raw(failure.stderr.unwrap().parse().unwrap());
        assert_eq!(killpg(group, Signal::SIGKILL), Ok(()), "it still runs");
    }
}
