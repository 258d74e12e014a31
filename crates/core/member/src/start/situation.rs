//! The inputs of the decision, and the facts that several of its cases share.

use super::decision::Refusal;
use super::flags::{Flags, InitialCluster, InitialRestore};
use super::join;
use super::local::{Files, LocalState};
use super::place::Place;
use super::plan::{Plan, Replacement};
use super::survey::{Peer, Survey};
use crate::boot::{Start, dirs};
use crate::history::HistorySummary;
use crate::ids::MemberId;
use crate::log::Identity;
use crate::rejoin::{self, Objection, Step};
use store::roster::Member;

/// Everything that a case looks at.
pub(super) struct Situation<'a> {
    pub flags: &'a Flags,
    pub local: &'a LocalState,
    pub survey: &'a Survey,
    /// `None` if the member keeps its id whatever the peers say.
    pub place: Option<Place<'a>>,
    /// For an empty member that joins, what its flags alone lead to.
    pub join: Option<Result<Plan, Refusal>>,
}

impl<'a> Situation<'a> {
    pub fn new(flags: &'a Flags, local: &'a LocalState, survey: &'a Survey) -> Situation<'a> {
        if local.is_empty() {
            assert!(flags.initial.is_some(), "an empty member is refused earlier if its initial cluster is invalid");
        }

        let joined = if local.is_empty() && flags.joins { flags.initial.as_ref() } else { None };
        let join = joined.map(|initial| join::check(flags, initial, survey));
        Situation { flags, local, survey, place: Place::of(flags, local, survey), join }
    }

    /// The place of a member that cannot use the id that its files or its flags have.
    pub fn displaced(&self) -> Option<&Place<'a>> {
        self.place.as_ref().filter(|place| place.step != Step::Start)
    }

    /// The initial cluster, if this member is about to begin it, or has begun it in an incomplete first start.
    pub fn founded(&self) -> Option<&'a InitialCluster> {
        let initial = self.flags.initial.as_ref()?;
        if self.flags.joins || self.displaced().is_some() {
            return None;
        }

        let is_founder = match &self.local.files {
            Files::Empty | Files::SetAside(_) => true,
            Files::Stored(stored) => {
                stored.is_first_start && !self.flags.is_forced && stored.identity == initial.identity()
            }
            Files::Rejoining(_) | Files::Damaged(_) => false,
        };
        is_founder.then_some(initial)
    }

    /// The same, unless a peer shows that the cluster has begun.
    pub fn pending_cluster(&self) -> Option<&'a InitialCluster> {
        self.founded().filter(|initial| !self.survey.has_begun(initial.id))
    }

    /// The same, if this member is to restore it from an archive.
    pub fn pending_restore(&self) -> Option<&'a InitialCluster> {
        if self.flags.initial_restore != Some(InitialRestore::ByThisMember) {
            return None;
        }
        self.pending_cluster()
    }

    /// The initial cluster, if the files have a first start that was made with another one, and no member has data.
    pub fn changed_list(&self) -> Option<&'a InitialCluster> {
        let Flags { initial, joins, uses_discovery, is_forced, .. } = self.flags;
        let stored = self.local.stored().filter(|stored| stored.is_first_start)?;
        let roster = self.local.roster()?;

        let is_founding = roster.members().len() > 0 && !roster.members().any(Member::has_run);
        if *joins || *uses_discovery || *is_forced || !is_founding || !self.survey.is_blank() {
            return None;
        }
        initial.as_ref().filter(|initial| initial.id != stored.identity.cluster_id)
    }

    /// A peer that has another member at the advertised URLs than the one in the files, and that member.
    pub fn owner_of_urls(&self) -> Option<(&'a Peer, &'a Member)> {
        let stored = self.local.stored()?;
        if !self.flags.has_advertised_urls || self.flags.is_forced {
            return None;
        }
        let peer = self.survey.of_cluster(stored.identity.cluster_id).next()?;

        let owner = peer.members.iter().find(|member| self.owns_urls(stored.identity, member))?;
        Some((peer, owner))
    }

    /// Whether `member` is not the `stored` one, and has one of the advertised URLs.
    pub fn owns_urls(&self, stored: Identity, member: &Member) -> bool {
        member.id != stored.member_id && member.peer_urls.iter().any(|url| self.flags.advertised_urls.contains(url))
    }

    /// The summaries of the files that `--auto-rejoin` would replace, and those of the peers.
    pub fn summaries(&self) -> Option<(Vec<HistorySummary>, Vec<HistorySummary>)> {
        let place = self.displaced()?;
        if !self.flags.auto_rejoin {
            return None;
        }
        let contents = self.local.logs.as_ref()?.contents.as_ref()?;

        let own = contents.summaries(place.proven().data.id().unwrap_or_default());
        let peers = place.peers.iter().filter_map(|peer| peer.summary.clone()).collect();
        Some((own, peers))
    }

    /// Why those files must not be replaced.
    pub fn objection(&self) -> Option<Objection> {
        let (own, peers) = self.summaries()?;
        rejoin::objection(&own, &peers)
    }

    /// Why the member needs a new id.
    pub fn cause(&self) -> String {
        match &self.local.files {
            Files::Empty | Files::SetAside(_) => "this member has no data".to_owned(),
            Files::Rejoining(_) => format!("a rejoin was interrupted ({})", dirs::REJOINING),
            Files::Stored(stored) => format!("the files of member {:x} are out of date", stored.identity.member_id),
            Files::Damaged(damage) => damage.cause.clone(),
        }
    }

    /// The plan to join under a new id.
    pub fn replacement(&self, place: &Place<'_>, member_id: MemberId) -> Plan {
        let cluster_id = place.claim.cluster_id.expect("an id comes only from a peer of the cluster");
        let old = self.local.stored().map(|stored| stored.identity).or(self.local.damage().and_then(|it| it.identity));
        let identity = Identity { member_id, cluster_id };
        assert!(old != Some(identity), "a member never joins under the id of its files");

        let has_lost_data = place.proven().has_lost_data;
        let replacement = Replacement { cause: self.cause(), has_lost_data, has_old_logs: self.local.has_member() };
        let plan = Plan::join(identity, place.other_members().cloned().collect(), self.survey);
        Plan { replacement: Some(replacement), ..plan }
    }

    /// The start mode of a member that has a log.
    pub fn restart_mode(&self, stored: Identity) -> Start {
        let is_listed = |initial: &InitialCluster| initial.members.iter().any(|member| member.id == stored.member_id);

        match &self.flags.initial {
            _ if self.flags.is_forced => Start::ForceNewCluster,
            // A first start may have crashed before it wrote its first entries. This has no effect on a log with
            // entries.
            Some(initial) if !self.flags.joins && initial.id == stored.cluster_id && is_listed(initial) => {
                initial.bootstrap()
            }
            _ => Start::Join,
        }
    }

    /// The highest revision of the peers that await an unused restore, or 1. They may have missed its earlier run,
    /// unless one has a leader. An older build does not tell, and is believed.
    pub fn known_revision(&self, cluster_id: u64) -> Option<i64> {
        let mut highest = 1;
        for peer in self.survey.of_cluster(cluster_id).filter(|peer| peer.has_begun()) {
            let summary = peer.summary.as_ref().filter(|summary| !summary.has_leader)?;
            highest = summary.lineage.revision.max(highest);
        }
        Some(highest)
    }
}
