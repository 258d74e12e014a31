//! Derives the state of each member and of the cluster from the observations.

use std::cmp::Reverse;

use proto::etcdserverpb::Member;
use proto::quoratepb::member_survey::State;
use proto::quoratepb::{Diagnosis, MemberSurvey, Observation};

use crate::findings::Given;
use crate::histories::Histories;
use crate::words::{count, list};
use crate::{findings, rates};

/// Five heartbeats at the default interval.
const SILENCE_SECONDS_MIN: f64 = 0.5;

/// The members of a list, by name, without observations.
pub fn members_of(list: Vec<Member>) -> Vec<MemberSurvey> {
    let survey = |member: Member| {
        let is_replica = member.is_replica();
        let Member { id, name, peer_urls, client_urls, is_learner } = member;
        let name = if name.is_empty() { syntax::hex(id) } else { name };
        MemberSurvey { id, name, peer_urls, client_urls, is_learner, is_replica, ..MemberSurvey::default() }
    };
    let mut members: Vec<MemberSurvey> = list.into_iter().map(survey).collect();
    members.sort_by(|a, b| (&a.name, a.id).cmp(&(&b.name, b.id)));
    members
}

/// Sets the state, lag and rates of each member, and judges the cluster. `previous` is an earlier survey, or empty.
///
/// Members with another history than the [judged](crate::judged) one do not count for the quorum, and have no lag.
pub fn diagnose(members: &mut [MemberSurvey], previous: &[MemberSurvey]) -> Diagnosis {
    diagnose_with(members, previous, &Given::default())
}

/// Like [`diagnose`], with what the user's side knows.
pub fn diagnose_with(members: &mut [MemberSurvey], previous: &[MemberSurvey], given: &Given) -> Diagnosis {
    let histories = Histories::of(members);
    let is_judged = |member: &&MemberSurvey| histories.others.iter().all(|other| other.id != member.id);
    let previous: Vec<MemberSurvey> = previous.iter().filter(is_judged).cloned().collect();
    let withheld: Vec<_> = members.iter_mut().map(|it| histories.has(it).then(|| it.observation.take())?).collect();
    let diagnosis = diagnose_history(members, &previous, &histories, given);
    for (member, observation) in members.iter_mut().zip(withheld) {
        let Some(it) = observation else { continue };
        member.set_state(match it.has_leader {
            true if it.is_leader => State::Leader,
            true if member.is_learner => State::Learner,
            true => State::Follower,
            false => State::NoLeader,
        });
        member.observation = Some(it);
    }
    diagnosis
}

fn diagnose_history(
    members: &mut [MemberSurvey],
    previous: &[MemberSurvey],
    histories: &Histories,
    given: &Given,
) -> Diagnosis {
    let observations = || members.iter().filter_map(|member| member.observation.as_ref());
    let committed = observations().map(|observation| observation.committed).max().unwrap_or(0);
    let leader = leader(members, previous);
    let state =
        |member| if histories.has(member) { State::Unreachable } else { state(member, members, previous, leader) };
    let states: Vec<State> = members.iter().map(state).collect();
    let replica_lags = observations().find(|it| it.id == leader).map(|it| it.replica_lags.clone()).unwrap_or_default();
    for (member, state) in members.iter_mut().zip(states) {
        member.set_state(state);
        member.replica_lag = if member.is_replica { replica_lags.get(&member.id).copied() } else { None };
        member.lag = member.observation.as_ref().map_or(0, |observation| committed.saturating_sub(observation.applied));
        member.rates = rates::readings(member, previous).map(rates::rates);
    }

    let voters = || members.iter().filter(|member| !member.is_learner);
    let quorum = voters().count() / 2 + 1;
    let running = voters().filter(|member| member.state() != State::Unreachable).count();
    // Without the member list, learners cannot be told from voters.
    let has_list = members.iter().any(|member| !member.peer_urls.is_empty());
    // Without its leader's id, which only the status has, a follower still shows that there is one.
    let has_leader = (running >= quorum || !has_list)
        && members.iter().any(|it| matches!(it.state(), State::Leader | State::Follower));
    let is_stalled = |member: &MemberSurvey| member.observation.as_ref().is_some_and(|it| !it.stall.is_empty());
    let is_cut_off = |member: &&MemberSurvey| {
        member.state() == State::NoLeader || is_stalled(member) || findings::is_stuck(member, previous)
    };
    let cut_off = if has_leader { voters().filter(is_cut_off).count() } else { 0 };
    let leader = members.iter().find(|member| has_leader && member.state() == State::Leader);
    let mut diagnosis = Diagnosis {
        leader: leader.map(|member| member.name.clone()).unwrap_or_default(),
        voters: voters().count() as u32,
        quorum: quorum as u32,
        available: (running - cut_off) as u32,
        spare: if has_leader && has_list { (running - cut_off).saturating_sub(quorum) as u32 } else { 0 },
        ..Diagnosis::default()
    };
    diagnosis.summary = summary(members, histories, given, &diagnosis, has_leader, has_list);
    let cluster =
        findings::Cluster { members, previous, histories, given, diagnosis: &diagnosis, has_leader, has_list };
    let transfers = findings::transfers(&cluster).into_iter().map(|(.., sentence)| sentence).collect();
    (diagnosis.findings, diagnosis.transfers) = (findings::all(&cluster), transfers);
    diagnosis.findings.sort_by_key(|finding| Reverse(finding.severity));
    diagnosis
}

/// The id of the leader in the highest term that has one, or 0.
fn leader(members: &[MemberSurvey], previous: &[MemberSurvey]) -> u64 {
    let named = |it: &Observation| if it.is_leader { it.id } else { it.leader };
    let observations = members.iter().filter_map(|member| member.observation.as_ref());
    let leader = observations.filter(|it| named(it) != 0).max_by_key(|it| (it.term, it.is_leader)).map_or(0, named);
    // Followers name their leader until the election timeout, although it has stopped or stepped down.
    let is_gone = |member: &MemberSurvey| match &member.observation {
        Some(observation) => !observation.is_leader,
        None => !is_connected(member, members, previous),
    };
    if members.iter().any(|member| member.id == leader && !is_gone(member)) { leader } else { 0 }
}

/// Whether a member that has not answered still runs, according to the others.
fn is_connected(member: &MemberSurvey, members: &[MemberSurvey], previous: &[MemberSurvey]) -> bool {
    let others = || members.iter().filter_map(|other| Some((other, other.observation.as_ref()?)));
    // The link to a member that hangs stays active for seconds, but the heartbeats between it and the leader stop.
    let misses_heartbeats = |(other, it): (&MemberSurvey, &Observation)| {
        (it.is_leader || it.leader == member.id)
            && rates::readings(other, previous).is_some_and(|[now, before]| {
                now.time - before.time >= SILENCE_SECONDS_MIN
                    && now.received.get(&member.id) == before.received.get(&member.id)
            })
    };
    others().any(|(_, it)| it.links.get(&member.id) == Some(&true))
        && (member.error.is_empty() || !others().any(misses_heartbeats))
}

fn state(member: &MemberSurvey, members: &[MemberSurvey], previous: &[MemberSurvey], leader: u64) -> State {
    match &member.observation {
        _ if member.id == leader => State::Leader,
        None if is_connected(member, members, previous) => State::Connected,
        None => State::Unreachable,
        Some(it) if !it.has_leader || it.is_leader || (it.leader != 0 && leader == 0) => State::NoLeader,
        Some(_) if member.is_learner => State::Learner,
        Some(_) => State::Follower,
    }
}

fn summary(
    members: &[MemberSurvey],
    histories: &Histories,
    given: &Given,
    diagnosis: &Diagnosis,
    has_leader: bool,
    has_list: bool,
) -> String {
    let is_silent = |member: &&MemberSurvey| {
        !histories.has(member) && (member.state() == State::Unreachable || !member.error.is_empty())
    };
    let (new, silent): (Vec<_>, Vec<_>) = members.iter().filter(is_silent).partition(|member| findings::is_new(member));
    let silent: Vec<&str> = silent.iter().map(|member| member.name.as_str()).collect();
    let mut parts = vec![match diagnosis.leader.as_str() {
        _ if !has_leader => "no leader".to_owned(),
        "" => "there is a leader".to_owned(),
        name => format!("{name} is the leader"),
    }];
    let others: Vec<&str> = histories.others.iter().map(|member| member.name.as_str()).collect();
    if !others.is_empty() {
        parts.push(format!("{} {} another history", list(&others), if others.len() == 1 { "has" } else { "have" }));
    } else if !histories.vague_reporters.is_empty() {
        parts.push("a peer has another history".to_owned());
    }
    if !silent.is_empty() {
        parts.push(format!("{} {} unreachable", list(&silent), if silent.len() == 1 { "is" } else { "are" }));
    }
    parts.extend(new.iter().map(|member| {
        let name = findings::new_member(member, &given.hosts);
        match findings::tls_error(members, member) {
            Some(_) => format!("{name} cannot join because of a TLS error"),
            None => format!("{name} has not started"),
        }
    }));
    // A voter that hangs stays connected for a while, and counts as available.
    let may_hang = members.iter().any(|it| !it.is_learner && it.state() != State::Unreachable && !it.error.is_empty());
    match diagnosis.spare {
        _ if !has_leader || !has_list => {}
        0 => parts.push("the next failure stops the cluster".to_owned()),
        _ if may_hang => {}
        spare => parts.push(format!("the cluster survives {}", count(spare.into(), "more failure"))),
    }
    parts.join("; ")
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A member's leader, its term and the members that it is connected to. `None` if it does not answer.
    type Answer = Option<(u64, u64, &'static [u64])>;

    fn survey(answers: [Answer; 3]) -> Vec<MemberSurvey> {
        let member = |(id, answer): (u64, Answer)| MemberSurvey {
            id,
            name: format!("m{id}"),
            peer_urls: vec!["http://peer:1".to_owned()],
            client_urls: vec!["http://client:1".to_owned()],
            error: if answer.is_none() { "timed out".to_owned() } else { String::new() },
            observation: answer.map(|(leader, term, connected)| Observation {
                id,
                leader,
                term,
                has_leader: leader != 0,
                is_leader: leader == id,
                links: (1..=3).filter(|other| *other != id).map(|other| (other, connected.contains(&other))).collect(),
                ..Observation::default()
            }),
            ..MemberSurvey::default()
        };
        (1..).zip(answers).map(member).collect()
    }

    fn judged(answers: [Answer; 3]) -> (String, Vec<String>) {
        let diagnosis = diagnose(&mut survey(answers), &[]);
        (diagnosis.summary, diagnosis.findings.into_iter().map(|finding| finding.code).collect())
    }

    #[test]
    fn a_leader_that_has_not_noticed_the_loss_of_its_quorum_does_not_count() {
        let (summary, codes) = judged([Some((1, 2, &[])), None, None]);
        assert_eq!(summary, "no leader; m2 and m3 are unreachable");
        assert_eq!(codes, ["no-quorum", "unreachable", "unreachable"]);
    }

    #[test]
    fn a_stopped_leader_does_not_count_although_its_followers_name_it() {
        let (summary, codes) = judged([None, Some((1, 2, &[3])), Some((1, 2, &[2]))]);
        assert_eq!(summary, "no leader; m1 is unreachable");
        assert_eq!(codes, ["no-leader", "unreachable"]);
    }

    #[test]
    fn a_follower_that_is_behind_counts_only_while_it_makes_progress() {
        let at = |time: f64, positions: [u64; 3]| {
            let mut members = survey([Some((1, 2, &[2, 3])), Some((1, 2, &[1, 3])), Some((1, 2, &[1, 2]))]);
            for (it, position) in members.iter_mut().flat_map(|member| &mut member.observation).zip(positions) {
                (it.applied, it.committed) = (position, position);
                it.counters.get_or_insert_default().time = time;
            }
            members
        };
        let spare = |before, now| diagnose(&mut at(2.0, now), &at(1.0, before)).spare;
        assert_eq!(spare([9, 9, 5], [9, 9, 5]), 0);
        assert_eq!(spare([9, 9, 5], [20, 20, 5]), 0);
        assert_eq!(spare([9, 9, 5], [20, 20, 6]), 1);
        assert_eq!(spare([9, 9, 9], [10, 10, 9]), 1);
    }

    #[test]
    fn a_leader_of_an_older_term_is_cut_off() {
        let (summary, codes) = judged([Some((1, 2, &[])), Some((2, 3, &[3])), Some((2, 3, &[2]))]);
        assert_eq!(summary, "m2 is the leader; the next failure stops the cluster");
        assert_eq!(codes, ["cut-off"]);
    }

    #[test]
    fn a_member_that_only_its_peers_reach_counts_for_the_quorum() {
        let (summary, codes) = judged([None, Some((1, 2, &[1, 3])), Some((1, 2, &[1, 2]))]);
        assert_eq!(summary, "m1 is the leader; m1 is unreachable");
        assert_eq!(codes, ["no-answer"]);
    }
}
