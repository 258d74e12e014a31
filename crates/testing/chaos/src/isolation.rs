//! Tracks the leaders that a fault has isolated from the other members. Such a member may have lost its leadership
//! without knowing it.

use std::sync::Arc;
use tokio::sync::watch;

/// The number of such faults for each member. Clones share the counters.
#[derive(Clone, Debug)]
pub struct Isolation(Arc<Vec<watch::Sender<u32>>>);

impl Isolation {
    /// No member is isolated.
    pub fn new(members: usize) -> Isolation {
        Isolation(Arc::new((0..members).map(|_| watch::Sender::new(0)).collect()))
    }

    /// Adds or removes one fault.
    pub fn set(&self, member: usize, is_isolated: bool) {
        self.0[member].send_modify(|faults| *faults = if is_isolated { *faults + 1 } else { *faults - 1 });
    }

    /// Whether a member is isolated.
    pub fn is_isolated(&self, member: usize) -> bool {
        *self.0[member].borrow() > 0
    }

    /// Waits until a member is isolated.
    pub async fn wait_until_isolated(&self, member: usize) {
        let mut faults = self.0[member].subscribe();
        faults.wait_for(|faults| *faults > 0).await.expect("the sender is alive");
    }
}
