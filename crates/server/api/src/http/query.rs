//! Parses query strings.

/// The values of the query parameter `name`, parsed as in Go.
pub(super) fn query_values<'a>(query: &'a str, name: &'a str) -> impl Iterator<Item = String> + 'a {
    query.split('&').filter_map(move |pair| {
        let (found, value) = pair.split_once('=').unwrap_or((pair, ""));
        (unescape(found)? == name).then(|| unescape(value)).flatten()
    })
}

/// Decodes `%XX` and `+`. Returns `None` for malformed input.
fn unescape(text: &str) -> Option<String> {
    let mut plain = Vec::with_capacity(text.len());
    let mut bytes = text.bytes();
    while let Some(byte) = bytes.next() {
        plain.push(match byte {
            b'+' => b' ',
            b'%' => {
                let mut digit = || char::from(bytes.next()?).to_digit(16);
                (digit()? * 16 + digit()?) as u8
            }
            byte => byte,
        });
    }
    String::from_utf8(plain).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn queries() {
        let query = "exclude=NOSPACE&serializable=true&exclude=COR%52UPT&bad=%4&flag";
        let values = |name| query_values(query, name).collect::<Vec<_>>();
        assert_eq!(values("exclude"), ["NOSPACE", "CORRUPT"]);
        assert_eq!(values("flag"), [""]);
        assert!(values("bad").is_empty());
        assert!(values("verbose").is_empty());
    }
}
