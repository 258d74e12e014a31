//! The limits of a member. Every queue, batch and retry should have one here.
//!
//! Under a memory limit, the runtime lowers the byte limits of the queues that the member itself fills.

use std::time::Duration;

/// Committed but unapplied entries beyond which new proposals are rejected with `etcdserver: too many requests` (etcd:
/// 5000).
pub const APPLY_BACKLOG_MAX: u64 = 5_000;

/// Bytes of committed but unapplied entries beyond which new proposals are rejected. A follower then also drops new
/// entries, which the leader resends.
pub const APPLY_BACKLOG_BYTES_MAX: u64 = 128 << 20;

/// Proposals that wait in Core's inbox.
pub const PROPOSALS_MAX: usize = 16_384;

/// Bytes of proposals in Core's inbox. A single proposal may exceed this.
pub const PROPOSAL_BYTES_MAX: usize = 64 << 20;

/// Proposals held back while there is no leader.
pub const HELD_PROPOSALS_MAX: usize = 16_384;

/// Bytes of proposals held back while there is no leader. A single proposal may exceed this.
pub const HELD_PROPOSAL_BYTES_MAX: usize = 64 << 20;

/// Bytes of in-flight proposals that are kept for a retry in case the leader fails.
pub const KEPT_PROPOSAL_BYTES_MAX: usize = 64 << 20;

/// Configuration changes that are queued behind the one in progress.
pub const WAITING_CHANGES_MAX: usize = 64;

/// Invalid messages that are reported per round. Further ones are dropped silently.
pub const INVALID_REPORTS_MAX: usize = 16;

/// Peer messages that wait in Core's inbox. Beyond this limit appends are dropped (raft resends them), but votes and
/// heartbeats are still accepted.
pub const MESSAGES_MAX: usize = 8_192;

/// Bytes of entries in the messages in Core's inbox. A single message may exceed this.
pub const MESSAGE_BYTES_MAX: usize = 64 << 20;

/// Bytes in one write to the write-ahead log.
pub const LOG_BATCH_BYTES_MAX: usize = 8 << 20;

/// A segment of the write-ahead log is closed when it has grown past this.
pub const LOG_SEGMENT_BYTES: u64 = 64_000_000;

/// Entries that one batch for Store may hold.
pub const APPLY_BATCH_MAX: usize = 4_096;

/// Bytes in one batch for Store. A single entry may exceed this.
pub const APPLY_BATCH_BYTES_MAX: usize = 8 << 20;

/// Bytes of applied entries after which the revision log is made durable, whatever their number.
pub const UNSYNCED_BYTES_MAX: u64 = 32 << 20;

/// The interval at which staged frames are written to the revision log. Large amounts are written immediately.
pub const FLUSH_INTERVAL_MS: u64 = 100;

/// Bytes of entries kept in memory for lagging members, regardless of their number. Members that respond get older
/// entries from the write-ahead log. It exceeds [`UNSYNCED_BYTES_MAX`], because only durable entries leave memory.
pub const TAIL_BYTES_MAX: u64 = 48 << 20;

/// Bytes of the write-ahead log that a leader retains for members that catch up, whatever the size of the data.
pub const RETAINED_BYTES_MAX: u64 = 16 << 30;

/// The same limit for a store with `data_bytes` in use. It covers the writes during a snapshot and its installation,
/// also at full load. For a member that is further behind, a snapshot costs less than the entries.
pub const fn retained_bytes(data_bytes: u64) -> u64 {
    data_bytes.saturating_mul(4).saturating_add(256 << 20)
}

/// How long a leader retains entries for a member that acknowledges none. This covers installing a snapshot.
pub const RETAIN_MS: u32 = 300_000;

/// That time grows by [`RETAIN_MS`] for every this many bytes of data. A slow disk installs them within it.
pub const RETAIN_STEP_BYTES: u64 = 4 << 30;

/// Responses in flight to one watch stream. Beyond this its watches fall behind and catch up from history (etcd: 128).
pub const WATCH_RESPONSES_MAX: usize = 128;

/// Event bytes in flight to one watch stream.
pub const WATCH_BYTES_MAX: usize = 4 << 20;

/// Event bytes in one watch response that is built in memory. A longer one is read from history as the client receives
/// it. With the other fields, a response of this size stays below 4 MiB, the default limit of gRPC clients.
pub const WATCH_INLINE_BYTES_MAX: usize = (4 << 20) - 1024;

/// Events of one revision in a watch response that is built in memory.
pub const WATCH_INLINE_EVENTS_MAX: usize = 1_024;

/// Event bytes up to which the revisions of a batched stream share a response.
pub const WATCH_BATCH_BYTES_MAX: usize = 256 << 10;

/// Event bytes that a stream may have in memory regardless of other streams.
pub const WATCH_SHARE_BYTES: usize = 128 << 10;

/// Event bytes in a watch response that is always built in memory.
pub const WATCH_INLINE_BYTES_MIN: usize = 4 << 10;

/// Published Views that are queued for Hub with their events. Beyond this Hub receives only the newest View, and
/// watches read history. The limit is low because each View keeps a version of the key tree alive.
pub const WATCH_QUEUED_VIEWS_MAX: usize = 128;

/// Event bytes that are queued for Hub. The events of a single View may exceed this.
pub const WATCH_QUEUED_BYTES_MAX: usize = 4 << 20;

/// Revisions in one response while catching up (etcd: 1000).
pub const WATCH_CATCH_UP_REVISIONS: i64 = 1_000;

/// Changed keys of one range whose history is searched in the index. A watcher of more reads all changes.
pub const WATCH_SEARCHED_KEYS_MAX: usize = 1 << 16;

/// Changes that Hub remembers for the next responses of watchers that catch up. Each takes 16 bytes.
pub const WATCH_SELECTED_CHANGES_MAX: usize = 1 << 19;

/// How long a progress request makes its stream eager. Kubernetes' API server does not ask again for 100 ms.
pub const WATCH_EAGER_MS: u64 = 150;

/// Two progress requests within this time show that the second one had to wait for that pause of the API server.
pub const WATCH_POLL_MS: u64 = 108;

/// How long the stream is then notified at a fixed pace.
pub const WATCH_PACED_MS: u64 = 500;

/// The shortest time between two such notifications.
pub const WATCH_PACE_MS: u64 = 15;

/// Watches that one pass over history serves together (etcd: 512).
pub const WATCH_CATCH_UP_BATCH: usize = 512;

/// Event bytes that one pass over history may gather.
pub const WATCH_CATCH_UP_BYTES: usize = 4 << 20;

/// Expired leases proposed for revocation in one poll (etcd: 500 each 500 ms).
pub const EXPIRED_LEASES_PER_POLL: usize = 500;

/// Revocations in flight (etcd: 16; Quorate uses larger batches).
pub const REVOKES_IN_FLIGHT_MAX: usize = 512;

/// Renewals that wait for a committed change of their lease. Further ones are retried by the member that received them.
pub const DEFERRED_RENEWALS_MAX: usize = 16_384;

/// Leases in one checkpoint (etcd: 1000).
pub const CHECKPOINTS_PER_PROPOSAL: usize = 1_000;

/// Checkpoints proposed in one poll (etcd: 500 each 500 ms).
pub const CHECKPOINT_PROPOSALS_PER_POLL: usize = 20;

/// The interval between comparisons of hash chains. A diverged member is detected within a second.
pub const CHAIN_CHECK_INTERVAL_MS: u64 = 500;

/// The same while all members have agreed, and nothing has changed since.
pub const CHAIN_IDLE_INTERVAL_MS: u64 = 60_000;

/// A peer that does not report its hash chain within this time is left out of the comparison.
pub const CHAIN_REPORT_TIMEOUT_MS: u64 = 400;

/// Unacknowledged bytes that a leader sends to one peer. This is less than a peer's queue holds, so that a member that
/// is far behind is not sent the same entries repeatedly.
pub const IN_FLIGHT_BYTES_MAX: usize = 32 << 20;

/// Bytes of uncommitted entries beyond which a leader rejects proposals.
pub const UNCOMMITTED_BYTES_MAX: usize = 256 << 20;

/// The time after which an unconfirmed read round is retried (etcd: 500 ms).
pub const READ_RETRY_MS: u32 = 500;

/// The interval at which the transport dials a peer again, and repeats its reports about it.
pub const REPORT_INTERVAL_MS: u64 = 100;

/// Bytes that one step of a sweep reads. This takes a few milliseconds.
pub const SWEEP_BYTES: u64 = 512 << 10;

/// How long a request may take: five seconds plus two election timeouts, as in etcd.
pub const fn request_timeout(election_timeout: Duration) -> Duration {
    Duration::from_secs(5).saturating_add(election_timeout.saturating_mul(2))
}

/// The allowance for gRPC overhead on top of `--max-request-bytes`.
pub const GRPC_OVERHEAD_BYTES: usize = 512 << 10;

// What one step may hold fits into the limit of the next.
const _: () = {
    assert!(0 < WATCH_INLINE_BYTES_MIN);
    assert!(WATCH_INLINE_BYTES_MIN < WATCH_SHARE_BYTES);
    assert!(WATCH_SHARE_BYTES < WATCH_BATCH_BYTES_MAX);
    assert!(WATCH_BATCH_BYTES_MAX < WATCH_INLINE_BYTES_MAX);
    assert!(WATCH_INLINE_BYTES_MAX < WATCH_BYTES_MAX);
    assert!(0 < LOG_BATCH_BYTES_MAX);
    assert!(LOG_BATCH_BYTES_MAX < IN_FLIGHT_BYTES_MAX);
    assert!(IN_FLIGHT_BYTES_MAX < MESSAGE_BYTES_MAX);
    assert!(IN_FLIGHT_BYTES_MAX < UNCOMMITTED_BYTES_MAX);
    assert!(0 < APPLY_BATCH_BYTES_MAX);
    assert!((APPLY_BATCH_BYTES_MAX as u64) < UNSYNCED_BYTES_MAX);
    assert!(UNSYNCED_BYTES_MAX < TAIL_BYTES_MAX);
    assert!(TAIL_BYTES_MAX < APPLY_BACKLOG_BYTES_MAX);
};
