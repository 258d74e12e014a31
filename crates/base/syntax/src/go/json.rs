//! Strings as `encoding/json` writes them.

use std::fmt::Write;

/// A quoted string. HTML characters are escaped, and each byte that is not UTF-8 becomes U+FFFD.
pub fn string(bytes: impl AsRef<[u8]>) -> String {
    let mut out = String::new();
    push_string(&mut out, bytes.as_ref());
    out
}

/// Appends [`string`] to `out`.
pub fn push_string(out: &mut String, bytes: &[u8]) {
    out.reserve(bytes.len() + 2);
    out.push('"');
    for chunk in bytes.utf8_chunks() {
        let mut rest = chunk.valid();
        while let Some((at, character)) = rest.char_indices().find(|(_, character)| needs_escape(*character)) {
            out.push_str(&rest[..at]);
            match character {
                '"' | '\\' => out.extend(['\\', character]),
                '\n' => out.push_str("\\n"),
                '\r' => out.push_str("\\r"),
                '\t' => out.push_str("\\t"),
                '\u{8}' => out.push_str("\\b"),
                '\u{c}' => out.push_str("\\f"),
                _ => write!(out, "\\u{:04x}", u32::from(character)).expect("writing to a String cannot fail"),
            }
            rest = &rest[at + character.len_utf8()..];
        }
        out.push_str(rest);
        out.extend(chunk.invalid().iter().map(|_| "\\ufffd"));
    }
    out.push('"');
}

fn needs_escape(character: char) -> bool {
    matches!(character, '\0'..' ' | '"' | '\\' | '<' | '>' | '&' | '\u{2028}' | '\u{2029}')
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn strings_are_safe_in_html() {
        assert_eq!(string("<a&b>\"\\\n\u{2028}é"), "\"\\u003ca\\u0026b\\u003e\\\"\\\\\\n\\u2028é\"");
        assert_eq!(string(b"\0\x7f\xe2\x80a"), "\"\\u0000\x7f\\ufffd\\ufffda\"");
    }
}
