//! Percent-encoding and queries, as in Go's package `net/url`.

use super::quote;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, percent_decode, percent_encode};

const ESCAPED_IN_VALUES: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'_').remove(b'.').remove(b'~');
const ESCAPED_IN_PATHS: &AsciiSet = &ESCAPED_IN_VALUES
    .remove(b'/')
    .remove(b'$')
    .remove(b'&')
    .remove(b'+')
    .remove(b',')
    .remove(b':')
    .remove(b';')
    .remove(b'=')
    .remove(b'@');

/// The names and values of a query or a form, in order. A malformed pair is an error with Go's message.
pub fn pairs(query: &[u8]) -> impl Iterator<Item = Result<(Vec<u8>, Vec<u8>), String>> {
    query.split(|byte| *byte == b'&').filter(|pair| !pair.is_empty()).map(|pair| {
        if pair.contains(&b';') {
            return Err("invalid semicolon separator in query".to_owned());
        }
        let mut parts = pair.splitn(2, |byte| *byte == b'=');
        let mut part = || unescape(parts.next().unwrap_or_default(), b' ');
        Ok((part()?, part()?))
    })
}

/// The values of the parameter `name` that are well-formed text.
pub fn values<'a>(query: &'a str, name: &'a str) -> impl Iterator<Item = String> + 'a {
    let named = pairs(query.as_bytes()).flatten().filter(move |(found, _)| found == name.as_bytes());
    named.filter_map(|(_, value)| String::from_utf8(value).ok())
}

/// Decodes the path of a URL.
///
/// # Errors
/// If a `%` is not followed by two hexadecimal digits.
pub fn unescape_path(path: &str) -> Result<Vec<u8>, String> {
    unescape(path.as_bytes(), b'+')
}

/// Encodes the path of a URL.
pub fn escape_path(path: &[u8]) -> String {
    percent_encode(path, ESCAPED_IN_PATHS).collect()
}

/// Encodes a name or a value of a query.
pub fn escape_value(value: &[u8]) -> String {
    percent_encode(value, ESCAPED_IN_VALUES).collect()
}

/// Decodes `%XX`, and replaces `+` with `plus`.
fn unescape(text: &[u8], plus: u8) -> Result<Vec<u8>, String> {
    // The library keeps malformed escapes. Go refuses them.
    for at in (0..text.len()).filter(|at| text[*at] == b'%') {
        let escape = &text[at..text.len().min(at + 3)];
        if escape.len() < 3 || !escape[1..].iter().all(u8::is_ascii_hexdigit) {
            return Err(format!("invalid URL escape {}", quote(escape)));
        }
    }
    let text: Vec<u8> = text.iter().map(|&byte| if byte == b'+' { plus } else { byte }).collect();
    Ok(percent_decode(&text).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn malformed_pairs_do_not_hide_the_others() {
        let query = "exclude=NOSPACE&serializable=true&exclude=COR%52UPT&bad=%4&flag&text=a+b=c";
        let values = |name| values(query, name).collect::<Vec<_>>();
        assert_eq!(values("exclude"), ["NOSPACE", "CORRUPT"]);
        assert_eq!(values("flag"), [""]);
        assert_eq!(values("text"), ["a b=c"]);
        assert!(values("bad").is_empty());
        assert!(values("verbose").is_empty());
        assert_eq!(pairs(b"a=%zzz").next(), Some(Err("invalid URL escape \"%zz\"".to_owned())));
    }

    #[test]
    fn all_bytes_survive_encoding() {
        let bytes: Vec<u8> = (0..=255).collect();
        assert_eq!(unescape_path(&escape_path(&bytes)), Ok(bytes.clone()));
        assert_eq!(pairs(escape_value(&bytes).as_bytes()).next(), Some(Ok((bytes, Vec::new()))));
    }
}
