//! The folders of a cluster that continues from a backup. The old folders are only read.

mod write;

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use archive::read::Restored;
use archive::{Credentials, Recipients, Retain};
use tls::{HolderKind, Ledger};

use crate::admin::{Admin, endpoints};
use crate::error::{Error, Result, Warn, Warning};
use crate::folders::{self, Folder};
use crate::host::{Host, address_in};
use crate::init::archive_location;
use crate::replaced::Recovery;
use crate::roles::MemberRole;
use crate::settings::Settings;
use crate::{files, rehearsal};

/// The beginning of 2026, from which [`first_revision`] counts.
const EPOCH: Duration = Duration::from_secs(1_767_225_600);
/// No cluster keeps up more writes. At this rate, revisions have 14 digits for 30 years, which Lua still prints exactly.
const REVISIONS_PER_MILLISECOND: i64 = 100;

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
    /// The id of a member of each cluster that must stop when it meets the new one.
    replaced: Vec<u64>,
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
        urls.extend(self.old_urls());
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

        let replaced = self.replaced_members(state);
        Backup {
            state,
            token: syntax::token::replacing(&state.parent.new_token(), &replaced),
            replaced,
            archive,
            recipients: [&state.recipients[..], &self.recipients].concat(),
            needs_cloud_credentials: credentials == Credentials::Cloud && self.admin.is_none(),
            is_rehearsal: self.is_rehearsal,
            later: Ledger::default(),
        }
    }

    /// A member of the cluster in the old folders, and of each that it has replaced.
    fn replaced_members(&self, state: &Restored) -> Vec<u64> {
        let Some(admin) = self.admin else { return Vec::new() };
        if self.is_rehearsal {
            return Vec::new();
        }

        // A cluster for tests may get the backup of production, and one of its former hosts.
        let old_urls = self.old_urls();
        let known = state.urls.iter().filter(|url| old_urls.contains(url)).count();
        let is_own = self.recovery.is_some() || 2 * known > state.urls.len();

        let latest = if is_own { state.member_id } else { None };
        latest.into_iter().chain(admin.common().iter().flat_map(Settings::replaced_members)).collect()
    }

    /// The URLs of both ports of the members in the old folders.
    fn old_urls(&self) -> Vec<String> {
        let texts = configurations(&self.folders).map(|(_, text)| text);
        texts.flat_map(|text| client_urls(text).chain(peer_urls(text).split(','))).map(str::to_owned).collect()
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

    /// The old folder of the same host.
    fn own(&self, host: &Host) -> Option<&Folder> {
        self.folders.iter().find(|folder| !folder.is_client() && folder.holder.name == host.name)
    }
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

fn peer_urls(text: &Settings) -> &str {
    text.get("initial-advertise-peer-urls").unwrap_or_default()
}

fn client_urls(text: &Settings) -> impl Iterator<Item = &str> {
    text.get("advertise-client-urls").unwrap_or_default().split(',')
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
