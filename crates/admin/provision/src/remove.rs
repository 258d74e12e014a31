//! Takes the access of an application or a host away. Both operations can be repeated after an interruption.

use std::fs;

use quorate_client::ErrorKind;
use tls::{Holder, HolderKind};

use crate::admin::{Admin, ROOT_USER};
use crate::error::{Error, Result, Warn, Warning};
use crate::host::check_name;
use crate::port::Port;
use crate::running::{Running, unless, when_healthy};
use crate::{folders, issue, update};

/// Revokes all certificates of an application, and deletes its user. Its role goes too, unless another user has it.
pub async fn remove_client(admin: &Admin, user: &str, warn: Warn<'_>) -> Result<()> {
    check_name(user)?;
    admin.check_client_keys("remove-client")?;
    if user == ROOT_USER {
        return Err(Error::Argument(
            "root cannot be removed; `etcdutl cluster rotate` ends its certificates".to_owned(),
        ));
    }
    let running = Running::connect(admin).await?;
    running.warn_if_outdated(admin, warn)?;
    let (Running { client, users, .. }, ledger) = (&running, admin.ledger()?);
    let holder = ledger.current(HolderKind::Client, user);
    let exists = users.iter().flatten().any(|it| it == user);
    if exists || admin.may_have_issued(&holder)? {
        if !exists {
            warn(Warning::NoUser(user.to_owned()));
        }
        admin.record(|ledger| ledger.revoke(holder))?;
    } else if holder.generation == 0 {
        return Err(Error::Argument(format!("there is no application {user}; `etcdctl user list` has the names")));
    }
    unless(client.user_delete(user).await, ErrorKind::UserNotFound)?;
    running.exchange_revocations(admin).await?;
    warn_of_gaps(admin, &running, warn)?;
    for other in users.iter().flatten() {
        let found = unless(client.user_get(other).await, ErrorKind::UserNotFound)?;
        if found.is_some_and(|it| it.roles.iter().any(|role| role == user)) {
            warn(Warning::RoleKept(other.clone()));
            return Ok(());
        }
    }
    unless(client.role_delete(user).await, ErrorKind::RoleNotFound).map(drop)
}

/// Removes the member on a host, if there is one, and revokes the host. Returns the number of remaining members that are
/// no replicas.
pub async fn remove_member(admin: &Admin, name: &str, warn: Warn<'_>) -> Result<usize> {
    check_name(name)?;
    if admin.has_shared_keys()? {
        return Err(Error::SharedKeys);
    }
    admin.roles()?;
    let mut running = Running::connect(admin).await?;
    running.warn_if_outdated(admin, warn)?;
    // A member that was renamed may be down, and two may have the files of one host.
    let told = running.members.iter().filter_map(|member| Some((member, running.host_of(member)?.name)));
    let hosts = Vec::from_iter(admin.ledger()?.valid(HolderKind::Host));
    let found = hosts.into_iter().filter_map(|host| Some((running.member_on(admin, &host.name)?, host.name)));
    for (member, host) in told.chain(found) {
        if !member.name.is_empty() && host != member.name && (host == name || member.name == name) {
            return Err(Error::OtherName { id: member.id, member: member.name.clone(), host });
        }
    }
    let member = running.member_on(admin, name).cloned();
    match &member {
        Some(_) if running.members.len() == 1 => return Err(Error::Argument(format!("{name} is the last member"))),
        Some(member) if running.members.iter().all(|it| it.id == member.id || it.is_replica()) => {
            return Err(Error::Argument(format!(
                "{name} is the last voter; first give a replica a vote in admin/roles.yaml, and run apply"
            )));
        }
        Some(member) => {
            // The member stops before it can answer.
            let others = Vec::from_iter(admin.endpoints()?.into_iter().filter(|url| !member.client_urls.contains(url)));
            running.members.retain(|it| it.id != member.id);
            let others = if others.is_empty() { update::all_client_urls(admin, &running.members) } else { others };
            running.client = running.client.to(others)?;
            let removed = when_healthy(async || running.client.member_remove(member.id).await).await;
            running.members = removed.map_err(Error::NotRemoved)?.members;
            if running.member_on(admin, name).is_some() {
                return Err(Error::Argument(format!("another member has the name {name} too; repeat the command")));
            }
            admin.record(|ledger| ledger.revoke(issue::newest_host(ledger, name)))?;
        }
        None => {}
    }
    if !revoke_host(admin, &running, name).await? && admin.ledger()?.current(HolderKind::Host, name).generation == 0 {
        return Err(Error::Argument(format!("there is no host {name}; `etcdctl member list` has the names")));
    }
    admin.record_role(name, None, &running.members)?;
    warn_of_gaps(admin, &running, warn)?;
    update::follow_members(admin, &folders::all(admin, Some(&running), &drop)?, &running.members, warn)?;
    Ok(running.members.iter().filter(|member| !member.is_replica()).count())
}

/// Revokes the host of this name, which has no member. Returns whether the admin folder or a member knew a valid one.
pub(crate) async fn revoke_host(admin: &Admin, running: &Running, name: &str) -> Result<bool> {
    let mut known = admin.ledger()?;
    let seen = running.survey.iter().filter_map(inspect::identities_of).flat_map(|it| &it.hosts);
    seen.filter_map(|host| Holder::parse(host)).for_each(|host| known.issue(host));
    let is_valid = known.valid(HolderKind::Host).any(|host| host.name == name);
    if is_valid {
        admin.record(|ledger| ledger.revoke(issue::newest_host(&known, name)))?;
    }
    running.exchange_revocations(admin).await?;
    // The keys in it are revoked, so it does no harm if it stays.
    let _ = fs::remove_dir_all(issue::host_copy(admin, name));
    Ok(is_valid)
}

/// Names what keeps a revocation from being complete.
pub(crate) fn warn_of_gaps(admin: &Admin, running: &Running, warn: Warn<'_>) -> Result<()> {
    let of_etcd = running.members_of_etcd();
    if !of_etcd.is_empty() {
        warn(Warning::NotEnforced(of_etcd));
    }

    let down = running.members.iter().filter(|it| !it.name.is_empty() && running.is_down(it));
    down.map(|member| Warning::NotReached(member.name.clone())).for_each(warn);
    if admin.adoption.is_some() && !admin.has_rotated() && Port::BOTH.into_iter().any(|port| admin.is_secure(port)) {
        warn(Warning::FirstCertificates);
    }

    let shares = running.survey.iter().filter_map(inspect::identities_of).any(|it| it.has_shared_keys);
    if shares || admin.trusts_shared_keys()? {
        warn(Warning::SharedKeys);
    }
    Ok(())
}
