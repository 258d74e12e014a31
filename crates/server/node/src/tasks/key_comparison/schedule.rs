//! When members of etcd, and peers that have differed, are compared again.
//!
//! | after | when |
//! |---|---|
//! | a txn that this member has refused, which etcd may have applied | at once, with pauses that double |
//! | a new connection, because a restart of etcd can lose data | the same |
//! | the end of the alarm | at once |
//! | any other entry | after the routine pause |

use crate::handle::Handle;
use member::ids::{Index, MemberId};
use socket::backoff::Backoff;
use std::collections::BTreeMap;
use std::time::{Duration, Instant};
use store::keys::KeyRange;
use store::{AlarmKind, View};

const BACKOFF: Backoff = Backoff { min: Duration::from_millis(500), max: Duration::from_secs(3600) };
/// A pause is at least this many times as long as the last round, in which each member reads its whole history.
const PAUSE_FACTOR: u32 = 10;

/// The routine pause is a thousand times what etcd needs for a hash. That is estimated from the size of the history,
/// because a measurement would include every stall of a machine.
const ROUTINE_NANOS_PER_CHANGE: u64 = 2_000_000;
const ROUTINE_NANOS_PER_BYTE: u64 = 2_000;
const ROUTINE_PAUSE_MIN: Duration = Duration::from_secs(5);

/// Pauses that double.
pub struct Pace {
    due: Instant,
    pause: Duration,
    took: Duration,
}

impl Pace {
    pub fn new() -> Pace {
        Pace { due: Instant::now(), pause: BACKOFF.min, took: Duration::ZERO }
    }

    pub fn is_due(&self) -> bool {
        Instant::now() >= self.due
    }

    /// The duration of the last round.
    pub fn took(&self) -> Duration {
        self.took
    }

    pub fn postpone(&mut self, took: Duration) {
        self.due = Instant::now() + self.pause.max(PAUSE_FACTOR * took);
        self.pause = BACKOFF.after(self.pause);
        self.took = took;
    }

    /// Sets the pause after this many `rounds` with a difference. Clients may be reading wrong keys, so the cost of a
    /// round does not count.
    pub fn hurry(&mut self, rounds: u32) {
        self.due = Instant::now() + (1..rounds).fold(BACKOFF.min, |pause, _| BACKOFF.after(pause));
    }
}

/// The state at which the peers were last found due.
pub struct Schedule {
    applied: Index,
    refused_txns: u64,
    /// Since when each peer has been connected.
    links: BTreeMap<MemberId, Instant>,
    has_alarm: bool,
    routine: Instant,
    /// A client may cause refusals all the time, and a link may flap, so these comparisons become rarer.
    early: Pace,
}

impl Schedule {
    /// For a member that is about to compare all its peers.
    pub fn new(view: &View) -> Schedule {
        Schedule {
            applied: view.applied(),
            refused_txns: view.refused_txns(),
            links: BTreeMap::new(),
            has_alarm: view.alarms().any(AlarmKind::CORRUPT),
            routine: Instant::now() + routine_pause(view),
            early: Pace::new(),
        }
    }

    /// Call this before these peers are asked.
    pub fn note_links(&mut self, handle: &Handle, ids: Vec<MemberId>) {
        self.links.extend(links(handle, ids));
    }

    /// The peers to compare again. The last round `took` this long.
    pub fn due(&mut self, handle: &Handle, differing: &[MemberId], took: Duration) -> Vec<MemberId> {
        let view = handle.view();
        let has_alarm = view.alarms().any(AlarmKind::CORRUPT);
        let is_disarmed = std::mem::replace(&mut self.has_alarm, has_alarm) && !has_alarm;

        let mut due = links(handle, [&handle.peers().etcd_members(), differing].concat());
        if due.is_empty() {
            return Vec::new();
        }

        let is_routine = view.applied() != self.applied && Instant::now() >= self.routine;
        let is_early = self.early.is_due() && !has_alarm && view.refused_txns() != self.refused_txns;
        if is_disarmed || is_routine || is_early {
            (self.applied, self.refused_txns) = (view.applied(), view.refused_txns());
            self.routine = Instant::now() + routine_pause(&view).max(PAUSE_FACTOR * took);
        } else {
            due.retain(|id, since| self.early.is_due() && self.links.get(id) != Some(since));
        }

        if !due.is_empty() && !is_disarmed && !is_routine {
            self.early.postpone(took);
        }
        self.links.extend(&due);
        self.links.retain(|id, _| view.roster().get(*id).is_some());
        due.into_keys().collect()
    }
}

fn links(handle: &Handle, ids: Vec<MemberId>) -> BTreeMap<MemberId, Instant> {
    ids.into_iter().filter_map(|id| Some((id, handle.peers().active_since(id)?))).collect()
}

fn routine_pause(view: &View) -> Duration {
    let keys = view.count(KeyRange::from_wire(&[0], &[0])) as u64;
    pause_for(keys + view.revision().abs_diff(view.compacted()), view.size_in_use_bytes())
}

fn pause_for(changes: u64, bytes: u64) -> Duration {
    let nanos = changes.saturating_mul(ROUTINE_NANOS_PER_CHANGE).saturating_add(bytes * ROUTINE_NANOS_PER_BYTE);
    Duration::from_nanos(nanos).max(ROUTINE_PAUSE_MIN)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_routine_pause_grows_with_the_history() {
        assert_eq!(pause_for(100, 10_000), ROUTINE_PAUSE_MIN);
        assert_eq!(pause_for(20_000, 100_000_000), Duration::from_secs(240));
        assert_eq!(pause_for(1_000_000, 200_000_000), Duration::from_secs(2400));
    }
}
