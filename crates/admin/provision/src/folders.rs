//! Finds the folders of a cluster.
//!
//! A folder is recognised by its keys. Its other files prove nothing, because a host or an application can edit them.

use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use proto::etcdserverpb::Member;
use tls::{Holder, HolderKind, Issuer};

use crate::admin::{Admin, issuer_file, pair};
use crate::error::{Error, Result, Skip, Warn, Warning};
use crate::files;
use crate::issue::{self, Names};
use crate::port::Port;
use crate::running::Running;
use crate::settings::Settings;

/// The files that prove what a folder is for. A link could point to those of another folder.
const PROOFS: [&str; 4] = ["cert.pem", "key.pem", "authority", "authority/client-issuer.pem"];

/// A folder of the cluster.
pub struct Folder {
    pub path: PathBuf,
    pub holder: Holder,
    /// The names of a host.
    pub names: Names,
    /// The `etcd.yaml` of a host.
    pub settings: Option<Settings>,
}

impl Folder {
    pub fn is_client(&self) -> bool {
        self.holder.kind == HolderKind::Client
    }
}

/// The folder at `path`. Fails with [`Error::Skipped`] if it must get no new keys.
pub fn recognise(admin: &Admin, running: Option<&Running>, path: &Path) -> Result<Folder> {
    let client = |path: &Path, holder| Folder { path: path.to_owned(), holder, names: Names::new(), settings: None };
    let skipped = |reason| Error::Skipped(path.to_owned(), reason);
    if fs::canonicalize(path).map_err(files::failed("open the folder", path))? == admin.path {
        return Ok(client(&admin.path, issue::operator()));
    }
    let proof = proof(&admin.issuer(Port::Client)?, &admin.previous(Port::Client), path)
        .ok_or_else(|| skipped(Skip::Foreign))?;
    let folder = match proof {
        Proof::Client(holder) => client(path, holder),
        Proof::Host(issuer) => {
            // A restored cluster has only the client authority in common with the old one.
            let mut known = admin.previous(Port::Peer).into_iter().chain([admin.issuer(Port::Peer)?]);
            if Issuer::read(&issuer_file(path, Port::Peer)).is_ok_and(|own| !known.any(|it| it.covers(&own))) {
                return Err(skipped(Skip::Foreign));
            }
            let file = path.join("etcd.yaml");
            let settings = file.exists().then(|| Settings::read(&file)).transpose()?;
            let (holder, names) = match issuer.host() {
                Some(holder) => (holder, issuer.names()),
                None => sharing_host(admin, running, path, settings.as_ref())?,
            };
            Folder {
                path: path.to_owned(),
                names: &names | &issue::issued_names(admin, &holder.name),
                holder,
                settings,
            }
        }
    };
    let name = folder.holder.name.clone();
    match running {
        _ if admin.ledger()?.is_revoked(&folder.holder) => Err(skipped(Skip::Revoked(folder.holder))),
        Some(Running { users: Some(users), .. }) if folder.is_client() && !users.contains(&name) => {
            Err(skipped(Skip::NoUser(name)))
        }
        Some(running) if !folder.is_client() && !has_member(admin, running, &folder) => {
            Err(skipped(Skip::NoMember(name)))
        }
        _ => Ok(folder),
    }
}

enum Proof {
    Client(Holder),
    Host(Box<Issuer>),
}

fn proof(current: &Issuer, previous: &[Issuer], path: &Path) -> Option<Proof> {
    if PROOFS.iter().any(|name| path.join(name).is_symlink()) {
        return None;
    }
    let mut authorities = [current].into_iter().chain(previous);
    let (known, has_link, proof) = if pair(path).certificate.exists() {
        let (known, holder) =
            authorities.enumerate().find_map(|(index, it)| Some((index, it.issued_to(&pair(path))?)))?;
        (known, pair(path).read().ok()?.0.len() > 1, Proof::Client(holder))
    } else {
        let found = Issuer::read(&issuer_file(path, Port::Client)).ok()?;
        (authorities.position(|it| it.covers(&found))?, found.has_predecessor(), Proof::Host(Box::new(found)))
    };
    // The folder is from after a rotation that is still in progress in the admin folder.
    let is_ahead = known == 0 && current.has_predecessor() && !has_link;
    (!is_ahead).then_some(proof)
}

/// The host of a folder that has the keys of the authorities themselves. Only its settings tell which one it is.
fn sharing_host(
    admin: &Admin,
    running: Option<&Running>,
    path: &Path,
    settings: Option<&Settings>,
) -> Result<(Holder, Names)> {
    let skipped = |reason| Error::Skipped(path.to_owned(), reason);
    let name = settings.and_then(|it| it.get("name")).or_else(|| path.file_name()?.to_str()).unwrap_or_default();
    let first = Holder::new(HolderKind::Host, name, 0).ok_or_else(|| skipped(Skip::Foreign))?;
    let (ledger, mut names) = (admin.ledger()?, settings.map(issue::configured_names).unwrap_or_default());
    if let Some((running, member)) = running.and_then(|it| Some((it, it.member_on(admin, name)?))) {
        // A later host may have got the name.
        if settings.is_some_and(|settings| !has_peer_url(member, settings)) {
            return Err(skipped(Skip::NoMember(first.name)));
        }
        names.extend(used_names(running, member));
    }
    Ok((if ledger.is_revoked(&first) { first } else { issue::host(&ledger, name) }, names))
}

fn has_member(admin: &Admin, running: &Running, Folder { holder, settings, .. }: &Folder) -> bool {
    // The admin folder has no URL of a host from before it kept the keys.
    let is_new = |it: &Member| it.name.is_empty() && settings.as_ref().is_some_and(|own| has_peer_url(it, own));
    running.member_on(admin, &holder.name).is_some()
        || (issue::peer_url(admin, &holder.name).is_none() && running.members.iter().any(is_new))
}

fn has_peer_url(member: &Member, settings: &Settings) -> bool {
    let mut urls = settings.get("initial-advertise-peer-urls").unwrap_or_default().split(',');
    urls.any(|url| member.peer_urls.iter().any(|own| own == url.trim()))
}

/// The names that a member claims. They count only for one that can sign for all names anyway.
fn used_names(running: &Running, member: &Member) -> Names {
    let mut names = issue::names_in(member.peer_urls.iter().chain(&member.client_urls).map(String::as_str));
    names.extend(running.identities(member).into_iter().flat_map(|it| it.names.clone()));
    names
}

/// The admin folder, the folders of the cluster beside it, and its copies for the remaining hosts. Those of other
/// owners are skipped.
pub fn all(admin: &Admin, running: Option<&Running>, warn: Warn<'_>) -> Result<Vec<Folder>> {
    let copies = files::entries(&admin.path.join("hosts"));
    let mut folders = Vec::<Folder>::new();
    for path in [admin.path.clone()].into_iter().chain(beside(admin)?).chain(copies.clone()) {
        match (recognise(admin, running, &path), copies.contains(&path)) {
            (Ok(copy), true) if has_host(&folders, &copy.holder.name) => {}
            (Ok(folder), _) => folders.push(folder),
            (Err(Error::Skipped(..)), true) => {}
            (Err(Error::Skipped(path, reason)), false) => warn(Warning::Skipped(path, reason)),
            (Err(error), _) => return Err(error),
        }
    }
    Ok(folders)
}

/// What looks like the folder of a host or an application, beside the admin folder and with its owner.
pub fn beside(admin: &Admin) -> Result<Vec<PathBuf>> {
    let owner = fs::metadata(&admin.path).map_err(files::failed("read", &admin.path))?.uid();
    // A copy of the admin folder is a backup, and stays as it is.
    let is_candidate = |path: &PathBuf| {
        fs::symlink_metadata(path).is_ok_and(|found| found.is_dir() && found.uid() == owner)
            && !path.join("common.yaml").exists()
            && ["authority", "endpoints"].iter().any(|name| path.join(name).exists())
    };
    Ok(admin.path.parent().into_iter().flat_map(files::entries).filter(is_candidate).collect())
}

/// New copies for the members that have the keys of the authorities, and none of the `folders`.
pub fn for_remaining_members(admin: &Admin, running: &Running, folders: &[Folder]) -> Result<Vec<Folder>> {
    let ledger = admin.ledger()?;
    let is_missing = |it: &&Member| running.host_of(it).is_none() && !has_host(folders, &it.name);
    let folder = |member: &Member| {
        let holder = issue::host(&ledger, &Holder::new(HolderKind::Host, &member.name, 0)?.name);
        Some(Folder {
            path: issue::host_copy(admin, &holder.name),
            holder,
            names: used_names(running, member),
            settings: None,
        })
    };
    Ok(running.members.iter().filter(is_missing).filter_map(folder).collect())
}

fn has_host(folders: &[Folder], name: &str) -> bool {
    folders.iter().any(|folder| !folder.is_client() && folder.holder.name == name)
}
