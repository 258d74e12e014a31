//! Logging in etcd's format, so that existing tools can parse it.
//!
//! Most code calls `tracing::info!("local-member-id" = %id, "msg")`. The flag parser is pure, so it returns [`Note`]s
//! that are emitted later. Both become a [`Record`], which is formatted as one line and written with one call.
//!
//! A JSON line is `{"level","ts","logger"?,"caller","msg", fields…}`. A console line has the same parts, separated by
//! tabs. Fields named `logger` and `level` set those parts. `tracing` has no levels panic and fatal, so use
//! `error!(level = "fatal", …)`. A `Debug` value that parses as a JSON array is written as one. etcd's sampling (the
//! first 100 equal lines per second) is not implemented.

mod files;
mod journal;
pub mod level;
pub mod outputs;
pub mod recent;
mod rotating;
pub mod rotation;
pub mod throttle;
pub mod timestamp;

use std::fmt::Write as _;
use std::io::Write as _;
use std::sync::OnceLock;
use std::time::SystemTime;

use serde_json::{Value, json};
use tracing::field::{Field, Visit};
use tracing_subscriber::layer::{Context, Layer, SubscriberExt};

pub use level::Level;
use outputs::Outputs;

/// How a record is written.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[allow(missing_docs, reason = "the names are self-explanatory")]
pub enum Format {
    Json,
    Console,
}

/// Logging settings.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Settings {
    /// Records below it are not written, unless that is changed with [`level::set`].
    pub level: Level,
    /// The line format.
    pub format: Format,
    /// The standard streams to write to, in addition to files and the journal.
    pub outputs: Outputs,
}

impl Default for Settings {
    fn default() -> Self {
        Settings { level: Level::Info, format: Format::Json, outputs: Outputs { stderr: true, stdout: false } }
    }
}

/// A deferred log record, for code that must not do I/O.
#[derive(Debug, Clone, PartialEq)]
pub struct Note {
    /// The severity.
    pub level: Level,
    /// The message.
    pub message: String,
    /// The fields, in order.
    pub fields: Vec<(&'static str, Value)>,
    caller: String,
}

impl Note {
    /// A note without fields.
    #[track_caller]
    pub fn new(level: Level, message: &str) -> Note {
        let location = std::panic::Location::caller();
        Note {
            level,
            message: message.to_owned(),
            fields: Vec::new(),
            caller: caller(location.file(), location.line()),
        }
    }

    /// Adds a field.
    pub fn with(mut self, name: &'static str, value: impl Into<Value>) -> Note {
        self.fields.push((name, value.into()));
        self
    }
}

static SETTINGS: OnceLock<Settings> = OnceLock::new();

/// Sets up logging for the process. Only the first call has an effect.
pub fn install(settings: Settings) {
    if SETTINGS.set(settings).is_ok() {
        level::set(settings.level);
        let subscriber = tracing_subscriber::registry().with(Lines { settings });
        // An existing subscriber, such as a test's, is kept.
        let _ = tracing::subscriber::set_global_default(subscriber);
    }
}

/// Writes a note, as JSON on stderr if [`install`] was not called yet.
pub fn emit(note: &Note) {
    let settings = SETTINGS.get().copied().unwrap_or_default();
    if note.level >= level::present() {
        outputs::write(settings.outputs, line_of(note));
    }
}

fn line_of(note: &Note) -> Line {
    let record = Record {
        level: note.level,
        logger: None,
        caller: note.caller.clone(),
        message: note.message.clone(),
        fields: note.fields.iter().map(|(name, value)| ((*name).to_owned(), value.clone())).collect(),
    };
    record.line(SETTINGS.get().copied().unwrap_or_default().format, SystemTime::now())
}

/// Waits briefly until queued lines are written. Call this before the process exits.
pub fn flush() {
    files::flush();
}

/// Writes a plain-text line to stderr. Errors are ignored.
pub fn plain(text: &str) {
    let _ = std::io::stderr().lock().write_all(format!("{text}\n").as_bytes());
}

/// `dir/file.rs:line`, as zap shortens it.
fn caller(file: &str, line: u32) -> String {
    let mut parts = file.rsplit(['/', '\\']);
    let name = parts.next().unwrap_or("unknown");
    match parts.next() {
        Some(folder) => format!("{folder}/{name}:{line}"),
        None => format!("{name}:{line}"),
    }
}

/// A formatted line with its newline, and the metadata that the journal needs.
struct Line {
    level: Level,
    caller: String,
    text: String,
}

/// A log record before formatting.
struct Record {
    level: Level,
    logger: Option<String>,
    caller: String,
    message: String,
    fields: Vec<(String, Value)>,
}

impl Record {
    fn line(self, format: Format, time: SystemTime) -> Line {
        let ts = timestamp::rfc3339(time, 6);
        let text = match format {
            Format::Json => self.json(&ts),
            Format::Console => self.console(&ts),
        };
        Line { level: self.level, caller: self.caller, text }
    }

    fn json(&self, ts: &str) -> String {
        let mut line = format!(r#"{{"level":"{}","ts":"{ts}""#, self.level.name());
        if let Some(logger) = &self.logger {
            let _ = write!(line, r#","logger":{}"#, json!(logger));
        }
        let _ = write!(line, r#","caller":{},"msg":{}"#, json!(self.caller), json!(self.message));
        for (name, value) in &self.fields {
            let _ = write!(line, ",{}:{value}", json!(name));
        }
        line.push_str("}\n");
        line
    }

    fn console(&self, ts: &str) -> String {
        let mut line = format!("{ts}\t{}", self.level.name());
        if let Some(logger) = &self.logger {
            let _ = write!(line, "\t{logger}");
        }
        let _ = write!(line, "\t{}\t{}", self.caller, self.message);
        if !self.fields.is_empty() {
            let pairs: Vec<String> =
                self.fields.iter().map(|(name, value)| format!("{}: {value}", json!(name))).collect();
            let _ = write!(line, "\t{{{}}}", pairs.join(", "));
        }
        line.push('\n');
        line
    }
}

/// A field name in etcd's style: `local-member-id`.
fn name_of(field: &Field) -> String {
    field.name().replace('_', "-")
}

impl Visit for Record {
    fn record_debug(&mut self, field: &Field, value: &dyn std::fmt::Debug) {
        let text = format!("{value:?}");
        match text.starts_with('[').then(|| serde_json::from_str(&text)) {
            Some(Ok(list)) if field.name() != "message" => self.fields.push((name_of(field), list)),
            _ => self.record_str(field, &text),
        }
    }

    fn record_str(&mut self, field: &Field, value: &str) {
        match field.name() {
            "message" => self.message = value.to_owned(),
            "logger" => self.logger = Some(value.to_owned()),
            "level" => self.level = Level::parse(value).unwrap_or(self.level),
            _ => self.fields.push((name_of(field), json!(value))),
        }
    }

    fn record_i64(&mut self, field: &Field, value: i64) {
        self.fields.push((name_of(field), json!(value)));
    }

    fn record_u64(&mut self, field: &Field, value: u64) {
        self.fields.push((name_of(field), json!(value)));
    }

    fn record_bool(&mut self, field: &Field, value: bool) {
        self.fields.push((name_of(field), json!(value)));
    }

    fn record_f64(&mut self, field: &Field, value: f64) {
        self.fields.push((name_of(field), json!(value)));
    }
}

/// Turns tracing's events into lines.
struct Lines {
    settings: Settings,
}

impl<S: tracing::Subscriber> Layer<S> for Lines {
    fn enabled(&self, metadata: &tracing::Metadata<'_>, _: Context<'_, S>) -> bool {
        // An error may turn out to be fatal, which is known only once its fields are read.
        is_ours(metadata.target()) && *metadata.level() <= level::present().to_tracing()
    }

    fn max_level_hint(&self) -> Option<tracing::level_filters::LevelFilter> {
        Some(level::present().to_tracing().into())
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
        if record.level >= level::present() {
            outputs::write(self.settings.outputs, record.line(self.settings.format, SystemTime::now()));
        }
    }
}

/// Filters out library events, which mean nothing to an operator.
fn is_ours(target: &str) -> bool {
    !["h2", "hyper", "hyper_util", "tokio", "mio"]
        .iter()
        .any(|library| target.strip_prefix(library).is_some_and(|rest| rest.is_empty() || rest.starts_with("::")))
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::sync::{Arc, Mutex};

    fn record() -> Record {
        Record {
            level: Level::Warn,
            logger: None,
            caller: caller("crates/etcd/src/flags/mod.rs", 7),
            message: "said \"so\"".to_owned(),
            fields: vec![("urls".to_owned(), json!(["http://a:1"])), ("n".to_owned(), json!(3))],
        }
    }

    #[test]
    fn one_record_in_both_formats() {
        let time = std::time::UNIX_EPOCH;
        assert_eq!(
            record().line(Format::Json, time).text,
            "{\"level\":\"warn\",\"ts\":\"1970-01-01T00:00:00.000000Z\",\"caller\":\"flags/mod.rs:7\",\
             \"msg\":\"said \\\"so\\\"\",\"urls\":[\"http://a:1\"],\"n\":3}\n"
        );
        let named = Record { logger: Some("raft".to_owned()), ..record() };
        assert_eq!(
            named.line(Format::Console, time).text,
            "1970-01-01T00:00:00.000000Z\twarn\traft\tflags/mod.rs:7\tsaid \"so\"\t{\"urls\": [\"http://a:1\"], \"n\": 3}\n"
        );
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
