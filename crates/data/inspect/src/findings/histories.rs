//! Findings about members with the same cluster id and different histories. Only an operator may choose between them.

use proto::quoratepb::finding::Severity::{Critical, Warning};
use proto::quoratepb::{Finding, MemberSurvey, Observation, OtherHistory};
use syntax::shell_word;

use super::cluster::{Cluster, finding, replacement};
use super::identities::lost_host_advice;
use super::kinds::{Kind, START, STOP};
use crate::histories::{is_about, is_stopped, place};
use crate::words::list;

/// The findings whose advice replaces or removes a member, or forces a new cluster.
const DESTRUCTIVE: [&str; 6] = ["no-quorum", "unreachable", "not-started", "even-size", "lag", "diverged"];
const DISARM: &str = "etcdctl alarm disarm";

/// The members of one history.
struct Side<'a> {
    members: Vec<&'a MemberSurvey>,
    /// What its members report about the other side.
    reports: Vec<&'a OtherHistory>,
    /// See [`Cluster::endpoints`].
    endpoints: &'a [(String, u64)],
}

impl<'a> Side<'a> {
    fn new(members: Vec<&'a MemberSurvey>, endpoints: &'a [(String, u64)]) -> Side<'a> {
        let reports = members.iter().flat_map(|it| &it.observation).flat_map(|it| &it.other_histories).collect();
        Side { members, reports, endpoints }
    }

    fn observations(&self) -> impl Iterator<Item = &Observation> {
        self.members.iter().filter_map(|member| member.observation.as_ref())
    }

    fn names(&self) -> String {
        list(&self.members.iter().map(|member| &member.name).collect::<Vec<_>>())
    }

    /// Its member with the highest revision, and that revision. It is 0 if unknown.
    fn newest(&self, other: &Side<'_>) -> (&MemberSurvey, i64) {
        let revision = |member: &MemberSurvey| {
            let reported = other.reports.iter().filter(|it| is_about(it, member)).map(|it| it.revision).max();
            member.observation.as_ref().map(|it| it.revision).or(reported).unwrap_or(0)
        };
        let all = self.members.iter().rev().map(|member| (*member, revision(member)));
        all.max_by_key(|(_, revision)| *revision).expect("a side has a member")
    }

    /// A client URL of its newest member, or else of any other.
    fn url(&self, other: &Side<'_>) -> Option<&String> {
        // An id that both sides have does not tell which of them has answered.
        let is_at = |member: &MemberSurvey, id: u64| member.id == id && other.members.iter().all(|it| it.id != id);
        [self.newest(other).0].into_iter().chain(self.members.iter().copied()).find_map(|member| {
            let given = self.endpoints.iter().filter(|(_, id)| is_at(member, *id)).map(|(url, _)| url);
            member.client_urls.iter().chain(given).next()
        })
    }

    /// A command for one of its members. The user's own endpoints may include the other side.
    fn command(&self, other: &Side<'_>, line: &str) -> String {
        let url = self.url(other).map_or("URL".to_owned(), |url| shell_word(url));
        format!("ETCDCTL_ENDPOINTS={url} {line}")
    }

    fn save(&self, other: &Side<'_>) -> String {
        let (member, revision) = self.newest(other);
        self.command(other, &format!("etcdctl snapshot save history-{:x}-{revision}.db --allow-stale", member.id))
    }

    fn describe(&self, other: &Side<'_>) -> String {
        let verb = if self.members.len() == 1 { "has" } else { "have" };
        let age = if other.reports.iter().any(|it| it.is_older) { "an older" } else { "a" };
        let revision = Some(self.newest(other).1).filter(|revision| *revision > 0);
        let revision = revision.map(|revision| format!(" at revision {revision}")).unwrap_or_default();
        let state = match self.observations().any(|it| it.has_leader) {
            _ if self.observations().any(is_stopped) => ", which the alarm CORRUPT has stopped",
            true => ", which serves clients",
            false if self.observations().next().is_some() => ", without a leader",
            false => "",
        };
        format!("{} {verb} {age} history{revision}{state}", self.names())
    }
}

/// The finding about two histories, and one for each choice.
pub(super) fn choices(cluster: &Cluster<'_>) -> Vec<Finding> {
    if cluster.histories.others.is_empty() {
        return Vec::new();
    }
    // The history of a member that neither answers nor is connected is unknown.
    let is_connected = |id| cluster.observed().any(|(_, it)| it.links.get(&id) == Some(&true));
    let is_judged =
        |it: &&MemberSurvey| !cluster.histories.has(it) && (it.observation.is_some() || is_connected(it.id));
    let own = Side::new(cluster.members.iter().filter(is_judged).collect(), &cluster.given.endpoints);
    let other = Side::new(cluster.histories.others.iter().collect(), &cluster.given.endpoints);
    let concerns = |report: &&OtherHistory| own.members.iter().chain(&other.members).any(|it| is_about(report, it));
    let shared = own.reports.iter().chain(&other.reports).copied().filter(concerns);
    let shared = shared.map(|it| it.shared_revision).filter(|revision| *revision > 0).min();
    let common = shared.map_or("no revision is known to be shared".to_owned(), |revision| {
        format!("they share the writes up to revision {revision}, and each later one exists on only one side")
    });
    let evidence = format!("{}; {}; {common}", own.describe(&other), other.describe(&own));
    let unknown = [(&own, &other), (&other, &own)].into_iter().find(|(side, rest)| side.url(rest).is_none());
    let unknown = unknown.map(|(side, _)| format!(" URL is a client URL of {}.", side.names())).unwrap_or_default();
    let user = match list(&cluster.histories.vague_reporters) {
        names if names.is_empty() => names,
        names => {
            format!(" Only the metrics of {names} could be read; with authentication, add --user to the commands.")
        }
    };
    let silent = match other.observations().next() {
        None => {
            " A member that was just restored answers no client; its data directory then takes the place of a snapshot. \
             If you are restoring a backup, restore the remaining members from the same file."
        }
        Some(_) => "",
    };
    let advice = format!(
        "Delete no data, and choose one history: see \"Two histories\" in the manual.{unknown}{user}{silent} First save that of \
         {} with `{}`, and that of {}",
        own.names(),
        own.save(&other),
        other.names()
    );
    let summary = "the members have two histories, and exchange no writes".to_owned();
    let both = finding("two-histories", Critical, summary, evidence, (&advice, &other.save(&own)));
    let choice = |kept: &Side<'_>, lost: &Side<'_>| {
        let (advice, command) = keep(cluster, kept, lost);
        let writes = shared.map_or("all writes".to_owned(), |revision| format!("the writes after revision {revision}"));
        let evidence = format!("this gives up {writes} of {}", lost.names());
        let summary = format!("one choice is to keep the history of {}", kept.names());
        finding("keep-history", Critical, summary, evidence, (&advice, &command))
    };
    vec![both, choice(&own, &other), choice(&other, &own)]
}

/// Without a user, it is unknown whether the peer is a member, so this is as serious as [`choices`].
pub(super) fn unidentified(cluster: &Cluster<'_>) -> Vec<Finding> {
    let reporters = &cluster.histories.vague_reporters;
    if reporters.is_empty() || !cluster.histories.others.is_empty() {
        return Vec::new();
    }
    let summary = "a peer has another history, and the choices are unknown".to_owned();
    let evidence = format!("the metrics of {} report it, but not which peer or revision it is", list(reporters));
    let advice = "Delete no data, and replace no member. If no client URL answers, stop the members and give their data \
                  directories to `etcdutl compare`. Repeat this check at the client URLs, with a user if authentication is on";
    vec![finding("other-history", Critical, summary, evidence, (advice, "ETCDCTL_USER=NAME etcdctl doctor"))]
}

/// The advice and the command that continue with one side.
fn keep(cluster: &Cluster<'_>, kept: &Side<'_>, lost: &Side<'_>) -> (String, String) {
    let stop = format!("Save the snapshot of {0}. Stop {0}, and move the data aside without deleting it", lost.names());
    let is_listed = |member: &&&MemberSurvey| cluster.members.iter().any(|it| it.id == member.id);
    let is_observed = kept.observations().next().is_some();
    // Members outside the list are a cluster whose size is unknown. It has the other side as a member too.
    let has_quorum = match kept.members.iter().filter(is_listed).filter(|it| !it.is_learner).count() {
        _ if is_observed => kept.observations().any(|it| it.has_leader),
        0 => kept.members.len() > lost.members.len(),
        voters => voters >= cluster.diagnosis.quorum as usize,
    };
    if !has_quorum && cluster.kind() == Kind::Generated {
        let advice = format!(
            "Save the snapshot of {0}, and stop {0}. Then write folders with the data of the others",
            lost.names()
        );
        let names: Vec<&str> = kept.members.iter().map(|member| member.name.as_str()).collect();
        return (advice, format!("etcdutl cluster recover --from {} --output DIR", shell_word(&names.join(","))));
    } else if !has_quorum {
        let advice = format!(
            "{stop}. If {0} then has no leader, stop all members. Start {0} once with this flag, or with \
             \"force-new-cluster: true\" if it has a configuration file. Then add the others as new members, as in \
             \"Recover from a lost majority\" in docs/guides/by-hand.md",
            kept.newest(lost).0.name
        );
        return (advice, "etcd FLAGS --force-new-cluster".to_owned());
    }
    let disarm = kept.command(lost, DISARM);
    let is_member = |member: &&&MemberSurvey| match kept.members.iter().any(|it| cluster.histories.has(it)) {
        true => kept.observations().all(|it| it.links.contains_key(&member.id)),
        false => is_listed(member),
    };
    let mut steps: Vec<String> = kept.observations().any(is_stopped).then(|| disarm.clone()).into_iter().collect();
    let replacements: Vec<String> =
        lost.members.iter().filter(is_member).map(|member| kept.command(lost, &replacement(member))).collect();
    // The last step is the command, so the advice quotes a replacement only if there are several.
    let lost_host = if replacements.len() > 1 { lost_host_advice(cluster.members) } else { "" };
    steps.extend(replacements);
    let doubt = if is_observed { String::new() } else { format!(". If the alarm CORRUPT is active, run `{disarm}`") };
    let Some(last) = steps.pop() else { return (format!("{stop}. On each such machine"), STOP.to_owned()) };
    let earlier: String = steps.iter().map(|step| format!("`{step}`, and after it ")).collect();
    (format!("{stop}{doubt}. {lost_host}Then run {earlier}this"), last)
}

/// A machine that is not in the member list cannot stop the cluster.
pub(super) fn strangers(cluster: &Cluster<'_>) -> Vec<Finding> {
    let of = |report: &OtherHistory| {
        let summary = format!("{} calls this cluster, but has another history", place(report));
        let revision = if report.revision > 0 { format!(", at revision {},", report.revision) } else { String::new() };
        let evidence = format!("it has this cluster's id{revision} and is not in the member list, so it is refused");
        let advice = "It may serve clients, and have the last copy of their writes. Keep its data: see \"Two histories\" \
                      in the manual. If it was forgotten, stop it, on its machine";
        finding("other-history", Warning, summary, evidence, (advice, STOP))
    };
    cluster.histories.strangers.iter().map(of).collect()
}

/// Changes a finding so that it advises nothing that gives up either history. `None` if [`choices`] explains it.
pub(super) fn withhold_advice(cluster: &Cluster<'_>, mut finding: Finding) -> Option<Finding> {
    let has_others = !cluster.histories.others.is_empty();
    let is_corrupt = finding.code == "alarm" && finding.summary.contains("CORRUPT");
    if has_others && is_corrupt && cluster.observed().any(|(_, it)| is_stopped(it)) {
        return None;
    }
    if cluster.histories.are_reported() && (is_corrupt || DESTRUCTIVE.contains(&finding.code.as_str())) {
        finding.advice = "Start members that are down, with their data. Change nothing else while another history \
                          exists. Then check again"
            .to_owned();
        "etcdctl doctor".clone_into(&mut finding.command);
    }
    Some(finding)
}

/// Members that do not begin a cluster until the others have answered.
pub(super) fn first_starts(cluster: &Cluster<'_>) -> Vec<Finding> {
    let of = |(member, it): (&MemberSurvey, &Observation)| {
        let names: Vec<String> = it.awaited.iter().map(|id| cluster.name(*id)).collect();
        let summary = format!("{} has no data, and waits for {} before it begins a cluster", member.name, list(&names));
        let evidence = match it.waiting.as_str() {
            // An older build tells only the members.
            "" => "all initial members must confirm that it has never run".to_owned(),
            wait => format!("it is {wait}"),
        };
        let advice = "Start them with the data that they have: it may be the last copy. On their machines";
        finding("first-start", Warning, summary, evidence, (advice, START))
    };
    cluster.observed().filter(|(_, it)| !it.awaited.is_empty()).map(of).collect()
}

#[cfg(test)]
mod tests {
    use proto::etcdserverpb::{AlarmMember, AlarmType};
    use proto::quoratepb::member_survey::State;

    use super::*;
    use crate::diagnose;

    const FORCE: &str = "etcd FLAGS --force-new-cluster";

    fn report(id: u64, is_older: bool) -> OtherHistory {
        OtherHistory { id, peer_urls: vec![format!("peer{id}")], revision: 98, shared_revision: 0, is_older }
    }

    /// A member of three that follows `leader`, and is connected to all peers that it does not report.
    fn answer(id: u64, leader: u64, term: u64, other_histories: Vec<OtherHistory>) -> Observation {
        let link = |peer| (peer, other_histories.iter().all(|it| it.id != peer));
        Observation {
            id,
            leader,
            term,
            has_leader: leader != 0,
            is_leader: leader == id,
            committed: 10 * term,
            applied: 10 * term,
            revision: 5,
            links: (1..=3).filter(|peer| *peer != id).map(link).collect(),
            other_histories,
            ..Observation::default()
        }
    }

    fn stopped(observation: Observation) -> Observation {
        Observation { alarms: vec![AlarmMember { member_id: 0, alarm: AlarmType::Corrupt.into() }], ..observation }
    }

    fn survey(count: u64, observations: &[Observation]) -> Vec<MemberSurvey> {
        let member = |id| MemberSurvey {
            id,
            name: format!("m{id}"),
            peer_urls: vec![format!("peer{id}")],
            client_urls: vec![format!("client{id}")],
            observation: observations.iter().find(|it| it.id == id).cloned(),
            ..MemberSurvey::default()
        };
        (1..=count).map(member).collect()
    }

    /// The findings, whose codes must be these.
    #[track_caller]
    fn found(members: &mut [MemberSurvey], codes: &[&str]) -> Vec<Finding> {
        let findings = diagnose(members, &[]).findings;
        assert_eq!(findings.iter().map(|it| &it.code).collect::<Vec<_>>(), codes, "{findings:#?}");
        findings
    }

    const CHOICES: [&str; 3] = ["two-histories", "keep-history", "keep-history"];

    #[test]
    fn a_stopped_history_and_its_survivor_get_the_same_choices_from_either_side() {
        let new = [1, 2].map(|id| stopped(answer(id, 1, 2, vec![report(3, true)])));
        let survivor = [answer(3, 0, 9, vec![report(1, false), report(2, false)])];
        for observations in [&new[..], &[&new[..], &survivor].concat()] {
            let findings = found(&mut survey(3, observations), &CHOICES);
            assert!(findings[0].evidence.contains("CORRUPT has stopped; m3 has an older history"), "{findings:?}");
            assert!(findings[1].advice.contains("`ETCDCTL_ENDPOINTS=client1 etcdctl alarm disarm`"));
            assert_eq!(findings[1].command, "ETCDCTL_ENDPOINTS=client1 etcdctl member replace 3 peer3");
            assert_eq!(findings[2].command, FORCE);
        }
        // The console of the survivor cannot ask the others.
        let findings = found(&mut survey(3, &survivor), &[&CHOICES[..], &["no-quorum"]].concat());
        assert_eq!(findings[1].command, FORCE);
        assert_eq!(findings[2].command, "ETCDCTL_ENDPOINTS=client1 etcdctl member replace 3 peer3");
        assert_eq!(findings[3].command, "etcdctl doctor");
    }

    #[test]
    fn the_leader_of_another_history_does_not_depose_the_judged_one() {
        let fork = |id| OtherHistory { shared_revision: 4, ..report(id, false) };
        let mut members =
            survey(3, &[answer(1, 1, 2, vec![fork(3)]), answer(2, 1, 2, vec![]), answer(3, 3, 9, vec![])]);
        members[2].observation.as_mut().unwrap().links.clear();
        let findings = found(&mut members, &CHOICES);
        assert_eq!(findings[1].evidence, "this gives up the writes after revision 4 of m3");
        assert!(!findings[1].advice.contains("disarm"));
        assert!(!findings[2].command.contains("replace"), "m3 lists no other member");
        let states: Vec<_> = members.iter().map(|member| (member.state(), member.lag)).collect();
        assert_eq!(states, [(State::Leader, 0), (State::Follower, 0), (State::Leader, 0)]);
    }

    #[test]
    fn a_wiped_first_member_shows_former_peers_that_it_does_not_list() {
        let mut alone = stopped(answer(1, 1, 2, vec![report(2, true), report(3, true)]));
        alone.links.clear();
        let mut members = survey(1, &[alone]);
        let findings = found(&mut members, &CHOICES);
        assert_eq!(findings[1].command, "ETCDCTL_ENDPOINTS=client1 etcdctl alarm disarm");
        assert_eq!(findings[2].command, "ETCDCTL_ENDPOINTS=URL etcdctl member replace 1 peer1");
        let given = crate::Given { endpoints: vec![("given3".to_owned(), 3)], ..crate::Given::default() };
        let findings = crate::diagnose_with(&mut members, &[], &given).findings;
        assert_eq!(findings[2].command, "ETCDCTL_ENDPOINTS=given3 etcdctl member replace 1 peer1");
    }

    #[test]
    fn a_forgotten_machine_is_a_warning_and_no_member_is_replaced_meanwhile() {
        let twin = |id| OtherHistory { peer_urls: vec!["elsewhere".to_owned()], ..report(id, false) };
        for stranger in [report(7, true), twin(1), twin(2)] {
            let mut observations = [1, 2].map(|id| answer(id, 1, 2, vec![stranger.clone()]));
            observations.iter_mut().for_each(|it| it.links = [(3 - it.id, true), (3, false)].into());
            let findings = found(&mut survey(3, &observations), &["unreachable", "other-history"]);
            assert_eq!(findings[1].severity(), Warning);
            assert!(findings.iter().all(|it| !format!("{it:?}").contains("replace")), "{findings:?}");
        }
    }

    #[test]
    fn a_member_that_waits_at_its_first_start_names_the_others() {
        let waiting = Observation { awaited: vec![3], links: [(2, true)].into(), ..answer(1, 0, 1, vec![]) };
        let findings = found(&mut survey(3, &[waiting]), &["no-leader", "unreachable", "first-start", "not-examined"]);
        assert_eq!(findings[2].summary, "m1 has no data, and waits for m3 before it begins a cluster");
    }
}
