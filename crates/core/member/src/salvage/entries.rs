//! Combines the intact entries of several write-ahead logs into the log that would win an election.
//!
//! That log has every acknowledged entry, also above all recorded commit indexes. Index and term identify an entry and
//! all entries before it (Raft, section 5.3). An entry of an older term is used only if it is known to be committed, or
//! to precede a later one that is used, because damage can hide that it was overwritten.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;

use bytes::Bytes;
use store::salvage::Error::Diverged;
use store::{Roster, Store};

use super::source::{Error, Source};
use crate::boot::progress::Progress;
use crate::boot::{self, dirs};
use crate::core::entry::store_entry;
use crate::files;
use crate::ids::{Index, Term};
use crate::log::{self, Hidden, Identity, Record, Scanned, VoteRecord, recover_vote};

/// The memory for entries that wait for an earlier one from another log.
const WAITING_BYTES_MAX: usize = 64 << 20;
/// The memory that a waiting entry needs in addition to its data.
const ENTRY_BYTES: usize = 128;

/// What is known about the log of the leader of one term.
struct Leader {
    /// The first and the last known entry of this term.
    first: Index,
    last: Index,
    /// The last known entry of an earlier term.
    previous: (Index, Term),
    /// Up to this index, the log is a prefix of the chosen one.
    chosen: Index,
    /// The first source whose write-ahead log has this term.
    source: Option<usize>,
}

/// The end of the log of one source.
#[derive(Default)]
struct Tail {
    identity: Option<Identity>,
    /// The last entry, if no later one can be lost.
    last: Option<(Index, Term)>,
    /// The last entry of a sole member that has stopped in order.
    stopped: Option<Index>,
}

/// What the logs prove about the last acknowledged entry.
pub(super) struct End {
    /// The last known entry that may have been acknowledged.
    pub(super) index: Index,
    /// Whether every majority has a member whose log has an intact end.
    pub(super) has_quorum: bool,
    /// The names of the sources whose damaged end may hide acknowledged entries.
    pub(super) damaged: Vec<String>,
}

pub(super) struct Entries<'a> {
    sources: &'a [Source],
    tails: Vec<Tail>,
    /// The checksum of each intact entry, and the first source that has it.
    intact: BTreeMap<(Index, Term), (u32, usize)>,
    leaders: BTreeMap<Term, Leader>,
    commit: Index,
}

impl<'a> Entries<'a> {
    pub(super) fn new(sources: &'a [Source]) -> Self {
        Entries { sources, tails: Vec::new(), intact: BTreeMap::new(), leaders: BTreeMap::new(), commit: Index(0) }
    }

    /// Reads the log of the next source, whose store has reached `applied`.
    pub(super) fn read(&mut self, number: usize, applied: Index) -> Result<(), Error> {
        let source = &self.sources[number];
        let (mut tail, mut commit, mut term, mut conflict) = (Tail::default(), applied, Term(0), None);
        // The last entry that is known to be in the log at this place.
        let mut known: Option<(Index, Term)> = None;
        // The last hard state, unless a gap may hide a later one.
        let mut hard_state = None;
        let scanned = log::scan(&*source.disk, dirs::LOG, |scanned| match scanned {
            Scanned::Record(Record::Identity(identity)) => tail.identity = Some(identity),
            Scanned::Record(Record::Position { index, term }) => {
                self.leader(index, term, Some(number));
                known = Some((index, term));
                tail.last = known;
            }
            Scanned::Record(Record::Entry(entry)) => {
                let checksum = crc32c::crc32c_append(entry.kind as u32, &entry.data);
                let (expected, other) = *self.intact.entry((entry.index, entry.term)).or_insert((checksum, number));
                conflict = conflict.or((checksum != expected).then_some((other, entry.index)));
                let leader = self.leader(entry.index, entry.term, Some(number));
                if let Some(previous) = known.filter(|&(index, term)| index < entry.index && term < entry.term) {
                    leader.previous = leader.previous.max(previous);
                }
                known = Some((entry.index, entry.term));
                tail.last = known;
            }
            Scanned::Record(Record::HardState(state)) => {
                (commit, term) = (commit.max(state.commit), term.max(state.term));
                hard_state = Some(state);
                if let Some((index, term)) = known {
                    let leader = self.leader(index, term, Some(number));
                    leader.chosen = leader.chosen.max(state.commit.min(index));
                }
            }
            Scanned::Gap { hides: Hidden::Nothing, .. } => {}
            Scanned::Gap { hides: Hidden::HardState, .. } => hard_state = None,
            Scanned::Gap { hides: Hidden::Entry, .. } => tail.last = None,
            Scanned::Gap { .. } => (known, tail.last, hard_state) = (None, None, None),
        });
        scanned.map_err(|fault| source.error(fault))?;
        let last = log::intact_end(&*source.disk, dirs::LOG).map_err(|fault| source.error(fault))?;
        // A member in its first start may have lost the log of an earlier run under the same id.
        let exists = |marker| files::exists(&*source.disk, marker).map_err(|fault| source.error(fault));
        let is_unsettled = boot::tail::is_unsettled(&*source.disk).map_err(|fault| source.error(fault))?;
        let vote = tail.identity.zip(hard_state).map(|(own, mut state)| recover_vote(&*source.disk, own, &mut state));
        let has_lost_vote = vote.transpose().map_err(|fault| source.error(fault))? == Some(VoteRecord::Ahead);
        let may_be_outdated = exists(dirs::ROLLED_BACK)? || exists(dirs::FIRST_START)? || is_unsettled || has_lost_vote;
        if let Some(progress) = Progress::read(&*source.disk).map_err(|fault| source.error(fault))?
            && *tail.identity.get_or_insert(progress.identity) == progress.identity
            && progress.is_beyond(known.unwrap_or_default())
        {
            commit = commit.max(progress.applied.0);
        }
        tail.last = tail.last.filter(|end| end.0 >= commit && Some(*end) == last && !may_be_outdated);
        if let Some(stop) = boot::repair::stop::read(&*source.disk).map_err(|fault| source.error(fault))? {
            tail.identity.get_or_insert(stop.identity);
            tail.stopped = stop.is_current(applied, term).then_some(stop.applied.0);
        }
        self.commit = self.commit.max(commit).max(tail.stopped.unwrap_or(Index(0)));
        // A stop proves nothing about entries that were lost before the last start.
        if is_unsettled {
            tail.stopped = None;
        }
        self.tails.push(tail);
        self.check_clusters()?;
        conflict.map_or(Ok(()), |(other, index)| Err(self.diverged([Some(other), Some(number)], index)))
    }

    /// Records that an entry exists.
    fn leader(&mut self, index: Index, term: Term, source: Option<usize>) -> &mut Leader {
        let new = Leader { first: index, last: index, previous: (Index(0), Term(0)), chosen: Index(0), source };
        let leader = self.leaders.entry(term).or_insert(new);
        (leader.first, leader.last) = (leader.first.min(index), leader.last.max(index));
        leader
    }

    fn check_clusters(&self) -> Result<(), Error> {
        let named = self.sources.iter().zip(&self.tails);
        let mut clusters = named.filter_map(|(source, tail)| Some((source.name.clone(), tail.identity?.cluster_id)));
        let Some(one) = clusters.next() else { return Ok(()) };
        clusters.find(|other| other.1 != one.1).map_or(Ok(()), |other| Err(Error::Clusters([one, other])))
    }

    /// Decides which entries are used, given those that the stores have applied.
    pub(super) fn choose(&mut self, applied: &BTreeMap<Term, RangeInclusive<Index>>) -> Result<(), Error> {
        for (term, indexes) in applied {
            self.leader(*indexes.start(), *term, None);
            let leader = self.leader(*indexes.end(), *term, None);
            leader.chosen = leader.chosen.max(*indexes.end());
        }
        if let Some(newest) = self.leaders.values_mut().next_back() {
            newest.chosen = newest.last;
        }
        let mut later: Option<(Index, Option<usize>)> = None;
        for term in self.leaders.keys().rev().copied().collect::<Vec<_>>() {
            let Leader { first, previous, chosen, source, .. } = self.leaders[&term];
            if let Some(earlier) = self.leaders.get_mut(&previous.1) {
                earlier.chosen = earlier.chosen.max(chosen.min(previous.0));
            }
            if chosen >= first.max(Index(1))
                && let Some((index, other)) = later.replace((first, source))
                && index <= chosen
            {
                return Err(self.diverged([source, other], index));
            }
        }
        Ok(())
    }

    /// A source that has the chosen entry with this index.
    fn source_of(&self, index: Index) -> Option<usize> {
        let mut entries = self.intact.range((index, Term(0))..=(index, Term(u64::MAX)));
        entries.find(|((_, term), _)| self.is_chosen(index, *term)).map(|(_, (_, source))| *source)
    }

    fn is_chosen(&self, index: Index, term: Term) -> bool {
        self.leaders.get(&term).is_some_and(|leader| index <= leader.chosen)
    }

    /// The last entry that can be applied to a store at `applied`.
    pub(super) fn last_after(&self, applied: Index) -> Index {
        applied.through(Index::MAX - 1).find(|index| self.source_of(index.next()).is_none()).unwrap_or(applied)
    }

    /// Applies the entries up to [`Entries::last_after`].
    pub(super) fn apply(&self, store: &mut Store) -> Result<(), Error> {
        let (mut waiting, mut bytes) = (BTreeMap::<Index, store::Entry>::new(), 0);
        let size = |entry: &store::Entry| entry.data.len() + ENTRY_BYTES;
        while let Some(source) = self.source_of(store.applied().0 + 1).map(|number| &self.sources[number]) {
            let (before, mut result) = (store.applied(), Ok(()));
            let scanned = log::scan(&*source.disk, dirs::LOG, |scanned| {
                let Scanned::Record(Record::Entry(mut entry)) = scanned else { return };
                let is_new = entry.index > store.applied().0 && !waiting.contains_key(&entry.index);
                if !is_new || !self.is_chosen(entry.index, entry.term) {
                    return;
                }
                // The data shares the buffer of the scan.
                entry.data = Bytes::copy_from_slice(&entry.data);
                bytes += size(waiting.entry(entry.index).or_insert(store_entry(entry)));
                while result.is_ok()
                    && let Some(next) = waiting.remove(&(store.applied().0 + 1))
                {
                    bytes -= size(&next);
                    result = store.apply(&[next], &|_| false).map(drop);
                }
                while bytes > WAITING_BYTES_MAX
                    && let Some((_, last)) = waiting.pop_last()
                {
                    bytes -= size(&last);
                }
            });
            result?;
            scanned.map_err(|fault| source.error(fault))?;
            if store.applied() == before {
                let what = "the write-ahead log reads differently each time: copy the directory to another disk";
                return Err(source.error(crate::Fault::Mismatch(what.to_owned())));
            }
        }
        Ok(store.flush()?)
    }

    /// `roster` has the members after the entry `applied`.
    pub(super) fn end(&self, roster: &Roster, applied: Index) -> End {
        let voters: BTreeSet<_> =
            roster.members().filter(|member| !member.is_learner).map(|member| member.id).collect();
        let all = || self.sources.iter().zip(&self.tails);
        let current = || all().filter(|(source, _)| !source.is_set_aside).map(|(_, tail)| tail);
        let intact = || current().filter_map(|tail| Some((tail.identity?.member_id, tail.last?)));
        let id_of = |tail: &Tail| tail.identity.map(|identity| identity.member_id);
        // An intact copy of a member may be older than a damaged one, so it proves nothing about that one's end.
        let cut: Vec<_> = current().filter(|tail| tail.last.is_none() && tail.stopped.is_none()).map(id_of).collect();
        let members: BTreeSet<_> = intact().map(|(id, _)| id).filter(|id| !cut.contains(&Some(*id))).collect();
        // The same holds for more logs without an identity than there are members without a log.
        let absent = roster.members().filter(|member| current().all(|tail| id_of(tail) != Some(member.id))).count();
        let surplus = cut.iter().filter(|id| id.is_none()).count().saturating_sub(absent);
        // A log that has lost its identity belongs to the only member, if there is only one.
        let is_sole = roster.members().len() == 1
            && cut.iter().all(|id| id.is_some_and(|id| !voters.contains(&id)))
            && current().any(|tail| match tail.last {
                Some((index, _)) if tail.identity.is_none() && index == applied => true,
                _ => tail.stopped == Some(applied),
            });
        // Current logs that include one of every majority have every committed entry.
        let has_commit = intact().any(|(_, (index, _))| index >= self.commit);
        let unproven = voters.difference(&members).count() + surplus;
        let has_quorum = is_sole || (has_commit && !voters.is_empty() && unproven <= voters.len() / 2);
        let mut index = self.leaders.values().next_back().map_or(Index(0), |leader| leader.last);
        if has_quorum && let Some((_, last)) = intact().map(|(_, (index, term))| (term, index)).max() {
            index = index.min(last);
        }
        let matters = |source: &Source, tail: &Tail| match tail.identity {
            Some(identity) => !members.contains(&identity.member_id),
            None => !source.is_set_aside || members.is_empty(),
        };
        let damaged = all().filter(|(source, tail)| !has_quorum && tail.last.is_none() && matters(source, tail));
        let damaged = damaged.map(|(source, _)| source.name.clone()).collect();
        End { index: index.max(self.commit), has_quorum, damaged }
    }

    fn diverged(&self, sources: [Option<usize>; 2], index: Index) -> Error {
        let name = |source: Option<usize>| source.map_or("a revision log", |number| &self.sources[number].name);
        let [one, other] = sources.map(|source| name(source).to_owned());
        Diverged { one, other, what: format!("log entry {index}") }.into()
    }
}
