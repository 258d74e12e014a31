//! The folders of a cluster that continues from a backup. The old folders are only read.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use archive::read::Restored;
use archive::{Credentials, Recipients, Retain};
use tls::{HolderKind, Issuer, LEDGER_FILE, Ledger};

use crate::admin::{
    Admin, authority_name, endpoints, has_plain_certificate, issuer_file, set_endpoints, write_authority,
};
use crate::adoption::Adoption;
use crate::choices::Choices;
use crate::error::{Error, Result, Skip, Warn, Warning};
use crate::files::{self, PUBLIC, SECRET};
use crate::folders::{self, Folder};
use crate::host::{Host, address_in};
use crate::init::archive_location;
use crate::issue::{self, Names};
use crate::port::Port;
use crate::replaced::{Recovery, Replaced};
use crate::roles::MemberRole;
use crate::settings::Settings;
use crate::shared::{BASE_FILE, Shared, VARIABLES_FILE};
use crate::{overrides, rehearsal, texts, update};

/// The beginning of 2026, from which [`first_revision`] counts.
const EPOCH: Duration = Duration::from_secs(1_767_225_600);
/// No cluster keeps up more writes. At this rate, revisions have 14 digits for 30 years, which Lua still prints exactly.
const REVISIONS_PER_MILLISECOND: i64 = 100;
/// These would lead a restored member to other files, or undo the restore.
const DROPPED: [&str; 3] = ["wal-dir", "force-new-cluster", "begin-anew"];

/// The revision at which a restored cluster begins. `highest` is the highest one in the backup.
///
/// Clients have seen later revisions than the backup, and may have seen those of an earlier restore of which no trace is
/// left. Only the time orders two such restores, so the revision follows the clock, faster than any cluster writes.
pub fn first_revision(highest: i64, now: SystemTime) -> Result<i64> {
    let time = now.duration_since(UNIX_EPOCH + EPOCH).map_err(|_| Error::Clock)?;
    let revision = time.as_millis() as i64 * REVISIONS_PER_MILLISECOND;
    Ok(if revision > highest { revision } else { highest.saturating_add(offline::BUMP_MARGIN as i64) })
}

/// What is restored, and how the new cluster is backed up.
pub struct Backup<'a> {
    state: &'a Restored,
    /// A cluster token that was never used. A forgotten member of an earlier cluster then has another cluster id.
    token: String,
    /// A new location for the archive.
    archive: Option<String>,
    /// The recipients of the new archive, unless the old folders have their own.
    recipients: Vec<String>,
    /// Whether the archiver needs `--cloud-credentials`, and no old folder tells it so.
    needs_cloud_credentials: bool,
    is_rehearsal: bool,
    /// The revocations that the archive has from after the state.
    later: Ledger,
}

impl Backup<'_> {
    /// Applies the revocations of applications among these names of roles.
    pub fn revoke(&mut self, roles: &[Vec<u8>]) {
        let ledger = Ledger::of_roles(roles);
        ledger.revocations().filter(|it| it.kind == HolderKind::Client).for_each(|it| self.later.revoke(it));
    }
}

/// The members of the restored cluster, and the old folders from which they take their settings.
pub struct Layout<'a> {
    /// The voters.
    pub hosts: Vec<Host>,
    /// Their folders get no data, and `apply` adds them when the cluster runs.
    pub replicas: Vec<Host>,
    /// Whether the original keeps running. The copy then has no archive.
    pub is_rehearsal: bool,
    /// What `recover` has found, if it has chosen the backup.
    pub recovery: Option<Recovery>,
    /// The variables with which the members reach the archive, if they are not the old ones.
    pub variables: Option<String>,
    /// From [`Layout::choose_encryption`].
    recipients: Vec<String>,
    admin: Option<&'a Admin>,
    folders: Vec<Folder>,
    output: &'a Path,
}

impl<'a> Layout<'a> {
    /// Without `hosts`, the members are those of the old folders. Without `admin`, the cluster gets new authorities.
    /// `output` must be new or empty.
    pub fn new(admin: Option<&'a Admin>, hosts: &[String], output: &'a Path, warn: Warn<'_>) -> Result<Layout<'a>> {
        if admin.zip(fs::canonicalize(output).ok()).is_some_and(|(admin, output)| admin.path.starts_with(output)) {
            return Err(Error::Argument(format!(
                "{} has the old folders; keep them, and give a new --output",
                output.display()
            )));
        }
        files::check_unused(output)?;
        let folders = admin.map(|admin| folders::all(admin, None, warn)).transpose()?.unwrap_or_default();
        let hosts = match (admin, hosts) {
            (Some(admin), []) => Host::parse_all(&former_hosts(admin, &folders)?)?,
            (None, []) => {
                return Err(Error::Argument(
                    "give the old admin folder with --admin. If it is lost, give the members, such as m1=10.0.0.1 \
                     m2=10.0.0.2 m3=10.0.0.3"
                        .to_owned(),
                ));
            }
            _ => Host::parse_all(hosts)?,
        };
        let layout = Layout {
            hosts: hosts.iter().map(|host| admin.map_or_else(|| host.clone(), |admin| admin.place(host))).collect(),
            replicas: Vec::new(),
            is_rehearsal: false,
            recovery: None,
            variables: None,
            recipients: Vec::new(),
            admin,
            folders,
            output,
        };
        if let Some(admin) = admin
            && !layout.hosts.iter().all(|host| layout.is_unmoved(host))
        {
            admin.check_keys("a new host")?;
        }

        for (path, text) in layout.hosts.iter().filter_map(|host| layout.former(host)) {
            if text.get("data-dir") != Some("data") || text.get("wal-dir").is_some() {
                warn(Warning::DataMoved(path.to_owned()));
            }
            let others = fs::read_dir(path)
                .into_iter()
                .flatten()
                .flatten()
                .filter(|it| it.file_type().is_ok_and(|it| !it.is_file()));
            let is_written =
                |path: &PathBuf| ["authority", "data", "data.installed", "tls"].iter().any(|name| path.ends_with(name));
            others.map(|it| it.path()).filter(|it| !is_written(it)).map(Warning::NotCopied).for_each(warn);
        }
        Ok(layout)
    }

    /// Keeps the replicas of the old folders, except for those that are `lost`, or whose place a voter takes.
    pub fn keep_replicas(&mut self, lost: &BTreeSet<String>) -> Result<()> {
        let Some(admin) = self.admin else { return Ok(()) };
        let roles = admin.roles()?;

        for (name, url) in configured_hosts(&self.folders).filter(|it| roles.get(it.0) == Some(&MemberRole::Replica)) {
            let replica = admin.place(&Host::parse(&argument(name, url))?);
            let fits = |voter: &Host| {
                !voter.displaces(url)
                    && replica.check_beside(&voter.name, &[voter.client_url(), voter.peer_url()]).is_ok()
            };
            if self.hosts.iter().all(fits) && address_in(url).is_none_or(|address| !lost.contains(&address)) {
                self.replicas.push(replica);
            }
        }
        Ok(())
    }

    /// The old folder of a member, and its `etcd.yaml`. A new name takes that of another member, because `common.yaml`
    /// can lack a setting, and has none of the files that settings name.
    fn former(&self, host: &Host) -> Option<(&Path, &Settings)> {
        let own = configurations(&self.folders).find(|(_, text)| text.get("name") == Some(&host.name));
        let current = endpoints(&self.admin?.path).unwrap_or_default();
        let is_removed = |text: &Settings| !client_urls(text).any(|url| current.iter().any(|it| it == url));
        own.or_else(|| configurations(&self.folders).min_by_key(|(_, text)| is_removed(text)))
    }

    /// Whether an old folder has this member at the same address.
    fn is_unmoved(&self, host: &Host) -> bool {
        let own = self.own(host).and_then(|folder| folder.settings.as_ref());
        own.is_some_and(|text| client_urls(text).any(|url| url == host.client_url()))
    }

    fn settings(&self) -> Option<Settings> {
        self.former(&self.hosts[0]).map(|(_, text)| text.clone()).or_else(|| self.admin?.common().ok())
    }

    /// Refuses a rehearsal at an address in the old folders, or at one of the `recorded` URLs.
    pub fn check_addresses(&self, recorded: &[String]) -> Result<()> {
        if !self.is_rehearsal {
            return Ok(());
        }

        if self.admin.is_some_and(|admin| admin.adoption.is_some()) {
            return Err(Error::Argument(
                "the settings of an adopted cluster name files on its hosts. For a rehearsal, omit --admin and unset \
                 ETCDUTL_ADMIN"
                    .to_owned(),
            ));
        }

        let mut urls = recorded.to_vec();
        urls.extend(self.admin.and_then(|admin| admin.endpoints().ok()).unwrap_or_default());
        for (_, text) in configurations(&self.folders) {
            urls.extend(client_urls(text).chain(peer_urls(text).split(',')).map(str::to_owned));
        }
        rehearsal::check_hosts(&self.hosts, &urls)
    }

    /// Where the old folders have the archive.
    pub fn archive(&self) -> Option<String> {
        self.settings()?.get("archive-location").map(str::to_owned)
    }

    /// The new location of the archive. Without the old folders, that is `source` unless another one is `given`.
    pub fn new_archive(&self, source: &str, given: Option<&str>) -> Result<Option<String>> {
        match (self.is_rehearsal, given) {
            (true, None) => Ok(None),
            // This machine cannot tell where a location leads on the hosts, and `source` may be a copy of the archive.
            (true, Some(_)) => Err(Error::Argument(
                "a rehearsal must not write to an archive, because its data could be restored later; omit --archive"
                    .to_owned(),
            )),
            (false, _) => {
                let continues = self.admin.is_none() && !offline::is_snapshot(Path::new(source));
                given.or(continues.then_some(source)).map(archive_location).transpose()
            }
        }
    }

    /// An archive and the old folders pass their encryption on. If neither does, the operator must choose it.
    pub fn choose_encryption(
        &mut self,
        source: &str,
        is_archive_new: bool,
        recipients: Vec<String>,
        is_unencrypted: bool,
    ) -> Result<()> {
        let has_recipient = self.settings().is_some_and(|text| has_archive_arg(&text, "--recipient"));
        let is_open = is_archive_new && offline::is_snapshot(Path::new(source)) && !has_recipient;
        Recipients::new(recipients.clone(), &[]).map_err(|error| Error::Argument(error.to_string()))?;

        let choices = usize::from(!recipients.is_empty()) + usize::from(is_unencrypted);
        if choices != usize::from(is_open) {
            return Err(Error::Argument(String::from(if is_open {
                "the new archive will have all keys and password hashes: give either --recipient or --unencrypted"
            } else {
                "the restored cluster keeps the encryption that it had: omit --recipient and --unencrypted"
            })));
        }
        self.recipients = recipients;
        Ok(())
    }

    /// Passes the encryption and the retention of `source` on to the new cluster. `archive` is from [`Layout::new_archive`].
    pub fn backup<'b>(
        &self,
        source: &str,
        state: &'b Restored,
        archive: Option<String>,
        credentials: Credentials,
        warn: Warn<'_>,
    ) -> Backup<'b> {
        if !self.is_rehearsal {
            self.compare_archiving(source, state, warn);
        }

        Backup {
            state,
            token: state.parent.new_token(),
            archive,
            recipients: [&state.recipients[..], &self.recipients].concat(),
            needs_cloud_credentials: credentials == Credentials::Cloud && self.admin.is_none(),
            is_rehearsal: self.is_rehearsal,
            later: Ledger::default(),
        }
    }

    /// Warns if the restored cluster will be archived in another way than `source` was.
    fn compare_archiving(&self, source: &str, state: &Restored, warn: Warn<'_>) {
        let settings = self.settings();
        if !state.recipients.is_empty() && !settings.as_ref().is_some_and(|text| has_archive_arg(text, "--recipient")) {
            warn(Warning::OnlyIdentity);
        }

        if let Some(given) = settings.as_ref().and_then(given_retain)
            && state.retain != Retain::Unknown
        {
            let is_same = match state.retain.period() {
                Some(recorded) => period::parse(given) == Some(recorded),
                None => given.eq_ignore_ascii_case("forever"),
            };
            if !is_same {
                warn(Warning::OtherRetention { recorded: state.retain, given: given.to_owned() });
            }
        }

        let own = archive_location(source).ok().filter(|_| !offline::is_snapshot(Path::new(source)));
        if let Some((former, _)) = self.archive().zip(own).filter(|(former, own)| Path::new(former) != Path::new(own)) {
            warn(Warning::OtherArchive(former));
        }
    }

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
        let (path, urls) = (self.output.join("admin"), self.hosts.iter().map(Host::client_url).collect::<Vec<_>>());
        // A rehearsal gets authorities of its own, so that its keys open nothing in the original.
        let Some(old) = self.admin.filter(|_| !self.is_rehearsal) else {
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
            issuer.add_notices(&replaced)?;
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
        let (urls, ledger) = (admin.endpoints()?, admin.ledger()?);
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

    /// The old folder of the same host.
    fn own(&self, host: &Host) -> Option<&Folder> {
        self.folders.iter().find(|folder| !folder.is_client() && folder.holder.name == host.name)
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

/// The retention in the settings, as it is written there.
fn given_retain(text: &Settings) -> Option<&str> {
    let in_arguments = || {
        let (_, rest) = text.get("archive-args")?.rsplit_once("--retain")?;
        rest.trim_start_matches(['=', ',', ' ']).split(',').next()?.split(" --").next()
    };
    named_setting(text, "archive-retain").or_else(in_arguments).map(str::trim)
}

/// An empty value is no choice.
fn named_setting<'a>(text: &'a Settings, name: &str) -> Option<&'a str> {
    text.get(name).filter(|value| !value.trim().is_empty())
}

fn has_archive_arg(text: &Settings, part: &str) -> bool {
    let named = ["retain", "recipient"]
        .map(|name| named_setting(text, &format!("archive-{name}")).map(|it| format!("--{name}={it}")));
    named.iter().flatten().map(String::as_str).chain(text.get("archive-args")).any(|args| args.contains(part))
}

/// The voters as `NAME=HOST:PORT`. The roles or else the endpoints of `admin` decide, because the folder of a removed
/// member may remain.
fn former_hosts(admin: &Admin, folders: &[Folder]) -> Result<Vec<String>> {
    let roles = admin.roles()?;
    let chosen = configured_hosts(folders).filter(|(name, _)| roles.get(*name) == Some(&MemberRole::Voter));
    let is_chosen = |url: &String| configured_hosts(folders).any(|(name, own)| own == url && roles.contains_key(name));

    let host = |url: &String| {
        let text = configurations(folders).map(|(_, text)| text).find(|text| client_urls(text).any(|it| it == url));
        let name = text.and_then(|text| text.get("name"));
        name.map(|name| argument(name, url)).ok_or_else(|| {
            Error::Argument(format!(
                "no folder beside {} is that of the member at {url}; give all members, such as m1=10.0.0.1 m2=10.0.0.2 m3=10.0.0.3",
                admin.path.display()
            ))
        })
    };
    let endpoints = endpoints(&admin.path)?;
    let others = endpoints.iter().filter(|url| !is_chosen(url)).map(host);
    chosen.map(|(name, url)| Ok(argument(name, url))).chain(others).collect()
}

/// The name and the first client URL of each host that has its settings.
fn configured_hosts(folders: &[Folder]) -> impl Iterator<Item = (&str, &str)> {
    folders.iter().filter_map(|folder| Some((&*folder.holder.name, client_urls(folder.settings.as_ref()?).next()?)))
}

/// `NAME=HOST:PORT` for a client URL.
fn argument(name: &str, url: &str) -> String {
    format!("{name}={}", url.split_once("://").map_or(url, |(_, place)| place))
}

fn configurations(folders: &[Folder]) -> impl Iterator<Item = (&Path, &Settings)> {
    folders.iter().filter_map(|folder| Some((&*folder.path, folder.settings.as_ref()?)))
}

fn initial_cluster<'a>(members: impl Iterator<Item = &'a (Host, Settings)>) -> String {
    let entries = members.flat_map(|(host, text)| peer_urls(text).split(',').map(|url| format!("{}={url}", host.name)));
    Vec::from_iter(entries).join(",")
}

fn peer_urls(text: &Settings) -> &str {
    text.get("initial-advertise-peer-urls").unwrap_or_default()
}

fn client_urls(text: &Settings) -> impl Iterator<Item = &str> {
    text.get("advertise-client-urls").unwrap_or_default().split(',')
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_second_restore_of_the_same_backup_is_above_all_writes_of_the_first() {
        let now = UNIX_EPOCH + EPOCH + Duration::from_secs(365 * 86_400);
        let first = first_revision(5, now).unwrap();
        for highest in [5, first + 10] {
            assert_eq!(first_revision(highest, now + Duration::from_secs(10)).unwrap(), first + 1_000_000);
        }
        assert_eq!(first_revision(first, now - Duration::from_secs(10)).unwrap(), first + 1_000_000_000);
        assert!(first_revision(5, UNIX_EPOCH).is_err());
    }
}
