//! Finds the place of a member without established data in the lists of its peers.
//!
//! The flags of a member that has lost its data still describe its first start. They would make it use its old id, or
//! create a second cluster. [`rejoin::next`] decides which id it needs. This module first finds out which answers are
//! about this member at all.

use super::flags::Flags;
use super::local::{Files, LocalState};
use super::survey::{Claim, Peer, Reply, Survey};
use crate::rejoin::{self, Data, Report, Request, Step};
use store::roster::{Member, identity};

/// A member, and what its cluster says about it.
pub(super) struct Place<'a> {
    pub claim: Claim,
    /// The peers of its cluster. The list of any other proves nothing about this member.
    pub peers: Vec<&'a Peer>,
    pub step: Step,
}

impl<'a> Place<'a> {
    /// Returns `None` if the member keeps its id whatever the peers say.
    pub fn of(flags: &Flags, local: &LocalState, survey: &'a Survey) -> Option<Place<'a>> {
        let first = first_claim(flags, local)?;

        // The peers that have shown a loss may have been wiped too, and a new cluster needs this member's answers. It
        // goes on as after a restart: the record of its run makes it wait for all initial members.
        let is_founder = !flags.joins && matches!(first.data, Data::FirstStart(_));
        let may_begin_anew = is_founder && !survey.peers.is_empty() && survey.is_blank();

        let claim = if may_begin_anew { first } else { survey.earlier.clone().unwrap_or(first) };
        Some(Place::find(flags, claim, survey))
    }

    pub fn find(flags: &Flags, mut claim: Claim, survey: &'a Survey) -> Place<'a> {
        if let Some(listed) = alias(flags, &claim.own_urls, survey) {
            claim.own_urls.clone_from(&listed.peer_urls);
        }
        let initial_id = identity::member_id(&claim.own_urls, &flags.token, None);

        if let Some(derived) = claim.cluster_id
            && flags.auto_rejoin
            && claim.data == Data::FirstStart(initial_id)
            && let Some(peer) = survey.outside(derived).find(|peer| is_original(flags, &claim.own_urls, peer))
        {
            claim.cluster_id = Some(peer.cluster_id);
            claim.data = Data::Empty;
        }
        claim.cluster_id = claim.cluster_id.or_else(|| only_cluster(&claim.own_urls, survey));
        let peers: Vec<&Peer> = survey.peers.iter().filter(|peer| Some(peer.cluster_id) == claim.cluster_id).collect();

        let mut reports: Vec<Report> = peers.iter().map(|peer| peer.report()).collect();
        for report in &mut reports {
            // etcd does not report removed ids. But all initial members are added before any member runs.
            let lacks_initial_id = report.has_begun() && report.members.iter().all(|member| member.id != initial_id);
            if lacks_initial_id && claim.data.id() == Some(initial_id) {
                report.removed.push(initial_id);
            }
        }

        let step = rejoin::next(claim.data, &claim.own_urls, &reports);
        Place { claim, peers, step }
    }

    /// The request for a new id, if the member needs one.
    pub fn request(&self) -> Option<&Request> {
        match &self.step {
            Step::Ask(request) => Some(request),
            Step::Start | Step::Join(_) => None,
        }
    }

    /// The member whose place this one asks for, and a peer that has seen it run.
    pub fn earlier_run(&self) -> Option<(&'a Member, &'a Peer)> {
        let request = self.request()?;
        let old = request.old.or(request.stored)?;
        self.peers.iter().find_map(|&peer| Some((peer.seen_running(old)?, peer)))
    }

    /// The claim with what this round has proven.
    pub fn proven(&self) -> Claim {
        let mut claim = self.claim.clone();
        let Some(request) = self.request() else { return claim };

        let ran = self.earlier_run().map(|(member, _)| member.id);
        claim.data = request.stored.or(ran).map_or(Data::Empty, Data::Lost);
        claim.has_lost_data |= ran.is_some();

        claim.listed_urls.extend(self.other_members().flat_map(|member| member.peer_urls.clone()));
        claim.listed_urls.sort();
        claim.listed_urls.dedup();
        claim
    }

    /// The other members in all lists.
    pub fn other_members(&self) -> impl Iterator<Item = &Member> {
        let members = self.peers.iter().flat_map(|peer| &peer.members);
        members.filter(|member| !member.is_at(&self.claim.own_urls))
    }
}

/// Prepares the round after `last`. It has no answers yet, but keeps what `last` has proven, and an id that was
/// granted.
pub(super) fn next_round(flags: &Flags, local: &LocalState, last: &Survey) -> Survey {
    let place = Place::of(flags, local, last).filter(|place| place.request().is_some());
    let earlier = place.map(|place| place.proven()).or_else(|| last.earlier.clone());
    let reply = last.reply.clone().filter(|reply| matches!(reply, Reply::Granted(_)));
    Survey { earlier, reply, ..Survey::default() }
}

/// What the files and the flags say, before any peer has answered.
fn first_claim(flags: &Flags, local: &LocalState) -> Option<Claim> {
    let own_urls = flags.own_urls();
    match &local.files {
        Files::Empty | Files::SetAside(_) if flags.joins => Some(Claim::new(Data::Empty, None, own_urls)),
        Files::Empty | Files::SetAside(_) => {
            let initial = flags.initial.as_ref()?;
            Some(Claim::new(Data::FirstStart(initial.me.id), Some(initial.id), &initial.me.peer_urls))
        }
        Files::Rejoining(peers) => Some(Claim::new(Data::Empty, Some(peers.cluster_id), own_urls)),
        Files::Stored(stored) if stored.is_first_start && !flags.is_forced => {
            Some(Claim::new(Data::FirstStart(stored.identity.member_id), Some(stored.identity.cluster_id), own_urls))
        }
        Files::Damaged(damage) if damage.needs_new_id(flags) => {
            let data = damage.identity.map_or(Data::Empty, |identity| Data::Lost(identity.member_id));
            let cluster_id = damage.identity.map(|identity| identity.cluster_id);
            Some(Claim { has_lost_data: true, ..Claim::new(data, cluster_id, own_urls) })
        }
        Files::Stored(_) | Files::Damaged(_) => None,
    }
}

/// This member in a list that spells its URLs in another way.
fn alias<'a>(flags: &Flags, own_urls: &[String], survey: &'a Survey) -> Option<&'a Member> {
    if survey.peers.iter().any(|peer| peer.member_at(own_urls).is_some()) {
        return None;
    }

    let members = survey.peers.iter().flat_map(|peer| &peer.members);
    members.filter(|member| !member.has_run() || member.name == flags.name).find(|it| survey.is_advertised(flags, it))
}

/// Whether a peer of another cluster than the derived one lists this member, and was created with its token. Flags or
/// DNS records that were updated after a change of the members derive a wrong cluster id.
pub(super) fn is_original(flags: &Flags, own_urls: &[String], peer: &Peer) -> bool {
    // The members of a mere bootstrap would wait forever for the list of a strict member that joins them.
    if flags.is_strict && peer.is_blank() {
        return false;
    }
    peer.report().matches(own_urls, &flags.token)
}

/// The only cluster that lists this member or, if none does, the only one that responds.
fn only_cluster(own_urls: &[String], survey: &Survey) -> Option<u64> {
    let mut peers: Vec<&Peer> = survey.peers.iter().filter(|peer| peer.member_at(own_urls).is_some()).collect();
    if peers.is_empty() {
        peers.extend(&survey.peers);
    }

    let id = peers.first()?.cluster_id;
    peers.iter().all(|peer| peer.cluster_id == id).then_some(id)
}
