//! Writes a file. The text depends only on the prefix and the entries, and has no characters that control a terminal.

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use k8s::yaml::{KEY_BYTES_MAX, is_block, quoted, scalar};

use crate::token::BINARY;
use crate::yaml::has_invisible_edge;

/// The syntax of a file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Format {
    /// YAML 1.1 and 1.2 read the same strings from it.
    Yaml,
    /// One entry in each line.
    Json,
}

/// Produces the text of a file in pieces. Without the last piece, [`crate::File::read`] refuses it.
pub struct Writer {
    format: Format,
    /// The text that has not been taken.
    keys: Section,
    /// These entries follow all others, so their text is kept until the end.
    leased: Section,
    /// Some tools drop the tags of YAML. A field then shows that they are missing.
    has_binary: bool,
}

struct Section {
    text: String,
    is_empty: bool,
}

impl Writer {
    /// Begins the file of all keys with this prefix.
    pub fn new(format: Format, prefix: &[u8]) -> Writer {
        let (keys, leased) = match format {
            Format::Yaml => (format!("prefix: {}\nkeys:", yaml_scalar(prefix)), "leased:"),
            Format::Json => {
                (format!("{{\n  \"prefix\": {},\n  \"keys\": {{", json_string(prefix)), ",\n  \"leased\": {")
            }
        };
        let section = |text| Section { text, is_empty: true };
        Writer { format, keys: section(keys), leased: section(leased.to_owned()), has_binary: text(prefix).is_none() }
    }

    /// Adds an entry. The caller adds keys in order, and only those with the prefix.
    pub fn add(&mut self, key: &[u8], value: &[u8], is_leased: bool) {
        let section = if is_leased { &mut self.leased } else { &mut self.keys };
        match self.format {
            Format::Yaml => yaml_entry(&mut section.text, key, value),
            Format::Json => {
                let separator = if section.is_empty { "" } else { "," };
                section.text.extend([separator, "\n    ", &json_string(key), ": ", &json_string(value)]);
            }
        }
        section.is_empty = false;
        self.has_binary |= text(key).is_none() || text(value).is_none();
    }

    /// Takes the next piece, if it has at least this length.
    pub fn take(&mut self, bytes_min: usize) -> Option<String> {
        (self.keys.text.len() >= bytes_min).then(|| std::mem::take(&mut self.keys.text))
    }

    /// The last piece.
    pub fn finish(self) -> String {
        let (empty_end, section_end, file_end) = match self.format {
            Format::Yaml if self.has_binary => (" {}\n", "\n", "binary: true\ncomplete: true\n"),
            Format::Yaml => (" {}\n", "\n", "complete: true\n"),
            Format::Json => ("}", "\n  }", "\n}\n"),
        };
        let keys = self.keys.text + if self.keys.is_empty { empty_end } else { section_end };
        if self.leased.is_empty {
            return keys + file_end;
        }

        let mut text = self.leased.text;
        text.insert_str(0, &keys);
        text + section_end + file_end
    }
}

/// The entry begins with a line break, and ends without one.
fn yaml_entry(out: &mut String, key: &[u8], value: &[u8]) {
    let key = yaml_scalar(key);
    if key.len() > KEY_BYTES_MAX {
        out.extend(["\n  ? ", &key, "\n  : "]);
    } else {
        out.extend(["\n  ", &key, ": "]);
    }

    // Editors remove blanks at the ends of lines, so these stay within quotes.
    let block = text(value).filter(|text| is_block(text) && !text.lines().any(|line| line.ends_with([' ', '\t'])));
    let Some(block) = block else { return out.push_str(&yaml_scalar(value)) };
    out.push_str(if block.ends_with('\n') { "|" } else { "|-" });
    for line in block.lines() {
        out.extend([if line.is_empty() { "\n" } else { "\n    " }, line]);
    }
}

fn yaml_scalar(bytes: &[u8]) -> String {
    match text(bytes) {
        Some(text) if has_invisible_edge(text) => quoted(text),
        Some(text) if is_clearer_in_single_quotes(text) => format!("'{text}'"),
        Some(text) => scalar(text),
        None => binary(bytes),
    }
}

/// Whether the text needs quotes, and has escapes only for double quotes and backslashes, as JSON does.
fn is_clearer_in_single_quotes(text: &str) -> bool {
    const ESCAPED: [char; 2] = ['"', '\\'];
    if !text.contains(ESCAPED) || text.contains('\'') || scalar(text) == text {
        return false;
    }
    let rest = text.replace(ESCAPED, "");
    quoted(&rest) == format!("\"{rest}\"")
}

fn json_string(bytes: &[u8]) -> String {
    text(bytes).map_or_else(|| format!("\"{}\"", binary(bytes)), quoted)
}

fn binary(bytes: &[u8]) -> String {
    format!("{BINARY}{}", BASE64_STANDARD.encode(bytes))
}

/// `None` for bytes that are written in base64. That includes text which looks like the base64 form.
fn text(bytes: &[u8]) -> Option<&str> {
    let is_binary = |byte: &u8| byte.is_ascii_control() && !b"\t\n\r\x1b".contains(byte);
    str::from_utf8(bytes).ok().filter(|text| !bytes.iter().any(is_binary) && !text.starts_with(BINARY))
}
