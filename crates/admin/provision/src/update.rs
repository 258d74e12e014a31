//! Brings the folders of a cluster up to date.

use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use proto::etcdserverpb::Member;
use syntax::Url;

use crate::admin::{Admin, endpoints, has_plain_certificate, set_endpoints};
use crate::error::{Error, Result, Warn, Warning};
use crate::files::{self, PUBLIC};
use crate::folders::{self, Folder};
use crate::port::Port;
use crate::running::Running;
use crate::settings::Settings;
use crate::shared::Shared;
use crate::{host, issue, texts};

/// What [`renew`] changes beyond the keys.
#[derive(Debug, Default)]
pub struct Changes {
    /// Without it, a client's certificate gets that of its predecessor, and a host's that in `common.yaml`.
    pub lifetime: Option<Duration>,
    /// Further names or addresses of the hosts.
    pub names: Vec<String>,
    /// Whether the hosts also get certificates with which etcd runs.
    pub is_for_etcd: bool,
    /// Whether all hosts change to plain certificates.
    pub makes_plain: bool,
    /// The files with the keys of an adopted cluster's authorities.
    pub keys: Vec<PathBuf>,
}

/// The folders that were brought up to date.
#[derive(Debug)]
pub struct Renewed {
    /// Each folder, with what it got.
    pub folders: Vec<(PathBuf, Renewal)>,
    /// Whether the cluster has answered, so that the folders also got its current members.
    pub has_current_members: bool,
    /// Whether the hosts have plain certificates.
    pub is_plain: bool,
}

/// What a folder got.
#[derive(Debug)]
pub enum Renewal {
    /// A host's folder got the current authorities, and its own issuers.
    Authorities {
        /// Its names and addresses.
        names: Vec<String>,
        /// When the certificate expires, if the operator must renew it.
        expiry: Option<SystemTime>,
    },
    /// A client's folder got a new certificate.
    Certificate {
        /// The user that it names.
        user: String,
        /// When it expires.
        expiry: SystemTime,
    },
}

/// Brings the folders at `paths` up to date. Without any, these are the admin folder and the cluster's folders beside
/// it.
pub async fn renew(admin: &mut Admin, paths: &[PathBuf], changes: &Changes, warn: Warn<'_>) -> Result<Renewed> {
    if changes.makes_plain {
        if !paths.is_empty() {
            return Err(Error::Argument("--plain-certs applies to all hosts; give no folder".to_owned()));
        }
        admin.choose_plain_certificates();
    }

    if changes.keys.is_empty() {
        admin.check_keys("a renewal")?;
    } else if !paths.is_empty() {
        return Err(Error::Argument("--ca-key applies to all hosts; give no folder".to_owned()));
    }

    let names = changes.names.iter().map(|name| host::certificate_name(name)).collect::<Result<Vec<_>>>()?;
    let running = Running::if_reachable(admin).await?;
    let mut folders = match paths {
        [] => folders::all(admin, running.as_ref(), warn)?,
        _ => paths.iter().map(|path| folders::recognise(admin, running.as_ref(), path)).collect::<Result<_>>()?,
    };
    if !names.is_empty() && folders.iter().any(Folder::is_client) {
        return Err(Error::Argument(
            "--add-name needs the folders of the hosts that get the name, and no others".to_owned(),
        ));
    }
    folders.retain(|folder| !changes.makes_plain || !folder.is_client());
    folders.iter_mut().for_each(|folder| folder.names.extend(names.clone()));

    if !changes.keys.is_empty() {
        admin.take_keys(&changes.keys, &Vec::from_iter(folders.iter().filter_map(|it| it.settings.as_ref())))?;
        issue::write_operator_env(admin)?;
    }
    for folder in folders.iter_mut().filter(|folder| folder.settings.is_some()) {
        folder.settings = Some(Shared::read(admin)?.update(&folder.path, warn)?);
    }
    renew_folders(admin, folders, running.as_ref(), changes, warn)
}

/// `running` is `None` if the cluster does not answer.
pub fn renew_folders(
    admin: &mut Admin,
    folders: Vec<Folder>,
    running: Option<&Running>,
    changes: &Changes,
    warn: Warn<'_>,
) -> Result<Renewed> {
    if let Some(running) = running {
        follow_members(admin, &folders, &running.members, warn)?;
    }
    if running.is_none_or(|it| it.users.is_none()) && folders.iter().any(|it| it.path != admin.path) {
        warn(Warning::RemovalsUnknown);
    }

    // The admin folder may be an older copy than those of the hosts.
    admin.is_plain |= folders.iter().any(|it| !it.is_client() && has_plain_certificate(&it.path));
    let mut renewed = Renewed { folders: Vec::new(), is_plain: admin.is_plain, has_current_members: running.is_some() };
    for folder in folders.into_iter().filter(|folder| !folder.is_client() || admin.issues(Port::Client)) {
        let renewal = if folder.is_client() {
            let issued = issue::renew_client(admin, &folder.path, &folder.holder, changes.lifetime)?;
            Renewal::Certificate { user: folder.holder.name, expiry: issued.not_after }
        } else {
            Renewal::Authorities { expiry: renew_host(admin, &folder, changes)?, names: Vec::from_iter(folder.names) }
        };
        renewed.folders.push((folder.path, renewal));
    }

    let has_no_expiry = |(_, it): &(PathBuf, Renewal)| matches!(it, Renewal::Authorities { expiry: None, .. });
    if changes.lifetime.is_some() && renewed.folders.iter().any(has_no_expiry) {
        warn(Warning::LifetimeNotForHosts { is_plain: admin.is_plain });
    }
    admin.warn_of_limits(warn).map(|()| renewed)
}

fn renew_host(
    admin: &Admin,
    Folder { path, holder, names, settings }: &Folder,
    changes: &Changes,
) -> Result<Option<SystemTime>> {
    let expiry = issue::renew_host(admin, path, holder, names, changes.lifetime)?;
    if admin.adoption.is_some() && settings.is_some() {
        let file = path.join("etcd.yaml");
        files::write(&file, admin.with_certificates(Settings::read(&file)?)?.text(), PUBLIC)?;
    }

    if changes.is_for_etcd {
        issue::write_for_etcd(admin, path, holder, names, changes.lifetime).map(Some)
    } else {
        Ok(expiry)
    }
}

/// Writes the member list into the folders of clients, and of members that have started. If a member's folder is
/// installed again after a lost disk, it then joins, and cannot begin an empty cluster.
pub fn follow_members(admin: &Admin, folders: &[Folder], members: &[Member], warn: Warn<'_>) -> Result<()> {
    follow_endpoints(admin, folders, members, warn)?;
    for (path, old) in folders.iter().filter_map(|folder| Some((&folder.path, folder.settings.as_ref()?))) {
        if members.iter().any(|member| !member.client_urls.is_empty() && old.get("name") == Some(&member.name)) {
            let new = texts::joining(old.clone(), &texts::initial_cluster(members))?;
            if new.text() != old.text() {
                files::write(&path.join("etcd.yaml"), new.text(), PUBLIC)?;
            }
        }
    }
    Ok(())
}

/// Updates the endpoints in the folders of clients, after a member has changed its role.
pub fn follow_roles(admin: &Admin, members: &[Member]) -> Result<()> {
    follow_endpoints(admin, &folders::all(admin, None, &drop)?, members, &drop)
}

fn follow_endpoints(admin: &Admin, folders: &[Folder], members: &[Member], warn: Warn<'_>) -> Result<()> {
    let voters = all_client_urls(admin, members);
    let replicas = members.iter().filter(|member| member.is_replica()).flat_map(|member| client_urls(admin, member));
    let replicas = Vec::from_iter(replicas);

    for Folder { path, .. } in folders.iter().filter(|folder| folder.is_client()) {
        match followed(path, &voters, &replicas) {
            Some(urls) => set_endpoints(path, &urls)?,
            None => warn(Warning::EndpointsKept(path.join("endpoints"), voters.clone())),
        }
    }
    Ok(())
}

/// A client's folder that names a voter gets all of them. One that names only replicas is near those, and keeps them.
/// Other URLs can be those of a tunnel or a load balancer, or of members that have all moved, and only the operator can
/// tell.
pub fn followed(folder: &Path, voters: &[String], replicas: &[String]) -> Option<Vec<String>> {
    let mut urls = endpoints(folder).ok()?;
    if urls.iter().any(|url| voters.contains(url)) {
        return Some(voters.to_vec());
    }

    urls.retain(|url| replicas.contains(url));
    Some(urls).filter(|urls| !urls.is_empty())
}

/// Replicas are omitted, because they may be far from the applications.
pub fn all_client_urls(admin: &Admin, members: &[Member]) -> Vec<String> {
    let near = members.iter().filter(|member| !member.is_replica());
    let mut urls: Vec<String> = near.flat_map(|member| client_urls(admin, member)).collect();
    urls.sort();
    urls
}

/// A member that has not started has only its peer URL. Its client port is the one before. Where the cluster has TLS,
/// a URL without it is omitted, because a client would send its password there.
pub fn client_urls(admin: &Admin, member: &Member) -> Vec<String> {
    let is_secure = admin.is_secure(Port::Client);
    let before = |url: &String| {
        let port = Url::parse(url).ok()?.port().parse::<u16>().ok()?.checked_sub(1)?;
        let host = url.split_once(':')?.1.rsplit_once(':')?.0;
        Some(format!("{}:{host}:{port}", if is_secure { "https" } else { "http" }))
    };

    if member.client_urls.is_empty() {
        return member.peer_urls.iter().filter_map(before).collect();
    }
    let is_usable = |url: &&String| Url::parse(url).is_ok_and(|it| it.is_secure() == is_secure);
    member.client_urls.iter().filter(is_usable).cloned().collect()
}
