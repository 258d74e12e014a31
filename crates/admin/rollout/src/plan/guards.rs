//! The reasons for which a member's host must not get its folder.

use inspect::words::{duration, list};

use super::change::{Change, conflicts};
use super::outcome::Plan;
use crate::files::{self, PEER_AUTHORITIES, SETTINGS, VARIABLES};
use crate::situation::{Found, Host, Presence, Situation, Wanted};
use crate::wire::{Checked, Installed, LocalArchive, UnitState};

/// Certificates tolerate an hour. The times in a backup and the expiry of tokens should be much closer.
const CLOCK_OFFSET_SECONDS_MAX: f64 = 60.0;
/// A new quota must exceed the size of the store by this much.
const QUOTA_FREE_BYTES_MIN: u64 = 1 << 20;
/// A member finds its data and its place in the cluster by these settings.
const IDENTIFYING: [&str; 4] = ["name", "data-dir", "wal-dir", "initial-advertise-peer-urls"];

/// Adds the obstacles and notes of one host.
pub fn check(situation: &Situation, change: &Change, wanted: &Wanted, found: &Found, plan: &mut Plan) {
    let host = &situation.hosts[change.host];
    let mut reasons = Vec::from_iter(occupation(situation, host, found));
    reasons.extend(program(situation, found));
    reasons.extend(outdated(situation, host, wanted));

    if let Some(installed) = situation.own(host) {
        reasons.extend(edits(situation, host, wanted, installed).or_else(|| identity(wanted, installed)));
    }
    plan.obstacles.extend(reasons.into_iter().map(|reason| format!("{} {reason}", host.title())));

    check_settings(situation, change, wanted, found, plan);
}

/// The part of [`check`] that does not depend on what is installed.
pub fn check_settings(situation: &Situation, change: &Change, wanted: &Wanted, found: &Found, plan: &mut Plan) {
    if files::settings(&wanted.files).is_some_and(|it| it.get("force-new-cluster").is_some_and(|it| it != "false")) {
        plan.obstacles.push(format!(
            "{} would begin a cluster of its own. Remove force-new-cluster, and use `etcdutl cluster recover`",
            situation.hosts[change.host].title()
        ));
    }
    preconditions(situation, change, found, plan);
}

/// What else runs on the host.
fn occupation(situation: &Situation, host: &Host, found: &Found) -> Option<String> {
    match situation.presence(host) {
        Presence::Vacant
            if found.facts.unit_status.state != UnitState::Stopped && found.facts.record.unfinished.is_none() =>
        {
            Some(
                "runs the unit etcd with settings that are not from such a folder. If nobody needs that member, run \
             `systemctl disable --now etcd` there. To manage its cluster, use `etcdutl cluster adopt`"
                    .to_owned(),
            )
        }
        Presence::Vacant => found.facts.foreign_command.as_ref().map(|command| {
            format!(
                "has a unit etcd that starts {command}, and may belong to another cluster. If nobody needs it, move the \
                 files that `systemctl cat etcd` shows aside, and run `systemctl daemon-reload` there"
            )
        }),
        Presence::Sibling => Some(format!(
            "has another member of this cluster in {}, and a host has one unit. Correct the address or --ssh",
            host.installed()?.location.display()
        )),
        _ => found.facts.foreign_command.as_ref().map(|command| {
            let program = found.facts.program_path.display();
            format!("has a unit etcd that starts {command}. Let its ExecStart name {program}, also behind a wrapper")
        }),
    }
}

fn program(situation: &Situation, found: &Found) -> Option<String> {
    let facts = &found.facts;
    let offer = found.offer.as_ref()?;
    let path = facts.program_path.display();
    let is_given = situation.decisions.program.is_some();

    Some(if offer.program.version.is_none() {
        "cannot run the offered program as Quorate's server. Give --program the file etcd from the tarball, or the \
         package"
            .to_owned()
    } else if !offer.knows_replicas && situation.has_replicas() {
        "is offered a build without replicas, which would give them votes. Remove all replicas first".to_owned()
    } else if facts.program.as_ref().is_some_and(|program| program.version.is_none()) {
        format!("has a program in {path} that is not Quorate. See \"Switch from etcd\" in the manual")
    } else if facts.is_packaged && is_given && !offer.is_package {
        "has the Debian package, and keeps it. Give --program a package".to_owned()
    } else if offer.is_package && !facts.is_packaged && facts.program.is_some() {
        format!("has the program {path}, which would override a package. Give --program the file etcd from the tarball")
    } else {
        return None;
    })
}

/// No decision of the operator lets a folder undo a removal or a rotation.
pub fn outdated(situation: &Situation, host: &Host, wanted: &Wanted) -> Option<String> {
    let mut ledgers = situation.members().filter_map(|(_, host, _)| situation.own(host)).map(Installed::ledger);
    let is_removed = wanted.holder.as_ref().is_some_and(|holder| ledgers.any(|ledger| ledger.is_revoked(holder)));
    let ids = |files: &files::Files| tls::authority_ids(files.get(PEER_AUTHORITIES).map_or(&[], String::as_bytes));
    let trusted = situation.own(host).map(|own| ids(&own.files)).unwrap_or_default();

    let what = if is_removed {
        "was removed since"
    } else if undoes_rotation(&trusted, &ids(&wanted.files), &situation.replaced_authorities) {
        "has the authorities of a later step of a rotation"
    } else {
        return None;
    };
    Some(format!("{what}, so these folders are an outdated copy. Use the current ones"))
}

/// A rotation adds an authority at the end of the list, and then drops the earlier one.
pub(super) fn undoes_rotation(host: &[String], folder: &[String], replaced: &[String]) -> bool {
    let Some(newest) = host.last() else { return false };
    if folder.last() == Some(newest) {
        return folder.iter().any(|id| !host.contains(id));
    }
    !folder.contains(newest) && !replaced.contains(newest)
}

fn edits(situation: &Situation, host: &Host, wanted: &Wanted, own: &Installed) -> Option<String> {
    let names = conflicts(situation, host, wanted);
    if names.is_empty() || host.is_in(&situation.decisions.adopt) || host.is_in(&situation.decisions.discard) {
        return None;
    }

    let describe = |name: &String| {
        let old = wanted.saved.get(name).unwrap_or(&wanted.files[name]);
        match files::effects(name, old, &own.files[name]) {
            effects if effects.is_empty() || effects == [name.as_str()] => name.clone(),
            effects => format!("{name} ({})", effects.join(", ")),
        }
    };
    let what = list(&names.iter().map(describe).collect::<Vec<_>>());
    let remedy = if situation.is_local {
        "Make the same change in the folder, or overwrite it with --discard".to_owned()
    } else {
        format!(
            "Use the current folders if these are outdated. Otherwise --adopt {0} takes it into the folder, and --discard {0} overwrites it",
            host.name
        )
    };
    Some(format!("has a change in {what} that was made on the host, or is newer than these folders. {remedy}"))
}

fn identity(wanted: &Wanted, own: &Installed) -> Option<String> {
    if own.location != wanted.location {
        return Some(format!(
            "has its folder at {}, but {VARIABLES} names {}. Correct that file",
            own.location.display(),
            wanted.location.display()
        ));
    }

    let effects = files::effects(SETTINGS, own.files.get(SETTINGS)?, wanted.files.get(SETTINGS)?);
    let name = IDENTIFYING.into_iter().find(|name| own.has_data() && effects.iter().any(|it| it == name))?;
    Some(format!(
        "would lose its data or its place with another {name}. Replace the member instead, or make that change on the \
         stopped host too"
    ))
}

/// What the host has found. A problem that is not new does not keep a member from other changes.
fn preconditions(situation: &Situation, change: &Change, found: &Found, plan: &mut Plan) {
    let host = &situation.hosts[change.host];
    let checked = &found.checked;
    let mut add = |is_obstacle: bool, reason: &str| {
        let all = if is_obstacle { &mut plan.obstacles } else { &mut plan.notes };
        all.push(format!("{}: {reason}", host.title()));
    };

    checked.errors.iter().chain(&checked.space_error).for_each(|error| add(change.needs_start, error));
    for (warning, unknown) in &checked.warnings {
        let is_new = unknown.as_ref().is_some_and(|key| change.effects.contains(key) || situation.is_first_start());
        add(is_new, warning);
    }
    for error in &found.unreached {
        add(true, &format!("cannot connect to the peer port {error}. Open that port between the hosts"));
    }

    archive(situation, change, checked, &mut add);
    if let Some(reason) = small_quota(situation, change, checked) {
        add(true, &reason);
    }

    if found.clock_offset.abs() > CLOCK_OFFSET_SECONDS_MAX {
        let offset = duration(found.clock_offset.abs());
        add(
            change.is_fresh,
            &format!(
                "its clock differs from this machine's by {offset}. Run `timedatectl set-ntp true` where it is wrong"
            ),
        );
    }
}

/// The first member that exceeds its quota raises an alarm, which ends the writes at all members.
fn small_quota(situation: &Situation, change: &Change, checked: &Checked) -> Option<String> {
    if !change.effects.contains("quota-backend-bytes") && !situation.is_first_start() {
        return None;
    }

    let sizes = situation.health.iter().flat_map(|health| health.observations()).map(|it| it.size_bytes);
    let needed = sizes.max().unwrap_or(0) + QUOTA_FREE_BYTES_MIN;
    let quota = checked.quota_bytes?;
    (quota < needed).then(|| {
        format!("a quota of {quota} bytes leaves no space for writes. Set quota-backend-bytes to at least {needed}")
    })
}

/// A restore, a recovery or a new host takes its archive from a cluster that has it already, and is not held up.
fn archive(situation: &Situation, change: &Change, checked: &Checked, add: &mut dyn FnMut(bool, &str)) {
    let has_moved = change.effects.contains("archive-location");
    if let Some(error) = &checked.archive_error {
        return add(change.is_fresh || has_moved || change.files.iter().any(|name| name == VARIABLES), error);
    }

    let is_restore = situation.members().any(|(.., wanted)| wanted.data_bytes.is_some());
    if let Some(local) = checked.local_archive.as_ref().filter(|local| !is_shared(situation, local)) {
        let reason = format!(
            "the archive {} is on this host's own disk, and would be lost with it. Mount a file system of another \
             machine there on all hosts, or set archive-location in admin/common.yaml to a bucket",
            local.location
        );
        add(if situation.is_first_start() { !is_restore } else { has_moved }, &reason);
    }

    // For a first start, `init` or `restore` has asked.
    if !has_moved || situation.is_first_start() {
        return;
    }
    match checked.lacks_recipient {
        Some(false) => {}
        Some(true) => add(
            true,
            "the new archive would have all keys and password hashes in plain text. Set archive-recipient to a public \
             key from `age-keygen`, or add --unencrypted to archive-args",
        ),
        None => {
            add(true, "this program cannot check a new archive. Change archive-location in a run without --program")
        }
    }
}

/// Containers on one machine can share a local directory.
fn is_shared(situation: &Situation, local: &LocalArchive) -> bool {
    let mut hosts = situation.members().filter_map(|(_, host, _)| host.found.as_ref().ok());
    local.is_mounted && hosts.all(|found| found.checked.local_archive.as_ref().is_some_and(|it| it.id == local.id))
}
