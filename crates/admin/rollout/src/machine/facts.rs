//! Reads what a host has, and changes nothing.

use std::collections::BTreeSet;
use std::net::{TcpStream, ToSocketAddrs};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use config::{Action, Config};
use member::boot::dirs;
use syntax::Url;
use syntax::go::system_error;
use tls::{Issuer, Ledger};

use super::systemd::Unit;
use super::{account, program, purge, record};
use crate::error::Result;
use crate::files::{self, Files, LEDGER, PEER_AUTHORITIES, SETTINGS, UNIT, VARIABLES};
use crate::wire::{Data, Facts, Former, Installed, Record, UnitStatus};

const CONNECT_TIMEOUT: Duration = Duration::from_secs(3);

/// Where a file of the member's folder is on the host.
pub fn path_of(location: &Path, name: &str) -> Result<PathBuf> {
    match name {
        VARIABLES => Ok("/etc/default/etcd".into()),
        UNIT => Ok("/etc/systemd/system/etcd.service".into()),
        _ => files::below(location, Path::new(name)),
    }
}

/// Those of these files that exist.
pub fn read<'a>(location: &Path, names: impl Iterator<Item = &'a str>) -> Result<Files> {
    let mut files = Files::new();
    for name in names {
        let path = path_of(location, name)?;
        let folder = if path.starts_with(location) { location } else { Path::new("/etc") };
        files.extend(account::read(folder, &path)?.map(|text| (name.to_owned(), text)));
    }
    Ok(files)
}

/// See [`Request::Facts`](crate::wire::Request::Facts).
pub fn gather(location: &Path, names: &BTreeSet<String>) -> Result<Facts> {
    let unit = Unit::read()?;
    let record = record::read()?;

    let named = read(location, [VARIABLES].into_iter())?.get(VARIABLES).and_then(|text| files::location(text));
    let found = named.into_iter().chain([location.to_owned()]).find(|folder| folder.join(SETTINGS).exists());
    let member = found.map(|folder| installed(folder, names, &record)).transpose()?;

    let former = record::former()?;

    let program_path = unit.program();
    Ok(Facts {
        unit_status: unit_status(member.as_ref().map(|member| &*member.location))?,
        is_enabled: unit.is_enabled(),
        is_packaged: program_path == Path::new("/usr/bin/etcd") && program::has_package(),
        program: program_path.exists().then(|| program::examine_installed(&program_path)).transpose()?,
        foreign_command: unit.foreign_command(&program_path),
        is_exposed_to_purge: purge::is_exposed(),
        can_relay: true,
        lost_by_former: former.as_ref().and_then(|former| lost_by(former, &record)),
        former,
        program_path,
        running: unit.running_program().and_then(|path| files::digest(&path).ok()),
        member,
        record,
        time: inspect::seconds(SystemTime::now()),
    })
}

fn lost_by(former: &Former, record: &Record) -> Option<PathBuf> {
    if !former.program.is_file() || program::is_quorate(&former.program) != former.release.is_none() {
        return Some(former.program.clone());
    }

    // Before the switch is complete, they may still be in their places.
    let kept = if record.files.is_empty() { &[] } else { &former.moved[..] };
    kept.iter()
        .filter_map(|(_, kept)| kept.as_ref())
        .chain(&former.needed)
        .find(|path| path.symlink_metadata().is_err())
        .cloned()
}

fn installed(location: PathBuf, names: &BTreeSet<String>, record: &Record) -> Result<Installed> {
    let always = [SETTINGS, VARIABLES, UNIT, PEER_AUTHORITIES];
    let files = read(&location, names.iter().chain(record.files.keys()).map(String::as_str).chain(always))?;
    let token = match files::settings(&files) {
        Some(settings) if settings.has("name") => settings.get("initial-cluster-token").map(str::to_owned),
        // An edit may have broken the file.
        _ => (!record.files.is_empty()).then(|| record.token.clone()),
    };

    let mut ledger = Ledger::default();
    for file in [LEDGER, "tls/ledger"] {
        ledger.merge(&Ledger::read(&location.join(file))?);
    }

    let member = data_directory(&location);
    let data = match [dirs::RESTORED, dirs::FIRST_START].iter().any(|marker| member.join(marker).exists()) {
        true => Data::Unused,
        false if member.join("member").exists() => Data::Used,
        false => Data::Absent,
    };

    let device = |path: &Path| path.symlink_metadata().ok().map(|found| found.dev());
    let issuer = Issuer::read(&location.join("authority/peer-issuer.pem")).ok();
    Ok(Installed {
        is_mounted: device(&location) != location.parent().and_then(|parent| device(&parent.join("."))),
        holder: issuer.and_then(|issuer| issuer.host()).map(|holder| holder.to_string()),
        ledger: ledger.to_string(),
        location,
        token,
        files,
        data,
    })
}

pub fn unit_status(location: Option<&Path>) -> Result<UnitStatus> {
    let unit_status = Unit::read()?.status();
    let config = if unit_status.state.has_process() { location.and_then(installed_config) } else { None };
    let mut urls = config.iter().flat_map(|config| &config.advertise_client_urls);
    Ok(UnitStatus { is_listening: urls.any(|url| reach(&url.to_string()).is_ok()), ..unit_status })
}

/// Opens a TCP connection to a URL.
pub fn reach(url: &str) -> std::result::Result<TcpStream, String> {
    let parsed = Url::parse(url).map_err(|error| error.to_string())?;
    let connect = || {
        let mut last = Err(std::io::ErrorKind::NotFound.into());
        for address in parsed.authority().to_socket_addrs()? {
            last = last.or_else(|_| TcpStream::connect_timeout(&address, CONNECT_TIMEOUT));
        }
        last
    };
    connect().map_err(|error: std::io::Error| format!("{}: {}", parsed.authority(), system_error(&error)))
}

/// Parses the settings as the member at `location` would, if it had these `files`. Also returns its warnings.
pub fn config(
    location: &Path,
    files: &Files,
) -> std::result::Result<(Config, Vec<telemetry::logging::Record>), String> {
    let read = |path: &str| {
        let given = Path::new(path).strip_prefix(location).ok().and_then(|name| files.get(name.to_str()?));
        given.map_or_else(|| config::read(path), |text| Ok(text.clone().into_bytes()))
    };

    let arguments = [format!("--config-file={}", location.join(SETTINGS).display())];
    match config::parse_with(&arguments, &[], &read) {
        Ok(Action::Run(config, records)) => Ok((*config, records)),
        Ok(_) => unreachable!("no argument asks for the help or the version"),
        Err(exit) => Err(exit.message),
    }
}

/// The settings of the installed member. If an edit has broken them, it may still run with the applied ones.
pub fn installed_config(location: &Path) -> Option<Config> {
    let applied = || config(location, &record::read().ok()?.files).ok();
    config(location, &Files::new()).ok().or_else(applied).map(|(config, _)| config)
}

pub fn data_directory(location: &Path) -> PathBuf {
    location.join(installed_config(location).map_or("data".into(), |config| config.data_dir))
}
