//! What the tasks of an archiver share: its settings, its reports, and how far the current timeline is stored.

use locks::{Mutex, MutexGuard};
use std::path::PathBuf;
use std::time::Duration;

use tokio::sync::{Notify, watch};

use super::metrics::Metrics;
use crate::name::Name;
use crate::{Location, Recipients, Time};

/// The flags of `etcdctl archive run`.
#[derive(Clone)]
pub struct Settings {
    /// The longest time for which a change waits before its upload. Other periods are multiples of it.
    pub interval: Duration,
    /// The time between snapshots of a cluster that changes.
    pub snapshot_interval: Duration,
    /// How far back all states stay restorable. With `None`, nothing is deleted.
    pub retain: Option<Duration>,
    /// The keys for which objects are encrypted.
    pub recipients: Recipients,
    /// Whether unencrypted objects may be added to encrypted ones.
    pub may_stop_encrypting: bool,
    /// Where a snapshot waits for its upload, and changes do while the store is down.
    pub temp_dir: PathBuf,
    /// The time limit of a short request to the cluster.
    pub request_timeout: Duration,
}

/// Something for the archiver's log.
#[derive(Clone, Debug, PartialEq, Eq)]
#[expect(missing_docs, reason = "the fields are those of the log")]
pub enum Event {
    /// The location was checked.
    Started,
    /// A timeline has begun after this revision.
    Began { timeline: String, revision: i64, reason: String },
    /// A timeline cannot be continued. The next begins when its objects are stored.
    Ended { reason: String },
    /// A member has confirmed the archiver's position.
    Following { endpoint: String },
    /// A member cannot be followed.
    MemberFailed { endpoint: String, error: String },
    /// A snapshot is being downloaded or uploaded. `None` follows the last step.
    Progress(Option<(&'static str, u64, u64)>),
    /// A snapshot of this size before compression is complete in the store.
    SnapshotStored { revision: i64, bytes: u64 },
    /// A snapshot could not be downloaded.
    SnapshotFailed { error: String },
    /// An upload has failed, and is repeated.
    StoreFailed { error: String },
    /// An upload has succeeded after failures.
    StoreRecovered,
    /// Objects that the newest state needs were deleted by someone else. A new snapshot follows.
    Vanished,
    /// Retention has deleted objects.
    Expired { objects: u64 },
    /// Retention has failed, and is repeated later.
    RetentionFailed { error: String },
    /// The archiver has stopped. This revision can be restored.
    Stopped { revision: i64 },
}

/// The state of the current timeline in the store.
#[derive(Clone, Debug, Default)]
pub struct Position {
    /// The newest manifest, while it and all later chunks are believed to exist.
    pub manifest: Option<Name>,
    /// The number of stored chunks.
    pub chunks: i64,
    /// The highest stored revision.
    pub revision: i64,
    /// The time up to which all writes are stored.
    pub confirmed: Time,
    pub is_uploading_snapshot: bool,
}

pub struct Context {
    pub location: Location,
    pub settings: Settings,
    pub metrics: Metrics,
    /// Notified after each snapshot.
    pub retention: Notify,
    position: Mutex<Position>,
    report: Box<dyn Fn(Event) + Send + Sync>,
    is_stopping: watch::Sender<bool>,
}

impl Context {
    pub fn new(location: Location, settings: Settings, report: Box<dyn Fn(Event) + Send + Sync>) -> Context {
        let (metrics, retention, is_stopping) = (Metrics::new(), Notify::new(), watch::Sender::new(false));
        Context { location, settings, metrics, retention, position: Mutex::default(), report, is_stopping }
    }

    pub fn report(&self, event: Event) {
        (self.report)(event);
    }

    pub fn position(&self) -> MutexGuard<'_, Position> {
        self.position.lock()
    }

    /// Records that all writes up to a revision and a time are stored. The metrics follow if there is a snapshot.
    pub fn advance(&self, revision: i64, confirmed: Time) {
        let mut position = self.position();
        (position.revision, position.confirmed) = (position.revision.max(revision), position.confirmed.max(confirmed));
        if position.manifest.is_some() {
            self.metrics.restorable(position.revision, position.confirmed);
        }
    }

    /// Records that this manifest, or an object that belongs to it, no longer exists.
    pub fn lose(&self, manifest: &Name) {
        if self.position().manifest.take_if(|newest| newest == manifest).is_some() {
            self.metrics.restorable(0, Time(0));
            self.metrics.failed("store");
            self.report(Event::Vanished);
        }
    }

    /// Whether a change, or a snapshot without which nothing can be restored, waits for its upload.
    pub fn has_unstored_changes(&self) -> bool {
        let position = self.position();
        self.metrics.pending_bytes.get() > 0 || (position.is_uploading_snapshot && position.manifest.is_none())
    }

    pub fn stop(&self) {
        self.is_stopping.send_replace(true);
    }

    pub async fn stopping(&self) {
        // The sender outlives the receiver.
        let _ = self.is_stopping.subscribe().wait_for(|is_stopping| *is_stopping).await;
    }

    pub async fn unless_stopped<T>(&self, work: impl Future<Output = T>) -> Option<T> {
        tokio::select! {
            biased;
            () = self.stopping() => None,
            result = work => Some(result),
        }
    }
}
