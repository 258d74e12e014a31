//! The members whose raft messages are accepted during a first start. `first_start_check` explains why.

use super::remote;
use std::collections::BTreeMap;
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, Ordering};

/// Who is heard.
#[derive(Default)]
pub(super) struct Wary {
    is_on: AtomicBool,
    /// Who was asked, and who could not be, with the reason.
    asked: Mutex<BTreeMap<u64, Result<(), String>>>,
}

impl Wary {
    pub fn begin(&self) {
        self.is_on.store(true, Ordering::Release);
    }

    pub fn end(&self) {
        self.is_on.store(false, Ordering::Release);
    }

    pub fn is_on(&self) -> bool {
        self.is_on.load(Ordering::Acquire)
    }

    pub fn hears(&self, id: u64) -> bool {
        !self.is_on() || matches!(remote::lock(&self.asked).get(&id), Some(Ok(())))
    }

    /// Why a member is not heard, once that is known.
    pub fn why_deaf_to(&self, id: u64) -> Option<String> {
        let asked = remote::lock(&self.asked);
        asked.get(&id).filter(|_| self.is_on())?.clone().err()
    }

    pub fn hear(&self, id: u64) {
        remote::lock(&self.asked).insert(id, Ok(()));
    }

    pub fn cannot_ask(&self, id: u64, url: &str, error: &str) {
        let why = format!(
            "it is not heard, because it cannot be asked at {url}/members whether this member has run before: {error}"
        );
        remote::lock(&self.asked).insert(id, Err(why));
    }
}
