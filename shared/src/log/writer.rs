//! Writes the log on a thread of its own. A log that is full, closed or blocked loses lines and counts them; it stops nothing.

use prometheus_client::metrics::counter::Counter;
use prometheus_client::registry::Registry;
use serde_json::Value;
use std::io::{self, Write};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Condvar, LazyLock, Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use types::text::{printable, without_url_passwords};

/// Limit of one line, and of one value of a line in JSON, in bytes.
const MAX_LINE_LEN: usize = 4_000;
/// Bytes that may wait to be written.
const QUEUE_CAPACITY: usize = 1 << 20;
/// Longest wait for the last lines when the process ends.
const FLUSH_TIMEOUT: Duration = Duration::from_secs(1);

static QUEUE: LazyLock<Queue> = LazyLock::new(Queue::default);
static IS_STARTED: AtomicBool = AtomicBool::new(false);

/// Where text goes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Stream {
    /// Standard output.
    Output,
    /// Standard error, which has the log.
    Error,
}

impl Stream {
    fn write(self, text: &str) -> io::Result<()> {
        match self {
            Self::Output => io::stdout().write_all(text.as_bytes()),
            Self::Error => io::stderr().write_all(text.as_bytes()),
        }
    }
}

#[derive(Default)]
struct Queue {
    pending: Mutex<Pending>,
    changed: Condvar,
    dropped_lines: Counter,
}

#[derive(Default)]
struct Pending {
    texts: Vec<(Stream, String)>,
    /// Bytes in `texts` and in those that are being written.
    len: usize,
}

impl Queue {
    fn lock_pending(&self) -> MutexGuard<'_, Pending> {
        self.pending.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn push(&self, stream: Stream, text: String) {
        let mut pending = self.lock_pending();
        if pending.len >= QUEUE_CAPACITY {
            return self.count_dropped(&text);
        }
        pending.len += text.len();
        pending.texts.push((stream, text));
        self.changed.notify_all();
    }

    fn count_dropped(&self, text: &str) {
        self.dropped_lines.inc_by(u64::try_from(text.lines().count()).unwrap_or(1));
    }

    /// Waits for text, and writes all that there is. Returns whether that has worked.
    fn write_next(&self, mut write: impl FnMut(Stream, &str) -> io::Result<()>) -> bool {
        let waited =
            self.changed.wait_while(self.lock_pending(), |pending| pending.texts.is_empty());
        let texts = std::mem::take(&mut waited.unwrap_or_else(PoisonError::into_inner).texts);
        let failed = texts.iter().filter(|(stream, text)| write(*stream, text).is_err());
        let failures = failed.map(|(_, text)| self.count_dropped(text)).count();
        self.lock_pending().len -= texts.iter().map(|(_, text)| text.len()).sum::<usize>();
        self.changed.notify_all();
        failures == 0
    }
}

/// Starts the thread. Without it, text is written at once.
pub(super) fn start() {
    let run = || {
        let mut reported = 0;
        loop {
            let has_worked = QUEUE.write_next(Stream::write);
            let dropped = QUEUE.dropped_lines.get();
            if has_worked && dropped > reported {
                let count = dropped - std::mem::replace(&mut reported, dropped);
                tracing::warn!(count, "dropped log lines that could not be written");
            }
        }
    };
    let thread = std::thread::Builder::new().name("log-writer".to_owned()).spawn(run);
    IS_STARTED.store(thread.is_ok(), Ordering::Relaxed);
}

/// Writes the lines of `text`, each made printable. Once the log is started, this never waits.
pub fn write_lines(stream: Stream, text: &str) {
    write(stream, text.split('\n').map(|line| sanitize_line(line) + "\n").collect());
}

fn sanitize_line(line: &str) -> String {
    printable(&without_url_passwords(line), MAX_LINE_LEN).into_owned()
}

fn write(stream: Stream, text: String) {
    if IS_STARTED.load(Ordering::Relaxed) {
        QUEUE.push(stream, text);
    } else if stream.write(&text).is_err() {
        QUEUE.count_dropped(&text);
    }
}

/// Waits a moment until all lines are written. Call it before the process ends.
pub fn flush() {
    drop(
        QUEUE
            .changed
            .wait_timeout_while(QUEUE.lock_pending(), FLUSH_TIMEOUT, |pending| pending.len > 0),
    );
}

/// Registers the number of lost lines, without a prefix.
pub fn register_metrics(registry: &mut Registry) {
    let help = "Log lines not written: the output was full, closed or blocked";
    registry.register("log_lines_dropped", help, QUEUE.dropped_lines.clone());
}

/// Returns a JSON entry without the quotes that the formatter puts around a time in milliseconds.
fn with_numeric_timestamp(entry: &str) -> Option<String> {
    let (time, rest) = entry.strip_prefix("{\"timestamp\":\"")?.split_once('"')?;
    let milliseconds: u64 = time.parse().ok()?;
    Some(format!("{{\"timestamp\":{milliseconds}{rest}"))
}

/// Takes the entries of the log; the formatter passes each in one piece.
pub(super) struct EntryWriter {
    pub(super) is_json: bool,
}

impl EntryWriter {
    fn line(&self, entry: &str) -> String {
        let entry = entry.strip_suffix('\n').unwrap_or(entry);
        let with_number = with_numeric_timestamp(entry);
        let entry = with_number.as_deref().unwrap_or(entry);
        let line = sanitize_line(entry);
        match self.is_json && line != entry {
            true => {
                serde_json::from_str(entry).map_or(line, |value| sanitize_json(value).to_string())
            }
            false => line,
        }
    }
}

impl Write for EntryWriter {
    fn write(&mut self, entry: &[u8]) -> io::Result<usize> {
        write(Stream::Error, self.line(&String::from_utf8_lossy(entry)) + "\n");
        Ok(entry.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

fn sanitize_json(value: Value) -> Value {
    match value {
        Value::String(text) => sanitize_line(&text).into(),
        Value::Object(fields) => {
            fields.into_iter().map(|(name, value)| (name, sanitize_json(value))).collect()
        }
        other => other,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn dropped_and_unwritable_lines_are_counted() {
        let queue = Queue::default();
        (0..1_030).for_each(|_| queue.push(Stream::Error, "x".repeat(1_023) + "\n"));
        assert_eq!(queue.dropped_lines.get(), 6);
        assert!(!queue.write_next(|_, _| Err(io::ErrorKind::StorageFull.into())));
        assert_eq!(queue.dropped_lines.get(), 1_030);
        queue.push(Stream::Error, "again\n".to_owned());
        let mut written = Vec::new();
        assert!(queue.write_next(|_, text| written.write_all(text.as_bytes())));
        assert_eq!((written.as_slice(), queue.lock_pending().len), (b"again\n".as_slice(), 0));
    }

    #[test]
    fn time_in_milliseconds_is_a_json_number() {
        let line =
            |time| EntryWriter { is_json: true }.line(&format!(r#"{{"timestamp":"{time}"}}"#));
        assert_eq!(line("1700000000000").trim_end(), r#"{"timestamp":1700000000000}"#);
        assert_eq!(
            line("2025-03-01T10:00:00Z").trim_end(),
            r#"{"timestamp":"2025-03-01T10:00:00Z"}"#
        );
    }

    #[test]
    fn entry_is_one_short_line_and_json_stays_valid() {
        let forged = format!("x\nERROR \u{1b}[31m http://u:secret@host {}", "y".repeat(250_000));
        let text = EntryWriter { is_json: false }.line(&format!("WARN {forged}\n"));
        assert!(
            text.starts_with("WARN x\\nERROR \\u{1b}[31m http://host y")
                && text.len() <= MAX_LINE_LEN
        );
        let entry = serde_json::json!({"fields": {"error": forged}, "level": "WARN"});
        let json = EntryWriter { is_json: true }.line(&format!("{entry}\n"));
        assert!(json.len() < MAX_LINE_LEN + 100 && !json.contains("secret"));
        assert_eq!(serde_json::from_str::<Value>(&json).unwrap()["level"], "WARN");
    }
}
