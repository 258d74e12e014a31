//! `cluster renew`: finds the folders of a cluster, and brings them up to date.
//!
//! A folder is recognised by its keys. Its other files prove nothing, because an application can edit them.

use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::ArgMatches;
use proto::etcdserverpb::Member;
use syntax::Url;
use tls::Issuer;

use super::admin::{Admin, ROOT_USER, endpoints, issuer_file, pair, set_endpoints};
use super::files::{self, PUBLIC};
use super::{flags, texts};
use crate::fail::{Failure, Result};
use crate::out;
use crate::utl::args::paths;

const FOREIGN: &str = "has no certificate and key from the authorities of the admin folder. It belongs to another \
                       cluster, the admin folder is an outdated copy, or a file is missing or a link. `add-client \
                       --output` writes a new folder for a client";
/// The files that prove what a folder is for. A link could point to those of another folder.
const PROOFS: [&str; 4] = ["cert.pem", "key.pem", "authority", "authority/client-issuer.pem"];

/// A folder of the cluster.
pub struct Folder {
    path: PathBuf,
    /// The user of a client's folder. `None` for a member's.
    user: Option<String>,
}

pub async fn run(matches: &ArgMatches) -> Result<()> {
    let (lifetime, admin) = (flags::lifetime(matches)?, Admin::open(matches)?);
    let authorities = authorities(&admin)?;
    let given = |path: PathBuf| {
        recognise(&admin, &authorities, &path)
            .ok_or_else(|| Failure::arguments(format!("{} {FOREIGN}", path.display())))
    };
    let folders: Vec<Folder> = paths(matches).into_iter().map(given).collect::<Result<_>>()?;
    let members = admin.members_if_running().await?;
    let renewed = renew(&admin, if folders.is_empty() { neighbours(&admin)? } else { folders }, members, lifetime)?;
    out::line(&format!("{renewed}\nGive each client its new files. Members renew their own certificates."))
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
pub fn neighbours(admin: &Admin) -> Result<Vec<Folder>> {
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
            None => out::warning(&format!("{} is skipped, because it {FOREIGN}", path.display())),
        }
    }
    Ok(folders)
}

/// Returns a line for each folder. Nothing is printed before all are written, because a closed pipe ends the command.
pub fn renew(
    admin: &Admin,
    folders: Vec<Folder>,
    members: Option<Vec<Member>>,
    lifetime: Option<Duration>,
) -> Result<String> {
    follow_members(&folders, members.as_deref().unwrap_or_default())?;
    let mut lines = String::new();
    for Folder { path, user } in folders {
        let what = match user {
            None => admin.copy_authorities(&path).map(|()| "the current authorities".to_owned())?,
            Some(user) => {
                let expiry = texts::time(admin.renew_client(&path, &user, lifetime)?.not_after);
                format!("a new certificate for the user {user}, until {expiry}")
            }
        };
        lines += &format!("{}: {what}\n", path.display());
    }
    Ok(lines
        + match members {
            Some(_) => "Lists of members in these folders are now those of the running cluster.\n",
            None => "The cluster does not answer, so the lists of members in these folders are unchanged.\n",
        })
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
        let has_started = |member: &Member| !member.client_urls.is_empty() && texts::is_for(&old, &member.name);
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
