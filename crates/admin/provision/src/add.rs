//! Adds a member. The cluster is changed before the folder is written, so the command can be repeated after an
//! interruption.

use std::path::PathBuf;

use proto::etcdserverpb::Member;
use quorate_client::{Client, Code, ErrorKind};
use syntax::hex;

use crate::admin::{Admin, LIFETIME_DEFAULT};
use crate::error::{Error, Result, Warn, Warning};
use crate::host::Host;
use crate::issue::{self, Names};
use crate::port::Port;
use crate::roles::MemberRole;
use crate::running::{Running, when_healthy};
use crate::shared::Shared;
use crate::{files, folders, remove, texts, update};

/// The result of [`add_member`].
#[derive(Debug)]
pub struct AddedMember {
    /// Its folder.
    pub folder: PathBuf,
    /// The number of members that are no replicas.
    pub voters: usize,
}

/// Adds a learner or a replica to the running cluster, and writes its folder: `output`, or else one beside the admin
/// folder.
pub async fn add_member(
    admin: &Admin,
    host: &Host,
    role: MemberRole,
    output: Option<PathBuf>,
    warn: Warn<'_>,
) -> Result<AddedMember> {
    admin.check_keys("a new host")?;
    admin.roles()?;
    let host = &admin.place(host);
    if output.is_none() {
        admin.make_room_for(&host.name)?;
    }
    let folder = admin.new_folder(output, &host.name)?;
    let common = admin.common()?;
    let settings = admin.with_certificates(texts::configuration(host, "", "existing", common.text())?)?;
    // A company's authority may exclude the name.
    let (holder, names) = (issue::host(&admin.ledger()?, &host.name), issue::configured_names(&settings));
    issue::host_issuer(admin, &admin.issuer(Port::Client)?, Port::Client, &holder, &names, LIFETIME_DEFAULT)?;
    let running = Running::connect(admin).await?;
    running.warn_if_outdated(admin, warn)?;
    let (folders, mut members) = (folders::all(admin, Some(&running), warn)?, running.members.clone());
    let is_added = |member: &Member| member.name.is_empty() && member.peer_urls == [host.peer_url()];
    for other in members.iter().filter(|member| !is_added(member)) {
        let name = if other.name.is_empty() { hex(other.id) } else { other.name.clone() };
        host.check_beside(&name, other.peer_urls.iter().chain(&other.client_urls))?;
    }
    match running.member_on(admin, &host.name) {
        Some(other) if !is_added(other) => {
            return Err(Error::Argument(format!(
                "the member {:x} has the folder {}; give another name",
                other.id, host.name
            )));
        }
        // The earlier host of this name could not be revoked later without the new one.
        None if remove::revoke_host(admin, &running, &host.name).await? => {
            warn(Warning::HostRevoked(host.name.clone()))
        }
        _ => {}
    }
    match members.iter().find(|member| is_added(member)) {
        None => members = add_learner(&running.client, host, role, &members).await?,
        Some(added) if MemberRole::of(added) != role => {
            return Err(Error::Argument(format!(
                "{} was added in the other role; first run `etcdctl member remove {:x}`",
                host.peer_url(),
                added.id
            )));
        }
        Some(_) => {}
    }

    members.iter_mut().filter(|member| is_added(member)).for_each(|member| member.name.clone_from(&host.name));
    admin.record_role(&host.name, Some(role), &members)?;
    let settings = texts::joining(settings, &texts::initial_cluster(&members))?;
    update::follow_members(admin, &folders, &members, warn)?;
    files::create_folder(&folder, || {
        issue::write_member(admin, &folder, &host.name, &settings, &Names::new(), warn)?;
        Shared::read(admin)?.begin(&folder)
    })?;
    let mut others = folders.iter().flat_map(|folder| &folder.names);
    if let Some(parent) = others.find(|other| names.iter().any(|own| tls::is_below(own, other))) {
        warn(Warning::BelowOtherHost(parent.clone()));
    }
    admin.warn_of_limits(warn)?;
    Ok(AddedMember { folder, voters: members.iter().filter(|member| !member.is_replica()).count() })
}

/// Returns the new member list.
async fn add_learner(client: &Client, host: &Host, role: MemberRole, members: &[Member]) -> Result<Vec<Member>> {
    let add = async || match role {
        MemberRole::Voter => client.member_add_as_learner(vec![host.peer_url()]).await,
        MemberRole::Replica => client.member_add_as_replica(vec![host.peer_url()]).await,
    };

    let added = when_healthy(add).await;
    added.map(|added| added.members).map_err(|error| match members.iter().find(|member| member.is_ordinary_learner()) {
        Some(learner) if error.kind() == ErrorKind::TooManyLearners => {
            Error::PendingLearner { id: learner.id, urls: learner.peer_urls.join(","), source: error }
        }
        _ if error.code() == Some(Code::Unimplemented) => Error::NoReplicas,
        _ => Error::NotAdded(error),
    })
}
