//! Comma-separated lists in CSV syntax.

use crate::ParseError;

const BARE: &str = "bare \" in non-quoted-field";
const UNCLOSED: &str = "extraneous or missing \" in quoted-field";

/// Parses a list. A field may be quoted with `"`; inside it, `""` is one `"`.
///
/// Newlines also separate fields. etcd's etcdctl reads only the first line.
pub fn parse_list(text: &str) -> Result<Vec<String>, ParseError> {
    let mut all = Vec::new();
    for (number, line) in text.lines().enumerate() {
        let mut begin = 0;
        while begin <= line.len() {
            let rest = &line[begin..];
            let field = if rest.starts_with('"') { quoted(rest) } else { bare(rest) };
            let (field, length) = field.map_err(|(at, why)| {
                ParseError(format!("parse error on line {}, column {}: {why}", number + 1, begin + at + 1))
            })?;
            all.push(field);
            // The field is followed by a comma or the end of the input.
            begin += length + 1;
        }
    }
    Ok(all)
}

/// A field and its length in the input, or the offset and reason of an error.
type Field = Result<(String, usize), (usize, &'static str)>;

fn bare(rest: &str) -> Field {
    let field = rest.split(',').next().unwrap_or_default();
    match field.find('"') {
        Some(at) => Err((at, BARE)),
        None => Ok((field.to_owned(), field.len())),
    }
}

fn quoted(rest: &str) -> Field {
    let mut field = String::new();
    let mut begin = 1;
    loop {
        let Some(length) = rest[begin..].find('"') else { return Err((rest.len(), UNCLOSED)) };
        let quote = begin + length;
        field.push_str(&rest[begin..quote]);
        begin = quote + 1;
        match rest.as_bytes().get(begin) {
            None | Some(b',') => return Ok((field, begin)),
            Some(b'"') => field.push('"'),
            Some(_) => return Err((quote, UNCLOSED)),
        }
        begin += 1;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn fields_with_commas_and_quotes() {
        for (text, expected) in [
            ("a:1", &["a:1"][..]),
            ("a, b", &["a", " b"]),
            ("a,", &["a", ""]),
            ("\"a\"", &["a"]),
            ("\"a,b\",c", &["a,b", "c"]),
            ("\"a\"\"b\"", &["a\"b"]),
            ("a,\nb\n", &["a", "", "b"]),
            ("a\r\nb", &["a", "b"]),
            ("", &[]),
        ] {
            assert_eq!(parse_list(text).unwrap(), expected, "{text:?}");
        }
    }

    #[test]
    fn refuses_like_go() {
        for (text, column, why) in [
            ("\"a", 3, UNCLOSED),
            ("\"a\"b", 3, UNCLOSED),
            ("\"a\" ,b", 3, UNCLOSED),
            ("a,\"b", 5, UNCLOSED),
            ("a\"b", 2, BARE),
            ("a, \"b\"", 4, BARE),
        ] {
            let expected = format!("parse error on line 1, column {column}: {why}");
            assert_eq!(parse_list(text).unwrap_err().to_string(), expected, "{text:?}");
        }
    }
}
