//! Adds members and applications. Both operations change the cluster first and then write a folder, so that they can
//! be repeated after an interruption.

use std::path::PathBuf;
use std::time::{Duration, SystemTime};

use proto::authpb::Permission;
use proto::authpb::permission::Type;
use proto::etcdserverpb::Member;
use quorate_client::{Client, ErrorKind};
use syntax::hex;

use crate::admin::{Admin, ROOT_USER};
use crate::error::{Error, Result, Warn, Warning};
use crate::host::{Host, check_name};
use crate::{files, texts, update};

/// A cluster refuses a new member for five seconds after one of its members has connected, and for a second after
/// one with the same URL was added.
const ADD_ATTEMPTS_MAX: usize = 30;
const ADD_PAUSE: Duration = Duration::from_millis(250);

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
    let (client, mut members) = admin.connect().await?;
    let is_added = |member: &Member| member.name.is_empty() && member.peer_urls == [host.peer_url()];
    for other in members.iter().filter(|member| !is_added(member)) {
        let name = if other.name.is_empty() { hex(other.id) } else { other.name.clone() };
        host.check_beside(&name, other.peer_urls.iter().chain(&other.client_urls))?;
    }
    if !members.iter().any(is_added) {
        members = add_learner(&client, host, &members).await?;
    }

    members.iter_mut().filter(|member| is_added(member)).for_each(|member| member.name.clone_from(&host.name));
    let configuration = texts::configuration(host, &texts::initial_cluster(&members), "existing", &common);
    update::follow_members(&update::neighbours(admin, warn)?, &members)?;
    files::create_folder(&folder, || admin.write_member(&folder, host, &configuration))?;
    Ok(AddedMember { folder, members: members.len() })
}

/// Returns the new member list.
async fn add_learner(client: &Client, host: &Host, members: &[Member]) -> Result<Vec<Member>> {
    let mut added = client.member_add_as_learner(vec![host.peer_url()]).await;
    for _ in 1..ADD_ATTEMPTS_MAX {
        let is_early = |error: &quorate_client::Error| {
            error.has_message("etcdserver: unhealthy cluster") || error.kind() == ErrorKind::MemberNotFound
        };
        if !added.as_ref().is_err_and(is_early) {
            break;
        }
        tokio::time::sleep(ADD_PAUSE).await;
        added = client.member_add_as_learner(vec![host.peer_url()]).await;
    }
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
}

impl Application {
    /// Checks the name. The user root cannot be limited to a prefix.
    pub fn new(user: &str, access: Access) -> Result<Application> {
        check_name(user)?;
        if user == ROOT_USER && access != Access::Root {
            return Err(Error::Argument("root may do everything; give another name".to_owned()));
        }
        Ok(Application { user: user.to_owned(), access })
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
    Application { user, access }: &Application,
    output: Option<PathBuf>,
    lifetime: Option<Duration>,
    warn: Warn<'_>,
) -> Result<AddedClient> {
    let folder = admin.new_folder(output, user)?;
    let (client, members) = admin.connect().await?;
    let limit = match access {
        Access::Read(prefix) => Some((prefix, Type::Read)),
        Access::ReadWrite(prefix) => Some((prefix, Type::Readwrite)),
        Access::Root => None,
    };
    let permission = limit.map(|(prefix, kind)| {
        let (key, range_end) = quorate_client::range::prefix_range(prefix.as_bytes());
        Permission { perm_type: kind.into(), key, range_end }
    });
    grant(&client, user, permission).await?;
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
    let endpoints = update::all_client_urls(&members);
    let issued = files::create_folder(&folder, || admin.write_client(&folder, user, &endpoints, lifetime))?;
    Ok(AddedClient { folder, expiry: issued.not_after })
}

/// Takes the missing steps to a user with only this permission, or with the role root for `None`.
async fn grant(client: &Client, user: &str, permission: Option<Permission>) -> Result<()> {
    let role = if permission.is_some() { user } else { ROOT_USER };
    let roles = found(client.user_get(user).await, ErrorKind::UserNotFound)?.map(|found| found.roles);
    let permissions = found(client.role_get(role).await, ErrorKind::RoleNotFound)?.map(|found| found.perm);
    let is_other = |granted: &Permission| permission.as_ref().is_some_and(|wanted| wanted != granted);
    if roles.iter().flatten().any(|granted| granted != role) || permissions.iter().flatten().any(is_other) {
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
        client.user_add_without_password(user).await?;
    }
    client.user_grant_role(user, role).await?;
    Ok(())
}

fn found<T>(response: quorate_client::Result<T>, missing: ErrorKind) -> Result<Option<T>> {
    match response {
        Err(error) if error.kind() == missing => Ok(None),
        response => Ok(Some(response?)),
    }
}
