//! Tells the [eager](member::hub::Hub::eager_progress) watch streams of a connection of its linearizable reads.

use member::limits::WATCH_EAGER_MS;
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};
use tokio::sync::watch;

/// The reads of one connection. Few connections ever have a subscriber.
#[derive(Clone, Debug, Default)]
pub struct Reads(Arc<OnceLock<watch::Sender<()>>>);

impl Reads {
    /// A read has learned the current revision.
    pub(crate) fn announce(&self) {
        if let Some(sender) = self.0.get() {
            // This fails at once if there is no subscriber.
            let _ = sender.send(());
        }
    }

    /// Subscribes a stream that has just become eager.
    pub(crate) fn subscribe(&self) -> Subscription {
        let reads = self.0.get_or_init(|| watch::Sender::new(())).subscribe();
        Subscription(Some((reads, Instant::now() + Duration::from_millis(WATCH_EAGER_MS))))
    }
}

/// The reads up to a time. The default has none.
#[derive(Default)]
pub(crate) struct Subscription(Option<(watch::Receiver<()>, Instant)>);

impl Subscription {
    pub(crate) fn is_active(&self) -> bool {
        self.0.is_some()
    }

    /// Waits for a read. The first one after the time ends the subscription. Cancel safe.
    pub(crate) async fn next(&mut self) {
        let Some((reads, until)) = &mut self.0 else { return };
        if Box::pin(reads.changed()).await.is_err() || Instant::now() >= *until {
            self.0 = None;
        }
    }
}
