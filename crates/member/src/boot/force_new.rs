//! Turns a member whose cluster has lost its quorum into a single-member cluster (`--force-new-cluster`).
//!
//! All entries in the log count as committed, because a majority may have stored them and clients may have received
//! responses. Ordinary configuration entries then remove the other members, which can never rejoin with their old data.

use crate::Fault;
use crate::core;
use crate::log::{Log, Recovered};
use disk::Disk;
use prost::Message;
use proto::raftpb::{self, ConfChangeType as Kind};
use raft::{Append, AppendMark, Entry, EntryKind};
use store::{Store, roster};

/// The number of entries that Store applies in one batch.
const APPLY_BATCH: usize = 1_000;

/// Makes this member the only one, unless it already is.
pub(super) fn make_sole_member<D: Disk>(
    log: &mut Log<D>,
    store: &mut Store<D>,
    recovered: &mut Recovered,
) -> Result<(), Fault> {
    let me = recovered.identity.member_id;
    apply(store, &recovered.entries)?;
    let (mut last, _) = store.applied();
    let term = recovered.hard_state.term;
    let mut entries = Vec::new();
    for data in changes(store.view().roster(), me)? {
        last += 1;
        entries.push(Entry { kind: EntryKind::ConfChange, term, index: last, data: data.into() });
    }
    recovered.hard_state.commit = last;
    let append = Append {
        mark: AppendMark::default(),
        entries: entries.clone(),
        hard_state: Some(recovered.hard_state),
        snapshot: None,
        must_sync: true,
    };
    log.append(&[append])?;
    apply(store, &entries)?;
    recovered.entries.extend(entries);
    Ok(())
}

/// Applies the entries that Store has not applied yet.
fn apply<D: Disk>(store: &mut Store<D>, entries: &[Entry]) -> Result<(), Fault> {
    let (applied, _) = store.applied();
    let new: Vec<store::Entry> =
        entries.iter().filter(|entry| entry.index > applied).cloned().map(core::entry::store_entry).collect();
    for batch in new.chunks(APPLY_BATCH) {
        store.apply(batch, &|_| false)?;
    }
    Ok(())
}

/// Returns the changes that make this member a voter and then remove all others.
fn changes(roster: &roster::Roster, me: u64) -> Result<Vec<Vec<u8>>, Fault> {
    let Some(known) = roster.get(me) else {
        return Err(Fault::Mismatch(format!(
            "member {me:x} was removed from its cluster, so its data cannot start a new one: restore a snapshot"
        )));
    };
    let change = |kind: Kind, node_id: u64, context: Vec<u8>| {
        raftpb::ConfChange { id: 0, r#type: kind.into(), node_id, context: context.into() }.encode_to_vec()
    };
    let promotion = known.is_learner.then(|| change(Kind::ConfChangeAddNode, me, roster::promotion_to_json(me)));
    let others = roster.members().filter(|member| member.id != me);
    let removals = others.map(|member| change(Kind::ConfChangeRemoveNode, member.id, Vec::new()));
    Ok(promotion.into_iter().chain(removals).collect())
}
