//! The output of `du`.

use inspect::words::{count, grouped};
use proto::quoratepb::{UsageResponse, UsageRow};
use serde_json::json;

use super::keys::{base64, listing, name};
use super::rows::Table;
use super::style::Format;
use crate::go::size::si;

/// The rows, followed by the total.
pub fn text(response: &UsageResponse, format: Format) -> String {
    let total = response.total.clone().unwrap_or_default();
    if format == Format::Json {
        let row = |UsageRow { name: key, is_prefix, keys, bytes, versions }: &UsageRow| {
            json!({
                "name": name(key), "key": base64(key), "is_prefix": is_prefix, "keys": keys, "bytes": bytes,
                "versions": versions,
            })
        };
        let rows: Vec<_> = response.rows.iter().map(row).collect();
        let revision = response.header.unwrap_or_default().revision;
        return format!(
            "{}\n",
            json!({ "revision": revision, "total": row(&total), "rows": rows, "omitted": response.omitted })
        );
    }
    let cells = |row: &UsageRow, name| vec![si(row.bytes), grouped(row.keys), grouped(row.versions), name];
    let mut rows: Vec<Vec<String>> = response.rows.iter().map(|row| cells(row, name(&row.name))).collect();
    rows.push(cells(&total, "(total)".to_owned()));
    let mut text = listing(format, Table { titles: vec!["size", "keys", "versions", "prefix or key"], rows }, false);
    if response.omitted > 0 {
        text += &format!("Not shown: {}. --limit sets the number of rows.\n", count(response.omitted, "smaller row"));
    }
    text
}
