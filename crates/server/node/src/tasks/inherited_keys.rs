//! Compares the keys that the hash chain does not cover: those of an import, a restore or a snapshot, and those of an
//! old release of etcd.
//!
//! After each start, such a member compares HashKV with its peers. A difference is logged and shown by `etcdctl doctor`.
//! It raises no alarm, because that would stop the writes of a cluster in the middle of its migration or upgrade.
//!
//! An old release applies some entries that this member denies. It is therefore compared again after such an entry.
//!
//! A member of etcd applies no writes while it hashes. Peers are therefore asked one at a time, and etcd rarely.

use super::markers::with_marker;
use super::old_etcd;
use crate::handle::Handle;
use crate::handle::reference::{self, Reference, undecided};
use backoff::Backoff;
use disk::OsDisk;
use member::boot::{Keys, record_keys};
use member::ids::MemberId;
use proto::quoratepb::KeyComparison;
use proto::quoratepb::key_comparison::Outcome::{Different, Equal, Undecided};
use std::collections::BTreeMap;
use std::time::{Duration, Instant};

/// The pause between two rounds.
const BACKOFF: Backoff = Backoff { min: Duration::from_millis(500), max: Duration::from_secs(3600) };
/// How often the task looks whether a round is due.
const POLL_INTERVAL: Duration = Duration::from_millis(250);
/// A pause is also this many times as long as the last round, in which each member reads its whole history.
const PAUSE_FACTOR: u32 = 10;
/// A peer that sends no hash chain in this time is treated as etcd.
const CHAIN_TIMEOUT: Duration = Duration::from_secs(2);
/// How often a member of etcd is asked after a start.
const ETCD_REQUESTS_MAX: u32 = 3;

/// The progress with one peer.
#[derive(Default)]
struct Peer {
    comparison: KeyComparison,
    is_voter: bool,
    is_etcd: bool,
    requests: u32,
    has_differed: bool,
    /// Whether it may have applied an entry that this member has denied. The other peers then prove nothing about it.
    is_suspect: bool,
}

impl Peer {
    fn is_due(&self) -> bool {
        match self.comparison.outcome() {
            Equal => false,
            Different => !self.is_etcd,
            _ => !self.is_etcd || self.requests < ETCD_REQUESTS_MAX,
        }
    }
}

type Peers = BTreeMap<MemberId, Peer>;

/// Runs until the member stops. Members that are added later compare their own keys.
pub async fn compare_inherited_keys(handle: Handle, disk: OsDisk) {
    while !handle.view().has_inherited_chain() && old_etcd::peers(&handle).is_empty() {
        tokio::time::sleep(BACKOFF.min).await;
        if handle.is_stopping() {
            return;
        }
    }

    let mut peers: Peers = handle.view().roster().members().map(|member| (member.id, Peer::default())).collect();
    peers.remove(&handle.settings().member_id);
    publish(&handle, &peers);

    let mut rounds = Pace::new();
    // A client may cause denials all the time, so these rounds become rarer too.
    let mut denials = Pace::new();
    let mut denied_entries = 0;
    let mut recorded = None;

    while !handle.is_stopping() {
        peers.retain(|id, _| handle.view().roster().get(*id).is_some());

        let denied_now = handle.view().denied_entries();
        if denied_now != denied_entries && denials.is_due() && suspect_old_etcd(&handle, &mut peers) {
            denied_entries = denied_now;
            denials.postpone(rounds.took);
            rounds = Pace::new();
        }

        if rounds.is_due() && can_compare(&handle, &peers).await {
            let started = Instant::now();
            round(&handle, &mut peers).await;
            rounds.postpone(started.elapsed());
        }

        let verdict = verdict(&peers);
        if let Some(keys) = verdict.filter(|_| verdict != recorded && !handle.is_stopping()) {
            with_marker(&disk, move |disk| record_keys(disk, keys)).await;
            recorded = verdict;
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

/// Pauses that double.
struct Pace {
    due: Instant,
    pause: Duration,
    /// The duration of the last round.
    took: Duration,
}

impl Pace {
    fn new() -> Pace {
        Pace { due: Instant::now(), pause: BACKOFF.min, took: Duration::ZERO }
    }

    fn is_due(&self) -> bool {
        Instant::now() >= self.due
    }

    fn postpone(&mut self, took: Duration) {
        self.due = Instant::now() + self.pause.max(PAUSE_FACTOR * took);
        self.pause = BACKOFF.after(self.pause);
        self.took = took;
    }
}

/// Begins again with the old releases that have not differed yet. Returns whether any is connected.
fn suspect_old_etcd(handle: &Handle, peers: &mut Peers) -> bool {
    let old = old_etcd::peers(handle);
    for (id, _) in &old {
        let peer = peers.entry(*id).or_default();
        if peer.comparison.outcome() != Different {
            *peer = Peer { is_suspect: true, has_differed: peer.has_differed, ..Peer::default() };
        }
    }
    !old.is_empty()
}

/// Whether a peer that has not agreed is connected, and this member has all committed entries.
async fn can_compare(handle: &Handle, peers: &Peers) -> bool {
    let mut open = peers.iter().filter(|(_, peer)| peer.comparison.outcome() != Equal);
    open.any(|(id, _)| handle.peers().active_since(*id).is_some())
        && handle.status().leader != MemberId::NONE
        && handle.linearizable().await.is_ok()
}

/// What the comparisons have shown, if they are conclusive.
fn verdict(peers: &Peers) -> Option<Keys> {
    if peers.values().any(|peer| peer.comparison.outcome() == Different) {
        return Some(Keys::Differ);
    }
    peers.values().all(|peer| peer.comparison.outcome() == Equal).then_some(Keys::Agree)
}

/// Asks the peers that are due, all for the same revision, and the leader last.
async fn round(handle: &Handle, peers: &mut Peers) {
    let chains = handle.peers().chains(CHAIN_TIMEOUT).await;
    for (id, peer) in peers.iter_mut() {
        peer.is_etcd = !chains.contains_key(id);
        peer.is_voter = is_voter(handle, *id);
    }

    let leader = handle.status().leader;
    let mut ids = Vec::from_iter(peers.keys().copied());
    ids.sort_by_key(|id| *id == leader);
    let own = tokio::sync::OnceCell::new();
    for id in ids {
        if !peers[&id].is_due() || handle.peers().active_since(id).is_none() {
            continue;
        }
        let (is_etcd, votes) = (peers[&id].is_etcd, is_voter(handle, handle.settings().member_id));
        let comparison =
            if is_etcd && id == handle.status().leader && !peers[&id].is_suspect && !needs_leader(peers, id, votes) {
                undecided("it is the leader and runs etcd, which applies no writes while it hashes")
            } else {
                match own.get_or_init(|| Reference::of(handle.view())).await {
                    Ok(own) if own.is_outdated(&handle.view()) => undecided(reference::COMPACTED),
                    Ok(own) => {
                        peers.entry(id).or_default().requests += 1;
                        own.compare(handle, id, is_etcd).await
                    }
                    Err(error) => undecided(&format!("the local hash failed: {error}")),
                }
            };
        record(peers, id, comparison);
        publish(handle, peers);
    }
}

/// Whether the other voters have had their turns, and no quorum has the same keys. `votes` is about this member.
fn needs_leader(peers: &Peers, leader: MemberId, votes: bool) -> bool {
    let voters = || peers.iter().filter(|(id, peer)| **id != leader && peer.is_voter).map(|(_, peer)| peer);
    let all = voters().count() + 1 + usize::from(votes);
    let equal = voters().filter(|it| it.comparison.outcome() == Equal).count() + usize::from(votes);
    let alike = voters().map(|a| voters().filter(|b| has_same_hash(&a.comparison, &b.comparison)).count());
    alike.fold(equal, usize::max) <= all / 2 && voters().all(|it| !it.is_due() || it.comparison.outcome() == Different)
}

fn has_same_hash(a: &KeyComparison, b: &KeyComparison) -> bool {
    a.hash.is_some() && a.hash == b.hash
}

fn record(peers: &mut Peers, id: MemberId, comparison: KeyComparison) {
    let is_known = peers.values().any(|other| has_same_hash(&other.comparison, &comparison));
    let (peer, id, revision) = (peers.entry(id).or_default(), id.hex(), comparison.revision);
    match comparison.outcome() {
        Equal => tracing::info!("remote-peer-id" = id, revision, "the keys of a peer equal this member's"),
        // The first difference may come from a restart of the peer between two requests.
        Different if !peer.has_differed && !is_known => {
            peer.has_differed = true;
            peer.comparison.reason = "it has differed once, which is not confirmed".to_owned();
            return;
        }
        Different => {
            let advice = "`etcdctl doctor` has the next step";
            tracing::error!("remote-peer-id" = id, revision, advice, "the keys of a peer differ from this member's");
            peer.has_differed = true;
        }
        Undecided if peer.comparison.outcome() == Different => return,
        _ => {}
    }
    peer.comparison = comparison;
}

fn is_voter(handle: &Handle, id: MemberId) -> bool {
    handle.view().roster().get(id).is_some_and(|member| !member.is_learner)
}

fn publish(handle: &Handle, peers: &Peers) {
    *handle.comparisons() = peers.iter().map(|(id, peer)| (*id, peer.comparison.clone())).collect();
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_quorate_is_asked_again_after_a_difference_or_three_requests() {
        for (outcome, requests) in [(Different, 2), (Undecided, ETCD_REQUESTS_MAX)] {
            let comparison = KeyComparison { outcome: outcome.into(), ..KeyComparison::default() };
            let peer = Peer { comparison, requests, ..Peer::default() };
            assert!(peer.is_due());
            assert!(!Peer { is_etcd: true, ..peer }.is_due());
        }
    }
}
