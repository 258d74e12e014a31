//! Compares the hash of one peer with this member's, while the cluster is written to and compacted.

use super::{Handle, View};
use member::ids::MemberId;
use peer::PeerHash;
use proto::quoratepb::KeyComparison;
use proto::quoratepb::key_comparison::{Hash, Outcome};
use std::collections::HashSet;
use std::time::Duration;
use store::keys::KeyRange;

/// The limit for the hash of a peer.
const PEER_TIMEOUT: Duration = Duration::from_secs(300);

/// The reason for hashes that cannot be compared.
pub(crate) const COMPACTED: &str = "the hashes cover different revisions because of a compaction";

/// A comparison without a result.
pub(crate) fn undecided(reason: &str) -> KeyComparison {
    KeyComparison { outcome: Outcome::Undecided.into(), reason: reason.to_owned(), ..KeyComparison::default() }
}

/// This member's side of the comparisons.
pub(crate) struct Reference {
    hash: Hash,
    /// The revision in the requests.
    asked: i64,
    /// The hash of no rows. Members return it for revision 0 after a compaction at 0.
    empty: u32,
    has_one_hash: bool,
}

impl Reference {
    /// Reads the whole history.
    pub async fn of(view: View) -> Result<Reference, String> {
        // A history that was never compacted has -1 or 0.
        let (revision, compacted) = (view.revision(), view.compacted().max(0));
        // At the compacted revision, members refuse or return an older hash. 0 stands for the current revision.
        let asked = if revision == compacted { 0 } else { revision };
        let read = move || {
            let at = |revision| view.hash_kv(revision).map_err(|error| error.to_string());
            let value = Some(at(asked)?).filter(|own| own.hash_revision == revision).ok_or(COMPACTED)?.hash;
            let hash = Hash { revision, compacted, value };
            Ok(Reference { hash, asked, empty: at(-1)?.hash, has_one_hash: has_one_hash(&view) })
        };
        // The program would wait for a thread of the runtime before it exits. Only a library waits for this one.
        let (sender, result) = tokio::sync::oneshot::channel();
        os::threads::spawn("key-comparison", move || drop(sender.send(read()))).map_err(|error| error.to_string())?;
        result.await.map_err(|error| error.to_string())?
    }

    /// Whether a peer in the state `latest` would hash other revisions.
    pub fn is_outdated(&self, latest: &View) -> bool {
        latest.compacted() > self.hash.compacted || (self.asked == 0 && latest.revision() > self.hash.revision)
    }

    /// Asks a peer once. An equal peer answers from a state between the reference and the next linearizable read.
    pub async fn compare(&self, handle: &Handle, id: MemberId) -> KeyComparison {
        let Ok(Some(answer)) = tokio::time::timeout(PEER_TIMEOUT, handle.peers().hash_kv(id, self.asked)).await else {
            return undecided("the request for its hash failed");
        };
        if let Err(error) = handle.linearizable().await {
            return undecided(&error.to_string());
        }
        let (own, latest) = (self.hash, handle.view());
        let decided = |outcome: Outcome, hash| KeyComparison {
            outcome: outcome.into(),
            revision: own.revision,
            hash,
            reason: String::new(),
        };
        let other = match answer {
            PeerHash::Hash(other) if (own.revision..=latest.revision()).contains(&other.revision) => other,
            PeerHash::Compacted if latest.compacted() >= own.revision => return undecided(COMPACTED),
            _ => return decided(Outcome::Different, None),
        };
        let other = Hash { revision: other.hash_revision, compacted: other.compact_revision.max(0), value: other.hash };
        if other == own {
            decided(Outcome::Equal, None)
        } else if self.asked == 0 && (other.compacted, other.value) == (0, self.empty) {
            undecided(COMPACTED)
        } else if !(own.compacted..=latest.compacted().max(0)).contains(&other.compacted) {
            decided(Outcome::Different, Some(other))
        } else if (other.revision, other.compacted) != (own.revision, own.compacted) {
            undecided(COMPACTED)
        } else if !handle.peers().runs_quorate(id) && !self.has_one_hash {
            undecided("the hashes differ, but versions of etcd hash this revision differently")
        } else {
            decided(Outcome::Different, Some(other))
        }
    }
}

/// Whether all versions of etcd hash this state alike. exclusions.md has the exceptions: hash-while-compacting and
/// hash-put-again.
fn has_one_hash(view: &View) -> bool {
    let mut changed = HashSet::new();
    let mut events = view.events_from(store::Revision { main: view.revision(), sub: 0 });
    (view.compacted() <= 0 || view.count(KeyRange::from_wire(&[0], &[0])) > 0)
        && events.all(|event| event.is_ok_and(|(_, event)| changed.insert(event.key.to_vec())))
}
