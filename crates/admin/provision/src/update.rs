//! Finds the folders of a cluster, and brings them up to date.
//!
//! A folder is recognised by its keys. Its other files prove nothing, because an application can edit them.

use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use proto::etcdserverpb::Member;
use syntax::Url;
use tls::Issuer;

use crate::admin::{Admin, ROOT_USER, endpoints, issuer_file, pair, set_endpoints};
use crate::error::{Error, Result, Warn, Warning};
use crate::files::{self, PUBLIC};
use crate::{settings, texts};

/// The files that prove what a folder is for. A link could point to those of another folder.
const PROOFS: [&str; 4] = ["cert.pem", "key.pem", "authority", "authority/client-issuer.pem"];

/// A folder of the cluster.
pub struct Folder {
    pub path: PathBuf,
    /// The user of a client's folder. `None` for a member's.
    pub user: Option<String>,
}

/// The folders that were brought up to date.
#[derive(Debug)]
pub struct Renewed {
    /// Each folder, with what it got.
    pub folders: Vec<(PathBuf, Renewal)>,
    /// Whether the cluster has answered, so that the folders also got its current members.
    pub has_current_members: bool,
}

/// What a folder got.
#[derive(Debug)]
pub enum Renewal {
    /// A member's folder got the current authorities.
    Authorities,
    /// A client's folder got a new certificate.
    Certificate {
        /// The user that it names.
        user: String,
        /// When it expires.
        expiry: SystemTime,
    },
}

/// Brings the folders at `paths` up to date. Without any, these are the admin folder and the cluster's folders beside
/// it. Without a `lifetime`, each certificate gets that of its predecessor.
pub async fn renew(admin: &Admin, paths: &[PathBuf], lifetime: Option<Duration>, warn: Warn<'_>) -> Result<Renewed> {
    let authorities = authorities(admin)?;
    let given = |path: &PathBuf| recognise(admin, &authorities, path).ok_or_else(|| Error::Foreign(path.clone()));
    let folders: Vec<Folder> = paths.iter().map(given).collect::<Result<_>>()?;
    let members = admin.members_if_running().await?;
    renew_folders(admin, if folders.is_empty() { neighbours(admin, warn)? } else { folders }, members, lifetime)
}

/// The client authority, then its predecessors.
fn authorities(admin: &Admin) -> Result<Vec<Issuer>> {
    let previous = fs::read_dir(admin.path.join("previous")).into_iter().flatten().flatten();
    let previous = previous.filter_map(|entry| Issuer::read(&issuer_file(&entry.path(), "client")).ok());
    Ok([admin.issuer("client")?].into_iter().chain(previous).collect())
}

fn recognise(admin: &Admin, authorities: &[Issuer], path: &Path) -> Option<Folder> {
    let folder = |user| Folder { path: path.to_owned(), user };
    if fs::canonicalize(path).is_ok_and(|path| path == admin.path) {
        return Some(folder(Some(ROOT_USER.to_owned())));
    } else if PROOFS.iter().any(|name| path.join(name).is_symlink()) {
        return None;
    }
    let (known, has_link, user) = if pair(path).certificate.exists() {
        let issued = |(index, authority): (usize, &Issuer)| Some((index, authority.issued_to(&pair(path))?));
        let (known, user) = authorities.iter().enumerate().find_map(issued)?;
        (known, pair(path).read().ok()?.0.len() > 1, Some(user))
    } else {
        let found = Issuer::read(&issuer_file(path, "client")).ok()?;
        (authorities.iter().position(|authority| authority.is_same(&found))?, found.has_predecessor(), None)
    };
    // The folder is from after a rotation that is still in progress in the admin folder.
    let is_ahead = known == 0 && authorities[0].has_predecessor() && !has_link;
    (!is_ahead).then(|| folder(user))
}

/// The admin folder, and the folders of the cluster beside it. Those of other owners are skipped.
pub fn neighbours(admin: &Admin, warn: Warn<'_>) -> Result<Vec<Folder>> {
    let owner = fs::metadata(&admin.path).map_err(files::failed("read", &admin.path))?.uid();
    let entries = admin.path.parent().and_then(|parent| fs::read_dir(parent).ok()).into_iter().flatten().flatten();
    let own = entries.filter(|entry| entry.metadata().is_ok_and(|found| found.is_dir() && found.uid() == owner));
    // A copy of the admin folder is a backup, and stays as it is.
    let is_candidate = |path: &PathBuf| {
        !path.join("common.yaml").exists() && ["authority", "endpoints"].iter().any(|name| path.join(name).exists())
    };
    let mut paths: Vec<PathBuf> = own.map(|entry| entry.path()).filter(is_candidate).collect();
    paths.sort();
    let (authorities, mut folders) = (authorities(admin)?, Vec::new());
    for path in [&admin.path].into_iter().chain(&paths) {
        match recognise(admin, &authorities, path) {
            Some(folder) => folders.push(folder),
            None => warn(Warning::Skipped(path.clone())),
        }
    }
    Ok(folders)
}

/// `members` is `None` if the cluster does not answer.
pub fn renew_folders(
    admin: &Admin,
    folders: Vec<Folder>,
    members: Option<Vec<Member>>,
    lifetime: Option<Duration>,
) -> Result<Renewed> {
    follow_members(&folders, members.as_deref().unwrap_or_default())?;
    let mut renewed = Renewed { folders: Vec::new(), has_current_members: members.is_some() };
    for Folder { path, user } in folders {
        let renewal = match user {
            None => admin.copy_authorities(&path).map(|()| Renewal::Authorities)?,
            Some(user) => Renewal::Certificate { expiry: admin.renew_client(&path, &user, lifetime)?.not_after, user },
        };
        renewed.folders.push((path, renewal));
    }
    Ok(renewed)
}

/// Writes the member list into the folders of clients, and of members that have started. If a member's folder is
/// installed again after a lost disk, it then joins, and cannot begin an empty cluster.
pub fn follow_members(folders: &[Folder], members: &[Member]) -> Result<()> {
    let current = all_client_urls(members);
    for Folder { path, .. } in folders.iter().filter(|folder| folder.user.is_some()) {
        // Other URLs are those of a tunnel or a load balancer.
        if endpoints(path).is_ok_and(|urls| urls.iter().any(|url| current.contains(url))) {
            set_endpoints(path, &current)?;
        }
    }
    for file in folders.iter().filter(|folder| folder.user.is_none()).map(|folder| folder.path.join("etcd.yaml")) {
        let Ok(old) = files::read(&file) else { continue };
        let has_started =
            |member: &Member| !member.client_urls.is_empty() && settings::get(&old, "name") == Some(&member.name);
        let new = texts::joining(&old, &texts::initial_cluster(members));
        if members.iter().any(has_started) && new != old {
            files::write(&file, &new, PUBLIC)?;
        }
    }
    Ok(())
}

pub fn all_client_urls(members: &[Member]) -> Vec<String> {
    let mut urls: Vec<String> = members.iter().flat_map(client_urls).collect();
    urls.sort();
    urls
}

/// A member that has not started has only its peer URL. Its client port is the one before.
fn client_urls(member: &Member) -> Vec<String> {
    let before = |url: &String| {
        let port = Url::parse(url).ok()?.port().parse::<u16>().ok()?.checked_sub(1)?;
        Some(format!("{}:{port}", url.rsplit_once(':')?.0))
    };
    match member.client_urls.is_empty() {
        true => member.peer_urls.iter().filter_map(before).collect(),
        false => member.client_urls.clone(),
    }
}
