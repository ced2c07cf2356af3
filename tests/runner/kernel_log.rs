//! Warnings of netfilter in the kernel's log, with the tests that ran then. They fail nothing, because other programs share that log.

use nix::fcntl::OFlag;
use std::fs::File;
use std::io::{ErrorKind, Read, Seek, SeekFrom};
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;

pub(crate) const DEVICE: &str = "/dev/kmsg";
/// The device gives one record for each read, and refuses a buffer that it does not fit into.
const MAX_RECORD_LENGTH: usize = 8192;
/// A warning names its file, or on some kernels only its function and module.
const NETFILTER_WORDS: [&str; 7] = ["netfilter", " nf_", " nft_", "_nf_", "[nf", "[xt_", "ip_vs"];

/// The log is read whenever a test starts or ends, so all that is new was written while the same tests ran.
pub(crate) struct KernelLog {
    /// `None` if it cannot be read, as without root.
    file: Option<File>,
    running: Vec<String>,
}

impl KernelLog {
    /// Opens the log at its end.
    pub(crate) fn open(path: &Path) -> Self {
        let open = || {
            let mut file =
                File::options().read(true).custom_flags(OFlag::O_NONBLOCK.bits()).open(path)?;
            file.seek(SeekFrom::End(0))?;
            std::io::Result::Ok(file)
        };
        Self { file: open().ok(), running: Vec::new() }
    }

    /// Notes the start of `test`, and returns a report of each warning before it.
    pub(crate) fn start(&mut self, test: &str) -> Vec<String> {
        let reports = self.new_reports();
        self.running.push(test.to_owned());
        reports
    }

    /// The same for its end.
    pub(crate) fn end(&mut self, test: &str) -> Vec<String> {
        let reports = self.new_reports();
        // With `--repeat`, several have one name.
        if let Some(index) = self.running.iter().position(|name| name == test) {
            self.running.remove(index);
        }
        reports
    }

    pub(crate) fn new_reports(&mut self) -> Vec<String> {
        let records = self.new_records();
        let mut tests = self.running.join("\n    ");
        if tests.is_empty() {
            tests = "none".to_owned();
        }
        let warnings = records.lines().filter_map(netfilter_warning);
        warnings.map(|warning| format!("{warning}\n  tests that ran then:\n    {tests}")).collect()
    }

    fn new_records(&mut self) -> String {
        let mut records = Vec::new();
        let Some(file) = &mut self.file else { return String::new() };
        let mut buffer = [0; MAX_RECORD_LENGTH];
        loop {
            match file.read(&mut buffer) {
                Ok(length @ 1..) => records.extend(buffer.iter().take(length)),
                // The kernel has overwritten records that were not read. The next read gives the oldest that is left.
                Err(error) if error.kind() == ErrorKind::BrokenPipe => {}
                Ok(0) | Err(_) => return String::from_utf8_lossy(&records).into_owned(),
            }
        }
    }
}

/// Returns the message of a record `PRIORITY,SEQUENCE,TIME,FLAGS;MESSAGE` if it begins a warning of netfilter.
fn netfilter_warning(record: &str) -> Option<&str> {
    let (_, message) = record.split_once(';')?;
    if message.starts_with("WARNING:") && NETFILTER_WORDS.iter().any(|word| message.contains(word))
    {
        return Some(message);
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;
    use ::tests::local::ScratchFile;
    use std::io::Write;

    const WARNING: &str =
        "WARNING: CPU: 1 PID: 7 at net/netfilter/core.c:501 __nf_unregister_net_hook+0x1/0x2";

    #[test]
    fn only_warnings_of_netfilter_count() {
        for (message, counts) in [
            (WARNING, true),
            (
                "WARNING: net/ipv4/netfilter/nf_reject_ipv4.c:9 at f+0x1/0x2, CPU#0: kube-vip/7",
                true,
            ),
            (
                "WARNING: CPU: 0 PID: 7 at lib/refcount.c:28 nft_data_release+0x1/0x2 [nf_tables]",
                true,
            ),
            ("WARNING: CPU: 0 PID: 7 at fs/ext4/inode.c:12 ext4_evict_inode+0x1/0x2", false),
            ("nf_conntrack: table full, dropping packet", false),
        ] {
            assert_eq!(
                netfilter_warning(&format!("4,9,100,-;{message}")).is_some(),
                counts,
                "{message}"
            );
        }
    }

    #[test]
    fn new_warning_is_reported_once_with_the_tests_that_ran_then() {
        let record = format!("4,9,100,-;{WARNING}\n");
        let file = ScratchFile::with(&record).unwrap();
        let mut log = KernelLog::open(file.path());
        for test in ["ended", "first", "second"] {
            assert_eq!(log.start(test), [""; 0], "an old warning is no news");
        }
        log.end("ended");
        let mut kernel = File::options().append(true).open(file.path()).unwrap();
        kernel.write_all(record.as_bytes()).unwrap();
        let expected = format!("{WARNING}\n  tests that ran then:\n    first\n    second");
        assert_eq!(log.start("later"), [expected]);
        assert_eq!(log.end("first"), [""; 0]);
    }

    #[test]
    fn log_that_cannot_be_read_reports_nothing() {
        assert_eq!(KernelLog::open(Path::new("/nowhere")).start("test"), [""; 0]);
    }
}
