//! Known differences that are excluded from the comparison, by etcd release. Each is listed in exclusions.md.

use testkit::Release;

/// A difference with a reason.
#[derive(Debug)]
pub struct Excluded {
    /// The name in exclusions.md.
    pub name: &'static str,
    /// The releases that differ from Quorate.
    pub releases: &'static [Release],
    /// What differs.
    pub why: &'static str,
}

impl Excluded {
    /// Whether the exclusion applies to this release.
    pub fn applies_to(&self, release: Release) -> bool {
        self.releases.contains(&release)
    }
}

const OLD: &[Release] = &[Release::V3_5_1];
const BOTH: &[Release] = &[Release::V3_5_1, Release::V3_7];

const fn excluded(name: &'static str, releases: &'static [Release], why: &'static str) -> Excluded {
    Excluded { name, releases, why }
}

pub const KEYS_ONLY_LEASE: Excluded =
    excluded("keys-only-lease", OLD, "3.7 answers keys_only from the index, so the lease is 0; 3.5 gives it");
pub const HASH_REVISION: Excluded = excluded("hash-revision", OLD, "3.6 added hash_revision to HashKV's answer");
pub const HASH_AT_COMPACTED: Excluded =
    excluded("hash-at-compacted", OLD, "3.6 answers HashKV at the compacted revision itself; 3.5 refuses it");
pub const HASH_WHILE_COMPACTING: Excluded = excluded(
    "hash-while-compacting",
    BOTH,
    "without live keys, etcd hashes all rows that a compaction has not deleted yet; compared after the compaction",
);
pub const SORT_OPTION: Excluded = excluded(
    "sort-option",
    OLD,
    "3.5.5 refuses unknown sort orders and targets; 3.5.1 accepts such orders and crashes on such targets",
);
pub const WATCH_NEGATIVE_START: Excluded =
    excluded("watch-negative-start", OLD, "3.6 refuses a negative start revision at once; 3.5 creates the watch");
pub const SORT_TIES: Excluded = excluded(
    "sort-ties",
    BOTH,
    "Go's sort does not keep the order of equal keys, above 6 keys in 3.5.1 and above 12 in 3.7; ours keeps it",
);
pub const TXN_RANGE_REFUSED: Excluded = excluded(
    "txn-range-refused",
    OLD,
    "3.5 diverges: only the member that answers refuses a write for its range's revision",
);
pub const WATCH_ID_MINUS_ONE: Excluded = excluded(
    "watch-id-minus-one",
    OLD,
    "3.5 loses events of a watch whose client chose -1, the id it answers refusals and progress with; ours delivers them",
);
pub const TXN_KEEPS_DELETED: Excluded = excluded(
    "txn-keeps-deleted",
    BOTH,
    "etcd crashes on a transaction that deletes a key by an open-ended range and then keeps its value or lease",
);
pub const HASH_PUT_AGAIN: Excluded = excluded(
    "hash-put-again",
    OLD,
    "a transaction deletes a key by an open-ended range and puts it again: 3.7's hash at that revision treats it as deleted",
);
pub const TOMBSTONE_AT_COMPACTED: Excluded = excluded(
    "tombstone-at-compacted",
    OLD,
    "3.5.16 keeps a deletion at the compacted revision, for watches that begin there",
);
pub const LEASE_IDS_AT_RESTART: Excluded = excluded(
    "lease-ids-at-restart",
    OLD,
    "3.5.1 forgets leases with a negative id, or the greatest, when it starts; 3.5.5 reads all",
);
pub const TOKEN_WHILE_AUTH_OFF: Excluded =
    excluded("token-while-auth-off", OLD, "3.5.1 refuses an unknown token even while authentication is off");
pub const ALARM_KIND: Excluded = excluded("alarm-kind", OLD, "3.5 crashes when an alarm of an unknown kind is raised");
pub const PROGRESS_UNSYNCED: Excluded = excluded(
    "progress-unsynced",
    OLD,
    "3.5.8 answers a progress request only when all watchers of the stream are synced",
);

pub const TXN_REFUSAL_ORDER: Excluded = excluded(
    "txn-refusal-order",
    OLD,
    "since 3.6 the first failing operation determines the error of a txn; 3.5 checks all puts first",
);

/// All exclusions.
pub const EXCLUDED: [Excluded; 17] = [
    KEYS_ONLY_LEASE,
    HASH_REVISION,
    HASH_AT_COMPACTED,
    HASH_WHILE_COMPACTING,
    SORT_OPTION,
    WATCH_NEGATIVE_START,
    SORT_TIES,
    TXN_RANGE_REFUSED,
    WATCH_ID_MINUS_ONE,
    TXN_KEEPS_DELETED,
    HASH_PUT_AGAIN,
    TOMBSTONE_AT_COMPACTED,
    LEASE_IDS_AT_RESTART,
    TOKEN_WHILE_AUTH_OFF,
    ALARM_KIND,
    PROGRESS_UNSYNCED,
    TXN_REFUSAL_ORDER,
];

#[cfg(test)]
mod tests {
    use super::*;

    /// exclusions.md lists each exclusion with a test that shows both behaviours.
    #[test]
    fn every_exclusion_is_documented_and_tested() {
        let table = include_str!("../../../../docs/internals/exclusions.md");
        let tests = include_str!("../../e2e/tests/cluster/with_etcd/since_3_5.rs");
        for Excluded { name, releases, .. } in EXCLUDED {
            let test = name.replace('-', "_");
            assert!(tests.contains(&format!("async fn {test}()")), "no test {test}");
            let releases = releases.iter().map(|release| release.series()).collect::<Vec<_>>().join(", ");
            let row = table.lines().find(|line| line.starts_with(&format!("| {name} | {releases} |")));
            assert!(row.is_some_and(|row| row.contains(&format!("`{test}`"))), "no row {name}, {releases}: {row:?}");
        }
    }
}
