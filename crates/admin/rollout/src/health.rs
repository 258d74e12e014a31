//! Which members count for the quorum, according to a survey.

use proto::etcdserverpb::Member;
use proto::quoratepb::member_survey::State;
use proto::quoratepb::{MemberSurvey, Observation};

/// A member that lacks more entries would delay writes if the quorum depended on it.
const LAG_MAX: u64 = 5000;

/// The members of a cluster at one time.
#[derive(Clone, Debug, Default)]
pub struct Health {
    pub members: Vec<MemberSurvey>,
    /// The state in one sentence, as `doctor` has it.
    pub summary: String,
}

/// A member as the cluster lists it.
pub fn listed(member: &MemberSurvey) -> Member {
    Member {
        id: member.id,
        name: member.name.clone(),
        peer_urls: member.peer_urls.clone(),
        client_urls: member.client_urls.clone(),
        is_learner: member.is_learner,
    }
}

/// Whether a member says that it leads.
pub fn leads(member: &MemberSurvey) -> bool {
    member.observation.as_ref().is_some_and(|it| it.is_leader)
}

impl Health {
    /// `given` names the members that have not started.
    pub fn new(mut members: Vec<MemberSurvey>, given: &inspect::Given) -> Health {
        // The survey may be from a program that knows no replicas.
        members.iter_mut().for_each(|member| member.is_replica = listed(member).is_replica());
        let summary = inspect::diagnose_with(&mut members, &[], given).summary;
        Health { members, summary }
    }

    pub fn observations(&self) -> impl Iterator<Item = &Observation> {
        self.members.iter().filter_map(|member| member.observation.as_ref())
    }

    /// Why an archiver does not work.
    pub fn archive_failure(&self) -> Option<&String> {
        let archivers = self.observations().filter_map(|observation| observation.archiver.as_ref());
        archivers.flat_map(|it| [&it.failure, &it.reported_failure]).find(|failure| !failure.is_empty())
    }

    /// The member at this peer URL.
    pub fn at(&self, peer_url: &str) -> Option<&MemberSurvey> {
        self.members.iter().find(|member| member.peer_urls.iter().any(|url| url == peer_url))
    }

    /// Whether it leads, or is connected to the leader and follows it.
    fn takes_part(&self, member: &MemberSurvey) -> bool {
        let leader = self.members.iter().find(|other| other.state() == State::Leader);
        let Some((own, leader)) = member.observation.as_ref().zip(leader.and_then(|it| it.observation.as_ref())) else {
            return false;
        };
        member.id == leader.id || (own.leader == leader.id && leader.links.get(&member.id) == Some(&true))
    }

    /// Whether it also keeps up, so that writes can depend on it.
    pub fn is_up(&self, member: &MemberSurvey) -> bool {
        let is_working = |it: &Observation| it.stall.is_empty() && it.waiting.is_empty() && !it.is_disk_full;
        self.takes_part(member) && member.lag <= LAG_MAX && member.observation.as_ref().is_some_and(is_working)
    }

    pub fn voters(&self) -> usize {
        self.members.iter().filter(|member| !member.is_learner).count()
    }

    pub fn voters_up(&self) -> usize {
        self.members.iter().filter(|member| !member.is_learner && self.is_up(member)).count()
    }

    /// Slow members count here, because a cluster with them is not lost.
    pub fn has_quorum(&self) -> bool {
        self.members.iter().filter(|member| !member.is_learner && self.takes_part(member)).count() > self.voters() / 2
    }

    /// Whether enough voters answer for a quorum, and have none yet.
    pub fn is_electing(&self) -> bool {
        let answering = self.members.iter().filter(|member| !member.is_learner && member.observation.is_some());
        !self.has_quorum() && answering.count() > self.voters() / 2
    }

    /// Whether a cluster of this size has no quorum without any one of its voters.
    pub fn needs_all(&self) -> bool {
        self.voters() <= 2
    }

    /// Whether the quorum survives a restart of this member. For one or two voters it cannot, and all must be up.
    pub fn may_restart(&self, member: &MemberSurvey) -> bool {
        let counts = !member.is_learner && self.is_up(member) && !self.needs_all();
        self.voters_up() - usize::from(counts) > self.voters() / 2
    }

    /// The names of the voters that are not up.
    pub fn down(&self) -> Vec<&str> {
        self.members.iter().filter(|it| !it.is_learner && !self.is_up(it)).map(|it| it.name.as_str()).collect()
    }
}
