//! The counters of `/v2/stats/store`. They cover the requests that this member has answered.

use node::Handle;
use std::sync::atomic::{AtomicU64, Ordering};
use v2keys::Action;

/// The counters of a member.
#[derive(Default)]
pub(crate) struct Counts {
    pub gets: Outcomes,
    /// By [`Action`].
    writes: [Outcomes; Action::Expire as usize + 1],
    watchers: AtomicU64,
}

/// The failures and successes of one kind of request.
#[derive(Default)]
pub(crate) struct Outcomes([AtomicU64; 2]);

impl Outcomes {
    pub fn count(&self, is_success: bool) {
        self.0[usize::from(is_success)].fetch_add(1, Ordering::Relaxed);
    }

    fn failures(&self) -> u64 {
        self.0[0].load(Ordering::Relaxed)
    }

    fn successes(&self) -> u64 {
        self.0[1].load(Ordering::Relaxed)
    }
}

/// Counts a waiting client until it is dropped.
pub(crate) struct Watcher(Handle);

pub(crate) fn watcher(handle: &Handle) -> Watcher {
    handle.extension::<Counts>().watchers.fetch_add(1, Ordering::Relaxed);
    Watcher(handle.clone())
}

impl Drop for Watcher {
    fn drop(&mut self) {
        self.0.extension::<Counts>().watchers.fetch_sub(1, Ordering::Relaxed);
    }
}

impl Counts {
    /// The counters of a write.
    pub fn of(&self, action: Action) -> &Outcomes {
        &self.writes[action as usize]
    }

    /// All counters, in etcd's order.
    pub fn to_json(&self) -> String {
        let named = [Action::Delete, Action::Update, Action::Create, Action::CompareAndSwap, Action::CompareAndDelete];
        let requests = [("gets", &self.gets), ("sets", self.of(Action::Set))].into_iter();
        let requests = requests.chain(named.map(|action| (action.name(), self.of(action))));
        let fields =
            requests.map(|(name, it)| format!(r#""{name}Success":{},"{name}Fail":{},"#, it.successes(), it.failures()));
        let (expired, watchers) = (self.of(Action::Expire).successes(), self.watchers.load(Ordering::Relaxed));
        format!(r#"{{{}"expireCount":{expired},"watchers":{watchers}}}"#, fields.collect::<String>())
    }
}
