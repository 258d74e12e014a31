//! Turns a member's folder into what its host should have, and writes the changes of a run back to the folder.

use std::fs;
use std::path::{Path, PathBuf};

use proto::quoratepb::MemberSurvey;
use provision::{Settings, Shared, Warn};
use tls::Issuer;

use crate::error::{Error, Result, failed};
use crate::files::{self, Files, SETTINGS, UNIT, UNIT_TEXT, VARIABLES};
use crate::health::Health;
use crate::plan::conflicts;
use crate::situation::{Host, Situation, Wanted};

/// Reads a folder as it is.
pub fn read(folder: &Path) -> Result<Wanted> {
    let saved = files::read_folder(folder)?;
    let settings = Settings::read(&folder.join(SETTINGS))?;
    let peer_url = settings.get("initial-advertise-peer-urls").and_then(|urls| urls.split(',').next());
    Ok(Wanted {
        holder: Issuer::read(&folder.join("authority/peer-issuer.pem"))?.host(),
        peer_url: peer_url.ok_or_else(|| lacking(folder, SETTINGS, "initial-advertise-peer-urls"))?.trim().to_owned(),
        location: location(folder, &saved)?,
        files: saved.clone(),
        saved,
        is_new: settings.get("initial-cluster-state").is_none_or(|state| state == "new"),
        data_bytes: restored_bytes(folder)?,
        adopted: None,
    })
}

/// Where the host has the folder with these files.
pub fn location(folder: &Path, files: &Files) -> Result<PathBuf> {
    let found = files.get(VARIABLES).and_then(|text| files::location(text));
    found.ok_or_else(|| lacking(folder, VARIABLES, "a line such as ETCD_CONFIG_FILE=/var/lib/etcd/m1/etcd.yaml"))
}

fn lacking(folder: &Path, name: &str, what: &str) -> Error {
    Error::Argument(format!("{} must have {what}", folder.join(name).display()))
}

/// Only a restore leaves data that may be installed. A member that runs in the folder has removed its marker.
fn restored_bytes(folder: &Path) -> Result<Option<u64>> {
    let data = folder.join("data");
    if !data.join(offline::RESTORED).exists() {
        return Ok(None);
    }
    let sizes = files::walk(&data, &|_| true)?.into_iter().flat_map(|(path, _)| data.join(path).metadata());
    Ok(Some(sizes.map(|found| found.len()).sum()))
}

/// The files for the host of `folder`. `shared` is absent where there is no admin folder.
pub fn files(
    situation: &Situation,
    host: &Host,
    folder: &Path,
    shared: Option<&Shared>,
    warn: Warn<'_>,
) -> Result<Files> {
    let wanted = host.wanted().expect("the host is that of a member");
    if !host.is_in(&situation.decisions.adopt) {
        return complete(situation, host, folder, wanted.saved.clone(), shared, warn);
    }

    let files = complete(situation, host, folder, wanted.saved.clone(), shared, &drop)?;
    let mut adopted = wanted.saved.clone();
    for name in conflicts(situation, host, &Wanted { files, ..wanted.clone() }) {
        let text = &host.installed().expect("only installed files conflict").files[&name];
        let applied = situation.record(host);
        let text = match (name.as_str(), shared) {
            (SETTINGS, _) => {
                adopt_settings(host, text, &adopted[SETTINGS], applied.and_then(|it| it.files.get(SETTINGS)))?
            }
            (VARIABLES, Some(shared)) => shared.own_variables(text),
            _ => text.clone(),
        };
        adopted.insert(name, text);
    }
    complete(situation, host, folder, adopted, shared, warn)
}

/// Takes the host's changes since `applied`, and keeps the others that the folder has had since.
fn adopt_settings(host: &Host, edited: &str, saved: &str, applied: Option<&String>) -> Result<String> {
    let edited = Settings::parse(Path::new(&format!("{SETTINGS} on {}", host.name)), edited.to_owned())?;
    let Some((applied, saved)) =
        applied.filter(|text| *text != saved).and_then(|text| files::parse(text).zip(files::parse(saved)))
    else {
        return Ok(edited.text().to_owned());
    };

    let own = edited.differences(&applied);
    let mut others = saved.differences(&applied).into_iter().filter(|name| !own.contains(name));
    Ok(others.try_fold(edited, |merged, name| merged.copy(&name, &saved))?.text().to_owned())
}

/// Adds the common settings, the current members and the unit.
fn complete(
    situation: &Situation,
    host: &Host,
    folder: &Path,
    mut files: Files,
    shared: Option<&Shared>,
    warn: Warn<'_>,
) -> Result<Files> {
    let mut settings = Settings::parse(&folder.join(SETTINGS), files[SETTINGS].clone())?;
    if let Some(shared) = shared {
        settings = shared.settings_of(folder, settings, warn)?;
        files.insert(VARIABLES.to_owned(), shared.variables_of(&files[VARIABLES]));
    }

    if let Some(health) = situation.quorum() {
        settings = provision::joining(settings, &initial_cluster(situation, host, health))?;
    } else if situation.has_begun() {
        settings = settings.set("initial-cluster-state", Some("existing"))?;
    }
    files.insert(SETTINGS.to_owned(), settings.text().to_owned());

    if let Some(unit) = default_unit(host) {
        files.entry(UNIT.to_owned()).or_insert(unit);
    }
    Ok(files)
}

/// `None` where a package has the unit.
fn default_unit(host: &Host) -> Option<String> {
    let found = host.found.as_ref().ok()?;
    let has_package = found.facts.is_packaged || found.offer.as_ref().is_some_and(|offer| offer.is_package);
    (!has_package).then(|| UNIT_TEXT.replace("/usr/bin/etcd", &found.facts.program_path.to_string_lossy()))
}

/// A member has no name until it has started, so that of its folder counts. The list of a replica that is still to be
/// added has that too.
fn initial_cluster(situation: &Situation, host: &Host, health: &Health) -> String {
    let added = host.wanted().filter(|wanted| situation.wants_replica(host) && health.at(&wanted.peer_url).is_none());
    let added = added.map(|wanted| MemberSurvey { peer_urls: wanted.peer_urls(), ..Default::default() });

    let entries = health.members.iter().chain(&added).flat_map(|member| {
        let own = situation.members().find(|(.., wanted)| member.peer_urls.contains(&wanted.peer_url));
        let name = own.and_then(|(.., wanted)| files::settings(&wanted.saved)?.get("name").map(str::to_owned));
        let name = name.unwrap_or_else(|| member.name.clone());
        member.peer_urls.iter().map(move |url| format!("{name}={url}"))
    });

    let mut entries: Vec<String> = entries.collect();
    entries.sort();
    entries.join(",")
}

/// Writes what has changed in the files of a host to its folder.
pub fn save(host: &Host, folder: &Path, shared: &Shared) -> Result<()> {
    let wanted = host.wanted().expect("the host is that of a member");
    let is_default = |name: &str, text: &String| name == UNIT && default_unit(host).as_ref() == Some(text);

    for (name, text) in &wanted.files {
        if wanted.saved.get(name).map_or(!is_default(name, text), |old| old != text) {
            tls::replace_files(&[(&folder.join(name), text, if name == SETTINGS { 0o644 } else { 0o600 })])?;
        }
    }
    Ok(shared.record(folder)?)
}

/// Renames the restored data, so that no host gets it again. Returns its new path.
pub fn retire_data(folder: &Path) -> Result<PathBuf> {
    let old = folder.join("data");
    let new = folder.join("data.installed");
    fs::rename(&old, &new).map(|()| new).map_err(failed("rename", &old))
}
