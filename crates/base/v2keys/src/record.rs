//! The value of a node's key: one line of text, followed by the node's value.
//!
//! ```text
//!   file 0034819d9bdae63e 17 compareAndSwap 1798285413000000000\nthe value
//! ```
//!
//! The kind and the hash of the value come first, so that a transaction can compare them without the rest.

use bytes::Bytes;
use twox_hash::XxHash3_64;

/// What a request did to a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Action {
    /// It was written without a condition.
    Set,
    /// It was written because it did not exist.
    Create,
    /// It was written because it existed.
    Update,
    /// It was written because its value or index matched.
    CompareAndSwap,
    /// Only its TTL changed. Watchers are not notified.
    Refresh,
    /// It was removed without a condition.
    Delete,
    /// It was removed because its value or index matched.
    CompareAndDelete,
    /// Its TTL ended.
    Expire,
}

const NAMES: [(Action, &str); 8] = [
    (Action::Set, "set"),
    (Action::Create, "create"),
    (Action::Update, "update"),
    (Action::CompareAndSwap, "compareAndSwap"),
    (Action::Refresh, "refresh"),
    (Action::Delete, "delete"),
    (Action::CompareAndDelete, "compareAndDelete"),
    (Action::Expire, "expire"),
];

/// No first line is longer.
const LINE_BYTES_MAX: usize = 80;

impl Action {
    /// The name in records and responses.
    pub fn name(self) -> &'static str {
        NAMES[self as usize].1
    }

    /// The action with this name.
    pub fn parse(name: &[u8]) -> Option<Action> {
        NAMES.iter().find(|(_, known)| known.as_bytes() == name).map(|(action, _)| *action)
    }
}

/// A key or a directory.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Record {
    /// Whether it is a directory.
    pub is_dir: bool,
    /// The revision that created the node, or 0 if it is the one that wrote this record.
    pub created: u64,
    /// The request that wrote this record.
    pub action: Action,
    /// When the node expires, in nanoseconds since 1970.
    pub expires: Option<u64>,
    /// The value. It is empty for a directory.
    pub value: Bytes,
}

impl Record {
    /// The beginning of the stored values of all directories.
    pub const DIRECTORY: &str = "dir ";
    /// The beginning of the stored values of all keys.
    pub const FILE: &str = "file ";

    /// The value to store.
    pub fn encode(&self) -> Bytes {
        let line = format!("{}{} {} {}\n", self.content(), self.created, self.action.name(), self.expires.unwrap_or(0));
        [line.as_bytes(), &self.value].concat().into()
    }

    /// Parses a stored value. Returns `None` if it is not a record.
    pub fn decode(stored: &Bytes) -> Option<Record> {
        let end = stored.iter().take(LINE_BYTES_MAX).position(|byte| *byte == b'\n')?;
        let mut fields = std::str::from_utf8(&stored[..end]).ok()?.splitn(5, ' ');
        let kind = fields.next()?;
        let is_dir =
            [Record::DIRECTORY, Record::FILE].into_iter().find(|known| known.trim_end() == kind)? == Record::DIRECTORY;
        let created = fields.nth(1)?.parse().ok()?;
        let action = Action::parse(fields.next()?.as_bytes())?;
        let expires = Some(fields.next()?.parse().ok()?).filter(|expires| *expires != 0);
        Some(Record { is_dir, created, action, expires, value: stored.slice(end + 1..) })
    }

    /// The beginning of the stored values of all records with this kind and value. It ends with a space.
    pub fn content(&self) -> String {
        let kind = if self.is_dir { Record::DIRECTORY } else { Record::FILE };
        format!("{kind}{:016x} ", XxHash3_64::oneshot(&self.value))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_format_is_stable() {
        let file =
            Record { is_dir: false, created: 17, action: Action::Update, expires: Some(5), value: "a\nb".into() };
        let dir = Record { is_dir: true, created: 0, action: Action::Create, expires: None, value: Bytes::new() };
        for (record, stored) in
            [(file, "file c60f8ba575c1ad36 17 update 5\na\nb"), (dir, "dir 2d06800538d394c2 0 create 0\n")]
        {
            assert_eq!(record.encode(), stored);
            assert_eq!(Record::decode(&stored.into()), Some(record));
        }
    }

    #[test]
    fn the_longest_line_of_every_action_is_read() {
        for (action, name) in NAMES {
            let (created, expires) = (i64::MAX as u64, Some(u64::MAX));
            let record = Record { is_dir: false, created, action, expires, value: Bytes::new() };
            assert_eq!((action.name(), Record::decode(&record.encode())), (name, Some(record)));
        }
    }

    #[test]
    fn other_values_are_not_records() {
        for stored in ["", "text", "file 0 1 set 0", "link 0 1 set 0\n", "file 1 set 0\n", "file 0 1 set 0 0\n"] {
            assert_eq!(Record::decode(&stored.into()), None, "{stored:?}");
        }
    }
}
