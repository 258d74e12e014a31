//! Log lines on stderr, one JSON object per line, as etcd's tools write them.

use std::time::{SystemTime, UNIX_EPOCH};

use client::Trouble;
use serde_json::Value;

use crate::out;

/// Logs each failed endpoint with its reason.
pub fn troubles(all: &[Trouble]) {
    for Trouble { endpoint, answered, reason } in all {
        let message = if *answered { "an endpoint returned an error" } else { "an endpoint did not answer" };
        line("warn", message, &[("target", endpoint), ("error", reason)]);
    }
}

/// Writes one line with the level, the time in seconds, the message and any additional fields.
pub fn line(level: &str, message: &str, fields: &[(&str, &str)]) {
    write(level, message, fields.iter().map(|(name, text)| (*name, Value::from(*text))));
}

/// Writes a line at the level `info`, with fields of any JSON type.
pub fn info<'a>(message: &str, fields: impl IntoIterator<Item = (&'a str, Value)>) {
    write("info", message, fields.into_iter());
}

fn write<'a>(level: &str, message: &str, fields: impl Iterator<Item = (&'a str, Value)>) {
    let since = SystemTime::now().duration_since(UNIX_EPOCH);
    let seconds = since.map_or(0.0, |since| since.as_secs_f64());
    let fields: String = fields.map(|(name, value)| format!(",{}:{value}", string(name))).collect();
    out::error_line(format_args!(
        "{{\"level\":{},\"ts\":{seconds},\"msg\":{}{fields}}}",
        string(level),
        string(message),
    ));
}

fn string(text: &str) -> String {
    Value::from(text).to_string()
}
