//! The linearizable reads that are waiting for a read round.
//!
//! All reads that arrive between two rounds of Core form one group, which Core sees as a single read. A group is sealed
//! before Core processes it, so its read round begins after the arrival of each of its reads.

use foldhash::HashMap;
use member::core::{Forwarder, Input, Rejection};
use member::ids::ReadId;
use parking_lot::{Mutex, MutexGuard};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::SetOnce;

/// The result of a read round. `Ok` means that the View is recent enough.
pub type ReadAnswer = Result<(), Rejection>;

/// How long the reads of a group wait without timers of their own. It is below all their timeouts.
const UNTIMED: Duration = Duration::from_millis(100);

/// The reads that share a round.
#[derive(Debug, Default)]
pub struct Group {
    /// It is `None` if the member stops, or a diversion begins.
    result: SetOnce<Option<ReadAnswer>>,
    untimed_has_ended: SetOnce<()>,
}

/// Ends the untimed wait when it is dropped, so that nobody depends on the timer of a cancelled read.
struct Timekeeper<'a>(&'a Group);

impl Drop for Timekeeper<'_> {
    fn drop(&mut self) {
        let _ = self.0.untimed_has_ended.set(());
    }
}

impl Group {
    /// Waits for the result.
    pub async fn wait(&self) -> Option<ReadAnswer> {
        *self.result.wait().await
    }

    /// Waits briefly, and returns whether the round has succeeded. A timer for each read would take several percent of
    /// the time of a small range, so only the read that has created the group runs one. It must call this before it waits
    /// for anything else.
    pub async fn succeeds_soon(&self, is_creator: bool) -> bool {
        if is_creator {
            let _timekeeper = Timekeeper(self);
            let _ = tokio::time::timeout(UNTIMED, self.wait()).await;
        } else {
            self.untimed_has_ended.wait().await;
        }
        self.result.get() == Some(&Some(Ok(())))
    }

    fn complete(&self, result: Option<ReadAnswer>) {
        self.result.set(result).expect("a group is removed with its first result");
        let _ = self.untimed_has_ended.set(());
    }
}

#[derive(Debug, Default)]
struct State {
    /// The groups that reads may join: of plain reads, and of those that need this member to be the leader.
    open: [Option<Arc<Group>>; 2],
    waiting: HashMap<ReadId, Arc<Group>>,
}

/// The groups without a result. Core answers every read, so a group is not removed when its clients disconnect.
#[derive(Debug, Default)]
pub struct ReadGroups(Mutex<State>);

/// What a read round confirms.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Round {
    /// That this member has applied all that was committed.
    Read,
    /// That it leads. A follower that has forwarded the request counts towards the quorum.
    AsLeader(Option<Forwarder>),
}

impl Round {
    /// The input of Core for the group with this id.
    pub fn input(self, id: ReadId) -> Input {
        match self {
            Round::Read => Input::Read(id),
            Round::AsLeader(forwarder) => Input::ConfirmLeader(id, forwarder),
        }
    }

    /// The position of its open group. A forwarder's term holds only for its own request, so no other may join that.
    fn shared_position(self) -> Option<usize> {
        match self {
            Round::Read => Some(0),
            Round::AsLeader(None) => Some(1),
            Round::AsLeader(Some(_)) => None,
        }
    }
}

impl ReadGroups {
    /// Adds a read to the open group of its kind. If there is none, creates one and returns its id, which the caller must
    /// submit to Core.
    pub fn join(&self, round: Round, next_id: impl FnOnce() -> ReadId) -> (Arc<Group>, Option<ReadId>) {
        let mut state = self.lock();
        let position = round.shared_position();
        if let Some(group) = position.and_then(|position| state.open[position].clone()) {
            return (group, None);
        }

        let (group, id) = (Arc::<Group>::default(), next_id());
        if let Some(position) = position {
            state.open[position] = Some(group.clone());
        }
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
            group.complete(Some(answer));
        }
    }

    /// Completes all groups at shutdown, or when a diversion begins.
    pub fn clear(&self) {
        let state = std::mem::take(&mut *self.lock());
        for group in state.waiting.into_values() {
            group.complete(None);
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
            [groups.join(Round::Read, || 1), groups.join(Round::Read, || 2), groups.join(Round::AsLeader(None), || 3)];
        groups.seal();
        let (later, id) = groups.join(Round::Read, || 4);
        assert_eq!((joined.each_ref().map(|(_, id)| *id), id), ([Some(1), None, Some(3)], Some(4)));

        groups.answer(1, Ok(()));
        assert_eq!(
            joined.each_ref().map(|(group, _)| group.result.get()),
            [Some(&Some(Ok(()))), Some(&Some(Ok(()))), None]
        );
        assert_eq!(later.result.get(), None);
        groups.clear();
        assert_eq!(later.result.get(), Some(&None));
    }

    #[test]
    fn a_forwarded_request_shares_no_group() {
        let groups = ReadGroups::default();
        let forwarded = Round::AsLeader(Some(Forwarder { id: member::ids::MemberId(2), term: member::ids::Term(3) }));
        let own = Round::AsLeader(None);

        let ids = [(forwarded, 1), (own, 2), (forwarded, 3), (own, 4)].map(|(round, id)| groups.join(round, || id).1);
        assert_eq!(ids, [Some(1), Some(2), Some(3), None]);
    }

    #[tokio::test(start_paused = true)]
    async fn a_brief_wait_ends_with_the_result_or_with_the_timer_or_the_call_of_the_creator() {
        let ms = Duration::from_millis;

        for (answered, cancelled, expected) in [(10, 900, ms(10)), (900, 900, UNTIMED), (900, 20, ms(20))] {
            let group = Group::default();
            let began = tokio::time::Instant::now();

            let creator = tokio::time::timeout(ms(cancelled), group.succeeds_soon(true));
            let other = async {
                assert_eq!(group.succeeds_soon(false).await, answered == 10);
                began.elapsed()
            };
            let core = async {
                tokio::time::sleep(ms(answered)).await;
                group.complete(Some(Ok(())));
            };

            let (_, waited, ()) = tokio::join!(creator, other, core);
            assert_eq!(waited, expected);
        }
    }
}
