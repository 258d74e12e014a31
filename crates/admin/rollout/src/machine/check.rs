//! Finds what would keep a member from running: its settings, its ports, its disk and its archive.

use std::collections::BTreeSet;
use std::io::Write;
use std::net::TcpListener;
use std::os::unix::fs::MetadataExt;
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::Duration;

use archive::{Credentials, LocalDirectory, Location};
use config::{Config, Side};
use rustix::fs::{Access, AtFlags, CWD, accessat};
use syntax::Url;
use syntax::go::size::si;
use syntax::go::system_error;
use telemetry::logging::{Level, Record};

use super::account::Account;
use super::facts;
use super::sandbox::Sandbox;
use super::work::in_time;
use crate::error::{Error, Result, failed};
use crate::files::{self, Files, VARIABLES};
use crate::wire::{Checked, LocalArchive, ROLE_VARIABLE};

/// The role of a process that tries the archive, with the user and the variables of the member.
pub const ARCHIVE_ROLE: &str = "archive";
/// A start needs space for a new file of each log.
const FREE_BYTES_MIN: u64 = 256 << 20;
/// With less, a member cannot even announce itself, or pass the trial after its restart.
const REQUEST_BYTES_MIN: usize = 2048;
const ARCHIVE_TIMEOUT: Duration = Duration::from_secs(20);

/// See [`Request::Check`](crate::wire::Request::Check). `current` has the settings of the member that runs now.
pub fn all(
    location: &Path,
    files: &Files,
    data_bytes: u64,
    current: Option<&Config>,
) -> Result<(Checked, Vec<TcpListener>)> {
    let (config, records) = match facts::config(location, files) {
        Ok(parsed) => parsed,
        Err(error) => {
            // The error names the host's file, which is generated.
            let error =
                format!("{}. Correct admin/common.yaml, or this member's settings", error.trim_end_matches('.'));
            return Ok((Checked { errors: vec![error], ..Checked::default() }, Vec::new()));
        }
    };

    let data = location.join(&config.data_dir);
    let sandbox = Sandbox::of(files);
    let in_sandbox = archive_directory(&config).map_or(Ok(()), |path| sandbox.check("the archive", path));
    let mut checked = Checked {
        errors: [
            path_errors(location, &config, files, &sandbox),
            missing_certificates(&config),
            missing_files(location, &config),
            import_errors(&config),
        ]
        .concat(),
        quota_bytes: config.quota_bytes,
        warnings: records.iter().filter(|record| record.level == Level::Warn).map(warning).collect(),
        archive_error: try_archive(&config, files, Account::find(files::user(files)))
            .err()
            .map(|error| error.to_string())
            .or(in_sandbox.err()),
        lacks_recipient: Some(
            config.archive_location.is_some()
                && !config.archives_with_recipients()
                && !config.archive_args.iter().any(|word| word == "--unencrypted"),
        ),
        local_archive: local_archive(&config, &data),
        space_error: space_error(&data, data_bytes + FREE_BYTES_MIN),
    };

    checked.errors.extend(current.into_iter().flat_map(|current| changed_trust(location, files, current, &config)));
    if config.max_request_bytes < REQUEST_BYTES_MIN {
        let bytes = config.max_request_bytes;
        checked.errors.push(format!("requests of more than {bytes} bytes would be refused. Set max-request-bytes to at least {REQUEST_BYTES_MIN}"));
    }

    // The ports of a member that runs, or is about to, become free at its restart.
    let is_held = |url: &&Url| {
        current.into_iter().flat_map(listen_urls).any(|old| old.port() == url.port() && old.host() == url.host())
    };
    let shares_port = |url: &Url| current.into_iter().flat_map(listen_urls).any(|old| old.port() == url.port());

    let mut listeners = Vec::new();
    for url in listen_urls(&config).filter(|url| !is_held(url)) {
        match TcpListener::bind(url.authority()) {
            Ok(listener) => listeners.push(listener),
            Err(error) if error.kind() == std::io::ErrorKind::AddrInUse && shares_port(url) => {}
            Err(error) => checked.errors.push(format!(
                "cannot listen at {}: {}. Stop what has that port, or correct the address",
                url.authority(),
                system_error(&error)
            )),
        }
    }
    Ok((checked, listeners))
}

fn archive_directory(config: &Config) -> Option<&Path> {
    config.archive_location.as_deref().filter(|it| !it.contains("://")).map(Path::new)
}

/// Why the member could not write its files.
fn path_errors(location: &Path, config: &Config, files: &Files, sandbox: &Sandbox) -> Vec<String> {
    let mut errors =
        Vec::from_iter(archive::check_mounted(&location.join(&config.data_dir)).err().map(|it| it.to_string()));

    let paths = [
        ("data-dir", Some(&config.data_dir)),
        ("wal-dir", config.wal_dir.as_ref()),
        ("audit-log", config.audit_log.as_ref()),
    ];
    for (name, path) in paths.into_iter().filter_map(|(name, path)| Some((name, location.join(path?)))) {
        errors.extend(
            sandbox.check(name, &path).err().or_else(|| unwritable(name, &path, location, files::user(files), sandbox)),
        );
    }
    errors
}

/// The ports that need a certificate, and have none in the settings.
fn missing_certificates(config: &Config) -> Vec<String> {
    let ports =
        [(&config.security.peers, &config.listen_peer_urls), (&config.security.clients, &config.listen_client_urls)];
    let without = ports.into_iter().filter(|(side, _)| side.is_empty() && !side.is_generated);
    let urls = without.filter_map(|(_, urls)| urls.iter().find(|url| url.is_secure()));
    urls.map(|url| format!("its settings have no cert-file and key-file for {url}")).collect()
}

/// The certificates and keys that the host must have by itself.
fn missing_files(location: &Path, config: &Config) -> Vec<String> {
    let sides = [&config.security.clients, &config.security.peers].into_iter();
    let read = sides.flat_map(|side| {
        let pair = if side.issuer.is_some() { [&None; 2] } else { [&side.certificate, &side.key] };
        [&side.authorities, &side.revoked, &side.issuer].into_iter().chain(pair).flatten()
    });

    let missing = read.filter(|path| path.is_absolute() && !path.starts_with(location) && !path.exists());
    let missing = BTreeSet::from_iter(missing).into_iter();
    missing.map(|path| format!("its settings name {}, which does not exist there", path.display())).collect()
}

/// A member that takes its authorities from its folder for the first time must trust the same ones as before.
fn changed_trust(location: &Path, files: &Files, current: &Config, new: &Config) -> Vec<String> {
    let ids = |text: &[u8]| BTreeSet::from_iter(tls::authority_ids(text));
    let compare = |(current, new): (&Side, &Side)| {
        let old = current.authorities.as_ref().filter(|path| !path.starts_with(location))?;
        let name = new.authorities.as_ref()?.strip_prefix(location).ok()?.to_str()?;
        (ids(&std::fs::read(old).ok()?) != ids(files.get(name)?.as_bytes())).then(|| {
            format!(
                "{} has other authorities than its folder. Copy the right ones to admin/{name} and to that file, and \
                 run `etcdutl cluster renew`",
                old.display()
            )
        })
    };

    let [current, new] = [current, new].map(|config| [&config.security.peers, &config.security.clients]);
    current.into_iter().zip(new).filter_map(compare).collect()
}

/// Why the member would not start on the data of etcd.
fn import_errors(config: &Config) -> Vec<String> {
    if !config.data_dir.join(member::migration::DATABASE).is_file() {
        return Vec::new();
    }

    let rules = offline::Rules { discards_v2_keys: config.discard_v2_keys, ..offline::Rules::default() };
    match offline::dry_run(&config.data_dir, config.wal_dir.as_deref(), rules, &drop) {
        Ok(found) => found.problems,
        Err(error) => vec![error.to_string()],
    }
}

/// An installation gives the member its own folder, and no other.
fn unwritable(name: &str, path: &Path, location: &Path, user: &str, sandbox: &Sandbox) -> Option<String> {
    if path.starts_with(location) || sandbox.provides(path) {
        return None;
    }

    let existing = path.ancestors().find(|it| it.exists())?;
    let may_write = || Ok(accessat(CWD, existing, Access::WRITE_OK, AtFlags::EACCESS).is_ok());
    let is_writable = match Account::find(user) {
        Some(account) => account.act(may_write).unwrap_or(true),
        None => existing.metadata().is_ok_and(|found| found.mode() & 0o002 != 0),
    };
    (!is_writable).then(|| {
        format!("the user {user} cannot write to {name} {}. Create its directory for that user", path.display())
    })
}

fn listen_urls(config: &Config) -> impl Iterator<Item = &Url> {
    let all = [
        &config.listen_peer_urls,
        &config.listen_client_urls,
        &config.listen_client_http_urls,
        &config.listen_metrics_urls,
    ];
    all.into_iter().flatten().filter(|url| !url.is_unix())
}

/// See [`Checked::warnings`].
fn warning(record: &Record) -> (String, Option<String>) {
    let field = |wanted: &str| record.fields.iter().find(|(name, _)| *name == wanted)?.1.as_str();
    let unknown = field("key").filter(|_| record.message == config::UNKNOWN_KEY).and_then(|key| key.split('.').next());

    // A member ignores such a key, but a run refuses it.
    let message = if unknown.is_some() { "its settings have an unknown key" } else { &record.message };
    let parts: Vec<&str> = [Some(message), field("key"), field("advice")].into_iter().flatten().collect();
    (parts.join(": ").trim_end_matches('?').to_owned(), unknown.map(str::to_ascii_lowercase))
}

fn local_archive(config: &Config, data: &Path) -> Option<LocalArchive> {
    let location = config.archive_location.clone().filter(|it| !it.contains("://"))?;
    let LocalDirectory { id, mount_point } = LocalDirectory::find(Path::new(&location))?;

    let has_data = LocalDirectory::find(data).is_some_and(|it| it.mount_point == mount_point);
    Some(LocalArchive { location, id, is_mounted: mount_point != Path::new("/") && !has_data })
}

fn space_error(data: &Path, needed: u64) -> Option<String> {
    let (path, found) = data.ancestors().find_map(|path| Some((path, rustix::fs::statvfs(path).ok()?)))?;
    let free = found.f_bavail.saturating_mul(found.f_frsize);
    (free < needed)
        .then(|| format!("{} has {} free, and a start needs {}; free some space", path.display(), si(free), si(needed)))
}

/// See [`Request::Prepare`](crate::wire::Request::Prepare).
pub fn prepare(location: &Path, files: &Files) -> Result<()> {
    let (config, _) = facts::config(location, files).map_err(Error::Failed)?;
    let directory = archive_directory(&config);

    // The hosts share that directory, so the first one decides the uid of the others.
    let owner = directory.and_then(|path| path.metadata().ok()).map(|found| found.uid());
    let account = Account::ensure(files::user(files), owner.filter(|uid| *uid != 0))?;
    directory.into_iter().try_for_each(|path| account.own_directory(path))?;
    try_archive(&config, files, Some(account))
}

/// Without an `account`, only what does not depend on it is tried.
fn try_archive(config: &Config, files: &Files, account: Option<Account>) -> Result<()> {
    let Some(location) = config.archive_location.clone() else { return Ok(()) };
    if !location.contains("://") {
        return try_directory(Path::new(&location), account);
    }

    let mut command = Command::new("/proc/self/exe");
    command
        .arg0("etcdutl")
        .arg(&location)
        .args(config.archives_with_cloud_credentials().then_some("cloud"))
        .current_dir("/");
    command.env_clear().envs(files.get(VARIABLES).map(|text| provision::variables(text)).unwrap_or_default());
    command.env(ROLE_VARIABLE, ARCHIVE_ROLE).stdin(Stdio::null());
    if let Some(account) = account {
        command.uid(account.user).gid(account.group);
    }

    let output = in_time("the archive", move || command.output().map_err(failed("run", Path::new("etcdutl"))))?;
    if output.status.success() {
        return Ok(());
    }
    Err(Error::Failed(format!(
        "cannot use the archive {location}: {}. The members get their variables from admin/archive.env",
        String::from_utf8_lossy(&output.stderr).trim().trim_end_matches('.')
    )))
}

fn try_directory(path: &Path, account: Option<Account>) -> Result<()> {
    archive::check_mounted(path).map_err(|error| Error::Failed(error.to_string()))?;
    let unusable = |reason: &str| Error::Failed(format!("the archive {} {reason}", path.display()));

    let Ok(found) = path.metadata() else {
        let has_parent = path.parent().is_some_and(Path::is_dir);
        return if has_parent { Ok(()) } else { Err(unusable("has no parent directory. Mount its file system there")) };
    };
    // `prepare` gives an empty directory of root to the member.
    let is_empty = std::fs::read_dir(path).is_ok_and(|mut entries| entries.next().is_none());
    let Some(account) = account else { return Ok(()) };
    if is_empty && found.uid() == 0 {
        return Ok(());
    }

    let written = account.act(|| tempfile::tempfile_in(path).map(drop).map_err(failed("write in", path)));
    written.map_err(|_| {
        unusable(&format!(
            "is not writable for the member's user, who has the uid {} here. Its owner has {}. Use one uid on all hosts, \
             and give it the directory",
            account.user,
            found.uid()
        ))
    })
}

/// Lists the archive in the first argument. Returns whether that works.
pub fn archive_main() -> bool {
    let mut arguments = std::env::args().skip(1);
    let text = arguments.next().unwrap_or_default();
    let credentials = if arguments.next().is_some() { Credentials::Cloud } else { Credentials::Environment };

    let list = || {
        let runtime =
            tokio::runtime::Builder::new_current_thread().enable_all().build().map_err(|it| it.to_string())?;
        let list = async { Location::open(&text, credentials)?.is_used().await };
        let listed = runtime.block_on(async { tokio::time::timeout(ARCHIVE_TIMEOUT, list).await });
        runtime.shutdown_background();
        listed.map_err(|_| "it does not answer".to_owned())?.map_err(|error| error.to_string())
    };
    list().inspect_err(|reason| drop(writeln!(std::io::stderr(), "{reason}"))).is_ok()
}
