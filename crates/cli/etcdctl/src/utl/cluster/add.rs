//! `cluster add-member` and `cluster add-client`. Both change the cluster first and then write a folder, so that they
//! can be repeated after an interruption.

use std::time::Duration;

use archive::Time;
use clap::ArgMatches;
use client::{Client, ErrorKind};
use proto::authpb::Permission;
use proto::authpb::permission::Type;
use proto::etcdserverpb::Member;
use syntax::hex;

use super::admin::{Admin, ROOT_USER};
use super::files;
use super::flags::{self, PREFIX, READ_ONLY, ROOT, non_empty};
use super::host::{Host, check_name};
use super::texts::{self, word};
use super::update;
use crate::fail::{Exit, Failure, Result};
use crate::out;
use crate::text::names;

/// A cluster refuses a new member for five seconds after one of its members has connected, and for a second after
/// one with the same URL was added.
const ADD_ATTEMPTS_MAX: usize = 30;
const ADD_PAUSE: Duration = Duration::from_millis(250);

pub async fn member(matches: &ArgMatches) -> Result<()> {
    let [text] = names(matches, "give one new member, such as m4=10.0.0.4")?;
    let host = Host::parse(&text).map_err(Failure::arguments)?;
    let admin = Admin::open(matches)?;
    let (folder, common) = (admin.new_folder(matches, &host.name)?, admin.common()?);
    let (client, mut members) = admin.connect().await?;
    let is_added = |member: &Member| member.name.is_empty() && member.peer_urls == [host.peer_url()];
    for other in members.iter().filter(|member| !is_added(member)) {
        let name = if other.name.is_empty() { hex(other.id) } else { other.name.clone() };
        host.check_beside(&name, other.peer_urls.iter().chain(&other.client_urls)).map_err(Failure::arguments)?;
    }
    if !members.iter().any(is_added) {
        members = add_learner(&client, &host, &members).await?;
    }

    members.iter_mut().filter(|member| is_added(member)).for_each(|member| member.name.clone_from(&host.name));
    let configuration = texts::configuration(&host, &texts::initial_cluster(&members), "existing", &common);
    update::follow_members(&update::neighbours(&admin)?, &members)?;
    files::create_folder(&folder, || admin.write_member(&folder, &host, &configuration))?;
    let even =
        if members.len().is_multiple_of(2) { "\n\nThe number of members is even. Add or remove one more." } else { "" };
    out::line(&format!(
        "Added {} as a learner, and wrote {}. It gets its vote when it has caught up.\n\n{}\n\
         2. Load the new endpoints, and check the cluster:\n\n     . {}\n     etcdctl doctor --production{even}",
        host.name,
        folder.display(),
        texts::start_steps(&[(&host, &folder)]),
        word(&admin.path.join("env")),
    ))
}

/// Returns the new member list.
async fn add_learner(client: &Client, host: &Host, members: &[Member]) -> Result<Vec<Member>> {
    let mut added = client.member_add_as_learner(vec![host.peer_url()]).await;
    for _ in 1..ADD_ATTEMPTS_MAX {
        let is_early = |error: &client::Error| {
            error.has_message("etcdserver: unhealthy cluster") || error.kind() == ErrorKind::MemberNotFound
        };
        if !added.as_ref().is_err_and(is_early) {
            break;
        }
        tokio::time::sleep(ADD_PAUSE).await;
        added = client.member_add_as_learner(vec![host.peer_url()]).await;
    }
    added.map(|added| added.members).map_err(|error| match members.iter().find(|member| member.is_learner) {
        Some(learner) if error.kind() == ErrorKind::TooManyLearners => Failure::from(error).because(&format!(
            "the learner at {} is not promoted yet; start it, or run `etcdctl member remove {:x}`",
            learner.peer_urls.join(","),
            learner.id
        )),
        _ => Failure::from(error).because("cannot add the member; `etcdctl doctor` shows the state of the cluster"),
    })
}

pub async fn client(matches: &ArgMatches) -> Result<()> {
    let [user] = names(matches, "give the name of one application, such as: add-client app --prefix /app/")?;
    check_name(&user).map_err(Failure::arguments)?;
    let (prefix, is_read_only, lifetime) =
        (non_empty(&PREFIX, matches)?, READ_ONLY.is_on(matches), flags::lifetime(matches)?);
    match (&prefix, ROOT.is_on(matches)) {
        (Some(_), false) if user == ROOT_USER => {
            return Err(Failure::arguments("root may do everything; give another name"));
        }
        (Some(_), false) => {}
        (None, true) if !is_read_only => {}
        _ => return Err(Failure::arguments("give either --prefix PREFIX, optionally with --read-only, or --root")),
    }
    let admin = Admin::open(matches)?;
    let folder = admin.new_folder(matches, &user)?;
    let (client, members) = admin.connect().await?;
    let permission = prefix.as_ref().map(|prefix| {
        let (key, range_end) = client::range::range_of(prefix.as_bytes(), true);
        Permission { perm_type: if is_read_only { Type::Read } else { Type::Readwrite }.into(), key, range_end }
    });
    grant(&client, &user, permission).await?;
    if !client.auth_status().await?.enabled {
        out::warning("authentication is disabled, so every client may do everything; run `etcdctl auth enable`");
    }
    if let Some(prefix) = prefix.as_ref().filter(|prefix| prefix.ends_with(char::is_alphanumeric)) {
        out::warning(&format!("the prefix {prefix:?} also covers keys such as \"{}2\"", prefix.escape_debug()));
    }
    if prefix.as_ref().is_some_and(|prefix| prefix.contains('*')) {
        out::warning("a prefix has no wildcards; the keys must contain the * itself");
    }
    let mut expiry = Time::default();
    files::create_folder(&folder, || {
        admin
            .write_client(&folder, &user, &update::all_client_urls(&members), lifetime)
            .map(|it| expiry = texts::time(it.not_after))
    })?;
    let allowed = match prefix {
        Some(prefix) => {
            format!("{} the keys that begin with {prefix:?}", if is_read_only { "read" } else { "read and write" })
        }
        None => "do everything".to_owned(),
    };
    out::line(&format!(
        "The user {user} may {allowed}.\nGive the folder {} to the application: ca.pem, cert.pem, key.pem and the \
         endpoints. For etcdctl:\n\n     . {}\n\nThe certificate expires at {expiry}. \
         `etcdutl cluster renew` issues another.",
        folder.display(),
        word(&folder.join("env")),
    ))
}

/// Takes the missing steps to a user with only this permission, or with the role root for `None`.
async fn grant(client: &Client, user: &str, permission: Option<Permission>) -> Result<()> {
    let role = if permission.is_some() { user } else { ROOT_USER };
    let roles = found(client.user_get(user).await, ErrorKind::UserNotFound)?.map(|found| found.roles);
    let permissions = found(client.role_get(role).await, ErrorKind::RoleNotFound)?.map(|found| found.perm);
    let is_other = |granted: &Permission| permission.as_ref().is_some_and(|wanted| wanted != granted);
    if roles.iter().flatten().any(|granted| granted != role) || permissions.iter().flatten().any(is_other) {
        return Err(Failure::new(
            Exit::Error,
            format!(
                "a user or role {user} exists with other permissions; nothing was changed. Give another name, or \
                 change them with `etcdctl role grant-permission` and `etcdctl user grant-role`"
            ),
        ));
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

fn found<T>(response: client::Result<T>, missing: ErrorKind) -> Result<Option<T>> {
    match response {
        Err(error) if error.kind() == missing => Ok(None),
        response => Ok(Some(response?)),
    }
}
