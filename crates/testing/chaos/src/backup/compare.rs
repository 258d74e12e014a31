//! Compares the keys of a restored member with the expected ones.

use proto::mvccpb::KeyValue;
use std::collections::BTreeMap;

/// The maximum number of differences reported in full.
const REPORTED_MAX: usize = 5;

/// Every key that is missing, unexpected or different in any field: value, version, create or mod revision, or lease.
pub fn differences(expected: &[KeyValue], found: &[KeyValue]) -> Vec<String> {
    let by_key = |kvs: &[KeyValue]| kvs.iter().map(|kv| (kv.key.clone(), kv.clone())).collect::<BTreeMap<_, _>>();
    let (expected, mut found) = (by_key(expected), by_key(found));
    let mut differences = Vec::new();
    for (key, kv) in &expected {
        match found.remove(key) {
            None => differences.push(format!("missing: {kv:?}")),
            Some(other) if other != *kv => differences.push(format!("different: {other:?}, expected {kv:?}")),
            Some(_) => {}
        }
    }
    differences.extend(found.values().map(|kv| format!("unexpected: {kv:?}")));
    if differences.len() > REPORTED_MAX {
        let more = differences.len() - REPORTED_MAX;
        differences.truncate(REPORTED_MAX);
        differences.push(format!("… and {more} more"));
    }
    differences
}

#[cfg(test)]
mod tests {
    use super::*;

    fn content() -> Vec<KeyValue> {
        let kv = |number: i64| KeyValue {
            key: format!("r/{number}").into(),
            value: format!("value {number}").into(),
            create_revision: number,
            mod_revision: number + 2,
            version: 2,
            lease: 7,
        };
        (2..5).map(kv).collect()
    }

    #[test]
    fn equal_contents_do_not_differ() {
        assert!(differences(&content(), &content()).is_empty());
        assert!(differences(&[], &[]).is_empty());
    }

    #[test]
    fn one_difference_in_any_field_of_one_key_is_found() {
        let base = content()[1].clone();
        let changed = [
            KeyValue { value: "other".into(), ..base.clone() },
            KeyValue { version: 9, ..base.clone() },
            KeyValue { create_revision: 9, ..base.clone() },
            KeyValue { mod_revision: 9, ..base.clone() },
            KeyValue { lease: 0, ..base },
        ];
        for kv in changed {
            let mut found = content();
            found[1] = kv;
            let differences = differences(&content(), &found);
            assert!(matches!(&differences[..], [one] if one.starts_with("different")), "{found:?}: {differences:?}");
        }
    }

    #[test]
    fn a_missing_or_extra_key_is_found() {
        let (whole, part) = (content(), &content()[1..]);
        assert!(differences(&whole, part)[0].starts_with("missing"));
        assert!(differences(part, &whole)[0].starts_with("unexpected"));
    }
}
