//! Reads and writes the files of `etcdctl dump` and `load` for the console, which has no parser or writer of its own.
//!
//! Both calls are a POST with a `key` that the caller may read ([`super::conversion`]). All keys, values, prefixes and
//! the uploaded `file` are in base64. A request may be four times as long as `--max-request-bytes`, and a file
//! may have 100,000 keys.
//!
//! `/console/api/read-file` takes `{"key": …, "file": …}`. The file is sent as bytes, to find a wrong encoding.
//!
//! ```json
//! {
//!   "prefix": "L2Ev",
//!   "covered_prefix": "L2Ev",
//!   "incomplete": null,
//!   "entries": [{"key": "L2EvYg==", "value": "MQ==", "leased": false, "line": 3}]
//! }
//! ```
//!
//! - `prefix` is the one that the file states, or null.
//! - `incomplete` is the reason why the file must not be used for pruning, or null. In the latter case, keys may be
//!   pruned below a prefix that begins with `covered_prefix`.
//! - `entries` are sorted by key. One that is `leased` had a lease, and must not be created without one unasked.
//!
//! A file that cannot be loaded gives status 200 and `{"error": {"line": 3, "message": "…"}}`.
//!
//! `/console/api/write-file` takes the following, and answers `{"text": "…"}`. The entries must be all keys with the
//! prefix at one revision, in any order, because the file says that it is complete. Those with a lease may be left out.
//!
//! ```json
//! {
//!   "key": "L2Ev",
//!   "prefix": "L2Ev",
//!   "format": "yaml",
//!   "entries": [{"key": "L2EvYg==", "value": "MQ==", "leased": false}]
//! }
//! ```
//!
//! `format` is `yaml` or `json`. A missing `prefix` or `value` is empty, and a missing `leased` is false.

use super::conversion::{Base64, Result};
use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use keyfile::{File, Format, Writer};
use serde::Deserialize;
use serde_json::json;

/// The paths below that of the console's API.
pub(super) const READ: &str = "/read-file";
pub(super) const WRITE: &str = "/write-file";

/// The response for a file of tiny entries is many times as long as the file.
const ENTRIES_MAX: usize = 100_000;

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Upload {
    #[serde(rename = "key")]
    _key: String,
    file: Base64,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Download {
    #[serde(rename = "key")]
    _key: String,
    #[serde(default)]
    prefix: Base64,
    format: String,
    entries: Vec<Entry>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Entry {
    key: Base64,
    #[serde(default)]
    value: Base64,
    #[serde(default)]
    leased: bool,
}

pub(super) fn read(body: &[u8]) -> Result<String> {
    let upload: Upload = serde_json::from_slice(body)?;
    let refusal = |line: usize, message: &str| json!({ "error": { "line": line, "message": message } }).to_string();
    let file = match File::read(&mut &upload.file.0[..]) {
        Ok(file) => file,
        Err(error) => return Ok(refusal(error.line, &error.message)),
    };
    if file.entries.len() > ENTRIES_MAX {
        return Ok(refusal(1, &format!("the file has more than {ENTRIES_MAX} keys; use `etcdctl load`")));
    }

    let base64 = |bytes: &[u8]| BASE64_STANDARD.encode(bytes);
    // A tree of all entries would take several times the memory of their text.
    let entries = file.entries.iter().map(|entry| {
        json!({ "key": base64(entry.key), "value": base64(entry.value), "leased": entry.is_leased, "line": entry.line })
            .to_string()
    });
    Ok(format!(
        r#"{{"prefix":{},"covered_prefix":{},"incomplete":{},"entries":[{}]}}"#,
        json!(file.prefix.as_deref().map(base64)),
        json!(base64(file.covered_prefix())),
        json!(file.incomplete.map(|reason| reason.to_string())),
        entries.collect::<Vec<_>>().join(","),
    ))
}

pub(super) fn write(body: &[u8]) -> Result<String> {
    let Download { prefix, format, mut entries, .. } = serde_json::from_slice(body)?;
    let format = match format.as_str() {
        "yaml" => Format::Yaml,
        "json" => Format::Json,
        _ => return Err("the format must be yaml or json".into()),
    };
    entries.sort_by(|a, b| a.key.0.cmp(&b.key.0));
    if entries.windows(2).any(|pair| pair[0].key.0 == pair[1].key.0) {
        return Err("a key occurs twice".into());
    }
    if entries.iter().any(|entry| entry.key.0.is_empty() || !entry.key.0.starts_with(&prefix.0)) {
        return Err("a key is empty or does not begin with the prefix".into());
    }

    let mut writer = Writer::new(format, &prefix.0);
    entries.iter().for_each(|entry| writer.add(&entry.key.0, &entry.value.0, entry.leased));
    Ok(json!({ "text": writer.finish() }).to_string())
}
