//! The flags and the output of `du`, in etcdctl and in etcdutl.

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use clap::ArgMatches;
use inspect::words::{count, grouped};
use proto::quoratepb::{UsageRequest, UsageResponse, UsageRow};
use serde_json::{Value, json};
use syntax::go::quote::escape_controls;
use syntax::go::size::si;

use crate::fail::{Failure, Result};
use crate::flag::{Flag, Kind};
use crate::format::Format;
use crate::table::{Names, Table, listing};

/// The number of levels.
pub const DEPTH: Flag =
    Flag::new("depth", Kind::Int, "1", "Number of levels below the prefix to list; 0 lists single keys");
/// The number of rows.
pub const LIMIT: Flag = Flag::new("limit", Kind::Int, "20", "Maximum number of rows; 0 means 10,000, the most");

/// The description of both commands.
pub const LONG: &str = "\
Lists the prefixes and keys below a prefix, largest first. Each / ends a level. The size is that of the current keys and
values, with about 15 bytes of metadata each. The versions count the puts since each key was created.

A second table has the history: the overwritten and deleted versions, which take space until a compaction. etcd does
not report it; `etcdutl du` shows it from its backups.
";

/// The request for a prefix, with the flags.
pub fn request(matches: &ArgMatches, prefix: Option<&Vec<u8>>) -> Result<UsageRequest> {
    let number = |flag: &Flag| match flag.number(matches) {
        ..0 => Err(Failure::arguments(format!("--{} must not be negative", flag.name))),
        number => Ok(u32::try_from(number).unwrap_or(u32::MAX)),
    };
    let prefix = prefix.cloned().unwrap_or_default().into();
    Ok(UsageRequest {
        prefix,
        depth: number(&DEPTH)?,
        limit: number(&LIMIT)?,
        largest_first: true,
        ..Default::default()
    })
}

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
            "name": escape_controls(key, &[]), "key": BASE64_STANDARD.encode(key), "is_prefix": is_prefix,
            "keys": keys, "bytes": bytes, "versions": versions,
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
    let mut rows: Vec<Vec<String>> =
        response.rows.iter().map(|row| cells(row, escape_controls(&row.name, &[]))).collect();
    rows.push(cells(&total, "(total)".to_owned()));
    let mut text =
        listing(format, Table { titles: vec![title, "keys", "versions", "prefix or key"], rows }, Names::Last);
    if response.omitted > 0 {
        text += &format!("Not shown: {}. --limit sets the number of rows.\n", count(response.omitted, "smaller row"));
    }
    text
}
