//! Limits on Core's batches and queues.

use crate::limits;

/// Limits on Core's batches and queues. The defaults come from [`limits`]. The simulator lowers them so that runs reach
/// each one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Bounds {
    /// See [`limits::APPLY_BATCH_MAX`].
    pub apply_batch: usize,
    /// See [`limits::APPLY_BATCH_BYTES_MAX`].
    pub apply_batch_bytes: usize,
    /// See [`limits::TAIL_BYTES_MAX`].
    pub tail_bytes: u64,
    /// See [`limits::RETAINED_BYTES_MAX`]. With zero, members get a snapshot for all entries that have left memory.
    pub retained_bytes: u64,
    /// See [`limits::HELD_PROPOSALS_MAX`].
    pub held: usize,
    /// See [`limits::HELD_PROPOSAL_BYTES_MAX`].
    pub held_bytes: usize,
    /// See [`limits::WAITING_CHANGES_MAX`].
    pub changes: usize,
}

impl Default for Bounds {
    fn default() -> Bounds {
        Bounds {
            apply_batch: limits::APPLY_BATCH_MAX,
            apply_batch_bytes: limits::APPLY_BATCH_BYTES_MAX,
            tail_bytes: limits::TAIL_BYTES_MAX,
            retained_bytes: limits::RETAINED_BYTES_MAX,
            held: limits::HELD_PROPOSALS_MAX,
            held_bytes: limits::HELD_PROPOSAL_BYTES_MAX,
            changes: limits::WAITING_CHANGES_MAX,
        }
    }
}
