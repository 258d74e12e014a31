//! The members whose raft messages are accepted during a first start. `first_start_check` explains why.

use super::remote;
use std::collections::BTreeMap;
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, Ordering};

/// While enabled, accepts only the peers that have passed the check.
#[derive(Default)]
pub(super) struct SenderFilter {
    is_enabled: AtomicBool,
    /// The result of the check for each peer, with the reason if the request failed.
    checked: Mutex<BTreeMap<u64, Result<(), String>>>,
}

impl SenderFilter {
    pub fn begin(&self) {
        self.is_enabled.store(true, Ordering::Release);
    }

    pub fn end(&self) {
        self.is_enabled.store(false, Ordering::Release);
    }

    pub fn is_enabled(&self) -> bool {
        self.is_enabled.load(Ordering::Acquire)
    }

    pub fn accepts(&self, id: u64) -> bool {
        !self.is_enabled() || matches!(remote::lock(&self.checked).get(&id), Some(Ok(())))
    }

    /// Why a peer's messages are dropped, once a request to it has failed.
    pub fn drop_reason(&self, id: u64) -> Option<String> {
        let checked = remote::lock(&self.checked);
        checked.get(&id).filter(|_| self.is_enabled())?.clone().err()
    }

    pub fn accept(&self, id: u64) {
        remote::lock(&self.checked).insert(id, Ok(()));
    }

    pub fn record_failure(&self, id: u64, url: &str, error: &str) {
        let reason =
            format!("its messages are ignored until {url}/members shows whether this member has run before: {error}");
        remote::lock(&self.checked).insert(id, Err(reason));
    }
}
