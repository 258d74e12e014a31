//! Lists the folders beside the admin folder, for the commands that work with hosts.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use tls::{Holder, HolderKind};

use crate::admin::{Admin, pair};
use crate::error::{Error, Result, Skip, Warn, Warning};
use crate::port::Port;
use crate::settings::Settings;
use crate::{files, folders, overrides};

/// The folder of a member.
pub struct MemberFolder {
    /// Where it is.
    pub path: PathBuf,
    /// The host that its keys name.
    pub holder: Holder,
    /// Its `etcd.yaml`.
    pub settings: Settings,
    /// Whether the host was removed.
    pub is_revoked: bool,
}

/// The folder of an application, or of the operator.
pub struct ClientFolder {
    /// Where it is.
    pub path: PathBuf,
    /// Its name is that of the user.
    pub holder: Holder,
    /// When that certificate expires.
    pub expiry: SystemTime,
}

impl Admin {
    /// The folders of the members, also of removed ones.
    pub fn member_folders(&self, warn: Warn<'_>) -> Result<Vec<MemberFolder>> {
        let mut found = Vec::new();
        for path in folders::beside(self)?.into_iter().filter(|path| path.join("etcd.yaml").exists()) {
            let (holder, is_revoked) = match folders::recognise(self, None, &path) {
                Ok(folder) => (folder.holder, false),
                Err(Error::Skipped(_, Skip::Revoked(holder))) => (holder, true),
                Err(Error::Skipped(path, reason)) => {
                    warn(Warning::Skipped(path, reason));
                    continue;
                }
                Err(error) => return Err(error),
            };

            if holder.kind == HolderKind::Host {
                found.push(MemberFolder {
                    settings: Settings::read(&path.join("etcd.yaml"))?,
                    path,
                    holder,
                    is_revoked,
                });
            }
        }

        let is_used = |file: &PathBuf| {
            found.iter().any(|it| it.path.with_added_extension("yaml").file_name() == file.file_name())
        };
        let is_visible = |file: &PathBuf| !file.file_name().unwrap_or_default().to_string_lossy().starts_with('.');
        let own = files::entries(&self.path.join(overrides::DIRECTORY)).into_iter().filter(is_visible);
        own.filter(|file| !is_used(file)).map(Warning::UnusedSettings).for_each(warn);
        Ok(found)
    }

    /// This folder, and those of the applications that are not removed.
    pub fn client_folders(&self) -> Result<Vec<ClientFolder>> {
        let clients = folders::all(self, None, &drop)?.into_iter().filter(folders::Folder::is_client);
        let clients = clients.filter(|folder| self.issues(Port::Client) || pair(&folder.path).certificate.exists());
        let read = |folder: folders::Folder| {
            let (_, certificate) = pair(&folder.path).read()?;
            let expiry = SystemTime::UNIX_EPOCH + std::time::Duration::from_secs(certificate.not_after.unsigned_abs());
            Ok(ClientFolder { path: folder.path, holder: folder.holder, expiry })
        };
        clients.map(read).collect()
    }

    /// Moves the folder of a removed host into this one, where no command looks for members.
    pub fn file_away(&self, folder: &MemberFolder) -> Result<()> {
        let removed = self.path.join("removed");
        files::create_directory(&removed)?;
        rename_to_unused(&folder.path, &removed.join(&folder.holder.name))
    }

    /// Renames the folder of a removed host with this name. It stays beside this one until its host is stopped.
    pub(crate) fn make_room_for(&self, name: &str) -> Result<()> {
        let path = self.path.with_file_name(name);
        let is_removed = matches!(folders::recognise(self, None, &path), Err(Error::Skipped(_, Skip::Revoked(_))));
        // A member may still run in a folder with data.
        if is_removed && path.join("etcd.yaml").exists() && !path.join("data").exists() {
            rename_to_unused(&path, &path.with_added_extension("removed"))?;
        }
        Ok(())
    }
}

/// Appends a number to `new` if that exists.
fn rename_to_unused(old: &Path, new: &Path) -> Result<()> {
    let numbered = (2..u16::MAX).map(|number| new.with_added_extension(number.to_string()));
    let unused = [new.to_owned()].into_iter().chain(numbered).find(|path| !path.exists());
    fs::rename(old, unused.as_deref().unwrap_or(new)).map_err(files::failed("rename", old))
}
