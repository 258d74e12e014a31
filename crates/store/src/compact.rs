//! The physical half of a compaction.
//!
//! A compaction is logical at once: the compacted revision is in the frame of its entry, and reads obey it. What it dropped
//! is found out later, in small steps beside applying, by walking over the history it passed: a change at or below the
//! compacted revision has made the change before it unreadable, and a deletion below it is itself nothing any more, so its
//! key leaves the tree. That gives each segment a count of dead bytes; segments that are mostly dead are rewritten (`revlog`).
//!
//! On a full disk there is no room to rewrite aside. Then what is there stays as it is: a rewriting is begun only with room for
//! all of it, leaves some to clients, and after one that was given up another one waits for room or for the log to grow.
//! Segments that are as good as dead need next to none and go first.
//!
//! Beside this the hashes of compactions are made (`hashes`), in still smaller steps: nobody waits for them.
//!
//! None of this is replicated or seen by anybody but the disk: members may be at different points of it.

use disk::Disk;

use crate::fault::Fault;
use crate::revision::Revision;
use crate::revlog::walk::Walk;
use crate::revlog::{Begun, Sweep, Writer};
use crate::state::State;
use crate::stats::Stats;

/// How much is read at once.
const READ_BYTES: usize = 128 << 10;

/// This part of a step's bytes is hashed.
const HASHED_SHARE: u64 = 2;

/// What compactions have dropped, as far as it is found out.
pub(crate) struct Housework<D: Disk> {
    /// The dead of compactions up to here have been counted.
    accounted: i64,
    accounting: Option<Accounting<D>>,
}

/// A walk over what a compaction has passed.
struct Accounting<D: Disk> {
    walk: Walk<D::File>,
    /// The compacted revision.
    upto: i64,
}

impl<D: Disk> Housework<D> {
    pub(crate) fn new(accounted: i64) -> Housework<D> {
        Housework { accounted, accounting: None }
    }

    /// See [`Store::sweep`](crate::Store::sweep).
    pub(crate) fn sweep(
        &mut self,
        writer: &mut Writer<D>,
        state: &mut State,
        stats: &mut Stats,
        budget_bytes: u64,
    ) -> Result<u64, Fault> {
        let hashes = &writer.background.hashes;
        if !hashes.are_made() {
            // An unreadable record only cancels the hash. The member keeps running; a request that reads the record gets the error.
            let stepped = hashes.step(budget_bytes / HASHED_SHARE);
            if stepped.is_err() || writer.is_short_of_room() {
                hashes.give_up();
            }
        }
        let mut left = budget_bytes;
        let mut given_back = 0;
        while left > 0 {
            // A rewriting that has begun is finished first: the places it reads are those of its own moment.
            if let Some(mut sweep) = writer.background.sweep.take() {
                let step =
                    if sweep.has_room(writer) { sweep.step(writer.log(), state, left).map(Some) } else { Ok(None) };
                let (seen, read) = match step {
                    Ok(Some(step)) => step,
                    Err(fault) if !fault.is_full() => return Err(fault),
                    Ok(None) | Err(_) => {
                        let gave_up = sweep.give_up(&writer.layout, writer.size_bytes());
                        writer.background.no_room(gave_up);
                        break;
                    }
                };
                left = left.saturating_sub(seen);
                if !read {
                    writer.background.sweep = Some(sweep);
                    continue;
                }
                match sweep.finish(writer)? {
                    Ok(bytes) => given_back += bytes,
                    Err(gave_up) => {
                        writer.background.no_room(gave_up);
                        break;
                    }
                }
                stats.segments_swept += 1;
                writer.background.gave_up = None;
            } else if self.accounted < state.compacted {
                left = left.saturating_sub(account(self, writer, state, stats, left)?);
            } else {
                match Sweep::begin(writer, state)? {
                    Begun::Sweep(sweep) => writer.background.sweep = Some(sweep),
                    Begun::Nothing => break,
                    Begun::NoRoom(gave_up) => {
                        writer.background.no_room(gave_up);
                        break;
                    }
                }
            }
        }
        stats.swept_bytes += given_back;
        Ok(given_back)
    }

    /// See [`Store::wants_sweep`](crate::Store::wants_sweep).
    pub(crate) fn wants_sweep(&self, writer: &Writer<D>, state: &State) -> bool {
        !writer.background.hashes.are_made()
            || writer.background.sweep.is_some()
            || self.accounted < state.compacted
            || Sweep::is_due(writer)
    }
}

/// Goes on counting for about so many bytes. Returns how many it looked at.
fn account<D: Disk>(
    housework: &mut Housework<D>,
    writer: &mut Writer<D>,
    state: &mut State,
    stats: &mut Stats,
    budget_bytes: u64,
) -> Result<u64, Fault> {
    let done = housework.accounted;
    let accounting = housework.accounting.get_or_insert_with(|| {
        // Deletions exactly at the revision accounted last were still owed to watchers; now they go too.
        let walk = writer.log().walk_from(Revision { main: done, sub: 0 }, READ_BYTES);
        Accounting { walk, upto: state.compacted }
    });
    let mut seen = 0;
    while seen < budget_bytes {
        let found = accounting.walk.next_change()?;
        let found = found.filter(|found| found.record.change().revision.main <= accounting.upto);
        let Some(found) = found else {
            housework.accounted = accounting.upto;
            housework.accounting = None;
            break;
        };
        let change = found.record.change();
        let main = change.revision.main;
        seen += found.record.size_bytes() as u64;
        if main > done
            && let Some(previous) = change.previous
            && let Some((record, segment)) = writer.log().locate(previous)?
        {
            writer.note_dead(segment, record.size_bytes() as u64);
            stats.dropped += 1;
            seen += record.size_bytes() as u64;
        }
        let key = change.kv_fields.key;
        if change.tombstone
            && main < accounting.upto
            && main >= done
            && state.keys.get(key).is_some_and(|head| head.modified == change.revision)
        {
            state.keys.remove(key);
            stats.dropped += 1;
            if let Some((record, segment)) = writer.log().locate(change.revision)? {
                writer.note_dead(segment, record.size_bytes() as u64);
            }
        }
    }
    Ok(seen.max(1))
}
