//! Checks that a member's queues stay within their limits, and records their peak sizes. Also checks that no snapshots
//! or retained segments leak.

use disk::{Disk, OpenMode, SimDisk};
use member::core::{self, Core};
use member::{boot, limits};
use std::io::ErrorKind;

/// The sizes of a member's queues and of its data in flight.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct QueueSizes {
    /// Entries queued for Store.
    pub entries: usize,
    /// Their size in bytes.
    pub entry_bytes: usize,
    /// Writes queued for the log.
    pub appends: usize,
    /// The size of their entries in bytes.
    pub append_bytes: usize,
    /// Proposals that wait for a leader.
    pub held: usize,
    /// Their size in bytes.
    pub held_bytes: usize,
    /// Bytes of entries that Core keeps: not durable, not committed, or for members that lag.
    pub tail_bytes: usize,
    /// Bytes of the segments that only other members need.
    pub retained_bytes: usize,
    /// Bytes that Core has sent to one member and that are not acknowledged.
    pub in_flight_bytes: usize,
    /// Event bytes in flight to one watch stream.
    pub watch_bytes: usize,
    /// Snapshots in flight from one member.
    pub snapshots: usize,
    /// Bytes of snapshots in flight in the whole cluster.
    pub snapshot_bytes: usize,
}

/// The limits that vary between runs.
#[derive(Clone, Copy, Debug)]
pub struct Bounds {
    /// Bytes queued for Store beyond which new entries are rejected.
    pub backlog_bytes: usize,
    /// The limit on uncommitted bytes.
    pub uncommitted_bytes: usize,
    /// Bytes in flight to one member.
    pub in_flight_bytes: usize,
    /// Bytes of the segments that only other members need.
    pub retained_bytes: usize,
}

impl QueueSizes {
    /// Raises each field to the maximum of both values.
    pub fn merge_max(&mut self, other: &QueueSizes) {
        let QueueSizes { entries, entry_bytes, appends, append_bytes, held, held_bytes, .. } = other;
        self.entries = self.entries.max(*entries);
        self.entry_bytes = self.entry_bytes.max(*entry_bytes);
        self.appends = self.appends.max(*appends);
        self.append_bytes = self.append_bytes.max(*append_bytes);
        self.held = self.held.max(*held);
        self.held_bytes = self.held_bytes.max(*held_bytes);
        let QueueSizes { tail_bytes, in_flight_bytes, watch_bytes, snapshots, snapshot_bytes, .. } = other;
        self.tail_bytes = self.tail_bytes.max(*tail_bytes);
        self.retained_bytes = self.retained_bytes.max(other.retained_bytes);
        self.in_flight_bytes = self.in_flight_bytes.max(*in_flight_bytes);
        self.watch_bytes = self.watch_bytes.max(*watch_bytes);
        self.snapshots = self.snapshots.max(*snapshots);
        self.snapshot_bytes = self.snapshot_bytes.max(*snapshot_bytes);
    }
}

/// The most entries queued for Store: the backlog limit, plus the proposals accepted before it takes effect.
const ENTRIES_MAX: usize = limits::APPLY_BACKLOG_MAX as usize + limits::PROPOSALS_MAX;

/// The size of the largest simulated request, with a margin.
const REQUEST_BYTES_MAX: usize = 256 << 10;

/// A member sends each of the six others one snapshot at a time.
const SNAPSHOTS_MAX: usize = 6;

/// The limit on snapshots in flight in a cluster. Production keeps at most eight chunks of a snapshot in memory. The
/// simulator keeps whole snapshots, but they are small.
const SNAPSHOT_BYTES_MAX: usize = 64 << 20;

/// A stream just below its limit can still receive one slice of history, or one revision.
const WATCH_BYTES_MAX: usize = limits::WATCH_BYTES_MAX + limits::WATCH_CATCH_UP_BYTES + REQUEST_BYTES_MAX;

/// Checks the queue sizes of a member and updates `peak`.
///
/// # Panics
/// If a queue exceeds its limit.
pub fn check(peak: &mut QueueSizes, bounds: &Bounds, waiting: &QueueSizes) {
    let Bounds { backlog_bytes, uncommitted_bytes, in_flight_bytes, retained_bytes } = *bounds;
    assert!(waiting.entries <= ENTRIES_MAX, "{} entries wait for Store", waiting.entries);
    assert!(waiting.held <= limits::HELD_PROPOSALS_MAX, "{} proposals are held", waiting.held);
    assert!(waiting.snapshots <= SNAPSHOTS_MAX, "{} snapshots of one member are in flight", waiting.snapshots);
    // Entries that were in the log before Store fell behind are still committed.
    let entry_bytes_max = backlog_bytes + uncommitted_bytes + in_flight_bytes + REQUEST_BYTES_MAX;
    let bounds = [
        (waiting.entry_bytes, entry_bytes_max, "bytes wait for Store"),
        (waiting.snapshot_bytes, SNAPSHOT_BYTES_MAX, "bytes of snapshots are in flight"),
        (waiting.append_bytes, uncommitted_bytes + REQUEST_BYTES_MAX, "bytes wait for the log"),
        (waiting.held_bytes, limits::HELD_PROPOSAL_BYTES_MAX + REQUEST_BYTES_MAX, "bytes of proposals are held"),
        (waiting.tail_bytes, limits::TAIL_BYTES_MAX as usize + entry_bytes_max, "bytes of entries are kept"),
        (waiting.retained_bytes, retained_bytes, "bytes of the log are retained"),
        (waiting.in_flight_bytes, in_flight_bytes + REQUEST_BYTES_MAX, "bytes are in flight to one member"),
        (waiting.watch_bytes, WATCH_BYTES_MAX, "bytes are in flight to one watch stream"),
    ];
    for (bytes, most, what) in bounds {
        assert!(bytes <= most, "{bytes} {what}, {most} are allowed");
    }
    peak.merge_max(waiting);
}

/// Checks the proposals that Core still holds after its outputs were taken, against the limits of this run.
///
/// # Panics
/// If there are too many. A single proposal may exceed the byte limit.
pub fn held(core: &Core, bounds: &core::Bounds) {
    let status = core.status();
    let (count, bytes) = (status.held, status.held_bytes);
    assert!(count <= bounds.held, "{count} proposals are held, {} are allowed", bounds.held);
    assert!(count <= 1 || bytes <= bounds.held_bytes, "{bytes} bytes are held, {} are allowed", bounds.held_bytes);
}

/// Checks the size of the entries that a leader has read back from its log.
///
/// # Panics
/// If more than the last one is beyond the limit.
pub fn fetched(fetch: &raft::Fetch, entries: &[raft::Entry]) {
    let bytes: usize = entries.iter().rev().skip(1).map(|entry| entry.data.len()).sum();
    assert!(bytes <= fetch.bytes_max, "{bytes} bytes are read for {fetch:?}");
}

/// Returns the name and size of each file of the write-ahead log on a healthy disk.
pub fn log_files(disk: &SimDisk) -> Vec<(String, u64)> {
    let with_size = |name: String| {
        let bytes = disk.open(&format!("{}/{name}", boot::dirs::LOG), OpenMode::Read)?.len()?;
        Ok((name, bytes))
    };
    let files = disk.list(boot::dirs::LOG).and_then(|names| names.into_iter().map(with_size).collect());
    files.expect("a healthy disk is readable")
}

/// Checks that a member of a quiescent cluster has installed or discarded every received snapshot, and retains no
/// segment for other members.
///
/// # Panics
/// If such a file remains.
pub fn quiesced(member: usize, disk: &SimDisk) {
    let retained: Vec<_> = log_files(disk).into_iter().filter(|(name, _)| name.ends_with(".retained")).collect();
    assert!(retained.is_empty(), "member {member} leaks segments: {retained:?}");
    let left = match disk.list(boot::dirs::SNAPSHOTS) {
        // No snapshot was received.
        Err(error) if error.kind() == ErrorKind::NotFound => Vec::new(),
        listed => listed.expect("a healthy disk is readable"),
    };
    assert!(left.is_empty(), "member {member} leaks snapshot files: {left:?}");
}
