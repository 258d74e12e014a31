//! Counts what succeeded. Resources also stay flat if the load has stopped, so every kind of load must make progress.

use super::plan::Plan;
use anyhow::{Result, ensure};
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::fmt;
use tokio::sync::Notify;

/// The successes of each kind in each quarter of the run.
pub struct Progress {
    plan: Plan,
    counts: RefCell<BTreeMap<&'static str, [u64; 4]>>,
    changed: Notify,
}

const KINDS: [&str; 12] = [
    "txns",
    "lists",
    "watch events",
    "progress notifications",
    "leased keys",
    "expired keys",
    "renewals",
    "compactions",
    "backups",
    "logins",
    "restarts",
    "snapshots installed",
];

impl Progress {
    /// All counts are zero.
    pub fn new(plan: Plan) -> Progress {
        Progress { plan, counts: RefCell::new(KINDS.map(|kind| (kind, [0; 4])).into()), changed: Notify::new() }
    }

    /// Counts one success.
    pub fn count(&self, kind: &str) {
        self.counts.borrow_mut().get_mut(kind).expect("the kind is listed")[self.plan.quarter().min(3)] += 1;
        self.changed.notify_waiters();
    }

    /// Waits for this many further successes.
    pub async fn wait_for(&self, kind: &str, more: u64) {
        let total = self.total(kind) + more;
        while self.total(kind) < total {
            self.changed.notified().await;
        }
    }

    /// The successes so far.
    pub fn total(&self, kind: &str) -> u64 {
        self.counts.borrow()[kind].iter().sum()
    }

    /// Fails unless every kind has succeeded in every quarter, or at least once in a short run.
    pub fn check(&self) -> Result<()> {
        for (kind, counts) in self.counts.borrow().iter() {
            let has_progress = if self.plan.is_short() { *counts != [0; 4] } else { !counts.contains(&0) };
            ensure!(has_progress, "no progress: {kind} in each quarter of the run: {counts:?}");
        }
        Ok(())
    }
}

impl fmt::Display for Progress {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str(&KINDS.map(|kind| format!("{} {kind}", self.total(kind))).join(", "))
    }
}
