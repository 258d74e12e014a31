//! Imports the database of an etcd member as the store of the same member.
//!
//! This differs from installing a snapshot in two ways. The position comes from the image itself. And the image's raft
//! configuration may belong to another cluster, because `etcdutl snapshot restore` does not update it.

use std::collections::BTreeSet;
use std::sync::Arc;

use bolt::ReadAt;
use bytes::Bytes;
use disk::Disk;
use proto::raftpb::ConfState;

use crate::command::{self, Command};
use crate::fault::Fault;
use crate::ids::{Index, MemberId, Term};
use crate::legacy::{self, LegacyChange};
use crate::roster::Roster;
use crate::snapshot::{Reader, chain, state};
use crate::store::Store;

/// Published member attributes that the database lacks: etcd 3.5 keeps names and client URLs in its v2 store.
#[derive(Clone, Debug, Default)]
pub struct Published(Vec<LegacyChange>);

impl Published {
    /// Adds the attributes from a raft snapshot's data, which is etcd's v2 store.
    pub fn add_snapshot(&mut self, data: &[u8]) {
        self.0.extend(legacy::attributes_in_store(data));
    }

    /// Adds the change from a normal entry if it is a v2 request. The effects of all other entries are in the database.
    pub fn add_entry(&mut self, data: &Bytes) {
        if let Ok((_, _, Command::Legacy(change))) = command::decode(data) {
            self.0.push(change);
        }
    }
}

impl<D: Disk> Store<D> {
    /// Replaces all state with the database of a stopped etcd member. Durable when this returns. `conf_state` is the
    /// raft configuration from that member's log, if any.
    ///
    /// # Errors
    /// [`Fault::Image`] if the image is invalid. The store is then unchanged.
    pub fn import<S: ReadAt>(
        &mut self,
        image: S,
        conf_state: Option<ConfState>,
        published: Published,
    ) -> Result<(Index, Term), Fault> {
        let reader = Reader::open(image)?;
        let (index, term) = (reader.metadata().applied, reader.metadata().term);
        self.replace(reader, |mut metadata, sum| {
            let roster = Arc::make_mut(&mut metadata.roster);
            publish(roster, published);
            let known = roster.conf_state().clone();
            let fitting = [Some(known), conf_state].into_iter().flatten().find(|state| fits(state, roster));
            let conf_state = fitting.unwrap_or_else(|| of_members(roster));
            roster.set_conf_state(conf_state);
            let state = state(metadata, index, term, None, &[]);
            let chain = chain(&state, sum, &[])?;
            Ok((state, chain))
        })?;
        Ok((index, term))
    }
}

/// Sets the attributes of the members that have no client URLs in the database.
fn publish(roster: &mut Roster, published: Published) {
    let has_urls = |roster: &Roster, id| roster.get(id).is_some_and(|member| !member.client_urls.is_empty());
    let known: BTreeSet<MemberId> =
        roster.members().map(|member| member.id).filter(|id| has_urls(roster, *id)).collect();
    for change in published.0 {
        if let LegacyChange::Attributes { id, name, client_urls } = change
            && !known.contains(&id)
        {
            roster.set_attributes(id, name, client_urls);
        }
    }
}

/// Whether a configuration consists of exactly the roster's members.
fn fits(state: &ConfState, roster: &Roster) -> bool {
    let configured: BTreeSet<u64> = state.voters.iter().chain(&state.learners).copied().collect();
    !configured.is_empty() && configured.into_iter().eq(roster.members().map(|member| member.id))
}

fn of_members(roster: &Roster) -> ConfState {
    let ids =
        |is_learner| roster.members().filter(move |member| member.is_learner == is_learner).map(|member| member.id);
    ConfState { voters: ids(false).collect(), learners: ids(true).collect(), ..ConfState::default() }
}
