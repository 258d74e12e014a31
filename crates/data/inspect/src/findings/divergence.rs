//! Findings from the comparisons of the keys that the hash chain does not cover. Members agree only if a comparison says so.

use proto::quoratepb::finding::Severity::{Critical, Note};
use proto::quoratepb::key_comparison::Outcome::{self, Different, Equal};
use proto::quoratepb::member_survey::State;
use proto::quoratepb::{Finding, KeyComparison, MemberSurvey};

use super::cluster::{Cluster, HASHES, KEEP_DATA, finding, replacement};
use super::repairs::possible_loss;
use crate::words::list;

const CHOOSE: &str = "You have to choose. Keep every data directory, and see \"Choose between different keys\" in \
    docs/guides/repair.md. First compare the hashes";

pub(super) fn keys(cluster: &Cluster<'_>) -> Vec<Finding> {
    let differing = pairs(cluster).filter(|(a, b)| (&a.name, a.id) < (&b.name, b.id));
    let describe = |(a, b): (&MemberSurvey, &MemberSurvey)| {
        Some(format!("{} and {} have different histories up to revision {}", a.name, b.name, found(a, b, Different)?))
    };
    let differences: Vec<String> = differing.filter_map(describe).collect();
    if differences.is_empty() {
        return Vec::from_iter(undecided(cluster));
    }
    let majority = majority(cluster).unwrap_or_default();
    // Members are replaced one at a time.
    let wrong = cluster.members.iter().find(|it| majority.iter().any(|right| found(it, right, Different).is_some()));
    let doubt =
        doubt(cluster.members.iter().filter(|it| wrong.is_none() || majority.iter().any(|one| one.id == it.id)));
    let (summary, advice, command) = match (wrong, doubt) {
        (Some(member), None) => (
            format!("the keys of {} differ from those of {}", member.name, names(majority)),
            format!("{KEEP_DATA}. Replace {}", member.name),
            replacement(member),
        ),
        (_, doubt) => {
            let advice = doubt.unwrap_or_else(|| format!("It is not known which are right. {CHOOSE}"));
            ("the members have different keys".to_owned(), advice, HASHES.to_owned())
        }
    };
    vec![finding("diverged", Critical, summary, differences.join("; "), (&advice, &command))]
}

/// The advice if these members may agree only because a snapshot has overwritten one of them. It leads to
/// [`HASHES`]. The age of the report does not matter, because the overwritten keys never return.
pub(super) fn doubt<'a>(members: impl Iterator<Item = &'a MemberSurvey>) -> Option<String> {
    let reporters: Vec<_> = members.filter(|it| it.observation.as_ref().and_then(possible_loss).is_some()).collect();
    (!reporters.is_empty()).then(|| {
        format!(
            "Even a majority may be wrong: {} reported a possible loss in member/repairs, so a leader's snapshot may have \
             replaced other keys there. {CHOOSE}",
            names(reporters)
        )
    })
}

/// Whether no member has inherited keys that differ, or that remain to be compared.
pub(super) fn all_agree(cluster: &Cluster<'_>) -> bool {
    pairs(cluster).filter_map(|(a, b)| comparison(a, b)).all(|it| it.outcome() == Equal)
}

/// Members that do not run or have no leader are omitted, because they have a finding of their own.
fn undecided(cluster: &Cluster<'_>) -> Option<Finding> {
    let runs = |it: &MemberSurvey| cluster.has_leader && !matches!(it.state(), State::Unreachable | State::NoLeader);
    let (mut members, mut reasons) = (Vec::new(), Vec::new());
    for (a, b) in pairs(cluster).filter(|(a, b)| runs(a) && runs(b)) {
        if let Some(KeyComparison { reason, .. }) = comparison(a, b)
            && group(cluster, a).iter().all(|it| it.id != b.id)
        {
            let reason = if reason.is_empty() { "the comparison has not finished" } else { reason };
            reasons.push(format!("{} has no result for {}: {reason}", a.name, b.name));
            members.push(b);
        }
    }
    let summary = (!members.is_empty()).then(|| format!("not examined: the keys of {}", names(members)))?;
    let next = ("Compare the hashes if this lasts; etcd applies no writes while it hashes", HASHES);
    Some(finding("not-examined", Note, summary, reasons.join("; "), next))
}

/// The group that has a quorum of the voters, unless the reports about it contradict each other.
fn majority<'a>(cluster: &Cluster<'a>) -> Option<Vec<&'a MemberSurvey>> {
    cluster.members.iter().map(|member| group(cluster, member)).find(|group| {
        cluster.has_list
            && group.iter().filter(|it| !it.is_learner).count() >= cluster.diagnosis.quorum as usize
            && group.iter().all(|a| group.iter().all(|b| found(a, b, Different).is_none()))
    })
}

/// A member, and all that are known to have the same keys.
fn group<'a>(cluster: &Cluster<'a>, member: &'a MemberSurvey) -> Vec<&'a MemberSurvey> {
    let hashes = |of: &'a MemberSurvey| cluster.members.iter().filter_map(move |by| comparison(by, of)?.hash);
    let agree = |a, b| found(a, b, Equal).is_some() || hashes(a).any(|hash| hashes(b).any(|other| other == hash));
    let mut group = vec![member];
    while let Some(next) =
        cluster.members.iter().find(|a| group.iter().all(|b| a.id != b.id) && group.iter().any(|b| agree(*a, *b)))
    {
        group.push(next);
    }
    group
}

/// The revision at which either member has found this outcome for the other.
fn found(a: &MemberSurvey, b: &MemberSurvey, outcome: Outcome) -> Option<i64> {
    comparison(a, b)
        .into_iter()
        .chain(comparison(b, a))
        .filter(|it| it.outcome() == outcome)
        .map(|it| it.revision)
        .max()
}

fn comparison<'a>(by: &'a MemberSurvey, of: &MemberSurvey) -> Option<&'a KeyComparison> {
    by.observation.as_ref()?.comparisons.get(&of.id)
}

fn pairs<'a>(cluster: &Cluster<'a>) -> impl Iterator<Item = (&'a MemberSurvey, &'a MemberSurvey)> {
    cluster.members.iter().flat_map(|a| cluster.members.iter().map(move |b| (a, b)))
}

fn names(members: Vec<&MemberSurvey>) -> String {
    let mut names: Vec<&str> = members.iter().map(|member| &*member.name).collect();
    names.sort_unstable();
    names.dedup();
    list(&names)
}

#[cfg(test)]
mod tests {
    use proto::etcdserverpb::{AlarmMember, AlarmType};
    use proto::quoratepb::key_comparison::Hash;
    use proto::quoratepb::{Observation, Repair};

    use super::*;

    /// The reporter, its peer, the outcome and the peer's hash.
    type Report = (u64, u64, Outcome, Option<u32>);

    /// Three running members.
    fn survey(program: &str, alarms: &[AlarmMember], reports: &[Report]) -> [MemberSurvey; 3] {
        let comparison = |&(_, of, outcome, value): &Report| {
            let hash = value.map(|value| Hash { revision: 2, compacted: 0, value });
            (of, KeyComparison { outcome: outcome.into(), hash, ..KeyComparison::default() })
        };
        let member = |id| MemberSurvey {
            id,
            name: format!("m{id}"),
            peer_urls: vec!["peer".to_owned()],
            client_urls: vec!["client".to_owned()],
            observation: Some(Observation {
                id,
                has_leader: true,
                is_leader: id == 1,
                program: program.to_owned(),
                alarms: alarms.to_vec(),
                comparisons: reports.iter().filter(|it| it.0 == id).map(comparison).collect(),
                ..Observation::default()
            }),
            ..MemberSurvey::default()
        };
        [1, 2, 3].map(member)
    }

    /// The summaries and commands for them.
    fn judged(program: &str, alarms: &[AlarmMember], reports: &[Report]) -> Vec<(String, String)> {
        let findings = crate::diagnose(&mut survey(program, alarms, reports), &[]).findings;
        findings.into_iter().map(|it| (it.summary, it.command)).collect()
    }

    #[test]
    fn a_replacement_needs_a_majority_that_is_known_to_agree() {
        let replace = ("the keys of m1 differ from those of m2 and m3", "etcdctl member replace 1 peer");
        let unknown = ("the members have different keys", HASHES);
        for (reports, (summary, command)) in [
            (&[(1, 2, Different, Some(7)), (1, 3, Different, Some(7))][..], replace),
            (&[(3, 1, Different, None), (3, 2, Equal, None)], replace),
            (&[(1, 2, Different, Some(7)), (1, 3, Different, Some(8))], unknown),
            (&[(1, 2, Different, None), (1, 3, Different, None)], unknown),
            (&[(1, 2, Equal, None), (2, 3, Equal, None), (3, 1, Different, None)], unknown),
        ] {
            assert_eq!(judged(crate::QUORATE, &[], reports), [(summary.into(), command.into())], "{reports:?}");
        }
    }

    #[test]
    fn a_majority_with_an_overwritten_member_blames_nobody() {
        let alarm = [AlarmMember { member_id: 2, alarm: AlarmType::Corrupt.into() }];
        let reports = [(1, 2, Different, None), (1, 3, Equal, None)];
        for members in [survey(crate::QUORATE, &alarm, &[]), survey(crate::QUORATE, &[], &reports)] {
            let with_loss_at = |number: usize| {
                let mut members = members.clone();
                let loss = Repair { kind: "possible-loss".to_owned(), ..Repair::default() };
                members[number].observation.as_mut().unwrap().repairs.push(loss);
                crate::diagnose(&mut members, &[]).findings.remove(0)
            };
            let choice = with_loss_at(0);
            assert!(choice.command == HASHES && choice.advice.contains("m1 reported a possible loss"), "{choice:?}");
            let blame = with_loss_at(1);
            assert!(blame.command.contains("member replace 2") && blame.advice.contains(KEEP_DATA), "{blame:?}");
        }
    }

    #[test]
    fn a_missing_result_is_reported_unless_other_results_imply_it() {
        for outcome in [Outcome::Pending, Outcome::Undecided] {
            let reports = [(1, 2, Equal, None), (1, 3, outcome, None), (2, 3, Equal, None)];
            assert_eq!(judged(crate::QUORATE, &[], &reports[..2])[0].0, "not examined: the keys of m3");
            assert_eq!(judged(crate::QUORATE, &[], &reports), []);
        }
    }

    #[test]
    fn an_alarm_that_etcd_may_have_raised_does_not_select_the_member_to_replace() {
        let alarms = [AlarmMember { member_id: 2, alarm: AlarmType::Corrupt.into() }];
        assert_eq!(judged(crate::QUORATE, &alarms, &[])[0].1, "etcdctl member replace 2 peer");
        assert_eq!(judged(crate::ETCD, &alarms, &[])[0].1, HASHES);
        assert!(judged(crate::QUORATE, &alarms, &[(1, 3, Different, None)]).iter().all(|it| it.1 == HASHES));
    }
}
