//! Converts raft's entries to Store's type, and examines them.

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

/// Whether an entry adds a replica. From there on, the log can have more learners than the `--max-learners` of a later
/// member of etcd. That one would refuse their additions in a replay, and count its quorums among the wrong voters.
pub(super) fn adds_replica(entry: &raft::Entry) -> bool {
    entry.kind.is_change()
        && store::roster::Command::of(&store_entry(entry.clone())).is_some_and(|it| it.member.is_replica())
}
