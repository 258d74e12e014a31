//! The plan for an adopted cluster whose members change their units, in either direction.
//!
//! Until all have done so, the other changes of a running member wait.

use std::collections::BTreeSet;
use std::path::Path;

use inspect::words::list;
use provision::Settings;
use serde_json::Value;
use syntax::Version;

use super::change::{Change, Switch};
use super::outcome::Plan;
use super::{guards, text};
use crate::files::{self, SETTINGS};
use crate::health::Health;
use crate::situation::{Found, Host, Situation, Wanted};
use crate::wire::Process;

/// `adopt` writes these settings itself, and they change nothing for the member.
const DERIVED: [&str; 6] = [
    "initial-cluster-token",
    "paths-relative-to-file",
    "initial-advertise-peer-urls",
    "advertise-client-urls",
    "issued-cert-lifetime",
    "name",
];

pub fn plan(situation: &Situation) -> Plan {
    let mut plan = Plan::default();
    let mut changes = Vec::new();
    for (number, host, wanted) in situation.members() {
        match &host.found {
            Ok(found) if situation.decisions.returns => {
                changes.extend(back(situation, number, wanted, found, &mut plan))
            }
            Ok(found) if found.is_pending => changes.push(forth(situation, number, wanted, found, &mut plan)),
            Ok(found) => changes.extend(switched(situation, number, wanted, found, &mut plan)),
            Err(unlinked) => plan.add_unlinked(situation, host, unlinked),
        }
    }

    if !situation.decisions.only.is_empty() {
        plan.restrict(situation, &mut changes);
    }
    if situation.decisions.returns && situation.has_replicas() {
        plan.obstacles.push("etcd knows no replicas. Remove them first".to_owned());
    }
    if changes.iter().any(|change| change.switch.is_some()) {
        check_cluster(situation, &changes, &mut plan.obstacles);
    }

    match situation.quorum() {
        Some(health) if !situation.decisions.stops_all => plan.order(situation, health, changes),
        _ => {
            plan.has_outage = changes.iter().any(|change| change.is_running);
            plan.together = changes;
        }
    }

    plan.saves_snapshot = situation.quorum().is_some() && plan.changes().any(|it| it.switch == Some(Switch::Forth));
    plan.steps = text::steps(situation, &plan);
    plan
}

fn change(situation: &Situation, number: usize, wanted: &Wanted, switch: Switch) -> Change {
    Change {
        host: number,
        peer_url: wanted.peer_url.clone(),
        switch: Some(switch),
        is_running: situation.hosts[number].has_process(),
        needs_start: true,
        ..Change::default()
    }
}

fn forth(situation: &Situation, number: usize, wanted: &Wanted, found: &Found, plan: &mut Plan) -> Change {
    let host = &situation.hosts[number];
    let adopted = wanted.adopted.as_ref().expect("only an adopted member is pending");
    let mut change = change(situation, number, wanted, Switch::Forth);
    change.has_program = situation.former_release(host).is_some();

    let old = Settings::parse(Path::new(SETTINGS), Value::from(adopted.clone()).to_string());
    change.former_settings = old.as_ref().map_or("", Settings::text).to_owned();
    let effects = files::effects(SETTINGS, &change.former_settings, &wanted.files[SETTINGS]);
    change.effects = effects.into_iter().filter(|name| !DERIVED.contains(&name.as_str())).collect();

    let mut reasons = Vec::new();
    match (situation.former(host), &found.process) {
        (Some(_), _) => {}
        (None, None) => reasons.push("does not run its former member. Start that first".to_owned()),
        (None, Some(Process { settings, .. })) if settings != adopted => {
            let names = BTreeSet::from_iter(settings.keys().chain(adopted.keys()));
            let names = Vec::from_iter(names.into_iter().filter(|name| settings.get(*name) != adopted.get(*name)));
            reasons.push(format!(
                "runs with another {} than at the adoption. Restart it as it was, or adopt again while no host is switched",
                list(&names)
            ));
        }
        (None, Some(process)) => reasons.extend(process.obstacles.iter().map(|it| format!("cannot be managed: {it}"))),
    }
    if let Some(name) = ["data-dir", "wal-dir"].into_iter().find(|name| change.effects.contains(*name)) {
        reasons.push(format!("would lose its data with another {name}. Put the one from `adopt` back"));
    }
    if change.has_program && found.offer.as_ref().is_some_and(|it| it.is_package || it.program.version.is_none()) {
        reasons.push("keeps its etcd for the way back. Give --program the file etcd from the tarball".to_owned());
    }

    plan.obstacles.extend(reasons.into_iter().map(|reason| format!("{} {reason}", host.title())));
    guards::check_settings(situation, &change, wanted, found, plan);
    change
}

/// A member that is switched already is only started, if it is down.
fn switched(situation: &Situation, number: usize, wanted: &Wanted, found: &Found, plan: &mut Plan) -> Option<Change> {
    let change = Change::new(situation, number, wanted, found, &mut plan.notes);
    if change.is_running {
        let is_behind = !change.effects.is_empty() || change.has_program;
        let name = &situation.hosts[number].name;
        plan.notes
            .extend(is_behind.then(|| format!("{name} has other changes, which wait until all hosts are switched")));
        return None;
    }

    guards::check(situation, &change, wanted, found, plan);
    Some(change)
}

fn back(situation: &Situation, number: usize, wanted: &Wanted, found: &Found, plan: &mut Plan) -> Option<Change> {
    let host = &situation.hosts[number];
    let is_chosen = situation.decisions.only.is_empty() || host.is_in(&situation.decisions.only);
    let Some(former) = situation.former(host) else {
        let reason = "has no former unit, because it was set up by apply. See \"Switch back to etcd\" in the manual";
        plan.obstacles.extend((!found.is_pending && is_chosen).then(|| format!("{} {reason}", host.title())));
        return None;
    };

    let release = former.release.as_deref().and_then(Version::parse);
    let cluster = situation.readiness.as_ref().and_then(|readiness| readiness.cluster_version);
    let reason = match release.zip(cluster) {
        _ if let Some(path) = &found.facts.lost_by_former => {
            Some(format!("no longer has the {} of its former unit. Put it back", path.display()))
        }
        _ if situation.has_rotated => {
            Some("has certificates that a rotation has ended. See \"Return to etcd\" in the manual".to_owned())
        }
        Some((release, cluster)) if release.cluster() < cluster => Some(format!(
            "has etcd {release}, which cannot join since `migration finish`. See \"Switch back to etcd\" in the manual"
        )),
        _ => None,
    };
    if is_chosen {
        plan.obstacles.extend(reason.map(|reason| format!("{} {reason}", host.title())));
    }
    Some(change(situation, number, wanted, Switch::Back))
}

fn check_cluster(situation: &Situation, changes: &[Change], obstacles: &mut Vec<String>) {
    let hosts = || situation.members().map(|(_, host, _)| host);
    let Some(health) = situation.quorum() else {
        // A run that has stopped all members has begun on all hosts.
        let has_begun = changes.iter().all(|change| situation.former(&situation.hosts[change.host]).is_some());
        if !has_begun || !situation.decisions.stops_all {
            let problems = situation.readiness.iter().flat_map(|readiness| readiness.problems.clone());
            obstacles.extend(problems.chain([
                "no quorum answers. Bring the members back first, or repeat an interrupted --stop-all".to_owned(),
            ]));
        }
        return;
    };

    check_members(situation, health, changes, obstacles);
    let Some(readiness) = &situation.readiness else { return };
    if !situation.decisions.returns {
        obstacles.extend(readiness.problems.iter().cloned());
    }

    let releases = Vec::from_iter(hosts().filter_map(|host| Version::parse(&situation.former_release(host)?)));
    let upgrade = releases.iter().find_map(|release| Some((release, release.required_upgrade()?)));
    let may_diverge = readiness.has_auth != Some(false) && health.members.len() > 1;
    // Members that are mixed already should stay so as briefly as possible.
    let is_mixed = hosts().any(Host::is_pending) && !hosts().all(Host::is_pending);
    if situation.decisions.stops_all && !situation.decisions.only.is_empty() {
        obstacles.push("--stop-all applies to all hosts. Omit --only".to_owned());
    } else if let Some((release, required)) = upgrade
        && may_diverge
        && !is_mixed
        && !situation.decisions.stops_all
    {
        obstacles.push(format!(
            "with authentication, the data of etcd {release} could diverge beside Quorate. --stop-all switches with all \
             members stopped, which is an outage. For a live switch, upgrade etcd to {required} or later"
        ));
    }
}

/// A switch begins only in a cluster that lacks nothing, except for a member whose own switch was interrupted.
fn check_members(situation: &Situation, health: &Health, changes: &[Change], obstacles: &mut Vec<String>) {
    let is_continued = |url: &String| {
        changes
            .iter()
            .any(|change| change.peer_url == *url && situation.former(&situation.hosts[change.host]).is_some())
    };
    let down = health.members.iter().filter(|it| !health.is_up(it) && !it.peer_urls.iter().any(is_continued));
    let down = Vec::from_iter(down.map(|member| member.name.as_str()));
    if !down.is_empty() {
        obstacles.push(format!("a switch needs all members, and lacks {}. Bring that back, or remove it", list(&down)));
    }

    if let Some(alarm) = health.observations().flat_map(|observation| &observation.alarms).next() {
        obstacles.push(format!("the alarm {} is active. `etcdctl doctor` has the remedy", alarm.alarm().as_str_name()));
    }
}
