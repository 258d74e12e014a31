//! The linearizable reads that are waiting for a read round.
//!
//! All reads that arrive between two rounds of Core form one group, which Core sees as a single read. A group is sealed
//! before Core processes it, so its read round begins after the arrival of each of its reads.

use foldhash::HashMap;
use locks::{Mutex, MutexGuard};
use member::core::Rejection;
use member::ids::ReadId;
use std::sync::Arc;
use tokio::sync::SetOnce;

/// The result of a read round. `Ok` means that the View is recent enough.
pub type ReadAnswer = Result<(), Rejection>;

/// The result for all reads of a group. It is `None` if the member stops, or a diversion begins.
pub type Group = Arc<SetOnce<Option<ReadAnswer>>>;

#[derive(Debug, Default)]
struct State {
    /// The groups that reads may join: of plain reads, and of those that need this member to be the leader.
    open: [Option<Group>; 2],
    waiting: HashMap<ReadId, Group>,
}

/// The groups without a result. Core answers every read, so a group is not removed when its clients disconnect.
#[derive(Debug, Default)]
pub struct ReadGroups(Mutex<State>);

/// What a read round confirms.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Round {
    /// That this member has applied all that was committed.
    Read,
    /// Also that it leads.
    AsLeader,
}

impl ReadGroups {
    /// Adds a read to the open group of its kind. If there is none, creates one and returns its id, which the caller must
    /// submit to Core.
    pub fn join(&self, round: Round, next_id: impl FnOnce() -> ReadId) -> (Group, Option<ReadId>) {
        let mut state = self.lock();
        if let Some(group) = &state.open[round as usize] {
            return (group.clone(), None);
        }
        let (group, id) = (Group::default(), next_id());
        state.open[round as usize] = Some(group.clone());
        state.waiting.insert(id, group.clone());
        (group, Some(id))
    }

    /// Makes later reads form new groups. Core calls this before it processes requests.
    pub fn seal(&self) {
        self.lock().open = Default::default();
    }

    /// Completes all reads of a group.
    pub fn answer(&self, id: ReadId, answer: ReadAnswer) {
        let group = self.lock().waiting.remove(&id);
        if let Some(group) = group {
            group.set(Some(answer)).expect("a group is removed with its first result");
        }
    }

    /// Completes all groups at shutdown, or when a diversion begins.
    pub fn clear(&self) {
        let state = std::mem::take(&mut *self.lock());
        for group in state.waiting.into_values() {
            group.set(None).expect("a waiting group has no result");
        }
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.0.lock()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_read_never_joins_a_sealed_group_or_one_of_the_other_kind() {
        let groups = ReadGroups::default();
        let joined =
            [groups.join(Round::Read, || 1), groups.join(Round::Read, || 2), groups.join(Round::AsLeader, || 3)];
        groups.seal();
        let (later, id) = groups.join(Round::Read, || 4);
        assert_eq!((joined.each_ref().map(|(_, id)| *id), id), ([Some(1), None, Some(3)], Some(4)));

        groups.answer(1, Ok(()));
        assert_eq!(joined.each_ref().map(|(group, _)| group.get()), [Some(&Some(Ok(()))), Some(&Some(Ok(()))), None]);
        assert_eq!(later.get(), None);
        groups.clear();
        assert_eq!(later.get(), Some(&None));
    }
}
