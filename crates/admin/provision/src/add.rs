//! Adds members and applications. Both operations change the cluster first and then write a folder, so that they can
//! be repeated after an interruption.

use std::path::PathBuf;
use std::time::{Duration, SystemTime};

use proto::authpb::Permission;
use proto::authpb::permission::Type;
use proto::etcdserverpb::Member;
use quorate_client::{Client, ErrorKind};
use syntax::hex;
use tls::{HOLDER_ROLE, HolderKind};

use crate::admin::{Admin, LIFETIME_DEFAULT, ROOT_USER};
use crate::error::{Error, Result, Warn, Warning};
use crate::host::{Host, check_name};
use crate::issue::{self, Names, PASSWORD_FILE};
use crate::running::{Running, unless, when_healthy};
use crate::{files, folders, remove, texts, update};

/// The result of [`add_member`].
#[derive(Debug)]
pub struct AddedMember {
    /// Its folder.
    pub folder: PathBuf,
    /// The number of members, including the new one.
    pub members: usize,
}

/// Adds a learner to the running cluster, and writes its folder: `output`, or else one beside the admin folder.
pub async fn add_member(admin: &Admin, host: &Host, output: Option<PathBuf>, warn: Warn<'_>) -> Result<AddedMember> {
    let (folder, common) = (admin.new_folder(output, &host.name)?, admin.common()?);
    let settings = texts::configuration(host, "", "existing", common.text())?;
    // A company's authority may exclude the name.
    let (holder, names) = (issue::host(&admin.ledger()?, &host.name), issue::configured_names(&settings));
    issue::host_issuer(admin, &admin.issuer("client")?, "client", &holder, &names, LIFETIME_DEFAULT)?;
    let running = Running::connect(admin).await?;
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
    if !members.iter().any(is_added) {
        members = add_learner(&running.client, host, &members).await?;
    }

    members.iter_mut().filter(|member| is_added(member)).for_each(|member| member.name.clone_from(&host.name));
    let settings = texts::joining(settings, &texts::initial_cluster(&members))?;
    update::follow_members(&folders, &members, warn)?;
    files::create_folder(&folder, || issue::write_member(admin, &folder, host, &settings, &Names::new(), warn))?;
    let mut others = folders.iter().flat_map(|folder| &folder.names);
    if let Some(parent) = others.find(|other| names.iter().any(|own| tls::is_below(own, other))) {
        warn(Warning::BelowOtherHost(parent.clone()));
    }
    Ok(AddedMember { folder, members: members.len() })
}

/// Returns the new member list.
async fn add_learner(client: &Client, host: &Host, members: &[Member]) -> Result<Vec<Member>> {
    let added = when_healthy(async || client.member_add_as_learner(vec![host.peer_url()]).await).await;
    added.map(|added| added.members).map_err(|error| match members.iter().find(|member| member.is_learner) {
        Some(learner) if error.kind() == ErrorKind::TooManyLearners => {
            Error::PendingLearner { id: learner.id, urls: learner.peer_urls.join(","), source: error }
        }
        _ => Error::NotAdded(error),
    })
}

/// What an application may do.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Access {
    /// Read the keys with this prefix.
    Read(String),
    /// Read and write the keys with this prefix.
    ReadWrite(String),
    /// Everything, with the role root.
    Root,
}

/// A user that [`add_client`] can create.
#[derive(Debug)]
pub struct Application {
    user: String,
    access: Access,
    uses_gateway: bool,
}

impl Application {
    /// Checks the name. The user root cannot be limited to a prefix. A client of the JSON gateway gets a password.
    pub fn new(user: &str, access: Access, uses_gateway: bool) -> Result<Application> {
        check_name(user)?;
        if user == ROOT_USER && (access != Access::Root || uses_gateway) {
            return Err(Error::Argument("root may do everything; give another name".to_owned()));
        }
        Ok(Application { user: user.to_owned(), access, uses_gateway })
    }
}

/// The result of [`add_client`].
#[derive(Debug)]
pub struct AddedClient {
    /// Its folder.
    pub folder: PathBuf,
    /// When its certificate expires.
    pub expiry: SystemTime,
}

/// Creates a user and a role in the running cluster, and writes a folder with the user's certificate: `output`, or
/// else one beside the admin folder. The `lifetime` of the certificate is a year by default.
pub async fn add_client(
    admin: &Admin,
    Application { user, access, uses_gateway }: &Application,
    output: Option<PathBuf>,
    lifetime: Option<Duration>,
    warn: Warn<'_>,
) -> Result<AddedClient> {
    let folder = admin.new_folder(output, user)?;
    let running = Running::connect(admin).await?;
    let (Running { client, members, users, .. }, earlier) =
        (&running, admin.ledger()?.current(HolderKind::Client, user));
    let exists = users.iter().flatten().any(|it| it == user);
    if exists && *uses_gateway {
        return Err(Error::PasswordUnknown(user.clone()));
    } else if !exists && admin.may_have_issued(&earlier)? {
        // etcd or an older member may have deleted an earlier user of this name, without a revocation.
        admin.record(|ledger| ledger.revoke(earlier))?;
        running.exchange_revocations(admin).await?;
    }
    let (holder, password) = (admin.ledger()?.current(HolderKind::Client, user), uses_gateway.then(new_password));
    let limit = match access {
        Access::Read(prefix) => Some((prefix, Type::Read)),
        Access::ReadWrite(prefix) => Some((prefix, Type::Readwrite)),
        Access::Root => None,
    };
    let permission = limit.map(|(prefix, kind)| {
        let (key, range_end) = quorate_client::range::prefix_range(prefix.as_bytes());
        Permission { perm_type: kind.into(), key, range_end }
    });
    grant(client, user, password.as_deref(), permission).await?;
    if exists && user != ROOT_USER && admin.may_have_issued(&holder)? {
        warn(Warning::EarlierCertificates(user.clone()));
    }
    if !client.auth_status().await?.enabled {
        warn(Warning::AuthDisabled);
    }
    if let Some((prefix, _)) = limit {
        if prefix.ends_with(char::is_alphanumeric) {
            warn(Warning::OpenPrefix(prefix.clone()));
        }
        if prefix.contains('*') {
            warn(Warning::Wildcard);
        }
    }
    let endpoints = update::all_client_urls(members);
    let issued = files::create_folder(&folder, || {
        password.iter().try_for_each(|password| files::write(&folder.join(PASSWORD_FILE), password, files::SECRET))?;
        issue::write_client(admin, &folder, &holder, &endpoints, lifetime)
    })?;
    Ok(AddedClient { folder, expiry: issued.not_after })
}

/// Takes the missing steps to a user with only this permission, or with the role root for `None`.
async fn grant(client: &Client, user: &str, password: Option<&str>, permission: Option<Permission>) -> Result<()> {
    let role = if permission.is_some() { user } else { ROOT_USER };
    let roles = unless(client.user_get(user).await, ErrorKind::UserNotFound)?.map(|found| found.roles);
    let permissions = unless(client.role_get(role).await, ErrorKind::RoleNotFound)?.map(|found| found.perm);
    let is_other = |granted: &Permission| permission.as_ref().is_some_and(|wanted| wanted != granted);
    if roles.iter().flatten().any(|granted| granted != role && granted != HOLDER_ROLE)
        || permissions.iter().flatten().any(is_other)
    {
        return Err(Error::OtherPermissions(user.to_owned()));
    }
    if permissions.is_none() {
        client.role_add(role).await?;
    }
    // Each change makes all JSON Web Tokens outdated, so none is repeated.
    if let Some(permission) = permission.filter(|_| permissions.is_none_or(|granted| granted.is_empty())) {
        client.role_grant_permission(role, permission).await?;
    }
    if roles.is_none() {
        match password {
            Some(password) => client.user_add(user, password).await?,
            None => client.user_add_without_password(user).await?,
        };
    }
    if password.is_some() {
        unless(client.role_add(HOLDER_ROLE).await, ErrorKind::RoleExists)?;
        client.user_grant_role(user, HOLDER_ROLE).await?;
    }
    client.user_grant_role(user, role).await?;
    Ok(())
}

/// 128 random bits in hexadecimal.
fn new_password() -> String {
    let mut bytes = [0; 16];
    aws_lc_rs::rand::fill(&mut bytes).expect("the system provides random numbers");
    // With a letter first, no configuration file takes it for a number.
    format!("p{:032x}", u128::from_le_bytes(bytes))
}
