//! Writes the file of `etcdctl dump` for the console, which has no writer of its own.
//!
//! `/console/api/write-file` is a POST with a `key` that the caller may read ([`super::conversion`]). All keys, values
//! and prefixes are in base64. It takes the following, and answers `{"text": "…"}`. The entries must be all keys with the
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
use super::plans::FILE_BYTES_MAX;
use keyfile::{Format, Writer};
use serde::Deserialize;
use serde_json::json;

/// The path below that of the console's API.
pub(super) const WRITE: &str = "/write-file";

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
    let text = writer.finish();
    if text.len() > FILE_BYTES_MAX {
        return Err("the console could not upload a file of this size. Use etcdctl dump".into());
    }
    Ok(json!({ "text": text }).to_string())
}
