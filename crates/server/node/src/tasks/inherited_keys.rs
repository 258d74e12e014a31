//! Compares the keys that the hash chain does not cover: those of an import, a restore or a snapshot.
//!
//! After each start, such a member compares HashKV with every peer until they agree once. The peers may run etcd. A
//! difference is logged and shown by `etcdctl doctor`. It raises no alarm, because that would stop the writes of a
//! cluster in the middle of its migration or upgrade.

use crate::handle::{Handle, View};
use futures_util::future::join_all;
use peer::PeerHash;
use std::collections::{BTreeSet, HashSet};
use std::time::{Duration, Instant};
use store::keys::KeyRange;

/// The pause between two comparisons doubles from the first of these to the second.
const PAUSE_MIN: Duration = Duration::from_millis(500);
const PAUSE_MAX: Duration = Duration::from_secs(3600);
/// It is also this many times as long as the last comparison, in which each member reads its whole history.
const PAUSE_FACTOR: u32 = 10;
/// The limit for the hash of a peer.
const PEER_TIMEOUT: Duration = Duration::from_secs(300);

/// Runs until all peers have agreed or are removed. Members that are added later compare their own keys.
pub async fn compare_inherited_keys(handle: Handle) {
    let mut open: BTreeSet<u64> = loop {
        tokio::time::sleep(PAUSE_MIN).await;
        if handle.is_stopping() {
            return;
        }
        if handle.view().has_inherited_chain() {
            break handle.peers().members().into_iter().collect();
        }
    };
    let (mut suspects, mut pause) = (BTreeSet::new(), PAUSE_MIN);
    while !open.is_empty() && !handle.is_stopping() {
        open.retain(|id| handle.view().roster().get(*id).is_some());
        let peers: Vec<u64> = open.iter().copied().filter(|id| handle.peers().active_since(*id).is_some()).collect();
        if peers.is_empty() || handle.status().leader == 0 || handle.linearizable().await.is_err() {
            tokio::time::sleep(PAUSE_MIN).await;
            continue;
        }
        let (started, view) = (Instant::now(), handle.view());
        let revision = view.revision();
        for (id, is_equal) in compare(&handle, view, &peers).await.unwrap_or_default() {
            let peer = syntax::hex(id);
            if is_equal {
                open.remove(&id);
                handle.differences().remove(&id);
                tracing::info!("remote-peer-id" = peer, revision, "the keys of a peer equal this member's");
            } else if !suspects.insert(id) {
                // The first difference may come from a compaction or a restart of the peer between two requests.
                handle.differences().insert(id, revision);
                let advice = "`etcdctl doctor` names the member to replace";
                tracing::error!(
                    "remote-peer-id" = peer,
                    revision,
                    advice,
                    "the keys of a peer differ from this member's"
                );
            }
        }
        tokio::time::sleep(pause.max(PAUSE_FACTOR * started.elapsed())).await;
        pause = PAUSE_MAX.min(2 * pause);
    }
}

/// Whether each peer has the keys of `view`. Peers for which that cannot be decided are omitted.
async fn compare(handle: &Handle, view: View, peers: &[u64]) -> Option<Vec<(u64, bool)>> {
    // At the compacted revision, members refuse or return an older hash. They do neither for 0, the current revision.
    let asked = if view.revision() == view.compacted() { 0 } else { view.revision() };
    let answers =
        join_all(peers.iter().map(|id| tokio::time::timeout(PEER_TIMEOUT, handle.peers().hash_kv(*id, asked))));
    // A shutdown would wait for a thread of the runtime.
    let (sender, own) = tokio::sync::oneshot::channel();
    let hash = move || drop(sender.send(view.hash_kv(0).map(|hash| (hash, has_one_hash(&view)))));
    std::thread::Builder::new().name("inherited-keys".to_owned()).spawn(hash).ok()?;
    let (answers, own) = tokio::join!(answers, own);
    let (own, has_one_hash) = own.ok()?.ok()?;
    handle.linearizable().await.ok()?;
    let latest = handle.view().revision();
    let is_equal = |answer| match answer {
        PeerHash::FutureRevision => Some(false),
        PeerHash::Hash(other) if !(own.hash_revision..=latest).contains(&other.revision) => Some(false),
        PeerHash::Hash(other) => {
            // A history that was never compacted has -1 or 0.
            let is_comparable = other.hash_revision == own.hash_revision
                && other.compact_revision.max(0) == own.compact_revision.max(0);
            (is_comparable && (has_one_hash || other.hash == own.hash)).then_some(other.hash == own.hash)
        }
    };
    Some(peers.iter().zip(answers).filter_map(|(id, answer)| Some((*id, is_equal(answer.ok()??)?))).collect())
}

/// Whether all versions of etcd hash this state alike. COMPAT.md has the exceptions: hash-while-compacting and
/// hash-put-again.
fn has_one_hash(view: &View) -> bool {
    let mut changed = HashSet::new();
    let mut events = view.events_from(store::Revision { main: view.revision(), sub: 0 });
    (view.compacted() <= 0 || view.count(KeyRange::from_wire(&[0], &[0])) > 0)
        && events.all(|event| event.is_ok_and(|(_, event)| changed.insert(event.key.to_vec())))
}
