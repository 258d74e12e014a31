//! The record of the peers that have shown another history: in an answer at their listed URL, or only in a call.

use member::ids::MemberId;
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use proto::quoratepb::OtherHistory;
use tokio::sync::Notify;

/// A refused peer calls ten times a second. It is reported for this long after its last call.
const CALLER_LIFETIME: Duration = Duration::from_secs(10);
const CALLERS_MAX: usize = 64;

#[derive(Default)]
pub(super) struct Strangers {
    /// Whether `answered` has an element. It is read for each message.
    has_answered: AtomicBool,
    answered: Mutex<BTreeMap<MemberId, OtherHistory>>,
    callers: Mutex<BTreeMap<MemberId, (OtherHistory, Instant)>>,
    /// Notified when a caller is refused.
    pub called: Notify,
}

impl Strangers {
    /// Whether no message may be exchanged with this member.
    pub fn excludes(&self, id: MemberId) -> bool {
        self.has_answered.load(Ordering::Acquire) && self.answered.lock().contains_key(&id)
    }

    /// Records the answer of a member with another history. Returns whether that is new.
    pub fn exclude(&self, other: OtherHistory) -> bool {
        self.change(|answered| answered.insert(MemberId(other.id), other)).is_none()
    }

    /// Records any other answer.
    pub fn admit(&self, id: MemberId) {
        self.change(|answered| answered.remove(&id));
    }

    /// Forgets the answers of former members.
    pub fn retain(&self, is_member: impl Fn(MemberId) -> bool) {
        self.change(|answered| answered.retain(|&id, _| is_member(id)));
    }

    /// Changes `answered`, and keeps `has_answered` in step with it.
    fn change<T>(&self, change: impl FnOnce(&mut BTreeMap<MemberId, OtherHistory>) -> T) -> T {
        let mut answered = self.answered.lock();
        let result = change(&mut answered);
        self.has_answered.store(!answered.is_empty(), Ordering::Release);
        result
    }

    /// Records a refused request.
    pub fn record_caller(&self, other: OtherHistory) {
        let mut callers = self.callers.lock();
        callers.retain(|_, (_, at)| at.elapsed() < CALLER_LIFETIME);

        // Anyone can call under any id, so a full record accepts no new ones.
        if callers.len() < CALLERS_MAX || callers.contains_key(&MemberId(other.id)) {
            callers.insert(MemberId(other.id), (other, Instant::now()));
        }

        self.called.notify_one();
    }

    /// All strangers by id, without the callers that `is_connected` refutes.
    pub fn list(&self, is_connected: impl Fn(MemberId) -> bool) -> Vec<OtherHistory> {
        let callers = self.callers.lock().clone().into_iter();
        let callers = callers.filter(|(id, (_, at))| at.elapsed() < CALLER_LIFETIME && !is_connected(*id));
        let mut all: BTreeMap<MemberId, OtherHistory> = callers.map(|(id, (other, _))| (id, other)).collect();

        all.extend(self.answered.lock().clone());
        all.into_values().collect()
    }
}
