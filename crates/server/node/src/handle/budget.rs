//! The memory budget that all large responses of a member share. The crate `api` decides how much each reserves.

use std::sync::Arc;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// The total memory for large responses.
pub const BUDGET_BYTES: usize = 128 << 20;
/// Bytes per permit of the semaphore.
pub const UNIT_BYTES: usize = 1 << 10;

/// The memory available for large responses. Clones share it.
#[derive(Clone)]
pub struct Budget(Arc<Semaphore>);

impl Default for Budget {
    fn default() -> Budget {
        Budget(Arc::new(Semaphore::new(BUDGET_BYTES / UNIT_BYTES)))
    }
}

impl Budget {
    /// Waits until `bytes` can be reserved. A request above the total reserves the whole budget.
    pub async fn reserve(&self, bytes: usize) -> Reservation {
        let permit = self.0.clone().acquire_many_owned(units(bytes) as u32).await;
        Reservation(permit.expect("the semaphore is never closed"))
    }

    /// The bytes that are not reserved.
    pub fn free_bytes(&self) -> usize {
        self.0.available_permits() * UNIT_BYTES
    }
}

/// Reserved memory, released on drop.
#[derive(Debug)]
pub struct Reservation(OwnedSemaphorePermit);

impl Reservation {
    /// Shrinks the reservation to at most `bytes`.
    pub fn shrink(&mut self, bytes: usize) {
        let more = self.0.num_permits().saturating_sub(units(bytes));
        drop(self.0.split(more));
    }
}

fn units(bytes: usize) -> usize {
    bytes.div_ceil(UNIT_BYTES).min(BUDGET_BYTES / UNIT_BYTES)
}
