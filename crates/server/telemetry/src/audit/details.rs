//! The fields that describe a request, as JSON. No content can end a string or a line, or control a terminal.

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use std::fmt::Write;

/// Longer keys and texts are cut.
const TEXT_BYTES_MAX: usize = 4 << 10;
/// Before its caller is admitted, a request lists no more keys after this many or this size. Anyone can send one.
const FIRST_KEYS_MAX: usize = 16;
const FIRST_KEYS_BYTES_MAX: usize = 4 << 10;

/// What a request names.
#[derive(Debug, Default)]
pub struct Details {
    /// Members of an object, each after a comma.
    fields: String,
    /// Elements of an array.
    keys: String,
    listed: usize,
    omitted: usize,
    is_unlimited: bool,
}

/// The place of an operation in a txn.
#[derive(Clone, Copy, Debug)]
pub struct Branch {
    /// Whether it is in the success branch of the outermost txn.
    pub is_success: bool,
    /// Whether it also depends on the comparisons of an inner txn.
    pub is_nested: bool,
}

impl Details {
    /// Adds a key, or a range if `range_end` is not empty.
    pub fn key(&mut self, operation: &'static str, key: &[u8], range_end: &[u8], branch: Option<Branch>) {
        if !self.is_unlimited && (self.listed >= FIRST_KEYS_MAX || self.keys.len() >= FIRST_KEYS_BYTES_MAX) {
            return self.omit_keys(1);
        }
        let out = &mut self.keys;
        out.reserve(key.len().min(TEXT_BYTES_MAX) + 32);
        out.extend([if self.listed == 0 { "" } else { "," }, r#"{"op":""#, operation, "\""]);
        bytes(out, "key", key);
        if !range_end.is_empty() {
            bytes(out, "range_end", range_end);
        }
        if let Some(Branch { is_success, is_nested }) = branch {
            out.push_str(if is_success { r#","branch":"success""# } else { r#","branch":"failure""# });
            out.push_str(if is_nested { r#","nested":true"# } else { "" });
        }
        out.push('}');
        self.listed += 1;
    }

    /// Empties the details, to describe an admitted request again with all its keys.
    pub fn restart(&mut self) -> &mut Details {
        *self = Details { is_unlimited: true, ..Details::default() };
        self
    }

    /// Whether keys are missing.
    pub fn is_partial(&self) -> bool {
        self.omitted > 0
    }

    /// Counts keys that are not listed.
    pub fn omit_keys(&mut self, count: usize) {
        self.omitted += count;
    }

    /// Adds a string.
    pub fn text(&mut self, name: &'static str, text: &str) {
        bytes(&mut self.fields, name, text.as_bytes());
    }

    /// Adds `true` if it is set.
    pub fn flag(&mut self, name: &'static str, is_set: bool) {
        if is_set {
            number(&mut self.fields, name, true);
        }
    }

    /// Adds a number.
    pub fn number(&mut self, name: &'static str, value: i64) {
        number(&mut self.fields, name, value);
    }

    pub(super) fn write(&self, out: &mut String) {
        out.extend([r#","keys":["#, &self.keys, "]"]);
        if self.is_partial() {
            number(out, "omitted_keys", self.omitted);
        }
        out.push_str(&self.fields);
    }
}

pub(super) fn number(out: &mut String, name: &str, value: impl std::fmt::Display) {
    out.extend([",\"", name, "\":"]);
    write!(out, "{value}").expect("a string accepts any text");
}

/// Appends `name` for UTF-8, and `name_base64` for other bytes. A cut value is followed by `name_bytes`.
pub(super) fn bytes(out: &mut String, name: &str, value: &[u8]) {
    out.extend([",\"", name]);
    match str::from_utf8(value) {
        Ok(text) => {
            out.push_str("\":\"");
            escape(out, &text[..text.floor_char_boundary(TEXT_BYTES_MAX)]);
        }
        Err(_) => {
            out.push_str("_base64\":\"");
            BASE64_STANDARD.encode_string(&value[..value.len().min(TEXT_BYTES_MAX)], out);
        }
    }
    out.push('"');
    if value.len() > TEXT_BYTES_MAX {
        number(out, &format!("{name}_bytes"), value.len());
    }
}

/// Beyond what JSON requires, this escapes all control characters, line separators and changes of direction.
fn escape(out: &mut String, text: &str) {
    if text.bytes().all(|byte| matches!(byte, b' '..=b'~') && byte != b'"' && byte != b'\\') {
        return out.push_str(text);
    }
    for letter in text.chars() {
        match letter {
            '"' | '\\' => out.extend(['\\', letter]),
            '\0'..' ' | '\u{7f}'..='\u{9f}' | '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}' => {
                write!(out, "\\u{:04x}", u32::from(letter)).expect("a string accepts any text");
            }
            _ => out.push(letter),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::{Value, json};

    fn written(details: &Details) -> Value {
        let mut out = String::new();
        details.write(&mut out);
        assert!(!out.contains(|letter: char| letter.is_control() || letter == '\u{2028}'), "{out}");
        serde_json::from_str(&format!("{{{}}}", &out[1..])).unwrap()
    }

    #[test]
    fn any_bytes_stay_data() {
        let (mut details, text) = (Details::default(), "a\"}\n\\\u{1b}[2J\u{85}\u{2028}é😀");
        details.key("delete", text.as_bytes(), b"\xff\0", None);
        details.key("put", format!("a{}", "é".repeat(TEXT_BYTES_MAX)).as_bytes(), b"", None);
        let cut = format!("a{}", "é".repeat(TEXT_BYTES_MAX / 2 - 1));
        let keys = json!([
            {"op": "delete", "key": text, "range_end_base64": "/wA="},
            {"op": "put", "key": cut, "key_bytes": 2 * TEXT_BYTES_MAX + 1},
        ]);
        assert_eq!(written(&details), json!({ "keys": keys }));
    }

    #[test]
    fn a_request_lists_few_keys_until_it_is_admitted() {
        let counts = |details: &mut Details, key: &[u8]| {
            (0..20).for_each(|_| details.key("put", key, b"", None));
            let line = written(details);
            (line["keys"].as_array().unwrap().len(), line["omitted_keys"].as_u64())
        };
        assert_eq!(counts(&mut Details::default(), b"k"), (FIRST_KEYS_MAX, Some(4)));
        let mut details = Details::default();
        assert_eq!(counts(&mut details, &[1; TEXT_BYTES_MAX]), (1, Some(19)));
        assert_eq!(counts(details.restart(), &[1; TEXT_BYTES_MAX]), (20, None));
    }
}
