//! Log records and their formatting as lines. Does no I/O.

use super::level::Level;
use super::settings::{Format, SETTINGS};
use super::timestamp;
use serde_json::{Value, json};
use std::fmt::Write as _;
use std::time::SystemTime;
use tracing::field::{Field, Visit};

/// A log record before formatting. Code that must not do I/O returns these.
#[derive(Debug, Clone, PartialEq)]
pub struct Record {
    /// The severity.
    pub level: Level,
    /// The message.
    pub message: String,
    /// The fields, in order. `_` in a name is written as `-`.
    pub fields: Vec<(&'static str, Value)>,
    pub(super) logger: Option<String>,
    pub(super) caller: String,
}

impl Record {
    /// A record without fields.
    #[track_caller]
    pub fn new(level: Level, message: &str) -> Record {
        let location = std::panic::Location::caller();
        let caller = caller(location.file(), location.line());
        Record { level, message: message.to_owned(), fields: Vec::new(), logger: None, caller }
    }

    /// Adds a field.
    pub fn with(mut self, name: &'static str, value: impl Into<Value>) -> Record {
        self.fields.push((name, value.into()));
        self
    }
}

/// Formats a record with the current time, in the format of this process.
pub(super) fn line_of(record: &Record) -> Line {
    record.line(SETTINGS.get().copied().unwrap_or_default().format, SystemTime::now())
}

/// `dir/file.rs:line`, as zap shortens it. The folder `src` is skipped, so that the crate is named.
pub(super) fn caller(file: &str, line: u32) -> String {
    let mut parts = file.rsplit(['/', '\\']);
    let name = parts.next().unwrap_or("unknown");
    match parts.find(|folder| *folder != "src") {
        Some(folder) => format!("{folder}/{name}:{line}"),
        None => format!("{name}:{line}"),
    }
}

/// A formatted line with its newline, and the metadata that the journal needs.
#[derive(Clone)]
pub(super) struct Line {
    pub level: Level,
    pub caller: String,
    pub text: String,
}

impl Record {
    pub(super) fn line(&self, format: Format, time: SystemTime) -> Line {
        let ts = timestamp::rfc3339(time, 6);
        let text = match format {
            Format::Json => self.json(&ts),
            Format::Console => self.console(&ts),
        };
        Line { level: self.level, caller: self.caller.clone(), text }
    }

    pub(super) fn json(&self, ts: &str) -> String {
        let mut line = format!(r#"{{"level":"{}","ts":"{ts}""#, self.level.name());
        if let Some(logger) = &self.logger {
            let _ = write!(line, r#","logger":{}"#, json!(logger));
        }
        let _ = write!(line, r#","caller":{},"msg":{}"#, json!(self.caller), json!(self.message));
        for (name, value) in &self.fields {
            let _ = write!(line, ",{}:{value}", name_of(name));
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
                self.fields.iter().map(|(name, value)| format!("{}: {value}", name_of(name))).collect();
            let _ = write!(line, "\t{{{}}}", pairs.join(", "));
        }
        line.push('\n');
        line
    }
}

/// A field name in etcd's style: `local-member-id`.
fn name_of(field: &str) -> Value {
    field.replace('_', "-").into()
}

impl Visit for Record {
    fn record_debug(&mut self, field: &Field, value: &dyn std::fmt::Debug) {
        let text = format!("{value:?}");
        match text.starts_with('[').then(|| serde_json::from_str(&text)) {
            Some(Ok(list)) if field.name() != "message" => self.fields.push((field.name(), list)),
            _ => self.record_str(field, &text),
        }
    }

    fn record_str(&mut self, field: &Field, value: &str) {
        match field.name() {
            "message" => self.message = value.to_owned(),
            "logger" => self.logger = Some(value.to_owned()),
            "level" => self.level = Level::parse(value).unwrap_or(self.level),
            _ => self.fields.push((field.name(), json!(value))),
        }
    }

    fn record_i64(&mut self, field: &Field, value: i64) {
        self.fields.push((field.name(), json!(value)));
    }

    fn record_u64(&mut self, field: &Field, value: u64) {
        self.fields.push((field.name(), json!(value)));
    }

    fn record_bool(&mut self, field: &Field, value: bool) {
        self.fields.push((field.name(), json!(value)));
    }

    fn record_f64(&mut self, field: &Field, value: f64) {
        self.fields.push((field.name(), json!(value)));
    }
}
