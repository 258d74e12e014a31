//! Checks that a store which is rebuilt from the write-ahead log gets the members that it had.
//!
//! An addition of a learner by etcd or an older build does not record `--max-learners`. A repair never guesses its
//! result, because a member with other voters than its peers can lead a second cluster.

use crate::boot::force_new::{command, roster_after};
use crate::ids::Index;
use raft::Entry;
use store::{Roster, Settings};

/// A reason not to apply the entries up to an index again.
pub struct Doubt {
    /// An image must have this index at least.
    pub index: Index,
    /// The reason and a remedy.
    pub cause: String,
}

const REMEDY: &str = "if no other member is left, start once with --force-new-cluster";

/// Examines the committed `entries` that follow `roster`. `witness` is the last roster that the damaged store shows,
/// with its index.
pub fn doubt(
    start: &Roster,
    entries: &[Entry],
    settings: &Settings,
    witness: Option<(Index, &Roster)>,
) -> Option<Doubt> {
    let (mut roster, mut doubt) = (start.clone(), None);
    for entry in entries {
        let index = entry.index;
        if let Some(change) = command(entry) {
            let is_open =
                change.depends_on_flag() && settings.accepted_members.learners_max(&roster, index, change.id).is_none();
            // The default allows one learner, and etcd 3.5 has no other limit.
            let is_close = roster.check(&change, usize::MAX) != roster.check(&change, settings.learners_max.min(1));
            if is_open && is_close {
                let cause =
                    format!("nothing shows whether --max-learners allowed entry {index} to add a learner: {REMEDY}");
                doubt = Some(Doubt { index, cause });
            }
            roster = roster_after(roster, [entry].into_iter(), settings);
        }
        if witness.is_some_and(|(at, shown)| at == index && !has_same_members(&roster, shown)) {
            let cause = format!("the entries up to {index} give other members than the store had: {REMEDY}");
            doubt = Some(Doubt { index, cause });
        }
    }
    doubt
}

fn has_same_members(one: &Roster, two: &Roster) -> bool {
    let roles = |roster: &Roster| roster.members().map(|member| (member.id, member.is_learner)).collect::<Vec<_>>();
    roles(one) == roles(two) && one.removed().eq(two.removed())
}
