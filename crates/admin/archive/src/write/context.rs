//! What the tasks of an archiver share: its settings, its reports, and how far the current timeline is stored.

use parking_lot::{Mutex, MutexGuard};
use std::path::PathBuf;
use std::time::{Duration, Instant};

use bytes::Bytes;
use proto::quoratepb::LongerRetention;
use quorate_client::Client;
use store::Lineage;
use tokio::sync::{Notify, watch};

use super::clock::Clock;
use super::digests::Digests;
use super::health::{Failures, Health, Source};
use super::metrics::Metrics;
use crate::messages::KvHash;
use crate::name::{Name, TimelineId};
use crate::{Error, Location, Recipients, Retain, Time};

/// The archive is healthy while its age exceeds the interval by no more than this.
pub const AGE_MAX: Duration = Duration::from_secs(60);
/// How long an archiver may report no progress before its first snapshot is stored. A hung mount causes no error.
const SILENCE_MAX: Duration = Duration::from_secs(3 * 60);

/// The flags of `etcdctl archive run`.
#[derive(Clone)]
pub struct Settings {
    /// The longest time for which a change waits before its upload. Other periods are multiples of it.
    pub interval: Duration,
    /// The time between snapshots of a cluster that changes.
    pub snapshot_interval: Duration,
    /// How far back all states stay restorable. With `None`, the archive keeps the retention that it has recorded.
    pub retain: Option<Retain>,
    /// Why the retention may not be what the operator means. Nothing expires then.
    pub ambiguity: Option<String>,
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
    /// This retention applies to the timeline.
    Retaining { retain: Retain },
    /// The location has a history with this cluster id that is not provably this archiver's.
    OtherHistory { timeline: String, retain: Retain },
    /// Reported every second.
    Health(Health),
    /// Retention has deleted objects.
    Expired { objects: u64 },
    /// Retention has failed, and is repeated later.
    RetentionFailed { error: String },
    /// Nothing has failed, but the operator must decide something.
    Asking { question: String },
    /// The archiver has stopped. This revision can be restored.
    Stopped { revision: i64 },
}

/// The member that a timeline follows, and what is known about its history.
#[derive(Clone)]
pub struct Followed {
    pub timeline: TimelineId,
    pub client: Client,
    pub lineage: Option<Lineage>,
    pub restore_token: String,
}

/// The state of the current timeline.
#[derive(Clone, Default)]
pub struct Position {
    /// `None` until it has begun.
    pub followed: Option<Followed>,
    /// `None` until the archive was read.
    pub retain: Option<Retain>,
    /// An earlier part of its history that keeps a longer period.
    pub longer: Option<LongerRetention>,
    /// Whether the last upload has found no space.
    pub is_full: bool,
    /// The newest manifest, while it and all later chunks are believed to exist.
    pub manifest: Option<Name>,
    /// The number of stored chunks.
    pub chunks: i64,
    /// The highest stored revision.
    pub revision: i64,
    /// The time up to which all writes are stored.
    pub confirmed: Time,
    pub is_uploading_snapshot: bool,
    /// The last recorded hash of all keys.
    pub hash: Option<KvHash>,
}

pub struct Context {
    pub location: Location,
    pub settings: Settings,
    pub metrics: Metrics,
    /// Asks for a pass of the upkeep.
    pub upkeep: Notify,
    /// A snapshot waits for the record, because a timeline without one is never deleted. It does not wait for a second
    /// attempt.
    pub may_upload: watch::Sender<bool>,
    pub clock: Mutex<Clock>,
    pub digests: Mutex<Digests>,
    failures: Mutex<Failures>,
    last_event: Mutex<Instant>,
    position: Mutex<Position>,
    report: Box<dyn Fn(Event) + Send + Sync>,
    is_stopping: watch::Sender<bool>,
}

impl Context {
    pub fn new(location: Location, settings: Settings, report: Box<dyn Fn(Event) + Send + Sync>) -> Context {
        Context {
            location,
            settings,
            metrics: Metrics::new(),
            upkeep: Notify::new(),
            may_upload: watch::Sender::default(),
            clock: Mutex::new(Clock::new()),
            digests: Mutex::default(),
            failures: Mutex::default(),
            last_event: Mutex::new(Instant::now()),
            position: Mutex::default(),
            report,
            is_stopping: watch::Sender::default(),
        }
    }

    /// Prepares for a new timeline.
    pub fn reset(&self) {
        *self.position() = Position::default();
        *self.digests.lock() = Digests::Unneeded;
        self.may_upload.send_replace(false);
    }

    pub fn now(&self) -> Time {
        self.clock.lock().now()
    }

    pub fn report(&self, event: Event) {
        if !matches!(event, Event::Health(_)) {
            *self.last_event.lock() = Instant::now();
        }
        (self.report)(event);
    }

    /// Counts a failure. It lasts until [`Context::recover`].
    pub fn fail(&self, source: Source, error: &str) {
        self.metrics.failed(source);
        self.failures.lock().add(source, error);
    }

    pub fn recover(&self, source: Source) {
        self.failures.lock().end(source);
    }

    pub fn lasting(&self, source: Source) -> Option<String> {
        self.failures.lock().lasting(source)
    }

    pub fn health(&self) -> Health {
        let cause = [Source::Store, Source::Snapshot, Source::Cluster].into_iter().find_map(|it| self.lasting(it));
        Health::Blocked(match (cause, self.metrics.age(self.now())) {
            (Some(cause), _) if self.position().is_full => format!(
                "{cause}. To free space, run `etcdutl archive prune {} --retain PERIOD` with a shorter period",
                syntax::shell_operand(self.location.absolute().as_bytes())
            ),
            (Some(cause), _) => cause,
            (_, Some(age)) if age <= AGE_MAX + self.settings.interval => return Health::Working,
            (_, Some(age)) => format!("the archive is {} s old", age.as_secs()),
            _ if self.last_event.lock().elapsed() <= SILENCE_MAX => return Health::Starting,
            _ => format!("no snapshot is stored, and {} does not respond", self.location),
        })
    }

    /// Stores an object. If the location has become full, retention runs at once.
    pub async fn put(&self, name: &Name, object: Bytes) -> Result<(), Error> {
        let result = self.location.put(name, object).await;
        let is_full = result.as_ref().is_err_and(Error::is_full);
        if !std::mem::replace(&mut self.position().is_full, is_full) && is_full {
            self.upkeep.notify_one();
        }
        result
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
            self.metrics.failed(Source::Store);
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
