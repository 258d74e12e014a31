//! Divides the members into two sides if they report different histories.
//!
//! Terms, leaders and positions can only be compared within one history, so a diagnosis judges one side. That choice
//! must never suggest which history is the right one.

use std::cmp::Reverse;

use proto::etcdserverpb::AlarmType;
use proto::quoratepb::{MemberSurvey, Observation, OtherHistory};

/// The id in a report that comes from the metrics, which have only the number of such peers. With authentication, a
/// member tells no more without a user.
pub(crate) const UNIDENTIFIED: u64 = 0;

/// The members that the diagnosis does not judge, and the peers outside the member list.
#[derive(Default)]
pub(crate) struct Histories {
    /// Members with another history. One that is not in the list has only an id, peer URLs and a name made of these.
    pub others: Vec<MemberSurvey>,
    /// Machines outside the member list that have not stopped the cluster.
    pub strangers: Vec<OtherHistory>,
    /// The names of the members whose report is [`UNIDENTIFIED`].
    pub vague_reporters: Vec<String>,
}

impl Histories {
    pub fn of(members: &[MemberSurvey]) -> Histories {
        let observations = || members.iter().filter_map(|member| member.observation.as_ref());
        let Some(judged) = judged(observations()) else { return Histories::default() };
        let is_beside = |it: &Observation| {
            it.id == judged.id
                || (it.leader != 0 && (it.leader, it.term) == (judged.leader, judged.term) && !are_apart(it, judged))
        };
        let reports = || observations().filter(|it| is_beside(it)).flat_map(|it| &it.other_histories);
        let is_other = |member: &&MemberSurvey| {
            member.observation.as_ref().is_none_or(|it| !is_beside(it))
                && (reports().any(|report| is_about(report, member))
                    || member.observation.as_ref().is_some_and(|it| are_apart(it, judged)))
        };
        let mut others: Vec<MemberSurvey> = members.iter().filter(is_other).cloned().collect();
        let is_unlisted =
            |it: &&OtherHistory| it.id != UNIDENTIFIED && !members.iter().any(|member| is_about(it, member));
        let mut unlisted: Vec<OtherHistory> = reports().filter(is_unlisted).cloned().collect();
        unlisted.sort_by_key(|it| (it.peer_urls.clone(), it.id, Reverse(it.is_older)));
        unlisted.dedup_by(|one, other| (one.id, &one.peer_urls) == (other.id, &other.peer_urls));
        let (former, strangers): (Vec<_>, Vec<_>) =
            unlisted.into_iter().partition(|it| it.is_older && (judged.is_unconfirmed || is_stopped(judged)));
        others.extend(former.into_iter().map(|it| MemberSurvey {
            id: it.id,
            name: place(&it),
            peer_urls: it.peer_urls,
            ..MemberSurvey::default()
        }));
        let is_vague = |member: &&MemberSurvey| {
            member.observation.iter().flat_map(|it| &it.other_histories).any(|report| report.id == UNIDENTIFIED)
        };
        let vague_reporters = members.iter().filter(is_vague).map(|member| member.name.clone()).collect();
        Histories { others, strangers, vague_reporters }
    }

    /// Whether any member reports another history.
    pub fn are_reported(&self) -> bool {
        !(self.others.is_empty() && self.strangers.is_empty() && self.vague_reporters.is_empty())
    }

    /// Whether this entry of the member list has another history.
    pub fn has(&self, member: &MemberSurvey) -> bool {
        self.others.iter().any(|other| (other.id, &other.peer_urls) == (member.id, &member.peer_urls))
    }
}

/// A member of the side that a diagnosis judges: the one that serves clients, if any does. Its member list applies.
/// `None` if no member reports another history.
pub fn judged<'a>(observations: impl Iterator<Item = &'a Observation> + Clone) -> Option<&'a Observation> {
    let all = observations.clone();
    let is_involved =
        |it: &&Observation| !it.other_histories.is_empty() || all.clone().any(|other| are_apart(it, other));
    let rank = |it: &&Observation| (it.has_leader, !is_stopped(it), it.links.len(), it.is_leader, Reverse(it.id));
    observations.filter(is_involved).max_by_key(rank)
}

/// Whether either member reports that the other has another history.
pub fn are_apart(one: &Observation, other: &Observation) -> bool {
    let reports = |one: &Observation, id| one.other_histories.iter().any(|report| report.id == id);
    // If they are connected, the report is about a copy on another machine.
    let is_connected = one.links.get(&other.id) == Some(&true) && other.links.get(&one.id) == Some(&true);
    one.id != other.id && !is_connected && (reports(one, other.id) || reports(other, one.id))
}

/// Whether the history of this member has the alarm CORRUPT for member 0.
pub(crate) fn is_stopped(observation: &Observation) -> bool {
    observation.alarms.iter().any(|alarm| alarm.alarm() == AlarmType::Corrupt && alarm.member_id == 0)
}

/// A copy of a member on another machine has its id, but other URLs.
pub(crate) fn is_about(report: &OtherHistory, member: &MemberSurvey) -> bool {
    let is_unknown = report.peer_urls.is_empty() || member.peer_urls.is_empty();
    report.id == member.id && (is_unknown || report.peer_urls.iter().any(|url| member.peer_urls.contains(url)))
}

/// The name of a peer that is not in the member list.
pub(crate) fn place(report: &OtherHistory) -> String {
    match report.peer_urls.join(",") {
        urls if urls.is_empty() => format!("member {:x}", report.id),
        urls => format!("member {:x} at {urls}", report.id),
    }
}
