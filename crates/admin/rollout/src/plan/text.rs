//! The steps of a plan as sentences.

use std::collections::BTreeSet;

use inspect::words::list;

use super::change::{Change, Switch};
use super::outcome::{Plan, RoleChange};
use crate::files::{self, LEDGER, SETTINGS, VARIABLES};
use crate::situation::{Host, Presence, Situation};
use crate::wire::{Former, Program};

/// The value of a setting with one of these words in its name is not shown.
const SECRET_WORDS: [&str; 3] = ["password", "secret", "args"];

pub fn steps(situation: &Situation, plan: &Plan) -> Vec<String> {
    let mut steps: Vec<String> =
        plan.stops.iter().filter_map(|number| stop(situation, &situation.hosts[*number])).collect();
    if plan.saves_snapshot {
        steps.push("Save a snapshot in the admin folder".to_owned());
    }
    if plan.together.iter().any(|change| change.switch.is_some()) {
        steps.push("Stop all members".to_owned());
    }

    let step = |change: &Change| format!("{}: {}", situation.hosts[change.host].title(), change.describe(situation));
    steps.extend(plan.updates.iter().chain(&plan.together).filter(|change| change.has_work()).map(step));
    if !plan.together.is_empty() && !situation.is_local {
        steps.push("Wait until these members have a quorum".to_owned());
    }
    steps.extend(plan.in_turn.iter().map(step));
    steps.extend(
        plan.roles.iter().map(|it| format!("{}: {}", situation.hosts[it.host()].title(), it.describe(situation))),
    );

    if plan.roles.iter().any(|step| !matches!(step, RoleChange::Add(_))) {
        steps.push("Write the new voters into each file `endpoints` that names a voter".to_owned());
    }
    for host in plan.settled.iter().map(|number| &situation.hosts[*number]) {
        steps.push(format!("Move the folder of the removed host {} to admin/removed", host.title()));
    }
    steps
}

fn stop(situation: &Situation, host: &Host) -> Option<String> {
    let whose =
        if situation.presence(host) == Presence::Revoked { "the removed member" } else { "the old cluster's member" };
    Some(format!("{}: stop {whose}, and move {} aside", host.title(), host.installed()?.location.display()))
}

impl Program {
    /// Such as `0.1.0 (72e1f2da)`.
    pub fn build(&self) -> String {
        self.version.as_ref().map_or("not Quorate".to_owned(), |version| format!("{version} ({})", self.commit))
    }
}

impl RoleChange {
    pub fn describe(&self, situation: &Situation) -> String {
        match self {
            RoleChange::Add(change) => format!("add it as a replica, {}", change.describe(situation)),
            RoleChange::Promote(_) => "give it a vote".to_owned(),
            RoleChange::Demote(_) => "make it a replica, which sets its data aside and fetches it again".to_owned(),
        }
    }
}

impl Change {
    /// Such as `change quota-backend-bytes to 1000, and restart`.
    pub fn describe(&self, situation: &Situation) -> String {
        let host = &situation.hosts[self.host];
        let offer = host.found.as_ref().ok().and_then(|found| found.offer.as_ref()).filter(|_| self.has_program);
        if let Some(switch) = self.switch {
            return self.describe_switch(situation, switch, offer.map(|offer| &offer.program));
        }

        let mut parts = Vec::from_iter(offer.map(|offer| {
            let old = host.facts().and_then(|facts| facts.program.as_ref());
            let replaced = old.map(|old| format!(" in place of {}", old.build())).unwrap_or_default();
            format!("install Quorate {}{replaced}", offer.program.build())
        }));

        if self.is_fresh {
            parts.push(format!("install its folder{}", if self.has_data { " with the restored data" } else { "" }));
        } else {
            parts.extend(self.has_data.then(|| "install the restored data".to_owned()));
            parts.extend(self.differences(host));
        }
        if host.is_in(&situation.decisions.adopt) && self.needs_record {
            parts.push("take its changes into the folder".to_owned());
        }

        if host.facts().is_some_and(|facts| facts.is_exposed_to_purge) {
            parts.push("protect its files from a purge of etcd-server".to_owned());
        }

        let is_replaced = parts.is_empty() && self.is_running && !situation.decisions.restarts;
        match self.needs_start {
            true if is_replaced => "restart, so that it runs with the installed files and program".to_owned(),
            true => list(&[parts, vec![if self.is_running { "restart" } else { "start" }.to_owned()]].concat()),
            false if parts.is_empty() => "record its files as applied".to_owned(),
            false => format!("{}, without a restart", list(&parts)),
        }
    }

    fn describe_switch(&self, situation: &Situation, switch: Switch, program: Option<&Program>) -> String {
        let host = &situation.hosts[self.host];
        let first = match (switch, situation.former_release(host).zip(program), situation.former(host)) {
            (Switch::Forth, _, Some(_)) => "complete its interrupted switch, with a restart".to_owned(),
            (Switch::Forth, Some((release, program)), _) => {
                format!("switch from etcd {release} to Quorate {}", program.build())
            }
            (Switch::Back, _, Some(Former { unit, release: Some(release), .. })) => {
                format!("export its data, and return to etcd {release} with the former {unit} and its settings")
            }
            (Switch::Back, ..) => "return to its former unit and settings".to_owned(),
            (Switch::Forth, ..) => "restart with its folder and a new unit".to_owned(),
        };

        let text = host.wanted().map_or("", |wanted| &wanted.files[SETTINGS]);
        let mut parts = vec![first];
        parts.extend(self.effects.iter().map(|name| setting(name, &self.former_settings, text)));
        if switch == Switch::Forth && host.facts().is_some_and(|facts| facts.is_exposed_to_purge) {
            parts.push("protect its files from a purge of etcd-server".to_owned());
        }
        list(&parts)
    }

    fn differences(&self, host: &Host) -> Vec<String> {
        let Some((wanted, installed)) = host.wanted().zip(host.installed()) else { return Vec::new() };
        let mut parts: Vec<String> = Vec::new();
        for name in &self.files {
            let [old, new] = [&installed.files, &wanted.files].map(|all| all.get(name).map_or("", String::as_str));
            let effects = files::effects(name, old, new);
            match name.as_str() {
                SETTINGS if effects.is_empty() => {
                    let is_same =
                        files::parse(old).zip(files::parse(new)).is_some_and(|(a, b)| a.differences(&b).is_empty());
                    parts.push(format!(
                        "update {}",
                        if is_same { "the text of etcd.yaml" } else { "its list of members" }
                    ));
                }
                SETTINGS if effects != [SETTINGS] => parts.extend(effects.iter().map(|name| setting(name, old, new))),
                VARIABLES if !effects.is_empty() => parts.push(format!("change {}", effects.join(", "))),
                LEDGER => parts.push("add revocations".to_owned()),
                _ if files::is_authority(name) => parts.push("update its authorities".to_owned()),
                _ => parts.push(format!("update {name}")),
            }
        }
        parts.extend(self.obsolete.iter().map(|name| format!("delete {name}")));
        parts.dedup();
        parts
    }
}

/// How a setting differs between two texts of `etcd.yaml`.
fn setting(name: &str, old: &str, new: &str) -> String {
    let section = |text| files::parse(text)?.value(name)?.as_object().cloned();
    if let Some((old, new)) = section(old).zip(section(new)) {
        let keys = BTreeSet::from_iter(old.keys().chain(new.keys()).filter(|key| old.get(*key) != new.get(*key)));
        return format!("change {} in {name}", list(&Vec::from_iter(keys.into_iter().cloned())));
    }

    let settings = files::parse(new).filter(|settings| settings.has(name));
    let is_secret = SECRET_WORDS.iter().any(|word| name.contains(word));
    match settings.as_ref().map(|settings| settings.get(name)) {
        None => format!("remove {name}"),
        Some(Some(value)) if !is_secret => format!("set {name} to {value}"),
        Some(_) => format!("change {name}"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_changed_section_names_its_changed_keys() {
        let old = "tls:\n  cert-file: /c\n  auth: true\n  key-file: /k\n";
        let new = "tls:\n  cert-file: /c\n  auth: false\n";
        assert_eq!(setting("tls", old, new), "change auth and key-file in tls");
        assert_eq!(setting("tls", old, ""), "remove tls");
    }
}
