//! Decides from a [`Survey`] whether one more member may be stopped, and what the next step is.

use std::collections::BTreeSet;

use proto::etcdserverpb::Member;
use syntax::version::{self, OLDEST_ETCD, Version};

use super::hashes::Hash;
use super::survey::Survey;
use crate::advice;

/// With fewer voters, a cluster has no quorum while one of them is stopped.
const VOTERS_MIN: usize = 3;

/// The result of the checks.
pub struct Verdict {
    /// Why the next step is not safe. Empty if it is.
    pub problems: Vec<String>,
    /// Facts that do not make it unsafe.
    pub notes: Vec<String>,
    /// What to do next.
    pub next_step: String,
}

/// Runs all checks.
pub fn judge(survey: &Survey) -> Verdict {
    let (refused, mut notes) = releases(survey);
    let problems = [members(survey), refused, cluster(survey), lists(survey), hashes(survey)].concat();
    if survey.members.iter().filter(|(member, _)| !member.is_learner).count() < VOTERS_MIN {
        notes.push("with fewer than three voters, the cluster is unavailable while one of them is stopped".to_owned());
    }
    for (member, _) in survey.reachable().filter(|(_, answers)| answers.status.refuses_clients()) {
        notes.push(format!("{} is a learner, so its hash and its member list cannot be read", name(member)));
    }
    for (member, _) in survey.members.iter().filter(|(member, _)| member.is_replica()) {
        notes.push(format!("{} is a replica, which the quorum does not need, and etcd cannot run", name(member)));
    }
    let next_step = advice::text(&next_step(survey, problems.is_empty()));
    Verdict { next_step, problems: problems.iter().map(|it| advice::text(it)).collect(), notes }
}

/// The name of a member, or its id if it has not published one.
fn name(member: &Member) -> String {
    if member.name.is_empty() { syntax::hex(member.id) } else { member.name.clone() }
}

fn members(survey: &Survey) -> Vec<String> {
    let mut problems = Vec::new();
    for (member, answers) in survey.members.iter().filter(|(member, _)| !member.is_replica()) {
        let name = name(member);
        match answers {
            Err(reason) => problems.push(format!("{name} is unreachable: {reason}")),
            Ok(answers) => {
                if answers.lag > 0 {
                    problems.push(format!("{name} is {} entries behind; wait until it has caught up", answers.lag));
                }
            }
        }
    }
    problems
}

/// The problems and the notes about releases of etcd.
fn releases(survey: &Survey) -> (Vec<String>, Vec<String>) {
    // The rule by which a member refuses to start.
    let is_first_with_auth = survey.has_auth && survey.reachable().all(|(_, answers)| !answers.is_quorate);

    let mut problems = Vec::new();
    let mut notes = Vec::new();
    for (member, answers) in survey.reachable().filter(|(_, answers)| !answers.is_quorate) {
        let text = &answers.status.version;
        let line = |advice| format!("{} runs etcd {text}; {advice}", name(member));
        match release_advice(text, is_first_with_auth) {
            Some(Advice::Problem(advice)) => problems.push(line(advice)),
            Some(Advice::Note(advice)) => notes.push(line(advice)),
            None => {}
        }
    }
    (problems, notes)
}

#[derive(Debug, PartialEq)]
enum Advice {
    Problem(String),
    Note(String),
}

/// What to do about a release of etcd that does not apply all entries as Quorate does.
fn release_advice(text: &str, is_first_with_auth: bool) -> Option<Advice> {
    let newest = version::REQUIRED_ETCD[version::REQUIRED_ETCD.len() - 1].cluster();
    let Some(version) = Version::parse(text).filter(|version| version.cluster() <= newest) else {
        return Some(Advice::Problem("Quorate supports only etcd 3.5 to 3.7".to_owned()));
    };

    let required = version.required_upgrade()?;
    Some(if version < OLDEST_ETCD {
        Advice::Problem(format!("upgrade it to {required} or later first"))
    } else if is_first_with_auth {
        Advice::Problem(format!(
            "with authentication, upgrade it to {required} or later first, or switch with all members stopped"
        ))
    } else {
        Advice::Note(format!("releases before {required} apply some requests differently, so switch it soon"))
    })
}

fn cluster(survey: &Survey) -> Vec<String> {
    let mut problems = Vec::new();
    if survey.leader().is_none() {
        problems.push("no reachable member is the leader".to_owned());
    }
    if let Some(version) = survey.cluster_version().filter(|version| *version < OLDEST_ETCD) {
        problems.push(format!("the cluster version is {version}; it rises when all members run etcd 3.5 or later"));
    }
    if let Some(target) = downgrade_target(survey).filter(|target| Version::parse(target) != survey.cluster_version()) {
        problems.push(format!(
            "the downgrade to {target} has not taken effect; if it does not within seconds, run `etcdctl downgrade \
             cancel`. Only members of etcd 3.6 can be downgraded to 3.5"
        ));
    }
    // Every member reports all alarms.
    let mut alarms = BTreeSet::new();
    for (member, answers) in survey.reachable() {
        for error in &answers.status.errors {
            match error.split_once("alarm:") {
                Some((_, kind)) => drop(alarms.insert(kind.trim())),
                None => problems.push(format!("{} reports: {error}", name(member))),
            }
        }
    }
    problems.extend(alarms.iter().map(|kind| format!("the alarm {kind} is active; see `etcdctl alarm list`")));
    problems
}

/// Compares each list with the most frequent one.
fn lists(survey: &Survey) -> Vec<String> {
    let (mut problems, mut lists) = (Vec::new(), Vec::new());
    for (member, answers) in survey.reachable() {
        match &answers.list {
            Some(Ok(list)) => lists.push((name(member), list)),
            Some(Err(error)) => problems.push(format!("cannot read the member list of {}: {error}", name(member))),
            None => {}
        }
    }
    let Some((owner, reference)) = most_frequent(&lists) else { return problems };
    for (name, list) in &lists {
        let describe = |difference| format!("the member list of {name} differs from that of {owner}: {difference}");
        problems.extend(list.difference(reference).map(describe));
    }
    problems
}

/// Compares each hash with the most frequent one.
fn hashes(survey: &Survey) -> Vec<String> {
    let (mut problems, mut hashes) = (Vec::new(), Vec::<(String, Hash)>::new());
    for (member, answers) in survey.reachable() {
        match &answers.hash {
            Some(Ok(hash)) => hashes.push((name(member), *hash)),
            Some(Err(error)) => problems.push(format!("cannot read the hash of {}: {error}", name(member))),
            None => {}
        }
    }
    let Some((owner, reference)) = most_frequent(&hashes) else { return problems };
    for (name, hash) in hashes.iter().filter(|(_, hash)| hash != reference) {
        problems.push(if (hash.revision, hash.compacted) == (reference.revision, reference.compacted) {
            // etcd 3.5 has another hash at the revision of a transaction that deletes a key and puts it again.
            format!(
                "the hash of {name} differs from that of {owner} at revision {}; if it still does after another write, \
                 their data has diverged",
                hash.revision
            )
        } else {
            format!("the hashes of {name} and {owner} cover different revisions; repeat this after the compaction")
        });
    }
    problems
}

/// The first of the entries whose value occurs most often.
fn most_frequent<T: PartialEq>(all: &[(String, T)]) -> Option<&(String, T)> {
    all.iter().rev().max_by_key(|(_, value)| all.iter().filter(|(_, other)| other == value).count())
}

fn downgrade_target(survey: &Survey) -> Option<&str> {
    let downgrade = survey.reachable().find_map(|(_, it)| it.status.downgrade_info.as_ref().filter(|it| it.enabled));
    downgrade.map(|downgrade| downgrade.target_version.as_str())
}

fn next_step(survey: &Survey, is_safe: bool) -> String {
    let etcd = survey.reachable().filter(|(_, answers)| !answers.is_quorate);
    let etcd = etcd.map(|(member, _)| name(member)).collect::<Vec<_>>().join(", ");
    let own = Version::parse(version::SERVER).map(Version::cluster);
    match (survey.cluster_version(), downgrade_target(survey)) {
        _ if !is_safe && etcd.is_empty() => "solve the problems above.".to_owned(),
        _ if !is_safe => format!("solve the problems above. These members still run etcd: {etcd}."),
        (_, Some(target)) => format!(
            "a downgrade to {target} is in progress. Switch the members to etcd of that version, or run `etcdctl \
             downgrade cancel`."
        ),
        _ if !etcd.is_empty() => {
            let release = if survey.has_auth { " a current release of" } else { "" };
            format!("switch one member to Quorate, or back to{release} etcd. These members still run etcd: {etcd}.")
        }
        (Some(held @ Version { major, minor, .. }), _) if Some(held) < own => format!(
            "all members run Quorate. Run `etcdctl migration finish` when you no longer need to return to etcd \
             {major}.{minor}: afterwards that version can neither rejoin nor restore new backups."
        ),
        _ => "none. All members run Quorate, and the migration is finished.".to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn old_releases_must_be_upgraded_before_a_first_switch_with_authentication() {
        for (release, required) in [("3.5.32", "3.5.33"), ("3.6.0", "3.6.14"), ("3.7.0", "3.7.1")] {
            assert!(matches!(release_advice(release, true), Some(Advice::Problem(text)) if text.contains(required)));
            assert!(matches!(release_advice(release, false), Some(Advice::Note(text)) if text.contains(required)));
        }
        assert_eq!(["3.5.33", "3.6.18", "3.7.1"].map(|release| release_advice(release, true)), [None, None, None]);

        for release in ["3.4.23", "3.8.0", ""] {
            assert!(matches!(release_advice(release, false), Some(Advice::Problem(_))), "{release}");
        }
    }
}
