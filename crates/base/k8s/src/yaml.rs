//! JSON as YAML in kubectl's layout, without folded lines. YAML 1.1 and 1.2 read the same values from it.

use serde_json::Value;

/// A longer key needs the explicit form `? KEY`.
pub const KEY_BYTES_MAX: usize = 1000;
/// Deeper text is quoted on one line, so that indentation cannot multiply its size.
const BLOCK_INDENT_MAX: usize = 40;
/// Indentation can make a document hundreds of times as long as its object. A longer one is written without it.
const INDENTED_BYTES_MAX: usize = 4 << 20;
/// Words that YAML 1.1 does not read as strings.
const RESERVED: [&str; 12] = ["y", "n", "yes", "no", "on", "off", "true", "false", "null", "~", "<<", "="];

/// A document that ends with a newline.
pub fn document(value: &Value) -> String {
    let mut out = String::new();
    node(&mut out, value, 0);
    // JSON is YAML too, and has the characters that need an escape only in strings.
    if out.len() > INDENTED_BYTES_MAX { escape(&value.to_string()) + "\n" } else { out }
}

/// Writes whole lines. The first one continues the current line, and the others begin at `indent`.
fn node(out: &mut String, value: &Value, indent: usize) {
    match value {
        Value::Object(entries) if !entries.is_empty() => {
            for (at, (key, value)) in entries.iter().enumerate() {
                pad(out, if at == 0 { 0 } else { indent });
                entry(out, key, value, indent);
            }
        }
        Value::Array(items) if !items.is_empty() => {
            for (at, item) in items.iter().enumerate() {
                pad(out, if at == 0 { 0 } else { indent });
                *out += "- ";
                node(out, item, indent + 2);
            }
        }
        Value::String(text) if indent <= BLOCK_INDENT_MAX && is_block(text) => {
            *out += if text.ends_with('\n') { "|\n" } else { "|-\n" };
            for line in text.lines() {
                pad(out, if line.is_empty() { 0 } else { indent });
                out.extend([line, "\n"]);
            }
        }
        Value::String(text) => out.extend([&scalar(text), "\n"]),
        other => out.extend([&other.to_string(), "\n"]),
    }
}

fn entry(out: &mut String, key: &str, value: &Value, indent: usize) {
    let key = scalar(key);
    if key.len() > KEY_BYTES_MAX {
        out.extend(["? ", &key, "\n"]);
        pad(out, indent);
        *out += ": ";
        return node(out, value, indent + 2);
    }
    let below = match value {
        Value::Object(entries) if !entries.is_empty() => Some(indent + 2),
        Value::Array(items) if !items.is_empty() => Some(indent),
        _ => None,
    };
    out.extend([key.as_str(), if below.is_some() { ":\n" } else { ": " }]);
    pad(out, below.unwrap_or(0));
    node(out, value, below.unwrap_or(indent + 2));
}

fn pad(out: &mut String, spaces: usize) {
    if out.len() <= INDENTED_BYTES_MAX {
        out.extend(std::iter::repeat_n(' ', spaces));
    }
}

/// A string on one line, in quotes if it needs them.
pub fn scalar(text: &str) -> String {
    if is_plain(text) { text.to_owned() } else { quoted(text) }
}

/// A string in double quotes, which is also JSON.
pub fn quoted(text: &str) -> String {
    format!("\"{}\"", escape(&text.replace('\\', "\\\\").replace('"', "\\\"")))
}

/// Replaces the characters that control a terminal, break a line or reorder text by YAML's escapes.
pub fn escape(text: &str) -> String {
    let mut escaped = String::new();
    for character in text.chars() {
        match character {
            '\n' => escaped += "\\n",
            '\r' => escaped += "\\r",
            '\t' => escaped += "\\t",
            _ if needs_escape(character) => escaped += &format!("\\u{:04x}", u32::from(character)),
            _ => escaped.push(character),
        }
    }
    escaped
}

fn needs_escape(character: char) -> bool {
    character.is_control()
        || matches!(character, '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}' | '\u{feff}' | '\u{fffe}' | '\u{ffff}')
}

/// Whether a literal block without further indicators holds this text.
pub fn is_block(text: &str) -> bool {
    let body = text.strip_suffix('\n').unwrap_or(text);
    text.contains('\n')
        && !body.is_empty()
        && body.trim() == body
        && !text.contains(|character| needs_escape(character) && !matches!(character, '\n' | '\t'))
}

fn is_plain(text: &str) -> bool {
    let starts_well = match text.as_bytes() {
        [] => false,
        [b'-', b'-', letter, ..] | [b'-', letter, ..] if letter.is_ascii_alphabetic() => true,
        [b'0'..=b'9', ..] => !is_number_or_time(text),
        [first, ..] => !b"-+._?:,[]{}#&*!|>'\"%@` ".contains(first),
    };
    starts_well
        && !text.ends_with([':', ' '])
        && !text.contains(": ")
        && !text.contains(" #")
        && !text.contains(needs_escape)
        && !RESERVED.iter().any(|word| word.eq_ignore_ascii_case(text))
}

/// Whether some parser may read this text, which begins with a digit, as another type.
fn is_number_or_time(text: &str) -> bool {
    let digits = text.replace(['_', ','], "");
    digits.parse::<f64>().is_ok()
        || matches!(digits.as_bytes(), [b'0', b'x' | b'X' | b'o' | b'O' | b'b' | b'B', ..] | [_, _, _, _, b'-', ..])
        || text.contains(':')
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn the_layout_is_that_of_kubectl() {
        let value = json!({"a": [{"b": [1, [true, null]], "c": {}}, "x\n\n y\n"], "d": {"e": "x\ny"}, "f": []});
        let expected =
            "a:\n- b:\n  - 1\n  - - true\n    - null\n  c: {}\n- |\n  x\n\n   y\nd:\n  e: |-\n    x\n    y\nf: []\n";
        assert_eq!(document(&value), expected);
    }

    #[test]
    fn a_document_that_indentation_makes_too_long_is_json_on_one_line() {
        let value = (0..100).fold(json!(vec!["\u{9b}"; 30_000]), |inner, _| json!({ "a": inner }));
        let text = document(&value);
        assert!(text.len() < 300_000, "{}", text.len());
        assert!(!text.trim_end().contains(char::is_control));
        assert_eq!(serde_json::from_str::<Value>(&text).unwrap(), value);
    }

    #[test]
    fn text_is_quoted_if_it_could_be_read_as_something_else() {
        for plain in ["nginx:1.27", "100m", "10.0.0.1", "--port=80", "-v", "/a#b", "größe", "35b3bd4b-fa22", "50%"] {
            assert_eq!(scalar(plain), plain);
        }
        let numbers = ["1", "-1", "+1", "010", "0x1F", "1e3", "1_000", ".5", ".inf", "12:30", "2026-01-02"];
        let others = ["", "No", "y", "~", "<<", "*", "a: b", "a:", "a #b", " a", "a ", "- a", "-", "---", "[a]"];
        for quoted in numbers.into_iter().chain(others) {
            assert_eq!(scalar(quoted), format!("\"{quoted}\""));
        }
        assert_eq!(document(&json!("\x1b[2J\r\n\u{9b}\u{202e}\"\\")), "\"\\u001b[2J\\r\\n\\u009b\\u202e\\\"\\\\\"\n");
    }
}
