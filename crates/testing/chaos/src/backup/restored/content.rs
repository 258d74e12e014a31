//! Compares the data of a restored member with the history and with the cluster.

use crate::backup::Image;
use crate::backup::compare::differences;
use crate::backup::expected::all_at;
use proto::etcdserverpb::{CompactionRequest, HashKvResponse, MemberListRequest};
use proto::mvccpb::KeyValue;
use quorate_client::{Client, Result};
use sim::model::Model;
use std::collections::BTreeSet;

/// Prefix of the message for a key that differs from the replayed history.
const HISTORY: &str = "differs from the history";

/// The result of the comparison.
#[derive(Default)]
pub struct Checked {
    /// The differences found.
    pub violations: Vec<String>,
    /// Whether the hashes could be compared.
    pub has_hash: bool,
}

impl Checked {
    /// Whether exactly one key differs from the history.
    pub fn finds_one_difference(&self) -> bool {
        let differences = self.violations.iter().filter(|message| message.starts_with(HISTORY));
        differences.count() == 1
    }

    fn compare(&mut self, with: &str, expected: &[KeyValue], found: &[KeyValue]) {
        let differences = differences(expected, found);
        self.violations.extend(differences.iter().map(|message| format!("{with}: {message}")));
    }
}

/// Reads everything at the revision of the snapshot, which was raised by `bump`. Then all leases are revoked, and exactly
/// their keys must be deleted.
pub async fn check(member: &Client, image: &Image, bump: i64, model: &Model) -> Result<Checked> {
    let mut checked = Checked::default();
    let Ok(expected) = model.range(&all_at(image.revision)) else {
        checked.violations.push(format!("the last revision that was committed is {}", model.revision));
        return Ok(checked);
    };
    // Leases may expire meanwhile, so the read uses a fixed revision.
    let revision = image.revision + bump;
    let found = member.range(all_at(revision)).await?.kvs;
    checked.compare(HISTORY, &expected.kvs, &found);
    if let Some(cluster) = &image.expected {
        checked.compare("differs from the cluster", &cluster.kvs, &found);
        if bump == 0 {
            compare_hash(member, &cluster.hash, revision, &mut checked).await?;
        }
    }
    if bump > 0 {
        match member.range(all_at(revision - 1)).await {
            Err(error) if error.has_message("etcdserver: mvcc: required revision has been compacted") => {}
            other => checked.violations.push(format!("revision {} should be compacted: {other:?}", revision - 1)),
        }
    }
    let members = member.member_list(MemberListRequest { linearizable: true }).await?.members;
    if members.len() != 1 {
        checked.violations.push(format!("it is not the only member: {members:?}"));
    }
    let (leased, others): (Vec<_>, Vec<_>) = expected.kvs.into_iter().partition(|kv| kv.lease != 0);
    for lease in leased.iter().map(|kv| kv.lease).collect::<BTreeSet<_>>() {
        match member.lease_revoke(lease).await {
            Err(error) if !error.has_message("etcdserver: requested lease not found") => return Err(error),
            // The lease may have expired.
            _ => {}
        }
    }
    checked.compare("differs when all leases are revoked", &others, &member.range(all_at(0)).await?.kvs);
    Ok(checked)
}

/// A hash depends on the last compaction, so the member is compacted to the same revision as the cluster.
async fn compare_hash(member: &Client, expected: &HashKvResponse, revision: i64, checked: &mut Checked) -> Result<()> {
    let mut found = member.hash_kv(revision).await?;
    if found.compact_revision < expected.compact_revision {
        member.compact(CompactionRequest { revision: expected.compact_revision, physical: true }).await?;
        found = member.hash_kv(revision).await?;
    }
    // Compaction may have lagged on the queried member.
    checked.has_hash = found.compact_revision == expected.compact_revision;
    if checked.has_hash && found.hash != expected.hash {
        checked.violations.push(format!("HashKV at revision {revision} is {found:?}, in the cluster {expected:?}"));
    }
    Ok(())
}
