//! Which members must stop: those of removed hosts, and those of a cluster that a restore replaces.

use inspect::words::list;
use provision::address_in;

use super::guards::undoes_rotation;
use super::outcome::Plan;
use crate::files::{CLIENT_AUTHORITIES, Files};
use crate::health::Health;
use crate::situation::{Found, Host, Presence, Role, Situation, Unlinked};
use crate::wire::UnitState;

/// Adds the stops and their obstacles.
pub fn add(situation: &Situation, plan: &mut Plan) {
    let mut unconfirmed = Vec::new();
    for (number, host) in situation.hosts.iter().enumerate() {
        match (&host.role, &host.found) {
            (Role::Removed(peer_url), _) => removed(situation, number, peer_url, plan),
            (Role::Former, _) if !situation.is_first_start() => {}
            (Role::Former, Err(Unlinked::Unreachable(_))) if situation.is_lost(host) => {}
            (Role::Former, Err(Unlinked::Unreachable(_))) => unconfirmed.push(host),
            (Role::Former, Err(Unlinked::Unusable(reason))) => {
                plan.obstacles.push(format!(
                    "the old host {} cannot be checked: {reason}. {}",
                    host.title(),
                    host.if_other_machine()
                ));
            }
            (_, Ok(found)) => occupied(situation, number, found, plan),
            // The restored cluster begins without its replicas, but their hosts may have voters of the old one.
            (Role::Member(_), Err(_)) if is_skipped_old_host(situation, host) => unconfirmed.push(host),
            (Role::Member(_), Err(_)) => {}
        }
    }

    if !unconfirmed.is_empty() {
        plan.obstacles.push(format!(
            "the old cluster may still run on {}, which cannot be reached. Make sure that it is off and stays so, and \
             confirm that with --lost {}. For a copy beside a cluster that keeps running, restore with --rehearsal",
            list(&unconfirmed.iter().map(|host| host.title()).collect::<Vec<_>>()),
            unconfirmed.iter().map(|host| host.address.as_str()).collect::<Vec<_>>().join(",")
        ));
    }
    plan.obstacles.extend(left_running(situation, &plan.stops));
}

fn is_skipped_old_host(situation: &Situation, host: &Host) -> bool {
    let mut old = situation.replaced.iter().filter(|replaced| !replaced.is_rehearsal).flat_map(|it| &it.hosts);
    situation.is_first_start()
        && situation.is_replica(host)
        && !situation.is_lost(host)
        && old.any(|former| former.address == host.address)
}

/// A removed member exits by itself, but its unit would start it again at the next boot.
fn removed(situation: &Situation, number: usize, peer_url: &str, plan: &mut Plan) {
    let host = &situation.hosts[number];
    let has_successor = situation.members().any(|(_, other, _)| other.address == host.address);
    // The folders of a rehearsal can have revoked a host that is a member here.
    let is_member = situation.health.as_ref().is_some_and(|health| health.at(peer_url).is_some());

    if has_successor || (host.found.is_err() && situation.is_lost(host)) {
        plan.settled.push(number);
    } else if is_member {
        plan.notes
            .push(format!("{} is revoked in these folders, but still a member, so it is left alone", host.title()));
    } else if host.found.is_err() {
        plan.notes.push(format!(
            "the removed host {} cannot be reached, so its unit stays enabled. If it is gone for good, run \
             `etcdutl cluster apply --lost {}`",
            host.title(),
            host.address
        ));
    } else {
        plan.stops.extend((situation.presence(host) == Presence::Revoked).then_some(number));
        plan.settled.push(number);
    }
}

/// Stops the member on the host of a folder or of the old cluster, if it is in the way.
fn occupied(situation: &Situation, number: usize, found: &Found, plan: &mut Plan) {
    let host = &situation.hosts[number];
    let old_token = situation.replaced.as_ref().and_then(|replaced| replaced.token.as_ref());
    let is_old = old_token.is_none() || host.installed().and_then(|it| it.token.as_ref()) == old_token;

    let objection = match situation.presence(host) {
        Presence::Foreign if host.wanted().is_some() || is_old => objection(situation, host, found),
        Presence::Revoked => None,
        Presence::Vacant | Presence::Own | Presence::Sibling | Presence::Foreign => return,
    };
    let is_mounted = host.installed().is_some_and(|installed| installed.is_mounted);
    let mounted = || {
        is_mounted
            .then(|| "has an old folder that is a mount point. Stop its member, and move its files aside".to_owned())
    };

    match objection.or_else(mounted) {
        Some(reason) => plan.obstacles.push(format!("{} {reason}", host.title())),
        None => plan.has_outage |= has_quorum(found) && situation.is_first_start(),
    }
    plan.stops.push(number);

    let applied = &found.facts.record.files;
    let all = host.installed().into_iter().flat_map(|installed| &installed.files);
    for (name, _) in all.filter(|(name, text)| applied.get(*name).is_some_and(|old| old != *text)) {
        plan.notes.push(format!("{} has a change in {name} that the new member will lack", host.title()));
    }
}

/// A member that has been ready and cannot be asked may be serving.
fn has_quorum(found: &Found) -> bool {
    found.foreign.as_ref().map_or(found.facts.unit_status.state == UnitState::Ready, Health::has_quorum)
}

/// Why the member of another cluster must not be stopped.
fn objection(situation: &Situation, host: &Host, found: &Found) -> Option<String> {
    let installed = host.installed()?;
    let place = installed.location.display();
    let replaced = if situation.is_first_start() { situation.replaced.as_ref() } else { None };
    let is_source = replaced.is_some_and(|it| it.token.is_some() && it.token == installed.token);
    let is_original =
        is_source || replaced.is_some_and(|it| it.hosts.iter().any(|former| former.address == host.address));
    let recovery = replaced.and_then(|replaced| replaced.recovery.as_ref()).filter(|_| is_original);
    // That also holds for a host that returns after the restored cluster has begun.
    let is_replaced = situation.replaced.as_ref().is_some_and(|it| !it.is_rehearsal && it.token == installed.token);

    Some(if installed.token.is_none() {
        format!("has a member in {place} whose etcd.yaml names no cluster. Correct that file")
    } else if situation.is_local {
        format!(
            "has a member of another cluster in {place}. Stop all members of that cluster, and move their folders aside"
        )
    } else if is_original && replaced.is_some_and(|replaced| replaced.is_rehearsal) {
        "has a member of the original cluster, which a rehearsal leaves alone. Restore to spare hosts".to_owned()
    } else if !situation.is_first_start() && situation.quorum().is_none() {
        format!("has a member of another cluster in {place}. These folders may be outdated; use those of that cluster")
    } else if is_source && has_later_authority(situation, host) {
        "has rotated its authorities since the admin folder of this restore was copied. Restore with the current one, \
         or without --admin"
            .to_owned()
    } else if recovery.is_some() && has_quorum(found) {
        "has a member of the old cluster, which has a quorum again. Delete the recovered folders, and keep the old ones"
            .to_owned()
    } else if recovery.is_some_and(|it| installed.has_data() && !it.survivors.contains_key(&host.address)) {
        "has data that the recovery has not examined, and may have later writes. Run `etcdutl cluster recover` again"
            .to_owned()
    } else if situation.decisions.replaces_cluster || (is_replaced && !has_quorum(found)) {
        return None;
    } else if has_quorum(found) {
        format!(
            "has a member in {place} whose cluster has a quorum. --replace-cluster stops it, and moves its data aside"
        )
    } else {
        format!("has a member of another cluster in {place}. --replace-cluster stops it, and moves its data aside")
    })
}

/// Restored folders keep the authority of the clients, which must not be one that a rotation has ended.
fn has_later_authority(situation: &Situation, host: &Host) -> bool {
    let ids = |files: &Files| files.get(CLIENT_AUTHORITIES).map(|text| tls::authority_ids(text.as_bytes()));
    let both = host.installed().and_then(|it| ids(&it.files)).zip(host.wanted().and_then(|it| ids(&it.files)));
    both.is_some_and(|(trusted, restored)| undoes_rotation(&trusted, &restored, &situation.replaced_authorities))
}

/// All members of a replaced cluster must stop, also those that the folders do not know.
fn left_running(situation: &Situation, stops: &[usize]) -> Option<String> {
    let stopped = || stops.iter().map(|number| &situation.hosts[*number]);
    let is_stopped = |url: &String| stopped().any(|host| address_in(url).as_ref() == Some(&host.address));

    let surveys = stopped().filter_map(|host| host.found.as_ref().ok()?.foreign.as_ref());
    let mut running = surveys.flat_map(|health| &health.members).filter(|member| member.observation.is_some());
    let member =
        running.find(|member| !member.peer_urls.iter().any(is_stopped)).filter(|_| situation.is_first_start())?;
    Some(format!(
        "the old member {} still answers at {}, and these folders do not know its host. If they were restored with \
         an outdated admin folder, restore with the current one. Otherwise run `systemctl disable --now etcd` there",
        member.name,
        member.peer_urls.join(",")
    ))
}
