//! Logging: constant messages with fields, as text or JSON.

mod startup;
mod writer;

pub use startup::StartupGrace;
pub use writer::{Stream, flush, register_metrics, write_lines};

use crate::clock::Clock;
use std::collections::HashMap;
use std::fmt::Debug;
use std::hash::{DefaultHasher, Hasher};
use std::sync::mpsc::{Receiver, SyncSender, sync_channel};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, SystemTime, UNIX_EPOCH};
use tracing::callsite::Identifier;
use tracing::field::{Field, Visit};
use tracing::{Event, Level, Subscriber};
use tracing_subscriber::filter::ParseError;
use tracing_subscriber::fmt::format::Writer;
use tracing_subscriber::fmt::time::{self, FormatTime};
use tracing_subscriber::layer::{Context, SubscriberExt};
use tracing_subscriber::util::SubscriberInitExt;
use tracing_subscriber::{EnvFilter, Layer};
use types::state_machine::Time;

/// Log level.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LogLevel {
    /// Includes packets and plans.
    Debug,
    /// Changes of what is announced or allocated.
    Info,
    /// Problems that are retried.
    Warn,
    /// Problems that need user action.
    Error,
}

impl LogLevel {
    /// Converts kube-vip's `vip_loglevel`: -4 debug, 0 info, 4 warn, 8 error. In older versions of the original, 5
    /// was the most verbose level; it stays debug, so that no log lines are lost.
    #[must_use]
    pub const fn from_kube_vip(number: i32) -> Self {
        match number {
            i32::MIN..=-1 | 5 => Self::Debug,
            0..=3 => Self::Info,
            4 | 6..=7 => Self::Warn,
            _ => Self::Error,
        }
    }

    // kube_client and openraft log each failed connection as an error; callers report it with more context.
    const fn default_filter(self) -> &'static str {
        match self {
            Self::Debug => {
                "debug,hyper=info,tower=info,kube=info,kube_client=off,hyper_util=info,netlink_proto=info,rustls=info,openraft=info"
            }
            Self::Info => "info,kube_client=off,kube_runtime=error,netlink_proto=warn,openraft=off",
            Self::Warn => "warn,kube_client=off,kube_runtime=error,openraft=off",
            Self::Error => "error,openraft=off",
        }
    }
}

/// Log rate limiting.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LogRateLimit {
    /// Log everything: each line is about another object that users search for.
    Unlimited,
    /// Limit similar lines per second, drop repeated ones, and log the number dropped.
    Limited,
}

/// Form of the log lines.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct LogFormat {
    /// JSON instead of text; `None`: as `LOG_FORMAT` says.
    pub is_json: Option<bool>,
    /// Form of the time.
    pub timestamp: TimestampFormat,
}

/// Form of the time of a log line.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum TimestampFormat {
    /// RFC 3339, in UTC.
    #[default]
    Rfc3339,
    /// Milliseconds since 1970.
    UnixMilliseconds,
}

impl FormatTime for TimestampFormat {
    fn format_time(&self, writer: &mut Writer<'_>) -> std::fmt::Result {
        match self {
            Self::Rfc3339 => time::SystemTime.format_time(writer),
            Self::UnixMilliseconds => {
                let since_1970 = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
                write!(writer, "{}", since_1970.as_millis())
            }
        }
    }
}

/// Starts logging to standard error. `RUST_LOG` overrides `level`.
pub fn start(level: LogLevel, format: LogFormat, rate_limit: LogRateLimit) {
    let rate_limit_layer =
        if rate_limit == LogRateLimit::Limited { RateLimitLayer::start() } else { None };
    let directives = std::env::var("RUST_LOG").unwrap_or_default();
    let parsed = parse_filter(&directives);
    let error = parsed.as_ref().err().map(ToString::to_string);
    let filter = parsed.ok().flatten().unwrap_or_else(|| EnvFilter::new(level.default_filter()));
    let by_variable = || std::env::var("LOG_FORMAT").is_ok_and(|format| format == "json");
    let is_json = format.is_json.unwrap_or_else(by_variable);
    writer::start();
    let builder = tracing_subscriber::fmt()
        .with_env_filter(filter)
        .with_target(false)
        .with_timer(format.timestamp)
        .log_internal_errors(false)
        .with_writer(move || writer::EntryWriter { is_json });
    if is_json {
        builder.json().finish().with(rate_limit_layer).init();
    } else {
        builder.with_ansi(false).finish().with(rate_limit_layer).init();
    }
    if let Some(error) = error {
        tracing::warn!(%error, value = ?directives, "ignoring RUST_LOG; write it like warn,announcer::bgp=debug");
    }
}

/// Parses the directives of `RUST_LOG`, with blanks around its commas; `None` if there are none.
fn parse_filter(text: &str) -> Result<Option<EnvFilter>, ParseError> {
    let directives: Vec<_> =
        text.split(',').map(str::trim).filter(|directive| !directive.is_empty()).collect();
    (!directives.is_empty()).then(|| EnvFilter::try_new(directives.join(","))).transpose()
}

/// Logs a warning about the configuration. There may be many at once, and none is suppressed.
pub fn warn_unlimited(warning: &str) {
    tracing::warn!(target: SUMMARY_TARGET, "{warning}");
}

/// Maximum number of lines per call site in [`RATE_LIMIT_WINDOW`].
const MAX_LINES_PER_CALL_SITE: usize = 5;
const RATE_LIMIT_WINDOW: Duration = Duration::from_secs(1);
/// Target of the lines that are not limited, such as those about suppressed messages.
const SUMMARY_TARGET: &str = "left_out";
/// Target of the line for each connection of a load balancer, which is not limited either.
pub const CONNECTION_TARGET: &str = "connections";

/// Rate limit for log lines: at most `MAX_LINES_PER_CALL_SITE` a second per call site, none of them twice. The number of
/// suppressed lines is logged a second later. Debug lines are not limited.
pub(crate) struct RateLimitLayer {
    clock: Clock,
    call_sites: Arc<Mutex<CallSites>>,
    wake_tx: SyncSender<()>,
}

impl RateLimitLayer {
    /// Creates the layer and starts the thread that logs the number of suppressed lines; returns `None` when
    /// the thread cannot be started.
    fn start() -> Option<Self> {
        let call_sites = Arc::<Mutex<CallSites>>::default();
        let (wake_tx, wake_rx) = sync_channel(1);
        let shared = Arc::clone(&call_sites);
        let thread = std::thread::Builder::new().name("log".to_owned());
        thread.spawn(move || log_suppressed(&shared, &wake_rx)).ok()?;
        Some(Self { clock: Clock::start(), call_sites, wake_tx })
    }
}

/// Waits until a line is suppressed and logs the counts a second later; returns when the [`RateLimitLayer`] is dropped.
fn log_suppressed(call_sites: &Mutex<CallSites>, wake_rx: &Receiver<()>) {
    while wake_rx.recv().is_ok() {
        std::thread::sleep(RATE_LIMIT_WINDOW);
        let suppressed =
            call_sites.lock().unwrap_or_else(PoisonError::into_inner).take_suppressed();
        for SuppressedLines { level, count, last_message } in suppressed {
            match level {
                Level::ERROR => {
                    tracing::error!(target: SUMMARY_TARGET, count, last = %last_message, "suppressed similar messages")
                }
                Level::WARN => {
                    tracing::warn!(target: SUMMARY_TARGET, count, last = %last_message, "suppressed similar messages")
                }
                _ => {
                    tracing::info!(target: SUMMARY_TARGET, count, last = %last_message, "suppressed similar messages")
                }
            }
        }
    }
}

impl<S: Subscriber> Layer<S> for RateLimitLayer {
    fn event_enabled(&self, event: &Event<'_>, _: Context<'_, S>) -> bool {
        let metadata = event.metadata();
        if *metadata.level() > Level::INFO
            || [SUMMARY_TARGET, CONNECTION_TARGET].contains(&metadata.target())
        {
            return true;
        }
        let mut line = LineContent::default();
        event.record(&mut line);
        let (call_site, level) = (metadata.callsite(), *metadata.level());
        let mut call_sites = self.call_sites.lock().unwrap_or_else(PoisonError::into_inner);
        let allowed = call_sites.allow(self.clock.now(), call_site, level, line);
        drop(call_sites);
        if !allowed {
            // A full channel means that the thread is awake already.
            let _ = self.wake_tx.try_send(());
        }
        allowed
    }
}

/// Hash of all fields, to recognize repeated lines, and the message.
#[derive(Debug, Default)]
struct LineContent {
    hasher: DefaultHasher,
    message: String,
}

impl Visit for LineContent {
    fn record_debug(&mut self, field: &Field, value: &dyn Debug) {
        let text = format!("{value:?}");
        self.hasher.write(field.name().as_bytes());
        self.hasher.write(text.as_bytes());
        if field.name() == "message" {
            self.message = text;
        }
    }
}

/// Recently logged lines by call site.
#[derive(Debug, Default)]
struct CallSites {
    by_id: HashMap<Identifier, CallSiteQuota>,
}

#[derive(Debug)]
struct CallSiteQuota {
    /// Hash and time of the lines logged in the last second.
    recent: Vec<(u64, Time)>,
    level: Level,
    suppressed: usize,
    /// The last suppressed message.
    last_message: String,
}

#[derive(Debug, PartialEq, Eq)]
struct SuppressedLines {
    level: Level,
    count: usize,
    last_message: String,
}

impl CallSites {
    /// Whether `line` may be logged at `now`.
    fn allow(&mut self, now: Time, call_site: Identifier, level: Level, line: LineContent) -> bool {
        let site = self.by_id.entry(call_site).or_insert_with(|| CallSiteQuota {
            recent: Vec::new(),
            level,
            suppressed: 0,
            last_message: String::new(),
        });
        let LineContent { hasher, message } = line;
        let hash = hasher.finish();
        site.recent.retain(|(_, at)| now.since(*at) < RATE_LIMIT_WINDOW);
        if site.recent.len() < MAX_LINES_PER_CALL_SITE
            && site.recent.iter().all(|(recent, _)| *recent != hash)
        {
            site.recent.push((hash, now));
            return true;
        }
        site.suppressed = site.suppressed.saturating_add(1);
        site.last_message = message;
        false
    }

    /// Returns and resets the counts of suppressed lines.
    fn take_suppressed(&mut self) -> Vec<SuppressedLines> {
        let by_id = self.by_id.values_mut().filter(|site| site.suppressed > 0);
        let summaries = by_id.map(|site| SuppressedLines {
            level: site.level,
            count: std::mem::take(&mut site.suppressed),
            last_message: std::mem::take(&mut site.last_message),
        });
        summaries.collect()
    }
}

#[cfg(test)]
pub(crate) mod capture;

#[cfg(test)]
mod tests {
    use super::*;
    use crate::log::capture::{CapturedLog, set_for_this_thread};
    use std::hash::Hash;
    use tracing::Metadata;
    use tracing::callsite::Callsite;
    use tracing::subscriber::Interest;

    #[test]
    fn filter_selects_by_level_module_span_and_field() {
        let text = "WARN, announcer::bgp=debug,kube_client=off, [peer{asn=65001}]=trace,";
        let filter = parse_filter(text).unwrap().unwrap();
        let _guard = set_for_this_thread(tracing_subscriber::registry().with(filter));
        assert!(tracing::enabled!(target: "announcer::bgp::peer", Level::DEBUG));
        assert!(tracing::enabled!(target: "announcer::vip", Level::WARN));
        assert!(!tracing::enabled!(target: "announcer::vip", Level::INFO));
        assert!(!tracing::enabled!(target: "kube_client::client", Level::ERROR));
        let traces = |asn: u64| {
            tracing::info_span!("peer", asn).in_scope(|| tracing::enabled!(Level::TRACE))
        };
        assert_eq!([traces(65001), traces(65002)], [true, false]);
    }

    #[test]
    fn empty_filter_is_none_and_invalid_filter_is_an_error() {
        assert!(parse_filter(" , ").unwrap().is_none());
        assert!(parse_filter("announcer=loud").is_err());
        for level in [LogLevel::Debug, LogLevel::Info, LogLevel::Warn, LogLevel::Error] {
            assert!(parse_filter(level.default_filter()).unwrap().is_some());
        }
    }

    fn at(millis: u64) -> Time {
        Time::at(Duration::from_millis(millis))
    }

    fn line(message: &str) -> LineContent {
        let mut hasher = DefaultHasher::new();
        message.hash(&mut hasher);
        LineContent { hasher, message: message.to_owned() }
    }

    /// A call site.
    struct TestCallSite(#[expect(dead_code, reason = "gives each an address of its own")] u8);

    impl Callsite for TestCallSite {
        fn set_interest(&self, _: Interest) {}

        fn metadata(&self) -> &Metadata<'_> {
            unreachable!("metadata is not used")
        }
    }

    static CALL_SITE: TestCallSite = TestCallSite(0);
    static OTHER_CALL_SITE: TestCallSite = TestCallSite(1);

    #[test]
    fn call_site_is_limited_to_five_lines_and_a_count() {
        let (call_site, other) = (Identifier(&CALL_SITE), Identifier(&OTHER_CALL_SITE));
        let mut call_sites = CallSites::default();
        let allows = |call_sites: &mut CallSites, number: u64| {
            call_sites.allow(
                at(number / 10),
                call_site.clone(),
                Level::WARN,
                line(&format!("{number}")),
            )
        };
        let recent = (0..1_000).filter(|number| allows(&mut call_sites, *number)).count();
        assert_eq!(recent, 5);
        assert!(call_sites.allow(at(100), other, Level::INFO, line("another place")));
        let suppressed = call_sites.take_suppressed();
        let expected =
            SuppressedLines { level: Level::WARN, count: 995, last_message: "999".to_owned() };
        assert_eq!(suppressed, [expected]);
        assert_eq!(call_sites.take_suppressed(), [], "the counts are reset");
    }

    #[test]
    fn repeated_line_is_suppressed_for_a_second() {
        let call_site = Identifier(&CALL_SITE);
        let mut call_sites = CallSites::default();
        let mut allows = |millis, message: &str| {
            call_sites.allow(at(millis), call_site.clone(), Level::INFO, line(message))
        };
        assert!(allows(900, "again"));
        assert!(!allows(1_100, "again"));
        assert!(allows(1_100, "something else"));
        assert!(!allows(1_899, "again"));
        assert!(allows(1_900, "again"));
    }

    #[test]
    fn rate_limit_applies_to_output_except_debug_lines() {
        let limit = RateLimitLayer::start().unwrap();
        let log = CapturedLog::capture_with_rate_limit(limit);
        for number in 0..100 {
            tracing::warn!(number, "many");
            tracing::debug!("the same");
        }
        assert_eq!((log.count("many"), log.count("the same")), (5, 100));
    }
}
