//! Orders the steps that give the members the roles in `admin/roles.yaml`.

use inspect::words::list;
use proto::quoratepb::MemberSurvey;
use provision::MemberRole;

use super::outcome::{Plan, RoleChange};
use crate::health::{Health, leads};
use crate::situation::Situation;

/// Adds all promotions and demotions, or none. A part of them would leave a quorum that the operator has not chosen.
pub fn add(situation: &Situation, health: &Health, plan: &mut Plan) {
    let mut promoted = Vec::new();
    let mut demoted = Vec::new();
    for (number, host, wanted) in situation.members() {
        match (situation.roles.get(&host.name), health.at(&wanted.peer_url)) {
            (Some(MemberRole::Voter), Some(member)) if member.is_replica => promoted.push(number),
            (Some(MemberRole::Replica), Some(member)) if !member.is_replica => demoted.push((leads(member), number)),
            _ => {}
        }
    }
    demoted.sort_unstable();
    let demoted = Vec::from_iter(demoted.into_iter().map(|(_, number)| number));

    let is_unknown = |name: &&String| situation.members().all(|(_, host, _)| host.name != **name);
    if let Some(name) = situation.roles.keys().find(is_unknown) {
        let gap = format!("no role changes, because admin/roles.yaml names {name:?}, which is no host. Correct that");
        return plan.gaps.push(gap);
    }
    if (promoted.is_empty() && demoted.is_empty()) || !situation.decisions.only.is_empty() {
        return;
    }

    let current = health.members.iter().filter(|member| !member.is_replica).count();
    let target = current + promoted.len() - demoted.len();
    if let Some(reason) = bad_size(current, target).or_else(|| objection(situation, health, plan, &promoted, &demoted))
    {
        return plan.gaps.push(format!("no role changes, because {reason}"));
    }

    plan.roles.extend(interleave(&promoted, &demoted, current, target));
}

/// Half of an edit can give two sites equal votes, or leave a single voter.
fn bad_size(current: usize, target: usize) -> Option<String> {
    (target.is_multiple_of(2) || (target == 1 && current > 2)).then(|| {
        format!("the number of voters would be {target}. Name 3, 5 or 7 in admin/roles.yaml, and all replicas")
    })
}

fn objection(
    situation: &Situation,
    health: &Health,
    plan: &Plan,
    promoted: &[usize],
    demoted: &[usize],
) -> Option<String> {
    let mut hosts = demoted.iter().map(|number| &situation.hosts[*number]);
    if let Some(host) = hosts.find(|host| host.wanted().is_some_and(|wanted| !wanted.rejoins())) {
        return Some(format!(
            "{} needs a new id as a replica. Set `auto-rejoin: true` in admin/common.yaml",
            host.name
        ));
    }

    let is_upgraded = |url: &String| plan.in_turn.iter().any(|change| change.peer_url == *url && change.has_program);
    let is_older = |member: &&MemberSurvey| member.observation.as_ref().is_some_and(|it| !it.knows_replicas);
    if let Some(member) = health.members.iter().filter(is_older).find(|it| !it.peer_urls.iter().any(is_upgraded)) {
        return Some(format!("{} runs a build without replicas. Add --upgrade", member.name));
    }

    let is_started = |url: &String| plan.in_turn.iter().any(|change| change.peer_url == *url);
    let changing = || promoted.iter().chain(demoted).map(|number| &situation.hosts[*number]);
    let is_changing = |url: &String| changing().any(|host| host.wanted().is_some_and(|it| it.peer_url == *url));
    let needed = health.members.iter().filter(|it| !it.is_replica || it.peer_urls.iter().any(is_changing));
    let down = needed.filter(|it| !health.is_up(it) && !it.peer_urls.iter().any(is_started)).map(|it| &it.name);

    let mut lacking = Vec::from_iter(down.chain(changing().filter(|host| host.found.is_err()).map(|host| &host.name)));
    lacking.sort();
    lacking.dedup();
    (!lacking.is_empty()).then(|| format!("the cluster lacks {}. Bring that back or remove it", list(&lacking)))
}

/// Alternates the two kinds of steps. The quorum then depends on the link between two sites only for a moment.
fn interleave(mut promoted: &[usize], mut demoted: &[usize], mut voters: usize, target: usize) -> Vec<RoleChange> {
    let mut steps = Vec::new();
    while !promoted.is_empty() || !demoted.is_empty() {
        if voters > target {
            steps.push(RoleChange::Demote(*demoted.split_off_first().expect("only that lowers the number")));
            voters -= 1;
        } else {
            steps.push(RoleChange::Promote(*promoted.split_off_first().expect("only that raises the number")));
            voters += 1;
        }
    }
    steps
}
