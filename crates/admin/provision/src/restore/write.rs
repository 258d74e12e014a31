//! Writes the folders of a [`Layout`].

use std::fs;
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use archive::Retain;
use tls::{HolderKind, Issuer, LEDGER_FILE, Ledger};

use super::{Backup, Layout, client_urls, configurations, first_revision, has_archive_arg, peer_urls};
use crate::admin::{Admin, authority_name, has_plain_certificate, issuer_file, set_endpoints, write_authority};
use crate::adoption::Adoption;
use crate::choices::Choices;
use crate::error::{Error, Result, Skip, Warn, Warning};
use crate::files::{self, PUBLIC, SECRET};
use crate::folders::Folder;
use crate::host::Host;
use crate::issue::{self, Names};
use crate::port::Port;
use crate::replaced::Replaced;
use crate::roles::MemberRole;
use crate::settings::Settings;
use crate::shared::{BASE_FILE, Shared, VARIABLES_FILE};
use crate::{overrides, rehearsal, texts, update};

/// These would lead a restored member to other files, or undo the restore.
const DROPPED: [&str; 3] = ["wal-dir", "force-new-cluster", "begin-anew"];

impl Layout<'_> {
    /// Writes all folders, and returns those of the voters with their revision. If that fails, none is left.
    pub fn write(&self, backup: &Backup<'_>, snapshot: &Path, warn: Warn<'_>) -> Result<(Vec<PathBuf>, i64)> {
        let revision = first_revision(backup.state.highest_revision, SystemTime::now())?;
        files::create_folder(self.output, || {
            let admin = self.write_admin(backup)?;
            self.write_records(&admin, backup)?;

            let common = admin.common()?;
            let configure = |host: &Host| Ok((host.clone(), self.configuration(host, common.text())?));
            let voters = self.hosts.iter().map(configure).collect::<Result<Vec<_>>>()?;
            let replicas = self.replicas.iter().map(configure).collect::<Result<Vec<_>>>()?;
            let data = self.write_data(&admin, backup, snapshot, revision, &voters)?;
            admin.record(|ledger| ledger.merge(&Ledger::of_roles(&data.roles)))?;

            for member in voters.iter().chain(&replicas) {
                // A replica joins alone, so it names no other one.
                let own = replicas.iter().filter(|(host, _)| *host == member.0);
                let list = initial_cluster(voters.iter().chain(own));
                // With the state `existing`, a folder that has lost its data cannot begin an empty cluster.
                let settings = texts::joining(restored(member.1.clone(), backup)?, &list)?;
                self.write_member(&admin, &member.0, &settings, backup, warn)?;
            }

            admin.warn_of_limits(warn)?;
            self.copy_clients(&admin, &data.users, warn)?;
            Ok((self.hosts.iter().map(|host| self.output.join(&host.name)).collect(), revision))
        })
    }

    /// Restores the data directories of all voters at the same time, because the cluster is down meanwhile.
    fn write_data(
        &self,
        admin: &Admin,
        backup: &Backup<'_>,
        snapshot: &Path,
        revision: i64,
        voters: &[(Host, Settings)],
    ) -> Result<offline::Restored> {
        let ledger = admin.record(|ledger| ledger.merge(&backup.later))?;
        let clients = ledger.revocations().filter(|it| it.kind == HolderKind::Client);
        let removed = Vec::from_iter(clients.map(|it| (it.name.clone(), it.revocation())));

        let flags = voters.iter().map(|(host, text)| offline::Restore {
            snapshot: snapshot.to_owned(),
            data_dir: self.output.join(&host.name).join("data"),
            wal_dir: None,
            name: host.name.clone(),
            initial_cluster: initial_cluster(voters.iter()),
            initial_cluster_token: backup.token.clone(),
            initial_advertise_peer_urls: peer_urls(text).to_owned(),
            skip_hash_check: false,
            bump_revision: revision.abs_diff(backup.state.point.revision),
            lock_timeout: None,
        });
        let restore = |flags: offline::Restore| -> Result<offline::Restored> {
            files::create_directory(flags.data_dir.parent().expect("it is in a folder"))?;
            let data = offline::restore_without(&flags, &removed)?;
            files::write(&flags.data_dir.join(offline::RESTORED), "", SECRET).map(|()| data)
        };

        let all = std::thread::scope(|scope| {
            let threads = Vec::from_iter(flags.map(|flags| scope.spawn(|| restore(flags))));
            threads.into_iter().map(|it| it.join().expect("a restore does not panic")).collect::<Result<Vec<_>>>()
        });
        Ok(all?.pop().expect("a cluster has a voter"))
    }

    /// Writes the keys and the settings of a member, with the other files of its old folder.
    fn write_member(
        &self,
        admin: &Admin,
        host: &Host,
        settings: &Settings,
        backup: &Backup<'_>,
        warn: Warn<'_>,
    ) -> Result<()> {
        let folder = self.output.join(&host.name);
        let shared = Shared::read(admin)?;
        issue::write_member(admin, &folder, &host.name, settings, &self.added_names(host), warn)?;
        let Some((old, text)) = self.former(host) else { return shared.begin(&folder) };

        copy_files(old, &folder, &|name| name != "etcd.yaml" && !name.contains(".log"))?;
        let [from, to] = [text.get("name").unwrap_or_default(), &host.name].map(|name| format!("/{name}/etcd.yaml"));
        let unit = folder.join("etcd.default");
        files::write(&unit, &files::read(&unit)?.replace(&from, &to), SECRET)?;
        shared.update_variables(&folder)?;
        restore_base(&folder.join(BASE_FILE), backup)?;

        let file = folder.join("etcd.yaml");
        let chosen = overrides::read(&admin.path.join(overrides::DIRECTORY), &folder)?;
        files::write(&file, overrides::add(Settings::read(&file)?, &chosen)?.text(), PUBLIC)
    }

    fn write_admin(&self, backup: &Backup<'_>) -> Result<Admin> {
        let path = self.output.join("admin");
        let urls = Vec::from_iter(self.hosts.iter().map(Host::client_url));
        // A rehearsal gets authorities of its own, so that its keys open nothing in the original.
        let kept = if self.is_rehearsal { None } else { self.admin };
        let Some(old) = kept else {
            let choices = Choices { archive: backup.archive.clone(), ..Choices::default() };
            let default = || Settings::parse(&path.join("common.yaml"), texts::common(&backup.token, &choices));
            let common = restored(self.admin.map_or_else(default, Admin::common)?, backup)?;

            let mut admin = Admin::create(path, common.text(), None)?;
            admin.is_plain = self.admin.map_or(admin.is_plain, |old| old.is_plain);
            return issue::write_client(&admin, &admin.path, &issue::operator(), &urls, None).map(|_| admin);
        };
        let keeps_peers = old.has_shared_keys()?;
        let previous = fs::read_dir(old.path.join("previous")).into_iter().flatten().flatten();
        let authorities =
            previous.map(|it| Path::new("previous").join(it.file_name()).join("authority")).chain(["authority".into()]);
        for directory in authorities.filter(|it| old.path.join(it).is_dir()) {
            copy_files(&old.path.join(&directory), &path.join(&directory), &|name| {
                keeps_peers || !name.starts_with("peer-")
            })?;
        }
        files::write(&path.join("common.yaml"), restored(old.common()?, backup)?.text(), PUBLIC)?;
        if let Some(adoption) = &old.adoption {
            Adoption { hosts: Default::default(), ..adoption.clone() }.write(&path)?;
            old.login(&old.path)?.copy_to(&path)?;
        }

        let mut admin = Admin::open(&path)?;
        admin.is_plain =
            old.is_plain || self.folders.iter().any(|it| !it.is_client() && has_plain_certificate(&it.path));
        if admin.issues(Port::Client) {
            issue::write_client(&admin, &admin.path, &issue::operator(), &urls, None)?;
        } else {
            set_endpoints(&admin.path, &urls)?;
            issue::write_operator_env(&admin)?;
        }
        admin.record(|ledger| self.add_revocations(ledger))?;
        // The old hosts must not reach the new peer ports. With shared keys, a rotation is needed for that.
        if !keeps_peers {
            let mut issuer = Issuer::generate(&issuer_file(&path, Port::Peer), &authority_name(Port::Peer), None)?;
            let mut replaced = old.retiring(Port::Peer)?;
            replaced.insert(0, old.issuer(Port::Peer)?);
            issuer.add_notices(&replaced, &backup.replaced)?;
            write_authority(&path, Port::Peer, &issuer, &issuer.added_to(b""))?;
            admin.record(Ledger::forget_hosts)?;
        }
        Ok(admin)
    }

    /// Writes what `apply` needs: the cluster that is replaced, and how the hosts and the archive are reached.
    fn write_records(&self, admin: &Admin, backup: &Backup<'_>) -> Result<()> {
        let old: Vec<&Settings> = configurations(&self.folders).map(|(_, text)| text).collect();
        Replaced::new(&old, &backup.state.urls, self.is_rehearsal, self.recovery.clone()).write(admin)?;

        if !self.replicas.is_empty() {
            let voters = self.hosts.iter().map(|host| (host.name.clone(), MemberRole::Voter));
            let replicas = self.replicas.iter().map(|host| (host.name.clone(), MemberRole::Replica));
            admin.write_roles(&voters.chain(replicas).collect())?;
        }

        if let Some(old) = self.admin {
            // The hosts of a rehearsal have no use for the keys of the archive.
            let is_wanted = |name: &str| name == "ssh" || (name == VARIABLES_FILE && !self.is_rehearsal);
            copy_files(&old.path, &admin.path, &is_wanted)?;

            // They may name the archive, or an address of the original.
            let own = old.path.join(overrides::DIRECTORY);
            if own.exists() && !self.is_rehearsal {
                copy_files(&own, &admin.path.join(overrides::DIRECTORY), &|_| true)?;
            }
        }
        self.variables.iter().try_for_each(|text| files::write(&admin.path.join(VARIABLES_FILE), text, SECRET))
    }

    /// Copies the folders of the applications. `users` are those of the restored cluster.
    fn copy_clients(&self, admin: &Admin, users: &[Vec<u8>], warn: Warn<'_>) -> Result<()> {
        let Some(old) = self.admin else { return Ok(()) };
        if self.is_rehearsal {
            return Ok(());
        }
        let urls = admin.endpoints()?;
        let ledger = admin.ledger()?;
        let replicas = Vec::from_iter(self.replicas.iter().map(Host::client_url));
        for Folder { path, holder, .. } in self.folders.iter().filter(|it| it.is_client() && it.path != old.path) {
            if ledger.is_revoked(holder) {
                warn(Warning::Skipped(path.clone(), Skip::Revoked(holder.clone())));
                continue;
            } else if !users.iter().any(|user| user == holder.name.as_bytes()) {
                warn(Warning::UserNotRestored(holder.name.clone()));
            }
            let folder = self.output.join(path.file_name().unwrap_or_default());
            if folder.exists() || self.hosts.iter().any(|host| folder.ends_with(&host.name)) {
                return Err(Error::Argument(format!("{} is the folder of an application; rename it", path.display())));
            }
            copy_files(path, &folder, &|_| true)?;
            // A tunnel or a load balancer still leads to the old cluster.
            set_endpoints(&folder, &update::followed(path, &urls, &replicas).unwrap_or_else(|| urls.clone()))?;
        }
        Ok(())
    }

    /// The old names of a host, without those of its old URLs.
    fn added_names(&self, host: &Host) -> Names {
        let Some((old, Folder { names, settings, .. })) = self.admin.zip(self.own(host)) else { return Names::new() };
        let first = issue::names_in(issue::peer_url(old, &host.name).as_deref().into_iter());
        names - &settings.as_ref().map_or(first, issue::configured_names)
    }

    fn add_revocations(&self, ledger: &mut Ledger) {
        // A member that ran in its folder knows of users that were deleted without the admin folder.
        let hosts = self.folders.iter().filter(|folder| !folder.is_client());
        for known in hosts.flat_map(|folder| Ledger::read(&folder.path.join("tls").join(LEDGER_FILE))) {
            known.revocations().filter(|it| it.kind == HolderKind::Client).for_each(|it| ledger.revoke(it));
        }
    }

    /// The `etcd.yaml` of a member at its new address. The operator's changes to the old one are kept.
    fn configuration(&self, host: &Host, common: &str) -> Result<Settings> {
        let new = texts::configuration(host, "", "existing", common)?;
        let Some((_, old)) = self.former(host) else { return Ok(new) };
        let named = overrides::remove(old.clone())?.set("name", Some(&host.name))?;
        if client_urls(old).any(|url| url == host.client_url()) {
            return Ok(named);
        }
        let address =
            client_urls(old).next().and_then(|url| Some(url.split_once(':')?.1.rsplit_once(':')?.0)).unwrap_or("//?");
        let moved = |url: &str| url.replace(&format!("{address}:"), &format!("//{}:", host.listening().address));
        let text = named.set("listen-metrics-urls", old.get("listen-metrics-urls").map(moved).as_deref())?;
        texts::URL_SETTINGS.into_iter().try_fold(text, |text, name| text.set(name, new.get(name)))
    }
}

/// The settings that a restore changes for all members.
fn restored(text: Settings, backup: &Backup<'_>) -> Result<Settings> {
    let changes = [("initial-cluster-token", Some(&*backup.token)), ("data-dir", Some("data"))].into_iter();
    let mut changes = changes
        .chain(DROPPED.map(|name| (name, None)))
        .chain(backup.archive.as_deref().map(|it| ("archive-location", Some(it))));
    let mut text = changes.try_fold(text, |text, (name, value)| text.set(name, value))?;
    if backup.is_rehearsal {
        return rehearsal::without_archive(text);
    }
    if !text.has("archive-location") {
        return Ok(text);
    }

    // The old archiver may have run elsewhere, or on a recorded retention. Its successor must not keep less, or in plain text.
    if !backup.recipients.is_empty() && !has_archive_arg(&text, "--recipient") {
        text = text.set("archive-recipient", Some(&backup.recipients.join(",")))?;
    }
    let retain = backup.state.retain;
    if retain != Retain::Unknown && retain != Retain::DEFAULT && !has_archive_arg(&text, "--retain") {
        text = text.set("archive-retain", Some(&retain.to_string()))?;
    }
    if backup.needs_cloud_credentials {
        text = text.set("archive-args", Some("--cloud-credentials"))?;
    }
    Ok(text)
}

/// Changes the common settings that a member has got in the same way, so that only the operator's changes differ.
fn restore_base(file: &Path, backup: &Backup<'_>) -> Result<()> {
    if !file.exists() {
        return Ok(());
    }
    files::write(file, restored(Settings::read(file)?, backup)?.text(), PUBLIC)
}

fn initial_cluster<'a>(members: impl Iterator<Item = &'a (Host, Settings)>) -> String {
    let entries = members.flat_map(|(host, text)| peer_urls(text).split(',').map(|url| format!("{}={url}", host.name)));
    Vec::from_iter(entries).join(",")
}

/// Copies the wanted regular files of a directory. A link in an application's folder could point to any secret.
fn copy_files(from: &Path, to: &Path, is_wanted: &dyn Fn(&str) -> bool) -> Result<()> {
    files::create_directory(to)?;
    for entry in fs::read_dir(from).map_err(files::failed("read", from))?.flatten() {
        if entry.file_type().is_ok_and(|kind| kind.is_file()) && is_wanted(&entry.file_name().to_string_lossy()) {
            let copy = to.join(entry.file_name());
            fs::copy(entry.path(), &copy)
                .and_then(|_| fs::File::open(&copy)?.sync_all())
                .map_err(files::failed("write", &copy))?;
        }
    }
    Ok(())
}
