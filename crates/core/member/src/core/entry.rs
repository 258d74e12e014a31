//! Converts raft's entries to Store's type.

/// Checks that this version can apply an entry from another member.
///
/// # Errors
/// The reason why it cannot.
pub fn check_supported(entry: &raft::Entry) -> Result<(), store::Undecodable> {
    store::check_decodable(&store_entry(entry.clone()))
}

/// Converts an entry to Store's type.
pub(crate) fn store_entry(entry: raft::Entry) -> store::Entry {
    store::Entry {
        index: entry.index,
        term: entry.term,
        kind: match entry.kind {
            raft::EntryKind::Normal => store::EntryKind::Normal,
            raft::EntryKind::ConfChange => store::EntryKind::ConfChange,
            raft::EntryKind::ConfChangeV2 => store::EntryKind::ConfChangeV2,
        },
        data: entry.data,
    }
}
