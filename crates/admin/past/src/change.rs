//! The differences between two states of a range.

use std::cmp::Ordering;

use changes::Change;

use crate::error::Result;
use crate::keys::Keys;

/// The keys of a range that differ between two revisions, in order.
pub struct Changes {
    /// The state that the changes start from.
    pub before: Keys,
    /// The state that they lead to.
    pub after: Keys,
}

impl Changes {
    /// The next key whose value or lease differs.
    pub async fn next(&mut self) -> Result<Option<Change>> {
        loop {
            let order = match (self.before.peek().await?, self.after.peek().await?) {
                (None, None) => return Ok(None),
                (Some(_), None) => Ordering::Less,
                (None, Some(_)) => Ordering::Greater,
                (Some(before), Some(after)) => before.key.cmp(&after.key),
            };
            let before = if order.is_le() { self.before.next().await? } else { None };
            let after = if order.is_ge() { self.after.next().await? } else { None };
            if let Some(change) = Change::between(before, after) {
                return Ok(Some(change));
            }
        }
    }
}
