//! The output of `du`.

use inspect::words::{count, grouped};
use proto::quoratepb::{UsageResponse, UsageRow};
use serde_json::{Value, json};

use super::keys::{base64, listing, name};
use super::rows::Table;
use super::style::Format;
use crate::go::size::si;

/// The current keys, followed by the history if it is known and not empty.
pub fn text(current: &UsageResponse, history: Option<&UsageResponse>, format: Format) -> String {
    if format == Format::Json {
        let mut all = json(current);
        all["history"] = history.map(json).into();
        return format!("{all}\n");
    }
    let mut text = table(current, "size", format);
    if let Some(history) = history.filter(|history| !history.rows.is_empty()) {
        text += "\nOverwritten and deleted versions take this space until a compaction:\n";
        text += &table(history, "history", format);
        if history.is_partial {
            text += "These are lower bounds, because the history has too many versions. Give a longer prefix.\n";
        }
    }
    text
}

fn json(response: &UsageResponse) -> Value {
    let row = |UsageRow { name: key, is_prefix, keys, bytes, versions }: &UsageRow| {
        json!({
            "name": name(key), "key": base64(key), "is_prefix": is_prefix, "keys": keys, "bytes": bytes,
            "versions": versions,
        })
    };
    let rows: Vec<_> = response.rows.iter().map(row).collect();
    json!({
        "revision": response.header.unwrap_or_default().revision, "total": response.total.as_ref().map(row),
        "rows": rows, "omitted": response.omitted, "is_partial": response.is_partial,
    })
}

/// The rows, followed by the total. `title` is that of the sizes.
fn table(response: &UsageResponse, title: &'static str, format: Format) -> String {
    let total = response.total.clone().unwrap_or_default();
    let cells = |row: &UsageRow, name| vec![si(row.bytes), grouped(row.keys), grouped(row.versions), name];
    let mut rows: Vec<Vec<String>> = response.rows.iter().map(|row| cells(row, name(&row.name))).collect();
    rows.push(cells(&total, "(total)".to_owned()));
    let mut text = listing(format, Table { titles: vec![title, "keys", "versions", "prefix or key"], rows }, false);
    if response.omitted > 0 {
        text += &format!("Not shown: {}. --limit sets the number of rows.\n", count(response.omitted, "smaller row"));
    }
    text
}
