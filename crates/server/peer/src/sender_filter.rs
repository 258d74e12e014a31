//! The members whose raft messages are accepted during a first start. `first_start_check` explains why.

use member::first_start::{Answer, Check, Needs};
use member::history::HistorySummary;
use member::ids::MemberId;
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use store::roster::Member;

/// While enabled, accepts only the peers that have passed the check.
#[derive(Default)]
pub(super) struct SenderFilter {
    is_enabled: AtomicBool,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    check: Option<Check>,
    /// Whether this member was just restored. Only the lists of peers without a summary count then.
    is_restore: bool,
    /// After a restore, the URLs that the other members have named in their requests.
    announced: BTreeMap<MemberId, Vec<String>>,
    /// The other members. Until they are known, they count as one that has not answered. A joining member that has
    /// restarted before its first entries learns them only from the leader.
    peers: Vec<MemberId>,
    /// Why the last request to a peer has failed.
    failures: BTreeMap<MemberId, String>,
}

impl SenderFilter {
    pub fn begin(&self, check: Check) {
        self.state.lock().check = Some(check);
        self.is_enabled.store(true, Ordering::Release);
    }

    pub fn begin_after_restore(&self) {
        self.state.lock().is_restore = true;
        self.begin(Check::new(Needs::EachPeer));
    }

    pub fn is_restore(&self) -> bool {
        self.state.lock().is_restore
    }

    pub fn announce(&self, id: MemberId, urls: Vec<String>) {
        self.state.lock().announced.entry(id).or_insert(urls);
    }

    /// Returns each announced URL once, and then `None`, so that the listed URL gets its turn.
    pub fn next_announced(&self, id: MemberId) -> Option<String> {
        let State { announced, .. } = &mut *self.state.lock();
        let url = announced.get_mut(&id)?.pop();
        if url.is_none() {
            announced.remove(&id);
        }
        url
    }

    pub fn end(&self) {
        self.is_enabled.store(false, Ordering::Release);
    }

    pub fn is_enabled(&self) -> bool {
        self.is_enabled.load(Ordering::Acquire)
    }

    pub fn is_unconfirmed(&self) -> bool {
        self.state.lock().check.as_ref().is_some_and(Check::is_unconfirmed)
    }

    pub fn set_peers(&self, peers: Vec<MemberId>) {
        self.state.lock().peers = peers;
    }

    pub fn accepts(&self, id: MemberId) -> bool {
        !self.is_enabled() || {
            let State { check, peers, .. } = &*self.state.lock();
            let unknown = peers.is_empty().then_some(MemberId::NONE);
            check.as_ref().is_some_and(|check| check.accepts(id, peers.iter().copied().chain(unknown)))
        }
    }

    /// The members whose answers still block this first start. Empty once the messages of any peer are accepted.
    pub fn awaited(&self) -> Vec<MemberId> {
        let State { check, peers, .. } = &*self.state.lock();
        let is_waiting = |check: &&Check| !peers.iter().any(|&peer| check.accepts(peer, peers.iter().copied()));
        check
            .iter()
            .filter(|_| self.is_enabled())
            .filter(is_waiting)
            .flat_map(|check| check.awaited(peers.iter().copied()))
            .collect()
    }

    /// Why a peer's messages are dropped, once a request has failed.
    pub fn drop_reason(&self, id: MemberId) -> Option<String> {
        let restored = self.state.lock().check.as_ref().and_then(Check::restored_peer).map(|peer| {
            format!(
                "its messages are ignored, because member {peer:x} holds a restored backup and this member is empty: \
                 restore that backup on every member, or begin anew: stop all members and move their data directories aside"
            )
        });
        let failure = restored.or_else(|| self.state.lock().failures.get(&id).cloned());
        let others = || "its messages are ignored until all initial members have answered".to_owned();
        let no_restore = || {
            "its messages are ignored, because an empty cluster would begin: give --initial-restore-from to all members, \
             and move their empty data directories aside; or give it to none"
                .to_owned()
        };
        let awaits_restore = self.state.lock().check.as_ref().is_some_and(Check::awaits_restore);
        let reason = failure.or_else(|| (!self.awaited().is_empty()).then(others));
        reason.or_else(|| awaits_restore.then(no_restore)).filter(|_| !self.accepts(id))
    }

    pub fn record(
        &self,
        id: MemberId,
        me: MemberId,
        listed: &[Member],
        summary: Option<&HistorySummary>,
        is_current: bool,
    ) {
        let State { check, failures, .. } = &mut *self.state.lock();
        failures.remove(&id);
        if let Some(check) = check {
            check.record(id, Answer::of(me, listed, summary, is_current));
            check.note_list(me, listed, summary);
        }
    }

    pub fn record_failure(&self, id: MemberId, url: &str, error: &str) {
        let reason =
            format!("its messages are ignored until {url}/members shows whether this member has run before: {error}");
        self.state.lock().failures.insert(id, reason);
    }
}
