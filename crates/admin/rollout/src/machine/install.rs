//! Writes a member's files and program, and puts the previous ones back.
//!
//! The record is written before each change. A later run therefore knows both versions of a file as its own, and can
//! still go back to the one from before the interruption.

use std::fs;
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};

use tls::Ledger;

use super::account::Account;
use super::aside::{aside, rename, rename_aside};
use super::program::{self, Offered};
use super::systemd::{self, Unit};
use super::{data, facts, purge, record, takeover};
use crate::error::{Error, Result, failed};
use crate::files::{self, ADOPTED_PROGRAM, Files, LEDGER, SETTINGS, UNIT, VARIABLES};
use crate::wire::{Installation, Unfinished};

/// The record has this many programs.
const PROGRAMS_MAX: usize = 100;

/// See [`Request::Install`](crate::wire::Request::Install).
pub fn install(installation: Installation, offered: Option<&Offered>) -> Result<()> {
    let Installation { location, token, files, seen, obsolete, ledger, has_program, has_data } = installation;
    let account = Account::ensure(files::user(&files), None)?;
    let current = facts::read(&location, files.keys().chain(&obsolete).map(String::as_str))?;
    if let Some(name) =
        current.keys().find(|name| seen.as_ref().is_some_and(|seen| seen.get(*name) != current.get(*name)))
    {
        return Err(Error::Failed(format!(
            "{name} has changed on the host since the plan was made; repeat the command"
        )));
    }
    let path = match record::former()? {
        _ if files.get(UNIT).is_some_and(|unit| unit.contains(ADOPTED_PROGRAM)) => ADOPTED_PROGRAM.into(),
        Some(former) if former.release.is_none() && takeover::is_begun()? => former.program,
        _ => Unit::read()?.program(),
    };

    let is_takeover = takeover::is_begun()?;
    let mut record = record::read_for(token)?;
    let unfinished =
        record.unfinished.get_or_insert_with(|| Unfinished { previous: current.clone(), ..Unfinished::default() });
    unfinished.written.retain(|earlier| *earlier != files);
    unfinished.written.push(files.clone());
    if has_program && unfinished.previous_program.is_none() && path.exists() {
        program::copy(&path, &program::previous(&path))?;
        unfinished.previous_program = Some(files::digest(&path)?);
    }
    record::write(&record)?;

    purge::protect()?;
    if has_program {
        offered.ok_or_else(program::none_offered)?.install(&path)?;
    }
    account.create_folder(&location)?;
    if has_data {
        account.act(|| install_data(&location))?;
    }
    if !current.contains_key(SETTINGS) && !is_takeover {
        keep_copies(&location, &current, &files)?;
    }

    account.act(|| merge_ledger(&location, &ledger))?;
    write(&location, &files, account)?;
    for name in obsolete.iter().filter(|name| current.contains_key(*name)) {
        let path = facts::path_of(&location, name)?;
        account.act(|| fs::remove_file(&path).map_err(failed("remove", &path)))?;
    }

    if is_takeover {
        takeover::complete(&path)?;
    }

    // A member that begins together with others must not start at a boot before they have their files.
    if Unit::read()?.status().state.has_process() { systemd::enable() } else { Ok(()) }
}

fn install_data(location: &Path) -> Result<()> {
    let target = location.join("data");
    data::sync_staged(location)?;
    if target.symlink_metadata().is_ok() {
        rename_aside(&target)?;
    }
    rename(&data::staged(location), &target)
}

/// Keeps the files outside the folder that a first installation replaces.
fn keep_copies(location: &Path, current: &Files, new: &Files) -> Result<()> {
    for name in [VARIABLES, UNIT] {
        if let Some(old) = current.get(name).filter(|old| new.get(name) != Some(old)) {
            tls::replace_files(&[(&aside(&facts::path_of(location, name)?), old, 0o600)])?;
        }
    }
    Ok(())
}

/// A ledger only grows, so no order of operators undoes a revocation.
fn merge_ledger(location: &Path, text: &str) -> Result<()> {
    let path = location.join(LEDGER);
    let old = Ledger::read(&path)?;
    let mut new = Ledger::parse(&path, text.as_bytes())?;
    new.merge(&old);

    if new != old {
        create_parent(&path)?;
        tls::replace_files(&[(&path, &new.to_string(), 0o644)])?;
    }
    Ok(())
}

/// Writes those of the files that differ. `etcd.yaml` is the last, because it marks a folder as installed.
fn write(location: &Path, files: &Files, account: Account) -> Result<()> {
    let current = facts::read(location, files.keys().map(String::as_str))?;
    let mut changed: Vec<_> = files.iter().filter(|(name, text)| current.get(*name) != Some(text)).collect();
    // A member must trust an authority before it gets a certificate from it.
    changed.sort_by_key(|(name, _)| (*name == SETTINGS, !name.ends_with("-ca.pem")));

    for (name, text) in changed {
        let path = facts::path_of(location, name)?;
        let replace = |mode| create_parent(&path).and_then(|()| Ok(tls::replace_files(&[(&path, text, mode)])?));
        match name.as_str() {
            UNIT => replace(0o644)?,
            VARIABLES => replace(0o600)?,
            _ => account.act(|| replace(0o600))?,
        }
    }
    // An interrupted run may have written the unit.
    systemd::reload()
}

fn create_parent(path: &Path) -> Result<()> {
    let parent = path.parent().unwrap_or(path);
    fs::DirBuilder::new().recursive(true).mode(0o755).create(parent).map_err(failed("create", parent))
}

pub fn commit() -> Result<()> {
    let mut record = record::read()?;
    let Some(Unfinished { mut written, previous_program, .. }) = record.unfinished.take() else { return Ok(()) };
    record.files = written.pop().unwrap_or_default();

    let path = Unit::read()?.program();
    for digest in previous_program.into_iter().chain(files::digest(&path).ok()) {
        record.programs.retain(|earlier| *earlier != digest);
        record.programs.push(digest);
    }
    record.programs.drain(..record.programs.len().saturating_sub(PROGRAMS_MAX));

    record::write(&record)?;
    // It exists only after an upgrade.
    let _ = fs::remove_file(program::previous(&path));
    Ok(())
}

/// See [`Request::Revert`](crate::wire::Request::Revert).
///
/// The authorities and the ledger stay, because others rely on them.
pub fn revert(location: &Path) -> Result<bool> {
    let mut record = record::read()?;
    let Some(Unfinished { mut previous, mut written, previous_program }) = record.unfinished.take() else {
        return Ok(true);
    };
    systemd::pause()?;

    let path = Unit::read()?.program();
    let old = program::previous(&path);
    let data = facts::data_directory(location);
    let must_stay = previous_program.is_some() && !program::opens(&old, &data) && program::opens(&path, &data);
    if must_stay {
        record.programs.push(files::digest(&path)?);
    } else if previous_program.is_some() {
        program::copy(&old, &path)?;
    }

    previous.retain(|name, _| !files::is_authority(name));
    write(location, &previous, Account::ensure(files::user(&previous), None)?)?;

    record.files.extend(written.pop().unwrap_or_default().into_iter().filter(|(name, _)| !previous.contains_key(name)));
    record::write(&record)?;
    // It exists only after an upgrade.
    let _ = fs::remove_file(old);
    Ok(!must_stay)
}

/// See [`Request::SetAside`](crate::wire::Request::SetAside).
pub fn set_aside(folders: impl Iterator<Item = PathBuf>, retired: Option<String>) -> Result<Vec<PathBuf>> {
    let mut record = record::read()?;
    record.retired.extend(retired);
    record::write(&record)?;

    let moved = folders.filter(|folder| folder.exists()).map(|folder| rename_aside(&folder)).collect::<Result<_>>()?;
    record::write(&record::read_for(String::new())?)?;
    record::forget_former()?;
    Ok(moved)
}
