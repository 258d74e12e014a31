//! Finds a member that systemd runs, and reads its settings from its process. Its program is never run.

use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::process::Command;

use config::{Action, Config, Side};
use tls::Pair;

use super::systemd::{self, Unit};
use super::work::run;
use super::{program, unit_text};
use crate::error::{Error, Result, failed};
use crate::files::ADOPTED_PROGRAM;
use crate::wire::{Former, Process};

/// See [`Request::Discover`](crate::wire::Request::Discover).
pub fn find() -> Result<Option<(Process, Config)>> {
    let entries = fs::read_dir("/proc").map_err(failed("read", Path::new("/proc")))?;
    let mut members = Vec::from_iter(entries.flatten().map(|entry| entry.path()).filter(|it| is_member(it)));
    let has_others = !members.is_empty();
    members.retain(|process| is_outside_containers(process) && unit_of(process).is_some());

    match &members[..] {
        [] if has_others => Err(Error::Failed(
            "its etcd runs in a container, or outside systemd. See \"Switch from etcd\" in the manual".to_owned(),
        )),
        [] => Ok(None),
        [process] => examine(process).map(Some),
        _ => Err(Error::Failed(format!(
            "it runs etcd in {}, and only one member on a host can be managed",
            inspect::words::list(&Vec::from_iter(members.iter().filter_map(|process| unit_of(process))))
        ))),
    }
}

/// The entries of `cmdline` or `environ`.
fn words(process: &Path, file: &str) -> Vec<String> {
    let bytes = fs::read(process.join(file)).unwrap_or_default();
    String::from_utf8_lossy(&bytes).split_terminator('\0').map(str::to_owned).collect()
}

/// A proxy or an archiver has a command as its first argument.
fn is_member(process: &Path) -> bool {
    let arguments = words(process, "cmdline");
    let name = arguments.first().and_then(|first| Path::new(first).file_name()?.to_str()).unwrap_or_default();
    let is_server = name.strip_prefix("etcd").is_some_and(|rest| {
        rest.trim_start_matches(['-', '_', 'v']).chars().next().is_none_or(|first| first.is_ascii_digit())
    });

    let is_pid = process.file_name().is_some_and(|name| name.as_encoded_bytes().iter().all(u8::is_ascii_digit));
    is_pid && is_server && arguments.get(1).is_none_or(|word| word.starts_with('-'))
}

fn is_outside_containers(process: &Path) -> bool {
    let identity = |path: &Path| path.metadata().ok().map(|found| (found.dev(), found.ino()));
    identity(&process.join("root")) == identity(Path::new("/"))
}

fn unit_of(process: &Path) -> Option<String> {
    let text = fs::read_to_string(process.join("cgroup")).ok()?;
    let groups = text.lines().filter_map(|line| line.splitn(3, ':').nth(2)).filter(|it| !it.contains("/user.slice/"));
    groups.filter_map(|group| group.rsplit('/').next()).find(|name| name.ends_with(".service")).map(str::to_owned)
}

fn examine(process: &Path) -> Result<(Process, Config)> {
    let link = |name: &str| fs::read_link(process.join(name)).map_err(failed("read", &process.join(name)));
    let directory = link("cwd")?;
    let path = PathBuf::from(link("exe")?.to_string_lossy().trim_end_matches(" (deleted)"));
    let is_quorate = program::is_quorate(&process.join("exe"));

    let variables = words(process, "environ");
    let variables =
        Vec::from_iter(variables.iter().filter_map(|it| it.split_once('=')).map(|(a, b)| (a.into(), b.into())));
    let read = |file: &str| config::read(&directory.join(file).to_string_lossy());
    let config = match config::parse_with(&words(process, "cmdline")[1..], &variables, &read) {
        Ok(Action::Run(config, _)) => *config,
        Ok(_) => return Err(Error::Failed("its etcd does not run as a member".to_owned())),
        Err(exit) => return Err(Error::Failed(format!("Quorate would refuse the settings of its etcd: {exit}"))),
    };

    let name = unit_of(process).ok_or_else(|| Error::Failed("its etcd has just exited".to_owned()))?;
    let unit = Unit::named(&name)?;
    let sides = [&config.security.peers, &config.security.clients];
    let needed = sides.iter().flat_map(|side| [&side.certificate, &side.key, &side.authorities]).flatten();
    let former = Former {
        needed: needed.map(|path| directory.join(path)).collect(),
        was_enabled: unit.is_enabled(),
        unit: name,
        program: path.clone(),
        release: (!is_quorate).then(String::new),
        data_dir: directory.join(&config.data_dir),
        wal_dir: config.wal_dir.as_ref().map(|path| directory.join(path)),
        ..Former::default()
    };

    let program = if is_quorate { &path } else { Path::new(ADOPTED_PROGRAM) };
    let old = systemd::systemctl(&["cat", "--", &former.unit])?;
    let (text, dropped) = unit_text::replacing(&old, &former, &user_of(process)?, program);
    let (settings, omitted) = config.as_file(&directory.to_string_lossy());

    let trusted = |side: &Side| side.authorities.as_ref().and_then(|file| fs::read(directory.join(file)).ok());
    let store = config.archive_location.as_deref();
    let mut found = Process {
        obstacles: obstacles(&config, &former, &unit),
        notes: notes(&former, &unit, &dropped, &omitted),
        former,
        settings,
        unit: text,
        variables: provision::store_variables(store, variables.into_iter()).unwrap_or_default(),
        names: sides.iter().flat_map(|side| names(side, &directory)).collect(),
        trusted: sides.map(|side| tls::only_certificates(&trusted(side).unwrap_or_default())),
    };
    if let Some(name) = found.names.iter().find(|name| name.contains('*')) {
        found.notes.push(format!("certificates from `renew --ca-key` would lack the wildcard {name}"));
    }
    Ok((found, config))
}

fn user_of(process: &Path) -> Result<String> {
    let status = fs::read_to_string(process.join("status")).map_err(failed("read", process))?;
    let uid = status.lines().find_map(|line| line.strip_prefix("Uid:")?.split_whitespace().next()).unwrap_or_default();
    Ok(run(Command::new("id").args(["-nu", "--", uid]))?.trim().to_owned())
}

fn names(side: &Side, directory: &Path) -> Vec<String> {
    let Some((certificate, key)) = side.certificate.as_ref().zip(side.key.as_ref()) else { return Vec::new() };
    let read = Pair { certificate: directory.join(certificate), key: directory.join(key) }.read();
    read.map(|(_, it)| it.ip_addresses.iter().map(ToString::to_string).chain(it.dns_names).collect())
        .unwrap_or_default()
}

fn obstacles(config: &Config, former: &Former, unit: &Unit) -> Vec<String> {
    let users = ["WantedBy", "RequiredBy", "BoundBy"].into_iter().flat_map(|name| unit.get(name).split(' '));
    let dependent = users.into_iter().find(|name| name.ends_with(".service") && former.unit != systemd::NAME);
    let paths = former.wal_dir.iter().chain([&former.data_dir, &former.program]);

    let mut found = Vec::from_iter(dependent.map(|name| {
        format!("{name} depends on {}, which etcd.service will replace. Remove that dependency first", former.unit)
    }));
    for (applies, text) in [
        (config.force_new_cluster, "it has --force-new-cluster, with which a restart splits the cluster. Remove that"),
        (config.begin_anew, "it has --begin-anew, which is only for one start. Remove that"),
        (
            config.security.clients.generates() || config.security.peers.generates(),
            "it has --auto-tls or --peer-auto-tls, whose certificates nobody can verify. Give it others",
        ),
        (unit.get("DynamicUser") == "yes", "its unit has DynamicUser. Give it a lasting user"),
        (unit.get("Transient") == "yes", "its unit is transient, so there would be no way back. Write it to a file"),
        (
            paths.into_iter().any(|path| path.to_str().is_none_or(|text| text.contains(char::is_control))),
            "one of its paths cannot be written into a unit. Rename that",
        ),
    ] {
        found.extend(applies.then(|| text.to_owned()));
    }
    found
}

fn notes(former: &Former, unit: &Unit, dropped: &[String], omitted: &[&str]) -> Vec<String> {
    let mut found = Vec::new();
    if let Some(wrapper) = unit.command().filter(|it| fs::canonicalize(it).ok().as_ref() != Some(&former.program)) {
        found.push(format!("Quorate will run with the same settings, but not through {wrapper}"));
    }
    if !dropped.is_empty() {
        found.push(format!(
            "its new unit lacks the old values of {}. Add what you need to its etcd.service",
            dropped.join(", ")
        ));
    }
    if !omitted.is_empty() {
        found.push(format!("--{} would have no effect, and is omitted", omitted.join(", --")));
    }
    if former.unit != systemd::NAME {
        found.push(format!("etcd.service will replace {}", former.unit));
    }
    found
}
