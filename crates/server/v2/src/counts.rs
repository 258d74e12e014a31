//! The counters of `/v2/stats/store`. They cover the requests that this member has answered.

use std::sync::atomic::{AtomicU64, Ordering};
use v2keys::Action;

pub(crate) static GETS: Outcomes = Outcomes::new();
/// By [`Action`].
static WRITES: [Outcomes; Action::Expire as usize + 1] = [const { Outcomes::new() }; _];
static WATCHERS: AtomicU64 = AtomicU64::new(0);

/// The failures and successes of one kind of request.
pub(crate) struct Outcomes([AtomicU64; 2]);

impl Outcomes {
    const fn new() -> Outcomes {
        Outcomes([AtomicU64::new(0), AtomicU64::new(0)])
    }

    pub fn count(&self, is_success: bool) {
        self.0[usize::from(is_success)].fetch_add(1, Ordering::Relaxed);
    }

    fn get(&self, is_success: bool) -> u64 {
        self.0[usize::from(is_success)].load(Ordering::Relaxed)
    }
}

/// The counters of a write.
pub(crate) fn of(action: Action) -> &'static Outcomes {
    &WRITES[action as usize]
}

/// Counts a waiting client until it is dropped.
pub(crate) struct Watcher(());

pub(crate) fn watcher() -> Watcher {
    WATCHERS.fetch_add(1, Ordering::Relaxed);
    Watcher(())
}

impl Drop for Watcher {
    fn drop(&mut self) {
        WATCHERS.fetch_sub(1, Ordering::Relaxed);
    }
}

/// All counters, in etcd's order.
pub(crate) fn to_json() -> String {
    let named = [Action::Delete, Action::Update, Action::Create, Action::CompareAndSwap, Action::CompareAndDelete];
    let requests = [("gets", &GETS), ("sets", of(Action::Set))].into_iter();
    let requests = requests.chain(named.map(|action| (action.name(), of(action))));
    let fields =
        requests.map(|(name, it)| format!(r#""{name}Success":{},"{name}Fail":{},"#, it.get(true), it.get(false)));
    let (expired, watchers) = (of(Action::Expire).get(true), WATCHERS.load(Ordering::Relaxed));
    format!(r#"{{{}"expireCount":{expired},"watchers":{watchers}}}"#, fields.collect::<String>())
}
