//! Log lines on stderr, one JSON object per line, as etcd's tools write them. A terminal gets sentences.
//!
//! Scripts search for the messages, so both forms contain them verbatim.

use std::time::{SystemTime, UNIX_EPOCH};

use quorate_client::Trouble;
use serde_json::Value;

use crate::out;

/// Logs each failed endpoint with its reason.
pub fn troubles(all: &[Trouble]) {
    for Trouble { endpoint, answered, reason, .. } in all {
        let message = if *answered { "an endpoint returned an error" } else { "an endpoint did not answer" };
        match (out::is_decorated(), answered) {
            (false, _) => line("warn", message, &[("target", endpoint), ("error", reason)]),
            (true, true) => out::warning(&format!("{endpoint} returned an error: {reason}")),
            (true, false) => out::warning(&format!("{endpoint} did not answer: {reason}")),
        }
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
    if out::is_decorated() {
        return out::error_line(format_args!("{}", sentence(level, message, fields)));
    }
    let since = SystemTime::now().duration_since(UNIX_EPOCH);
    let seconds = since.map_or(0.0, |since| since.as_secs_f64());
    let fields: String = fields.map(|(name, value)| format!(",{}:{value}", string(name))).collect();
    out::error_line(format_args!(
        "{{\"level\":{},\"ts\":{seconds},\"msg\":{}{fields}}}",
        string(level),
        string(message),
    ));
}

fn sentence<'a>(level: &str, message: &str, fields: impl Iterator<Item = (&'a str, Value)>) -> String {
    let plain = |(name, value): (&str, Value)| match value {
        Value::String(text) => format!("{name} {text}"),
        other => format!("{name} {other}"),
    };
    let details = fields.map(plain).collect::<Vec<_>>().join(", ");
    let text = if details.is_empty() { message.to_owned() } else { format!("{message}: {details}.") };
    match level {
        "info" => text,
        "warn" => format!("Warning: {text}"),
        _ => format!("Error: {text}"),
    }
}

fn string(text: &str) -> String {
    Value::from(text).to_string()
}
