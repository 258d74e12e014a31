//! Turns a member whose cluster has lost its quorum into a single-member cluster (`--force-new-cluster`).
//!
//! All entries in the log count as committed, because a majority may have stored them and clients may have received
//! responses. Ordinary configuration entries then remove the other members, which can never rejoin with their old data.
//!
//! The log changes atomically, and before Store does. After a crash the member is therefore either an unchanged member
//! of its old cluster or the only member of the new one.

use crate::Fault;
use crate::core::entry::{check_supported, store_entry};
use crate::ids::{Index, MemberId};
use crate::log::{Log, Recovered};
use bytes::Bytes;
use prost::Message;
use proto::raftpb::{self, ConfChangeType as Kind};
use raft::{Append, AppendMark, Entry, EntryKind, HardState};
use store::roster::{self, Command, Roster};
use store::{Settings, Store};

/// The number of entries that Store applies in one batch.
const APPLY_BATCH: usize = 1_000;

/// Makes this member the only one, unless it already is.
pub(crate) fn make_sole_member(log: &mut Log, store: &mut Store, recovered: &mut Recovered) -> Result<(), Fault> {
    let append = remove_others(recovered, store.applied().0, store.view().roster(), store.settings())?;
    if append.entries.is_empty() {
        log.append(&[append])?;
    } else {
        log.append_atomically(&append)?;
    }
    apply(store, &recovered.entries)?;
    store.sync()?;
    Ok(())
}

/// Changes `recovered` for a store with this applied index and roster. Returns the same change as an append.
pub(super) fn remove_others(
    recovered: &mut Recovered,
    applied: Index,
    roster: &Roster,
    settings: &Settings,
) -> Result<Append, Fault> {
    let Recovered { identity, hard_state, base: (base, base_term), entries, .. } = recovered;
    let me = identity.member_id;
    let commit = hard_state.commit.max(applied);
    // The log is written from this offset in `entries`.
    let mut first_changed = entries.len();
    for (offset, entry) in entries.iter_mut().enumerate().filter(|(_, entry)| entry.index > applied) {
        if entry.index > commit && is_dropped(entry, me) {
            (entry.kind, entry.data) = (EntryKind::Normal, Bytes::new());
            first_changed = first_changed.min(offset);
        }
        check_supported(entry)
            .map_err(|what| store::Fault::Unknown { index: entry.index.0, what: what.to_string() })?;
    }
    // A crash can keep the entries of a new term and lose the hard state that follows them.
    let last_term = entries.last().map_or(*base_term, |entry| entry.term).max(hard_state.term);
    let roster = roster_after(roster.clone(), entries.iter().filter(|entry| entry.index > applied), settings);
    let changes = changes(&roster, me)?;
    // Index and term identify an entry, and the former peers may have others here. So a new term begins.
    let term = if first_changed < entries.len() || !changes.is_empty() { last_term.next() } else { last_term };
    entries[first_changed..].iter_mut().for_each(|entry| entry.term = term);
    let vote = if term == hard_state.term { hard_state.vote } else { MemberId::NONE };
    for data in changes {
        let index = *base + entries.len() as u64 + 1;
        entries.push(Entry { kind: EntryKind::ConfChange, term, index, data: data.into() });
    }
    *hard_state = HardState { term, vote, commit: *base + entries.len() as u64 };
    Ok(Append {
        mark: AppendMark::default(),
        entries: entries[first_changed..].to_vec(),
        hard_state: Some(*hard_state),
        snapshot: None,
        must_sync: true,
        dropped: Vec::new(),
    })
}

/// Whether an uncommitted entry is replaced by an empty one: it removes this member, or is a configuration change that
/// cannot be applied. It must leave the log, because members that join later apply the log too.
fn is_dropped(entry: &Entry, me: MemberId) -> bool {
    let removes_me = |command: Command| command.kind == roster::ChangeKind::Remove && command.id == me;
    entry.kind != EntryKind::Normal && command(entry).is_none_or(removes_me)
}

/// The configuration change in an entry, if it has a valid one.
pub(crate) fn command(entry: &Entry) -> Option<Command> {
    Command::of(&store_entry(entry.clone()))
}

/// Shows Store the entries of its log before it applies them.
pub(crate) fn foresee(store: &mut Store, entries: &[Entry]) {
    store.foresee(entries.iter().cloned().map(store_entry));
}

/// The members that Store will have when it has applied `entries`.
pub(crate) fn store_roster_after(store: &Store, entries: &[Entry]) -> Roster {
    let (applied, _) = store.applied();
    let new = entries.iter().filter(|entry| entry.index > applied);
    roster_after(store.view().roster().clone(), new, store.settings())
}

/// The members after these entries.
pub(super) fn roster_after<'a>(
    mut roster: Roster,
    entries: impl Iterator<Item = &'a Entry>,
    settings: &Settings,
) -> Roster {
    for (index, command) in entries.filter_map(|entry| Some((entry.index, command(entry)?))) {
        // Store refuses the same changes.
        let _ = roster.apply(&command, settings.learners_max_at(&roster, index, command.id));
    }
    roster
}

/// Fails as [`make_sole_member`] would for a member with this roster and these unapplied entries.
pub(crate) fn check(
    roster: &Roster,
    entries: &[Entry],
    commit: Index,
    me: MemberId,
    settings: &Settings,
) -> Result<(), Fault> {
    let kept = entries.iter().filter(|entry| entry.index <= commit || !is_dropped(entry, me));
    changes(&roster_after(roster.clone(), kept, settings), me).map(drop)
}

/// Applies the entries that Store has not applied yet.
pub(crate) fn apply(store: &mut Store, entries: &[Entry]) -> Result<(), Fault> {
    let (applied, _) = store.applied();
    let new: Vec<store::Entry> =
        entries.iter().filter(|entry| entry.index > applied).cloned().map(store_entry).collect();
    for batch in new.chunks(APPLY_BATCH) {
        store.apply(batch, &|_| false)?;
    }
    Ok(())
}

/// Returns the changes that make this member a voter and then remove all others.
fn changes(roster: &Roster, me: MemberId) -> Result<Vec<Vec<u8>>, Fault> {
    let Some(known) = roster.get(me) else {
        return Err(Fault::NotMember { id: me.0, is_removed: roster.is_removed(me) });
    };
    let change = |kind: Kind, node_id: MemberId, context: Vec<u8>| {
        raftpb::ConfChange { id: 0, r#type: kind.into(), node_id: node_id.0, context: context.into() }.encode_to_vec()
    };
    let promotion = known.is_learner.then(|| change(Kind::ConfChangeAddNode, me, roster::promotion_to_json(me)));
    let others = roster.members().filter(|member| member.id != me);
    let removals = others.map(|member| change(Kind::ConfChangeRemoveNode, member.id, Vec::new()));
    Ok(promotion.into_iter().chain(removals).collect())
}
