//! Tells what became of the additions of learners whose entries carry no limit.
//!
//! etcd and older builds check `--max-learners` while they apply an addition, and the flag may have changed since. But
//! only an accepted addition reveals its id, so any later trace of that id shows the result.

use std::collections::BTreeSet;

use crate::command::published_by;
use crate::entry::{Entry, EntryKind};
use crate::ids::{Index, MemberId};
use crate::roster::{ChangeKind, Command, Roster};

/// What is known about entries before they are applied. The default knows nothing.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct AcceptedMembers {
    /// Ids that the cluster has, or has had.
    accepted: BTreeSet<MemberId>,
    /// `accepted` has every id that was added up to this index.
    until: Index,
    /// `accepted` has every id that was added before this one.
    joiner: Option<MemberId>,
}

impl AcceptedMembers {
    /// Learns from a later roster, which has all changes up to the index `until`.
    pub fn add_roster(&mut self, roster: &Roster, until: Index) {
        self.accepted.extend(roster.members().map(|member| member.id).chain(roster.removed()));
        self.until = self.until.max(until);
    }

    /// What a joining member learns from a peer that lists it. etcd does not tell the `removed` ids.
    pub fn of_peer(joiner: MemberId, members: impl Iterator<Item = MemberId>, removed: Option<Vec<MemberId>>) -> Self {
        let joiner = removed.is_some().then_some(joiner);
        AcceptedMembers { accepted: members.chain(removed.into_iter().flatten()).collect(), until: Index(0), joiner }
    }

    /// Learns from the entries that follow `roster`, which need not be committed. They may promote, update or remove a
    /// learner, or publish its name.
    pub fn add_entries(&mut self, roster: &Roster, entries: impl Iterator<Item = Entry>) {
        // The additions whose result is still unknown.
        let mut open = BTreeSet::new();
        // The id of a successor is known before its addition, so its removal may be a cancellation.
        let mut successors: BTreeSet<MemberId> = roster.successors().iter().map(|member| member.id).collect();

        for entry in entries {
            let named = match Command::of(&entry) {
                Some(command) if command.depends_on_flag() => {
                    if entry.index > self.until {
                        open.insert(command.id);
                    }
                    None
                }
                Some(Command { kind: ChangeKind::Remove, id, successor, .. }) => {
                    successors.extend(successor.map(|member| member.id));
                    if successors.contains(&id) { None } else { Some(id) }
                }
                Some(command) if command.promote || command.kind == ChangeKind::Update => Some(command.id),
                Some(_) => None,
                None if open.is_empty() || entry.kind != EntryKind::Normal => None,
                None => published_by(&entry.data),
            };

            if let Some(id) = named
                && open.remove(&id)
            {
                self.accepted.insert(id);
            }
        }
    }

    /// A limit that gives the addition of `id` at `index` its original result, if that is known. `roster` is the one
    /// before that entry.
    pub fn learners_max(&self, roster: &Roster, index: Index, id: MemberId) -> Option<usize> {
        if self.accepted.contains(&id) {
            return Some(usize::MAX);
        }

        // Where `accepted` is complete, an id that it lacks was refused.
        let precedes_joiner = self.joiner.is_some_and(|own| roster.get(own).is_none() && !roster.is_removed(own));
        if index <= self.until || precedes_joiner { Some(0) } else { None }
    }
}
