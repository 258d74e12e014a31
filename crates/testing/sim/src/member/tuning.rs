//! The limits and sizes with which the members of a run start.

use crate::mutant::Mutant;
use crate::time::ELECTION_TICKS;
use member::ids::MemberId;
use member::log::Identity;
use member::{core, limits};
use store::Settings;

/// The tuning of the members in a run. Many values are small, so that members fall behind the log and need snapshots.
#[derive(Clone, Copy, Debug)]
pub struct Tuning {
    /// Applied entries after which the revision log is synced.
    pub sync_every: u64,
    /// Applied bytes after which the revision log is synced.
    pub sync_bytes: u64,
    /// Entries kept for members that lag.
    pub catch_up_entries: u64,
    /// Ticks for which entries are retained for a member without progress. `None` is the value of production.
    pub retain_ticks: Option<u32>,
    /// Length of a segment of the write-ahead log.
    pub log_segment_bytes: u64,
    /// Values that Store holds in memory, in bytes; others are read from the disk.
    pub resident_bytes: usize,
    /// A longer watch response is split into fragments.
    pub fragment_bytes: usize,
    /// Limits on Core's batches and queues.
    pub core: core::Bounds,
    /// The revisions and bytes in one slice of Hub's history.
    pub slice: (i64, usize),
    /// The size at which the revision log starts a new frame.
    pub frame_bytes: usize,
    /// The limit on bytes queued for Store.
    pub backlog_bytes: u64,
    /// The limit on uncommitted bytes.
    pub uncommitted_bytes: usize,
    /// Bytes in flight to one member.
    pub in_flight_bytes: usize,
    /// Bytes of entries in one message.
    pub message_bytes: usize,
    /// The interval between lease checkpoints, in milliseconds. `None` disables them.
    pub checkpoint_ms: Option<u64>,
    /// `--strict-reconfig-check`
    pub checks_changes: bool,
    /// The mutant of this run.
    pub mutant: Option<Mutant>,
}

impl Tuning {
    /// Draws the tuning of a run.
    pub fn draw(rng: &mut fastrand::Rng, mutant: Option<Mutant>) -> Tuning {
        Tuning {
            sync_every: [8, 24, 64, 64][rng.usize(..4)],
            sync_bytes: [4 << 10, limits::UNSYNCED_BYTES_MAX, limits::UNSYNCED_BYTES_MAX][rng.usize(..3)],
            catch_up_entries: [4, 16, 48, 200][rng.usize(..4)],
            retain_ticks: None,
            log_segment_bytes: [2 << 10, 8 << 10, 64 << 10][rng.usize(..3)],
            resident_bytes: [512, 4 << 10, 16 << 10][rng.usize(..3)],
            core: draw_core(rng),
            slice: [SLICE, SLICE, (5, SLICE.1), (SLICE.0, 600)][rng.usize(..4)],
            frame_bytes: [200, 2 << 10, default_frame_bytes()][rng.usize(..3)],
            fragment_bytes: [300, 1_000, 4 << 10][rng.usize(..3)],
            checkpoint_ms: [None, None, Some(500), Some(1_500)][rng.usize(..4)],
            backlog_bytes: [2 << 10, 16 << 10, limits::APPLY_BACKLOG_BYTES_MAX][rng.usize(..3)],
            uncommitted_bytes: [8 << 10, 64 << 10, limits::UNCOMMITTED_BYTES_MAX][rng.usize(..3)],
            message_bytes: [150, 2 << 10, default_message_bytes()][rng.usize(..3)],
            in_flight_bytes: [64 << 10, limits::IN_FLIGHT_BYTES_MAX][rng.usize(..2)],
            checks_changes: false,
            mutant,
        }
    }

    /// The settings of a member's Store.
    pub fn store_settings(&self, identity: Identity) -> Settings {
        Settings {
            member_id: identity.member_id,
            cluster_id: identity.cluster_id,
            segment_bytes: (2 * self.log_segment_bytes).min(32 << 10),
            resident_bytes: self.resident_bytes,
            frame_bytes: self.frame_bytes,
            reads_index: true,
            reports_links: true,
            ..Settings::default()
        }
    }

    /// Draws the limits on the retained log: those of production, or so small that a run reaches them.
    pub fn with_drawn_retention(mut self, rng: &mut fastrand::Rng) -> Tuning {
        match rng.u8(..8) {
            0 | 1 => self.core.retained_bytes = self.log_segment_bytes * 3 / 2,
            2 => self.retain_ticks = Some(ELECTION_TICKS),
            _ => {}
        }
        self
    }

    /// Sets the limits on queues and batches to their production values.
    pub fn with_production_limits(self) -> Tuning {
        Tuning {
            backlog_bytes: limits::APPLY_BACKLOG_BYTES_MAX,
            uncommitted_bytes: limits::UNCOMMITTED_BYTES_MAX,
            in_flight_bytes: limits::IN_FLIGHT_BYTES_MAX,
            message_bytes: default_message_bytes(),
            sync_bytes: limits::UNSYNCED_BYTES_MAX,
            core: core::Bounds::default(),
            retain_ticks: None,
            slice: SLICE,
            frame_bytes: default_frame_bytes(),
            ..self
        }
    }
}

/// The production limits on a slice of history.
const SLICE: (i64, usize) = (limits::WATCH_CATCH_UP_REVISIONS, limits::WATCH_CATCH_UP_BYTES);

/// The production limit on a frame of the revision log.
fn default_frame_bytes() -> usize {
    Settings::default().frame_bytes
}

/// The production limit on the entries in one raft message.
fn default_message_bytes() -> usize {
    raft::Config::new(MemberId(1), 0).message_bytes_max
}

/// Draws each of Core's limits: either the production value or one so small that the run reaches it.
fn draw_core(rng: &mut fastrand::Rng) -> core::Bounds {
    let production = core::Bounds::default();
    core::Bounds {
        apply_batch: [production.apply_batch, production.apply_batch, 3][rng.usize(..3)],
        apply_batch_bytes: [production.apply_batch_bytes, production.apply_batch_bytes, 500][rng.usize(..3)],
        tail_bytes: [production.tail_bytes, production.tail_bytes, 3_000][rng.usize(..3)],
        retained_bytes: production.retained_bytes,
        held: [production.held, production.held, 2][rng.usize(..3)],
        held_bytes: [production.held_bytes, production.held_bytes, 300][rng.usize(..3)],
        changes: [production.changes, production.changes, 1][rng.usize(..3)],
    }
}
