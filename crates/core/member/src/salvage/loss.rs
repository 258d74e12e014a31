//! What a salvaged state may lack, and how that is reported.

use std::fmt;
use std::ops::RangeInclusive;

use bytes::Bytes;
use store::salvage::Missing;

use crate::ids::Index;

/// A part of the data that no source proves.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Loss {
    /// Key changes of these main revisions.
    Revisions(RangeInclusive<i64>),
    /// A compacted deletion of this key.
    Deletion(Bytes),
    /// Changes of leases, users, roles, members and alarms after this main revision.
    Metadata(i64),
    /// These entries were applied to a state with one of the losses above.
    Replayed(RangeInclusive<Index>),
    /// The last entries.
    Entries {
        /// The first of them is lost, so the others cannot be applied.
        indexes: RangeInclusive<Index>,
        /// The main revision that was reached.
        revision: i64,
    },
    /// Entries at the end of the write-ahead log of the source with this name.
    EndOfLog(String),
}

impl Loss {
    pub(super) fn of(missing: Missing) -> Vec<Loss> {
        let revisions = missing.revisions.into_iter().map(Loss::Revisions);
        let deletions = missing.deleted_keys.into_iter().map(Loss::Deletion);
        revisions.chain(deletions).chain(missing.metadata_after.map(Loss::Metadata)).collect()
    }
}

impl fmt::Display for Loss {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Loss::Revisions(range) => write!(
                out,
                "changes of {}: keys may be absent, have an older value, or exist although they were deleted",
                span("revision", "revisions", range)
            ),
            Loss::Deletion(key) => write!(out, "a possible deletion of the key \"{}\"", key.escape_ascii()),
            Loss::Metadata(revision) => write!(
                out,
                "possible changes of leases, users, roles and alarms after revision {revision}: check the permissions, \
                 and that authentication is enabled"
            ),
            Loss::Replayed(range) => write!(
                out,
                "the original results of {}: a request that depends on missing data may have had another effect",
                span("log entry", "log entries", range)
            ),
            Loss::Entries { indexes, revision } => {
                write!(out, "{}, with all writes after revision {revision}", span("log entry", "log entries", indexes))
            }
            Loss::EndOfLog(name) => {
                write!(out, "the end of the write-ahead log of {name}: it may have held acknowledged writes")
            }
        }
    }
}

fn span<T: fmt::Display + PartialEq>(one: &str, many: &str, range: &RangeInclusive<T>) -> String {
    match (range.start(), range.end()) {
        (first, last) if first == last => format!("{one} {first}"),
        (first, last) => format!("{many} {first} to {last}"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_loss_names_one_position_or_a_range() {
        assert!(Loss::Revisions(4..=4).to_string().starts_with("changes of revision 4:"));
        assert!(Loss::Replayed(Index(4)..=Index(6)).to_string().contains("of log entries 4 to 6:"));
    }
}
