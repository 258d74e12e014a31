//! What a starting member concludes from its files and the rosters of its peers.
//!
//! The member cannot tell a first start from a lost disk, or current files from an old copy. Its peers can, but any of
//! their rosters may be stale. Two facts never change once they hold, so one peer is enough to prove them: that an id
//! has run, and that it was removed.
//!
//! Invariants:
//!
//! - A member gives up usable files only on one of these facts. That a peer does not list it proves nothing.
//! - A member never joins under the id of its files.

use super::successor::{has_rejoined, is_successor};
use crate::history::{HistorySummary, Relation};
use crate::ids::MemberId;
use store::lineage::FOUNDING_TERM;
use store::roster::{Member, Roster, identity};

/// What the data directory contains.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Data {
    /// No files, or none with a readable id.
    Empty,
    /// The first start under this id is incomplete, or about to begin.
    FirstStart(MemberId),
    /// Undamaged files. They may be an old copy.
    Intact(MemberId),
    /// Files that are beyond repair, or lack acknowledged entries.
    Lost(MemberId),
}

impl Data {
    /// The member that the files belong to.
    pub fn id(self) -> Option<MemberId> {
        match self {
            Data::Empty => None,
            Data::FirstStart(id) | Data::Intact(id) | Data::Lost(id) => Some(id),
        }
    }
}

/// The roster of one peer.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Report {
    /// The members.
    pub members: Vec<Member>,
    /// The removed ids.
    pub removed: Vec<MemberId>,
}

impl Report {
    /// Whether this cluster has a member at `peer_urls`, and was created with `token`. That identifies it where its id
    /// does not: a list that was updated after a change of the members derives another one.
    pub fn matches(&self, peer_urls: &[String], token: &str) -> bool {
        let is_known = |id| self.removed.contains(&id) || self.members.iter().any(|member| member.id == id);
        self.members.iter().any(|member| member.is_at(peer_urls))
            && self.members.iter().any(|member| is_known(identity::member_id(&member.peer_urls, token, None)))
    }

    /// Whether a member has served in this cluster.
    pub fn has_begun(&self) -> bool {
        self.members.iter().any(Member::has_run)
    }

    /// For the report of another cluster from the initial member at `url`: whether the flags probably describe a new size
    /// of that cluster. A majority of new members must then not begin one of their own.
    pub fn precedes_bootstrap(&self, url: &str, token: &str) -> bool {
        let peer = self.members.iter().find(|member| member.peer_urls.iter().any(|own| own == url));
        self.has_begun() && peer.is_some_and(|peer| self.matches(&peer.peer_urls, token))
    }
}

impl From<&Roster> for Report {
    fn from(roster: &Roster) -> Report {
        Report { members: roster.members().cloned().collect(), removed: roster.removed().collect() }
    }
}

/// Asks the leader for an id under which a member without data may join.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Request {
    /// The requester's peer URLs.
    pub peer_urls: Vec<String>,
    /// The member that the requester has found at these URLs. No other one is removed, however late the request arrives.
    pub old: Option<MemberId>,
    /// The id in the requester's files, which it must not use again.
    pub stored: Option<MemberId>,
}

/// What a starting member does next.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Step {
    /// Start under the id of its files. Nothing shows that data was lost.
    Start,
    /// Set any files aside, and join under this id. An operator has added it, and it has never run.
    Join(MemberId),
    /// Ask the leader.
    Ask(Request),
}

/// Why the files of a member must not be replaced without an operator.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Objection {
    /// A rejoin would undo a restore.
    #[error(
        "it holds a backup that was just restored, and a rejoin would replace that with the data of the other members"
    )]
    Restored,
    /// The files may be the last copy of their history.
    #[error(
        "its data, at revision {revision} or later, has another history than that of member {peer:x}, at revision \
         {peer_revision}, and may be the last copy of acknowledged writes"
    )]
    Apart {
        /// The last revision that the files show.
        revision: i64,
        /// A member with the other history.
        peer: MemberId,
        /// Its revision.
        peer_revision: i64,
    },
}

/// Ask this before files are replaced. `own` are the [summaries of the member's
/// files](crate::boot::repair::Contents::summaries), and `peers` those that members of its cluster have shown. One peer
/// suffices, because it may be the one that leads.
pub fn objection(own: &[HistorySummary], peers: &[HistorySummary]) -> Option<Objection> {
    if own.first().is_some_and(|summary| summary.is_unused_restore || summary.lineage.is_fresh_restore()) {
        return Some(Objection::Restored);
    }
    // A bootstrap is apart from a restore, and from a cluster that began with fewer members, but has nothing to lose.
    if is_bootstrap(own) {
        return None;
    }
    let with_data = || own.iter().filter(|own| !own.lineage.is_blank());
    let peer = peers.iter().find(|peer| with_data().any(|own| matches!(own.relation(peer), Relation::Apart { .. })))?;
    let revision = own.iter().map(|summary| summary.lineage.revision).max()?;
    Some(Objection::Apart { revision, peer: peer.id, peer_revision: peer.lineage.revision })
}

/// Whether the files with these summaries have only the entries of a bootstrap.
pub(super) fn is_bootstrap(own: &[HistorySummary]) -> bool {
    // The parts from the write-ahead log have no revision, so only their term shows that.
    let is_founding = |part: &HistorySummary| part.lineage.term <= FOUNDING_TERM && !part.lineage.is_restored();
    own.first().is_some_and(|whole| whole.lineage.is_blank()) && own.iter().all(is_founding)
}

/// Whether the files have committed entries that none of the `peers` has yet. The member must then wait instead of
/// asking: either they catch up, or they continue without those entries and there is an [`objection`].
///
/// Any part of the files can show that. The summary of the whole ends early, or lacks its marks, if the store is damaged.
pub fn is_ahead(own: &[HistorySummary], peers: &[HistorySummary]) -> bool {
    let precedes = |peer: &HistorySummary, own: &HistorySummary| {
        // A restore has no marks to compare until it has a leader.
        let may_follow = own.relation(peer) == Relation::Same || peer.lineage.is_fresh_restore();
        may_follow && peer.lineage.applied < own.lineage.applied
    };
    !peers.is_empty() && peers.iter().all(|peer| own.iter().any(|part| precedes(peer, part)))
}

/// The next step of the member at `peer_urls`. All `reports` must come from its cluster.
pub fn next(data: Data, peer_urls: &[String], reports: &[Report]) -> Step {
    let members = || reports.iter().flat_map(|report| &report.members);
    let has_run = |id| members().any(|member| member.id == id && member.has_run());
    let is_removed = |id| reports.iter().any(|report| report.removed.contains(&id));
    match data {
        // A peer that lags may not list this id yet, so only its removal counts against it.
        Data::Intact(id) if !is_removed(id) => return Step::Start,
        // A member publishes its client URLs only after its first start. If the id has run, that was with other files.
        Data::FirstStart(id) if !is_removed(id) && !has_run(id) => return Step::Start,
        _ => {}
    }
    // etcd does not report removed ids, so a lagging peer may still list a predecessor at these URLs. An id that has
    // never run is the newer one, and is preferred.
    let listed = members().filter(|member| member.is_at(peer_urls) && !is_removed(member.id));
    match listed.map(|member| member.id).min_by_key(|&id| has_run(id)) {
        // The cluster may have no leader until an added voter starts. A successor can wait for the leader's roster.
        Some(id) if !has_run(id) && !is_successor(id) && data.id().is_none_or(is_removed) => {
            assert!(data.id() != Some(id), "a member never joins under the id of its files");
            Step::Join(id)
        }
        listed => {
            // An operator has replaced intact files on purpose, and their URLs may now belong to another machine.
            let old = listed.filter(|&id| match data {
                Data::Intact(own) => members().any(|member| member.id == id && has_rejoined(member, own)),
                _ => true,
            });
            Step::Ask(Request { peer_urls: peer_urls.to_vec(), old, stored: data.id() })
        }
    }
}
