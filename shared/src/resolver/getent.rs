//! Lookups by the host's `getent`, which loads the NSS modules into a process of its own.

use crate::cli::SECRET_VARIABLES;
use std::io;
use std::net::SocketAddr;
use std::process::{ExitStatus, Stdio};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use tokio::io::AsyncReadExt;
use tokio::process::Command;
use tokio::sync::Semaphore;
use tokio::time::timeout;

/// Time limit of a lookup. glibc asks the third DNS server after ten seconds.
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(15);
/// Limit of the processes at the same time.
const MAX_PROCESSES: usize = 64;
/// Limit of the output. It has three lines for each address, and a DNS response up to 4,000 addresses.
const MAX_OUTPUT_SIZE: u64 = 512 << 10;
/// Exit status for a name without an address, whatever the cause.
const STATUS_NOT_FOUND: i32 = 2;
/// Exit status for an unknown option.
const STATUS_USAGE: i32 = 64;

/// Why a lookup has no addresses.
#[derive(Debug, thiserror::Error)]
pub(super) enum GetentError {
    #[error("getent finds no address: the name does not exist, or no server answers")]
    NotFound,
    #[error("getent has not answered within {LOOKUP_TIMEOUT:?}")]
    TimedOut,
    /// It is missing or broken, which says nothing about the name.
    #[error("cannot use getent: {0}")]
    Unusable(#[from] io::Error),
}

/// The program, and the state that its lookups share.
pub(super) struct Getent<'a> {
    program: &'a str,
    processes: Semaphore,
    /// Whether it takes `--no-addrconfig`, as that of glibc 2.37 and later does.
    has_no_addrconfig: AtomicBool,
}

impl<'a> Getent<'a> {
    pub(super) const fn new(program: &'a str) -> Self {
        Self {
            program,
            processes: Semaphore::const_new(MAX_PROCESSES),
            has_no_addrconfig: AtomicBool::new(true),
        }
    }

    /// Returns the addresses of `name` in the host's order, with port 0. Dropping the future kills the process.
    pub(super) async fn look_up(&self, name: &str) -> Result<Vec<SocketAddr>, GetentError> {
        let result = timeout(LOOKUP_TIMEOUT, self.query(name)).await;
        let (status, output) = result.map_err(|_| GetentError::TimedOut)??;
        if status.code() == Some(STATUS_NOT_FOUND) {
            return Err(GetentError::NotFound);
        }
        let addresses: Vec<_> = output.lines().filter_map(parse_line).collect();
        if !status.success() || addresses.is_empty() {
            return Err(io::Error::other(format!("no answer, {status}")).into());
        }
        Ok(addresses)
    }

    async fn query(&self, name: &str) -> io::Result<(ExitStatus, String)> {
        let _permit = self.processes.acquire().await.map_err(io::Error::other)?;
        // Without the option a family is left out if the host has no address of it, but a VIP may be the first one.
        if self.has_no_addrconfig.load(Ordering::Relaxed) {
            let (status, output) = self.run(&["--no-addrconfig", "--", "ahosts"], name).await?;
            if status.code() != Some(STATUS_USAGE) {
                return Ok((status, output));
            }
            self.has_no_addrconfig.store(false, Ordering::Relaxed);
        }
        let (status, output) = self.run(&["--", "ahosts"], name).await?;
        if status.code() != Some(STATUS_NOT_FOUND) {
            return Ok((status, output));
        }
        // This database finds a name that has only the family which the host lacks. It never returns both families, so it comes second.
        self.run(&["--", "hosts"], name).await
    }

    async fn run(&self, arguments: &[&str], name: &str) -> io::Result<(ExitStatus, String)> {
        let mut command = Command::new(self.program);
        command.args(arguments).arg(name);
        for variable in SECRET_VARIABLES {
            command.env_remove(variable);
        }
        command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::null());
        let mut child = command.kill_on_drop(true).spawn()?;
        let stdout = child.stdout.take().ok_or(io::ErrorKind::BrokenPipe)?;
        let mut stdout = stdout.take(MAX_OUTPUT_SIZE);
        let mut output = Vec::new();
        stdout.read_to_end(&mut output).await?;
        if stdout.limit() == 0 {
            return Err(io::Error::other("its output is too long"));
        }
        Ok((child.wait().await?, String::from_utf8_lossy(&output).into_owned()))
    }
}

/// Parses a line such as `192.0.2.1 STREAM name` or `192.0.2.1 name`. The lines for the other socket types repeat the address.
fn parse_line(line: &str) -> Option<SocketAddr> {
    let mut words = line.split_whitespace();
    let address = words.next()?;
    if matches!(words.next()?, "DGRAM" | "RAW") {
        return None;
    }
    // Only a socket address has room for the scope in `fe80::1%2`.
    let with_port =
        if address.contains(':') { format!("[{address}]:0") } else { format!("{address}:0") };
    with_port.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Looks `name` up with a shell script in the place of getent.
    async fn look_up(name: &str, script: &str) -> Result<Vec<SocketAddr>, GetentError> {
        let path = std::env::temp_dir().join(format!("getent-{name}-{}", std::process::id()));
        // Written by another process: a thread that forks while this one has the file open would make it "busy".
        let mut write = Command::new("sh");
        write.args(["-c", r#"printf '#!/bin/sh\n%s\n' "$1" >"$0" && chmod +x "$0""#]);
        assert!(write.arg(&path).arg(script).status().await?.success());
        let result = Getent::new(&path.to_string_lossy()).look_up(name).await;
        std::fs::remove_file(path)?;
        result
    }

    #[tokio::test]
    async fn addresses_keep_their_order_and_scope() {
        let script = r"printf 'fe80::1%%2 STREAM db\nfe80::1%%2 DGRAM\n\377\n192.0.2.1  STREAM \n'";
        let expected = ["[fe80::1%2]:0", "192.0.2.1:0"].map(|text| text.parse().unwrap());
        assert_eq!(look_up("db", script).await.unwrap(), expected);
    }

    #[tokio::test]
    async fn older_getent_gets_no_option_even_from_a_name() {
        let script = r#"[ "$*" = "-- ahosts -s" ] || exit 64; echo 192.0.2.1 STREAM"#;
        assert_eq!(look_up("-s", script).await.unwrap().len(), 1);
    }

    #[tokio::test]
    async fn older_getent_finds_a_name_of_a_family_that_the_host_lacks() {
        let script = r#"case "$2" in --) exit 64 ;; ahosts) exit 2 ;; esac; echo 2001:db8::1 vip"#;
        assert_eq!(look_up("vip", script).await.unwrap(), ["[2001:db8::1]:0".parse().unwrap()]);
    }

    #[tokio::test]
    async fn unknown_name_differs_from_broken_getent() {
        assert!(matches!(look_up("unknown", "exit 2").await, Err(GetentError::NotFound)));
        for script in ["exit 0", "echo 192.0.2.1 STREAM; exit 1", "exec yes 192.0.2.1 STREAM"] {
            let result = look_up("broken", script).await;
            assert!(matches!(result, Err(GetentError::Unusable(_))), "{script}");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn hanging_getent_times_out() {
        assert!(matches!(look_up("slow", "exec sleep 60").await, Err(GetentError::TimedOut)));
    }
}
