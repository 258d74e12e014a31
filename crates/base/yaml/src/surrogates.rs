//! JSON escapes a character beyond U+FFFF as a pair of surrogates, which the parser of YAML refuses.

use serde::de::IgnoredAny;
use std::borrow::Cow;

/// The length of `\ud83d\ude00`.
const PAIR_BYTES: usize = 12;

/// Replaces each such pair by its character. Text that is not JSON is unchanged, because there a backslash can be itself.
pub(crate) fn join(text: &str) -> Cow<'_, str> {
    if serde_json::from_str::<IgnoredAny>(text).is_err() {
        return text.into();
    }

    let mut joined = String::new();
    let mut rest = text;
    while let Some(at) = rest.find('\\') {
        let (before, escape) = rest.split_at(at);
        joined += before;
        if let Some(character) = escape.get(..PAIR_BYTES).and_then(decode_pair) {
            joined.push(character);
            rest = &escape[PAIR_BYTES..];
        } else {
            // The second character may be a backslash too.
            joined += &escape[..2];
            rest = &escape[2..];
        }
    }
    (joined + rest).into()
}

/// No other text of this length is one character.
fn decode_pair(escapes: &str) -> Option<char> {
    serde_json::from_str(&format!("\"{escapes}\"")).ok()
}
