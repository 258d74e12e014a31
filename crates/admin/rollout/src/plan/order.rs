//! Puts the changes of the hosts into an order that keeps the quorum, and says what is left out.

use inspect::words::list;

use super::change::Change;
use super::outcome::{Plan, RoleChange};
use crate::health::{Health, leads};
use crate::situation::{Host, Situation, Unlinked, Wanted};
use crate::wire::Installed;

impl Plan {
    /// Keeps only the changes of the chosen hosts.
    pub(super) fn restrict(&mut self, situation: &Situation, changes: &mut Vec<Change>) {
        if situation.quorum().is_none() {
            self.obstacles.push("--only needs a cluster that has a quorum. Omit it".to_owned());
        }

        let is_other = |number: usize| !situation.hosts[number].is_in(&situation.decisions.only);
        self.stops.retain(|number| !is_other(*number));
        self.settled.retain(|number| !is_other(*number));
        self.skipped = changes.extract_if(.., |change| is_other(change.host)).collect();
    }

    pub(super) fn add_unlinked(&mut self, situation: &Situation, host: &Host, unlinked: &Unlinked) {
        let title = host.title();
        let is_needed = !situation.is_replica(host);
        match unlinked {
            Unlinked::Unusable(reason) if !is_needed => self.gaps.push(format!("{title} cannot be used: {reason}")),
            Unlinked::Unusable(reason) => self.obstacles.push(format!("{title} cannot be used: {reason}")),
            Unlinked::Unreachable(reason) if is_needed && situation.is_first_start() => self.obstacles.push(format!(
                "{title} cannot be reached, and a cluster begins only with all its members ({reason}). --ssh gives \
                 another user or destination"
            )),
            Unlinked::Unreachable(reason) if situation.quorum().is_none() => {
                self.gaps.push(format!("{title} cannot be reached ({reason})"));
            }
            Unlinked::Unreachable(reason) => self.gaps.push(format!(
                "{title} cannot be reached ({reason}). Repeat this command when it is back. If it is lost, run \
                 `etcdutl cluster remove-member {}`",
                host.name
            )),
        }
    }

    /// Orders the changes of a cluster that has a quorum.
    pub(super) fn order(&mut self, situation: &Situation, health: &Health, changes: Vec<Change>) {
        let mut restarts = Vec::new();
        let mut returning = 0;
        let mut promoted = 0;
        for change in changes {
            let host = &situation.hosts[change.host];
            let Some(member) = health.at(&change.peer_url) else {
                if situation.wants_replica(host) {
                    self.roles.push(RoleChange::Add(Change { needs_start: true, is_running: false, ..change }));
                    continue;
                }

                self.gaps.push(format!(
                    "{} is no member of the cluster, so its host is left alone. Run `etcdutl cluster remove-member \
                     {}`, and add-member if it is to return",
                    host.title(),
                    host.name
                ));
                continue;
            };

            let is_up = health.is_up(member);
            if is_up && !change.is_running {
                self.obstacles.push(format!(
                    "a member answers at {}, but the host that ssh reaches for {} does not run it in the unit etcd. \
                     Stop that member, or correct --ssh",
                    change.peer_url, host.name
                ));
            } else if is_up && change.needs_start {
                restarts.push((change, member));
            } else if change.needs_start || (!is_up && change.is_unfinished) {
                returning += usize::from(!member.is_learner);
                let awaits_vote = member.is_learner && !member.is_replica;
                promoted += usize::from(awaits_vote && host.wanted().is_some_and(Wanted::is_promoted));
                self.in_turn.push(Change { needs_start: true, ..change });
            } else {
                self.gaps.extend((!is_up).then(|| {
                    format!("{} runs, but does not follow the leader. `etcdctl doctor` finds the cause", host.name)
                }));
                self.updates.extend(change.has_work().then_some(change));
            }
        }

        restarts.sort_by_key(|(_, member)| leads(member));
        let has_margin = health.voters_up() + returning + promoted > (health.voters() + promoted) / 2 + 1;
        for (change, member) in restarts {
            if has_margin || health.may_restart(member) {
                self.has_outage |= !has_margin && health.needs_all() && !member.is_learner;
                self.in_turn.push(change);
            } else {
                self.deferred.push(change);
            }
        }
        self.in_turn.sort_by_key(|change| situation.is_replica(&situation.hosts[change.host]));
        self.explain(situation, health);
    }

    /// Adds what the order leaves out.
    fn explain(&mut self, situation: &Situation, health: &Health) {
        let names: Vec<&str> = self.deferred.iter().map(|change| situation.hosts[change.host].name.as_str()).collect();
        if !names.is_empty() {
            self.gaps.push(format!(
                "a restart of {} would cost the quorum, because the cluster lacks {}. Bring that back or remove it, \
                 and repeat this command",
                list(&names),
                list(&health.down())
            ));
        }

        if let Some(failure) = health.archive_failure()
            && self.in_turn.iter().any(|change| change.is_running)
        {
            self.notes
                .push(format!("an archiver fails, so a restart leaves a gap in the times of the archive: {failure}"));
        }

        let has_folder = |url: &String| situation.members().any(|(.., wanted)| wanted.peer_url == *url);
        for member in health.members.iter().filter(|it| !situation.is_local && !it.peer_urls.iter().any(has_folder)) {
            self.gaps.push(format!(
                "the member {} has no folder beside admin, so its host is left alone. Move its folder there, or use a \
                 newer copy of these folders",
                member.name
            ));
        }
    }

    /// Starts a cluster that has no quorum, if its members can form one.
    pub(super) fn bring_up(&mut self, situation: &Situation, mut changes: Vec<Change>) {
        let is_added =
            |change: &mut Change| situation.is_first_start() && situation.is_replica(&situation.hosts[change.host]);
        self.roles.extend(changes.extract_if(.., is_added).map(RoleChange::Add));

        let members = || situation.voters().map(|(_, host, _)| host);
        let voters = situation.health.as_ref().map_or(members().count(), Health::voters);
        let has_data = |host: &&Host| situation.own(host).is_some_and(Installed::has_data);
        let names: Vec<&str> = members().filter(has_data).map(|host| host.name.as_str()).collect();

        // Members that have been ready and cannot be asked may be serving.
        let is_silent = |change: &&Change| {
            let asked = situation.health.as_ref().and_then(|health| health.at(&change.peer_url)?.observation.as_ref());
            change.was_ready && asked.is_none()
        };
        // Without a survey, the roles are only those that the operator has chosen, so any host may have a voter.
        let unknown = situation.members().filter(|(_, host, _)| host.found.is_err()).count();
        let silent = changes.iter().filter(is_silent).count();
        let may_have_quorum = silent > 0 && (situation.is_local || silent + unknown > voters / 2);

        if may_have_quorum {
            self.obstacles.push(
                "members run, but do not answer at their peer ports, so a restart may cost a quorum. Read `journalctl \
                 -u etcd` on their hosts. If they do not serve, stop them there, and repeat this command"
                    .to_owned(),
            );
        } else if members().any(|host| matches!(host.found, Err(Unlinked::Unusable(_)))) {
            // That host is an obstacle already, and its member may be serving.
        } else if !situation.is_first_start() && !situation.is_local && names.len() <= voters / 2 {
            let found = if names.is_empty() { "no host".to_owned() } else { format!("only {}", list(&names)) };
            let found = if situation.has_replicas() { format!("{found}, apart from replicas") } else { found };
            self.obstacles.push(format!(
                "the cluster has no quorum, and its data is found on {found}. Bring the other hosts back, or run \
                 `etcdutl cluster recover`"
            ));
        }
        self.together = changes.into_iter().filter(|change| change.has_work() || !situation.is_local).collect();
    }
}
