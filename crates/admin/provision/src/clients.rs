//! Gives an application a user and a certificate. The cluster is changed before the folder is written, so the command
//! can be repeated after an interruption.

use std::path::PathBuf;
use std::time::{Duration, SystemTime};

use proto::authpb::Permission;
use proto::authpb::permission::Type;
use quorate_client::range::prefix_range;
use quorate_client::{Client, ErrorKind};
use syntax::go::quote;
use tls::{HOLDER_ROLE, HolderKind};

use crate::admin::{Admin, ROOT_USER};
use crate::error::{Error, Result, Warn, Warning};
use crate::host::check_name;
use crate::issue::{self, PASSWORD_FILE};
use crate::port::Port;
use crate::running::{Running, unless};
use crate::{files, remove, update};

/// What an application may do.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Access {
    /// Read the keys with this prefix.
    Read(String),
    /// Read and write the keys with this prefix.
    ReadWrite(String),
    /// Everything, with the role root.
    Root,
    /// What its user may do already.
    Unchanged,
}

impl Access {
    fn permission(&self) -> Option<Permission> {
        let (prefix, kind) = match self {
            Access::Read(prefix) => (prefix, Type::Read),
            Access::ReadWrite(prefix) => (prefix, Type::Readwrite),
            Access::Root | Access::Unchanged => return None,
        };
        let (key, range_end) = prefix_range(prefix.as_bytes());
        Some(Permission { perm_type: kind.into(), key, range_end })
    }
}

/// What happens to a user that exists.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Existing {
    /// It is refused unless it has only the requested access.
    Checked,
    /// It keeps its roles.
    Kept,
    /// It keeps its roles, and loses its certificates and its password.
    Replaced,
}

/// A user that [`add_client`] can create.
#[derive(Debug)]
pub struct Application {
    user: String,
    access: Access,
    existing: Existing,
    uses_gateway: bool,
}

impl Application {
    /// Checks the name. The user root cannot be limited to a prefix. A client of the JSON gateway gets a password.
    pub fn new(user: &str, access: Access, existing: Existing, uses_gateway: bool) -> Result<Application> {
        check_name(user)?;
        if matches!(access, Access::Read(_)) && existing != Existing::Checked {
            return Err(Error::Argument(
                "--read-only cannot limit roles that are kept; omit it, or give a new name".to_owned(),
            ));
        } else if user == ROOT_USER && (access.permission().is_some() || uses_gateway) {
            return Err(Error::Argument("root may do everything; give another name".to_owned()));
        } else if user == ROOT_USER && existing == Existing::Replaced {
            return Err(Error::Argument("only `etcdutl cluster rotate` ends the certificates of root".to_owned()));
        }
        Ok(Application { user: user.to_owned(), access, existing, uses_gateway })
    }
}

/// The result of [`add_client`].
#[derive(Debug)]
pub struct AddedClient {
    /// Its folder.
    pub folder: PathBuf,
    /// When its certificate expires.
    pub expiry: SystemTime,
    /// Whether the authority expires then too.
    pub ends_with_authority: bool,
    /// A line for each role that the user has kept, with its permissions.
    pub kept_roles: Option<Vec<String>>,
}

/// Creates a user and a role in the running cluster, and writes a folder with the user's certificate: `output`, or
/// else one beside the admin folder. The `lifetime` of the certificate is a year by default.
pub async fn add_client(
    admin: &Admin,
    Application { user, access, existing, uses_gateway }: &Application,
    output: Option<PathBuf>,
    lifetime: Option<Duration>,
    warn: Warn<'_>,
) -> Result<AddedClient> {
    admin.check_client_keys("add-client")?;
    let folder = admin.new_folder(output, user)?;
    let running = Running::connect(admin).await?;
    running.warn_if_outdated(admin, warn)?;
    let Running { client, members, users, .. } = &running;
    let earlier = admin.ledger()?.current(HolderKind::Client, user);
    let exists = users.iter().flatten().any(|it| it == user);
    let is_replaced = *existing == Existing::Replaced;
    if exists && *uses_gateway && !is_replaced {
        return Err(Error::PasswordUnknown(user.clone()));
    } else if !exists && (is_replaced || *access == Access::Unchanged) {
        return Err(Error::Argument(format!("there is no user {user}; `etcdctl user list` has the names")));
    }
    let keeps_roles = exists && *existing != Existing::Checked;
    if let (Access::Read(prefix) | Access::ReadWrite(prefix), false) = (access, keeps_roles) {
        check_limit(client, prefix).await?;
    }
    let kept_roles = if keeps_roles { Some(roles_with(client, user, access).await?) } else { None };

    let password = uses_gateway.then(new_password);
    if is_replaced {
        replace_password(client, user, password.as_deref(), warn).await?;
        remove::warn_of_gaps(admin, &running, warn)?;
    }
    // etcd or an older member may have deleted an earlier user of this name, without a revocation.
    if is_replaced || (!exists && admin.may_have_issued(&earlier)?) {
        admin.record(|ledger| ledger.revoke(earlier))?;
        running.exchange_revocations(admin).await?;
    }
    match &kept_roles {
        None => grant(client, user, password.as_deref(), access.permission()).await?,
        // Either of these roles marks a holder too.
        Some(roles) if roles.iter().any(|(role, _)| role == user || role == ROOT_USER) => {}
        Some(_) => mark_holder(client, user).await?,
    }

    let holder = admin.ledger()?.current(HolderKind::Client, user);
    if exists && user != ROOT_USER && admin.may_have_issued(&holder)? {
        warn(Warning::EarlierCertificates(user.clone()));
    }
    if keeps_roles && access.permission().is_some() {
        warn(Warning::PrefixOnlyChecked);
    }
    let endpoints = update::all_client_urls(admin, members);
    let issued = files::create_folder(&folder, || {
        password.iter().try_for_each(|password| files::write(&folder.join(PASSWORD_FILE), password, files::SECRET))?;
        issue::write_client(admin, &folder, &holder, &endpoints, lifetime)
    })?;

    admin.warn_of_limits(warn)?;
    let ends_with_authority = issued.not_after >= admin.issuer(Port::Client)?.not_after();
    let kept_roles = kept_roles.map(|roles| roles.iter().map(describe_role).collect());
    Ok(AddedClient { folder, expiry: issued.not_after, ends_with_authority, kept_roles })
}

/// Fails unless a permission for this prefix would allow what it seems to.
async fn check_limit(client: &Client, prefix: &str) -> Result<()> {
    let otherwise = "To grant exactly that, create the user and its role with etcdctl, and give --keep-roles";
    let problem = if prefix.ends_with(char::is_alphanumeric) {
        let prefix = syntax::go::escaped(prefix);
        format!("the prefix \"{prefix}\" also covers keys such as \"{prefix}2\": write \"{prefix}/\". {otherwise}")
    } else if prefix.contains('*') {
        format!("a prefix has no wildcards: omit the *. {otherwise}")
    } else if !client.auth_status().await?.enabled {
        "authentication is disabled, so every client may do everything: run `etcdctl auth enable`, or give --root"
            .to_owned()
    } else {
        return Ok(());
    };
    Err(Error::Argument(problem))
}

/// The roles of a user with their permissions. They must cover `access`.
async fn roles_with(client: &Client, user: &str, access: &Access) -> Result<Vec<(String, Vec<Permission>)>> {
    let mut roles = Vec::new();
    for role in client.user_get(user).await?.roles.into_iter().filter(|role| role != HOLDER_ROLE) {
        let found = unless(client.role_get(&role).await, ErrorKind::RoleNotFound)?;
        roles.push((role, found.map(|it| it.perm).unwrap_or_default()));
    }

    let covers = |granted: &Permission, wanted: &Permission| {
        granted.perm_type == wanted.perm_type
            && granted.key <= wanted.key
            && (granted.range_end >= wanted.range_end || granted.range_end == b"\0"[..])
    };
    let mut granted = roles.iter().flat_map(|(_, permissions)| permissions);
    let is_granted = access.permission().is_some_and(|wanted| granted.any(|it| covers(it, &wanted)));
    if is_granted || *access == Access::Unchanged || roles.iter().any(|(role, _)| role == ROOT_USER) {
        return Ok(roles);
    }
    Err(Error::Argument(format!(
        "the roles of {user} do not give that access; nothing was changed. Omit --prefix and --root, or first use \
         `etcdctl role grant-permission`"
    )))
}

/// A line with a role and its permissions.
fn describe_role((name, permissions): &(String, Vec<Permission>)) -> String {
    let describe = |permission: &Permission| {
        let verb = match permission.perm_type() {
            Type::Read => "read",
            Type::Write => "write",
            Type::Readwrite => "read and write",
        };
        match (quote(&permission.key), &permission.range_end[..]) {
            (key, b"") => format!("{verb} {key}"),
            (key, b"\0") => format!("{verb} from {key} on"),
            (key, end) if prefix_range(&permission.key).1 == end => format!("{verb} the keys that begin with {key}"),
            (key, end) => format!("{verb} from {key} to before {}", quote(end)),
        }
    };

    let allowed = match (name.as_str(), &permissions[..]) {
        (ROOT_USER, _) => "everything".to_owned(),
        (_, []) => "nothing".to_owned(),
        _ => permissions.iter().map(describe).collect::<Vec<_>>().join("; "),
    };
    format!("{}: {allowed}", syntax::go::escaped(name))
}

/// Gives a user this password, or one that nobody knows. A user that was created without a password keeps none.
async fn replace_password(client: &Client, user: &str, password: Option<&str>, warn: Warn<'_>) -> Result<()> {
    let new = password.map_or_else(new_password, str::to_owned);
    client.user_change_password(user, &new).await?;

    // Only a login shows the kind of user. It can also fail because authentication is disabled.
    let login = client.authenticate(user, &new).await;
    let has_none = login.is_err_and(|error| error.is_user_without_password());
    match (has_none, password) {
        (true, Some(_)) => Err(Error::Argument(format!(
            "{user} cannot have a password; nothing was changed. Omit --gateway, or run `remove-client` first"
        ))),
        (true, None) => Ok(()),
        (false, _) => end_watches(client, user, warn).await,
    }
}

/// A watch outlasts the password that has opened it, but not its permission.
async fn end_watches(client: &Client, user: &str, warn: Warn<'_>) -> Result<()> {
    let mut roles = client.user_get(user).await?.roles;
    roles.retain(|role| role != HOLDER_ROLE);
    if !roles.is_empty() {
        warn(Warning::RolesGrantedAgain(roles.clone()));
    }

    // A failed request may have taken effect, so all roles are granted whatever happens before.
    let mut result = Ok(());
    for role in &roles {
        result = result.and(client.user_revoke_role(user, role).await.map(drop));
    }
    for role in &roles {
        result = result.and(client.user_grant_role(user, role).await.map(drop));
    }
    Ok(result?)
}

/// Makes the deletion of a user with a password revoke its certificates.
async fn mark_holder(client: &Client, user: &str) -> Result<()> {
    unless(client.role_add(HOLDER_ROLE).await, ErrorKind::RoleExists)?;
    client.user_grant_role(user, HOLDER_ROLE).await?;
    Ok(())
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
    if let Some(permission) = permission
        && permissions.is_none_or(|granted| granted.is_empty())
    {
        client.role_grant_permission(role, permission).await?;
    }
    if roles.is_none() {
        match password {
            Some(password) => client.user_add(user, password).await?,
            None => client.user_add_without_password(user).await?,
        };
    }
    if password.is_some() {
        mark_holder(client, user).await?;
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
