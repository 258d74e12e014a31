//! Finds changes that their author probably does not mean. Nothing here reads the cluster.

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use bytes::Bytes;
use k8s::Decoded;
use serde::de::IgnoredAny;

use crate::change::{Change, name};

/// Why a change is not made. The caller adds the remedy, unless it is the same in every tool.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Refusal {
    /// A prefix reaches a key that only begins with the same letters.
    #[error("the prefix {} ends inside a name, so it also reaches {}", name(prefix), name(key))]
    Neighbour {
        /// The prefix, such as `/app`.
        prefix: Bytes,
        /// The key, such as `/app-dev/x`.
        key: Bytes,
    },
    /// A new prefix would add or drop a slash.
    #[error("only one of the two prefixes ends with a slash, so {} becomes {}", name(old), name(new))]
    Slash {
        /// A key of the file.
        old: Bytes,
        /// Its name in the cluster.
        new: Bytes,
    },
    /// The API server could not read the new value.
    #[error("{} is a binary object of Kubernetes, which this would damage. Use `kubectl edit`", name(.0))]
    Kubernetes(Bytes),
    /// A tool has dropped the tag of a binary value.
    #[error("the new value of {} is the base64 of its current one. Write !!binary before it", name(.0))]
    Base64(Bytes),
    /// An editor would alter bytes that the user has not touched.
    #[error("the value of {} is binary or has mixed line ends, which an editor would change", name(.0))]
    NotText(Bytes),
}

/// Whether a prefix ends with a letter or a digit, and not with a separator.
pub fn ends_inside_name(prefix: &[u8]) -> bool {
    prefix.last().is_some_and(|last| last.is_ascii_alphanumeric() || !last.is_ascii())
}

/// Refuses a key that continues the last name of the prefix with anything but a slash.
pub fn check_name(prefix: &[u8], key: &[u8]) -> Result<(), Refusal> {
    let next = key.strip_prefix(prefix).and_then(<[u8]>::first);
    if ends_inside_name(prefix) && next.is_some_and(|next| *next != b'/') {
        let [prefix, key] = [prefix, key].map(Bytes::copy_from_slice);
        return Err(Refusal::Neighbour { prefix, key });
    }
    Ok(())
}

/// Refuses a value from a file that would destroy the current one by mistake.
pub(crate) fn check_value(change: &Change) -> Result<(), Refusal> {
    let Change { before: Some(before), after: Some(after) } = change else { return Ok(()) };
    if text(&before.value).is_some() {
        return Ok(());
    }

    if BASE64_STANDARD.decode(after.value.trim_ascii_end()).is_ok_and(|bytes| bytes == before.value) {
        return Err(Refusal::Base64(after.key.clone()));
    }
    if is_kubernetes(&before.value) && !is_kubernetes(&after.value) {
        return Err(Refusal::Kubernetes(after.key.clone()));
    }
    Ok(())
}

/// Refuses a value that an editor may not save as it has read it.
pub fn check_editable(key: &Bytes, value: &[u8]) -> Result<(), Refusal> {
    if is_binary_object(value) {
        return Err(Refusal::Kubernetes(key.clone()));
    }
    let text = text(value).ok_or_else(|| Refusal::NotText(key.clone()))?;

    let [returns, feeds, pairs] = ["\r", "\n", "\r\n"].map(|end| text.matches(end).count());
    if returns > 0 && (returns != pairs || feeds != pairs) {
        return Err(Refusal::NotText(key.clone()));
    }
    Ok(())
}

/// If an object or an array of JSON is replaced by text that is neither: why, without any part of the value.
pub fn broken_json(before: &[u8], after: &[u8]) -> Option<String> {
    let flaw = |value: &[u8]| match value.trim_ascii_start() {
        [b'{' | b'[', ..] => serde_json::from_slice::<IgnoredAny>(value).err().map(|error| error.to_string()),
        _ => Some("it does not begin with a brace or a bracket".to_owned()),
    };
    if flaw(before).is_none() { flaw(after) } else { None }
}

/// Whether the value is an object of Kubernetes in protobuf or CBOR, or an encrypted one.
pub fn is_binary_object(value: &[u8]) -> bool {
    value.starts_with(b"k8s\0") || matches!(k8s::decode(value), Decoded::Encrypted { .. } | Decoded::Cbor)
}

/// The value, unless it is binary.
pub fn text(value: &[u8]) -> Option<&str> {
    str::from_utf8(value).ok().filter(|text| !text.contains('\0'))
}

fn is_kubernetes(value: &[u8]) -> bool {
    matches!(k8s::decode(value), Decoded::Object(_) | Decoded::Encrypted { .. } | Decoded::Cbor)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_prefix_that_ends_inside_a_name_has_neighbours() {
        let is_refused = |(prefix, key): (&str, &str)| check_name(prefix.as_bytes(), key.as_bytes()).is_err();
        assert!([("/app", "/app-dev/x"), ("/app", "/apple"), ("é", "éa"), ("k1", "k10")].into_iter().all(is_refused));
        assert!(
            ![("/app", "/app/x"), ("/app", "/app"), ("/app/", "/app/x"), ("a:", "a:1"), ("", "a"), ("a", "b")]
                .into_iter()
                .any(is_refused)
        );
    }

    #[test]
    fn only_text_with_one_kind_of_line_end_is_editable() {
        let is_editable = |value: &[u8]| check_editable(&Bytes::new(), value).is_ok();
        assert!(["", "a\nb", "a\r\nb\r\n", "\u{feff}✔️\u{a0}\x1b"].map(str::as_bytes).into_iter().all(is_editable));
        assert!(![&b"a\r\nb\n"[..], b"a\rb", b"a\r\r\n", b"a\0", b"\xff"].into_iter().any(is_editable));
    }
}
