//! Output formatting for etcdutl.

use clap::ArgMatches;
use cmdline::fail::{Exit, Failure, Result};
use cmdline::format::Format;
use cmdline::out;
use cmdline::table::{Table, draw};
use offline::{HashKv, Status};
use serde_json::Value;
use syntax::go::size::si;
use tabled::builder::Builder;
use tabled::settings::object::Rows;
use tabled::settings::{Alignment, Modify, Style};

use crate::args::WRITE_OUT;

/// The result of a command.
#[derive(Clone, Debug)]
pub enum Report {
    /// `snapshot status`
    Status(Status),
    /// `snapshot status` of etcdctl 3.5, which counts the pairs of all buckets as keys
    LegacyStatus(Status),
    /// `hashkv`
    HashKv(HashKv),
}

/// A value with its name in each format, as in etcd's etcdutl.
struct Column {
    title: &'static str,
    json: &'static str,
    field: &'static str,
    /// The human-readable form.
    text: String,
    value: Value,
}

/// The format that `--write-out` names.
pub fn format(matches: &ArgMatches) -> Result<Format> {
    Format::parse(&WRITE_OUT.value(matches))
}

/// Prints a result to standard output.
pub fn show(format: Format, found: &Report) -> Result<()> {
    out::line(&text(format, found)?)
}

fn text(format: Format, found: &Report) -> Result<String> {
    let columns = columns(found);
    let texts = columns.iter().map(|column| column.text.clone()).collect::<Vec<_>>();
    Ok(match format {
        Format::Simple => texts.join(", "),
        Format::Table => {
            let titles: Vec<&str> = columns.iter().map(|column| column.title).collect();
            match found {
                Report::LegacyStatus(_) => legacy_table(&titles, &[texts]),
                _ => table(&titles, &[texts]),
            }
        }
        Format::Json => {
            let pairs = columns.iter().map(|column| format!("{:?}:{}", column.json, column.value));
            format!("{{{}}}", pairs.collect::<Vec<_>>().join(","))
        }
        Format::Fields => {
            let plain = |value: &Value| value.as_str().map_or_else(|| value.to_string(), str::to_owned);
            let lines = columns.iter().map(|column| format!("{:?} : {}", column.field, plain(&column.value)));
            lines.collect::<Vec<_>>().join("\n")
        }
        Format::Protobuf => return Err(Failure::new(Exit::BadFeature, "protobuf not supported as output format")),
    })
}

fn columns(found: &Report) -> Vec<Column> {
    let column = |title, json, field, text, value| Column { title, json, field, text, value };
    let number = |title, json, field, number: i64| column(title, json, field, number.to_string(), number.into());
    let status = |status: &Status, keys: u64| {
        let Status { hash, revision, size_bytes, .. } = status;
        vec![
            column("hash", "hash", "Hash", format!("{hash:x}"), (*hash).into()),
            number("revision", "revision", "Revision", *revision),
            column("total keys", "totalKey", "Keys", keys.to_string(), keys.into()),
            column("total size", "totalSize", "Size", si(*size_bytes), (*size_bytes).into()),
        ]
    };
    match found {
        Report::LegacyStatus(found) => status(found, found.pairs),
        Report::Status(found) => {
            let mut columns = status(found, found.keys);
            let version = &found.version;
            columns.push(column("version", "version", "Version", version.clone(), version.as_str().into()));
            columns
        }
        Report::HashKv(HashKv { hash, compact_revision, hash_revision }) => vec![
            number("hash", "hash", "Hash", i64::from(*hash)),
            number("hash revision", "hashRevision", "Hash revision", *hash_revision),
            number("compact revision", "compactRevision", "Compact revision", *compact_revision),
        ],
    }
}

/// Draws a table as etcdctl does, without the last newline.
pub fn table(titles: &[&'static str], rows: &[Vec<String>]) -> String {
    draw(Table { titles: titles.to_vec(), rows: rows.to_vec() }).trim_end().to_owned()
}

/// Draws a table as etcdctl 3.5 does.
fn legacy_table(titles: &[&str], rows: &[Vec<String>]) -> String {
    let mut builder = Builder::default();
    builder.push_record(titles.iter().map(|title| title.to_uppercase()));
    rows.iter().for_each(|row| builder.push_record(row));
    let mut table = builder.build();
    table.with(Style::ascii()).with(Alignment::right()).with(Modify::new(Rows::first()).with(Alignment::center()));
    table.to_string()
}
