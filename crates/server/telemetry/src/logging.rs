//! Logging in etcd's format, so that existing tools can parse it.
//!
//! Most code calls `tracing::info!("local-member-id" = %id, "msg")`. The flag parser is pure, so it returns [`Record`]s
//! that are emitted later. A record is formatted as one line and written with one call.
//!
//! A JSON line is `{"level","ts","logger"?,"caller","msg", fields…}`. A console line has the same parts, separated by
//! tabs. Fields named `logger` and `level` set those parts. `tracing` has no levels panic and fatal, so use
//! `error!(level = "fatal", …)`. A `Debug` value that parses as a JSON array is written as one. etcd's sampling (the
//! first 100 equal lines per second) is not implemented.

pub(crate) mod file;
mod journal;
pub mod level;
pub mod outputs;
mod queue;
pub mod recent;
mod record;
pub(crate) mod rotating;
mod rotation;
mod settings;
pub mod throttle;
pub mod timestamp;

use std::sync::LazyLock;
use std::time::SystemTime;

use tracing_subscriber::layer::{Context, Layer, SubscriberExt};

pub use file::ends_mid_line;
pub use level::Level;
pub use record::Record;
use record::{Line, caller, line_of};
pub use rotation::Rotation;
use settings::SETTINGS;
pub use settings::{Format, Outputs, Settings};

/// Sets up logging for the process. Only the first call has an effect.
pub fn install(settings: Settings) {
    if SETTINGS.set(settings).is_ok() {
        level::set(settings.level);
        LazyLock::force(&queue::DROPPED);
        let subscriber = tracing_subscriber::registry().with(Lines { settings });
        // An existing subscriber, such as a test's, is kept.
        let _ = tracing::subscriber::set_global_default(subscriber);
    }
}

/// Writes a record. Without [`install`], it becomes an event for the subscriber of the host program.
pub fn emit(record: &Record) {
    let Some(settings) = SETTINGS.get() else { return forward(record) };
    if record.level >= level::current() {
        outputs::write(settings.outputs, line_of(record));
    }
}

/// The names of an event's fields are static, so the fields of the record become one JSON object.
fn forward(Record { level, message, fields, .. }: &Record) {
    let fields = || fields.iter().cloned().collect::<serde_json::Value>();
    match level {
        Level::Debug => tracing::debug!(fields = %fields(), "{message}"),
        Level::Info => tracing::info!(fields = %fields(), "{message}"),
        Level::Warn => tracing::warn!(fields = %fields(), "{message}"),
        _ => tracing::error!(fields = %fields(), "{message}"),
    }
}

/// Waits briefly until queued lines are written. Call this before the process exits.
pub fn flush() {
    outputs::flush();
}

/// Writes a plain-text line to stderr. It is queued like a record.
pub fn plain(text: &str) {
    outputs::write_stderr(&Line { level: Level::Error, caller: String::new(), text: format!("{text}\n") });
}

/// Turns tracing's events into lines.
struct Lines {
    settings: Settings,
}

impl<S: tracing::Subscriber> Layer<S> for Lines {
    fn enabled(&self, metadata: &tracing::Metadata<'_>, _: Context<'_, S>) -> bool {
        // An error may turn out to be fatal, which is known only once its fields are read.
        is_ours(metadata.target()) && *metadata.level() <= level::current().to_tracing()
    }

    fn max_level_hint(&self) -> Option<tracing::level_filters::LevelFilter> {
        Some(level::current().to_tracing().into())
    }

    fn on_event(&self, event: &tracing::Event<'_>, _: Context<'_, S>) {
        let metadata = event.metadata();
        let mut record = Record {
            level: Level::of(metadata.level()),
            logger: None,
            caller: caller(metadata.file().unwrap_or("unknown"), metadata.line().unwrap_or(0)),
            message: String::new(),
            fields: Vec::new(),
        };
        event.record(&mut record);
        if record.level >= level::current() {
            outputs::write(self.settings.outputs, record.line(self.settings.format, SystemTime::now()));
        }
    }
}

/// Filters out library events, which mean nothing to an operator.
fn is_ours(target: &str) -> bool {
    !["h2", "hyper", "hyper_util", "tokio", "mio", "tonic", "tower"]
        .iter()
        .any(|library| target.strip_prefix(library).is_some_and(|rest| rest.is_empty() || rest.starts_with("::")))
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;
    use std::sync::{Arc, Mutex};

    fn record() -> Record {
        Record {
            level: Level::Warn,
            logger: None,
            caller: caller("crates/server/config/src/flags/file.rs", 7),
            message: "said \"so\"".to_owned(),
            fields: vec![("urls", json!(["http://a:1"])), ("n", json!(3))],
        }
    }

    #[test]
    fn one_record_in_both_formats() {
        let time = std::time::UNIX_EPOCH;
        assert_eq!(
            record().line(Format::Json, time).text,
            "{\"level\":\"warn\",\"ts\":\"1970-01-01T00:00:00.000000Z\",\"caller\":\"flags/file.rs:7\",\
             \"msg\":\"said \\\"so\\\"\",\"urls\":[\"http://a:1\"],\"n\":3}\n"
        );
        let named = Record { logger: Some("raft".to_owned()), ..record() };
        assert_eq!(
            named.line(Format::Console, time).text,
            "1970-01-01T00:00:00.000000Z\twarn\traft\tflags/file.rs:7\tsaid \"so\"\t{\"urls\": [\"http://a:1\"], \"n\": 3}\n"
        );
    }

    #[test]
    fn a_caller_at_the_top_of_a_crate_names_the_crate() {
        assert_eq!(caller("crates/server/peer/src/server.rs", 7), "peer/server.rs:7");
    }

    /// Captures records instead of writing them.
    struct Capture(Arc<Mutex<Vec<String>>>);

    impl<S: tracing::Subscriber> Layer<S> for Capture {
        fn on_event(&self, event: &tracing::Event<'_>, _: Context<'_, S>) {
            let mut record = Record { caller: "c".to_owned(), message: String::new(), fields: Vec::new(), ..record() };
            event.record(&mut record);
            self.0.lock().unwrap().push(record.json("T"));
        }
    }

    #[test]
    fn events_become_records() {
        let lines = Arc::new(Mutex::new(Vec::new()));
        let subscriber = tracing_subscriber::registry().with(Capture(lines.clone()));
        tracing::subscriber::with_default(subscriber, || {
            tracing::warn!(logger = "raft", local_member_id = %"8e9e", urls = ?["a", "b"], n = 3u64, "became leader");
            tracing::error!(level = "fatal", ok = true, text = ?"[no list", "gave up");
        });
        let lines = lines.lock().unwrap();
        assert_eq!(
            lines[0],
            "{\"level\":\"warn\",\"ts\":\"T\",\"logger\":\"raft\",\"caller\":\"c\",\"msg\":\"became leader\",\
             \"local-member-id\":\"8e9e\",\"urls\":[\"a\",\"b\"],\"n\":3}\n"
        );
        assert!(lines[1].starts_with("{\"level\":\"fatal\","), "{}", lines[1]);
        assert!(lines[1].contains("\"ok\":true"), "{}", lines[1]);
    }

    #[test]
    fn library_events_are_filtered_out() {
        assert!(!is_ours("hyper::proto::h1"));
        assert!(!is_ours("h2"));
        assert!(is_ours("etcd::peer"));
        assert!(is_ours("hyperbole"));
    }
}
