//! Evidence that a fault had an effect. The schedule only shows that it was attempted.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

/// Counts the effects of a fault, such as dropped packets, killed processes and failed writes. Clones share the count.
#[derive(Clone, Debug, Default)]
pub struct EffectCounter(Arc<AtomicU64>);

impl EffectCounter {
    /// Records `count` effects.
    pub fn add(&self, count: u64) {
        self.0.fetch_add(count, Ordering::Relaxed);
    }

    /// The number of effects so far.
    pub fn count(&self) -> u64 {
        self.0.load(Ordering::Relaxed)
    }
}
