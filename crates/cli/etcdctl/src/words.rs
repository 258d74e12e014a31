//! Splitting a line of `txn` or `watch --interactive` into words.

use syntax::go::quote::unquote_prefix;

const UNMATCHED: &str = "a quote is not closed. Close it, or put the word in the other kind of quotes";
const ADJACENT: &str = "a closing quote ends the word, unlike in a shell. Put the whole word in one pair of quotes";
const TYPOGRAPHIC: &str = "typographic quotes are part of the word. To quote it, use \" or '";

/// Splits a line into words. `"…"` is a Go literal, `'…'` is taken verbatim, and any other word ends at whitespace. An
/// unmatched quote is skipped.
///
/// Also returns a warning if the quotes are probably not read as they were meant. Returns `None` if a `"…"` contains
/// an escape that is invalid in Go.
pub fn split(line: &[u8]) -> Option<(Vec<Vec<u8>>, Option<&'static str>)> {
    let mut warning = None;
    let mut words = Vec::new();
    let mut rest = line;
    while let Some(first) = rest.first() {
        let count = words.len();
        if ["“", "„", "‘"].iter().any(|quote| rest.starts_with(quote.as_bytes())) {
            warning = warning.or(Some(TYPOGRAPHIC));
        }
        rest = match first {
            b'"' => match closing_quote(rest) {
                None => &rest[1..],
                Some(end) => {
                    let (word, _) = unquote_prefix(&rest[..=end])?;
                    words.push(word);
                    &rest[end + 1..]
                }
            },
            b'\'' => match rest[1..].iter().position(|byte| *byte == b'\'') {
                None => &rest[1..],
                Some(end) => {
                    words.push(rest[1..=end].to_vec());
                    &rest[end + 2..]
                }
            },
            byte if is_space(*byte) => &rest[1..],
            _ => {
                let end = rest.iter().position(|byte| is_space(*byte));
                let (word, after) = rest.split_at(end.unwrap_or(rest.len()));
                words.push(word.to_vec());
                after
            }
        };
        if matches!(first, b'"' | b'\'') && words.len() == count {
            warning = warning.or(Some(UNMATCHED));
        } else if words.len() > count && rest.first().is_some_and(|next| !is_space(*next)) {
            warning = warning.or(Some(ADJACENT));
        }
    }
    Some((words, warning))
}

/// The index of the `"` that closes the one at the start of `text`.
fn closing_quote(text: &[u8]) -> Option<usize> {
    let mut escaped = false;
    for (at, byte) in text.iter().enumerate().skip(1) {
        match byte {
            _ if escaped => escaped = false,
            b'\\' => escaped = true,
            b'"' => return Some(at),
            _ => {}
        }
    }
    None
}

/// Whether the byte matches `\s` in a Go regular expression.
pub fn is_space(byte: u8) -> bool {
    matches!(byte, b' ' | b'\t' | b'\n' | b'\r' | 0x0c)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn words(line: &str) -> Vec<String> {
        let (words, _) = split(line.as_bytes()).unwrap();
        let text = |word| String::from_utf8(word).unwrap();
        words.into_iter().map(text).collect()
    }

    #[test]
    fn splits_like_etcdctl() {
        assert_eq!(words("put  key1 \t value1"), ["put", "key1", "value1"]);
        assert_eq!(words(r#""get" 'a b' "c\x41\u00e9""#), ["get", "a b", "cA\u{e9}"]);
        assert_eq!(words(r#"put a b"c"d"#), ["put", "a", "b\"c\"d"]);
        assert_eq!(words(r#"put a 'open"#), ["put", "a", "open"]);
        assert_eq!(words(r#"put "" ''"#), ["put", "", ""]);
        assert!(words("  ").is_empty());
    }

    #[test]
    fn unknown_escapes_are_refused() {
        assert_eq!(split(br#"put "\q""#), None);
    }

    #[test]
    fn doubtful_quotes_have_a_warning() {
        for (line, warning) in [
            (r#"put "a b" '{"c": 1}' {"d":"e"} it's"#, None),
            ("put a 'open", Some(UNMATCHED)),
            (r#"put "a"b"#, Some(ADJACENT)),
            ("put a “b”", Some(TYPOGRAPHIC)),
        ] {
            assert_eq!(split(line.as_bytes()).unwrap().1, warning, "{line}");
        }
    }
}
