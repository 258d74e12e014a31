//! Replaces the former unit of an adopted member, and puts it back. Each step can be interrupted and repeated.
//!
//! The former program, its settings and its certificates are never changed.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use super::aside::{aside, rename, rename_aside};
use super::systemd::{self, DROP_INS, NAME, Unit};
use super::{facts, record};
use crate::error::{Error, Result, failed};
use crate::files::{UNIT, VARIABLES};
use crate::wire::{Former, UnitStatus};

const LOCK_TIMEOUT: Duration = Duration::from_secs(30);

fn exists(path: &Path) -> bool {
    path.symlink_metadata().is_ok()
}

/// See [`Request::TakeOver`](crate::wire::Request::TakeOver).
pub fn take_over(mut former: Former) -> Result<()> {
    if former.moved.is_empty() {
        let place = |name| facts::path_of(Path::new(""), name);
        let paths: [PathBuf; 3] = [place(VARIABLES)?, DROP_INS.into(), place(UNIT)?];
        former.moved = paths.into_iter().map(|path| (path.clone(), exists(&path).then(|| aside(&path)))).collect();
        record::write_former(&former)?;
    }

    // A second name keeps a file, so that the former unit can start until `Install` replaces it.
    for (path, kept) in former.moved.iter().filter(|(path, _)| path != DROP_INS) {
        if let Some(kept) = kept.as_ref().filter(|kept| !exists(kept) && exists(path)) {
            fs::hard_link(path, kept).map_err(failed("create", kept))?;
        }
    }
    Ok(())
}

/// Whether the next installation is the first after [`take_over`].
pub fn is_begun() -> Result<bool> {
    Ok(record::former()?.is_some() && record::read()?.files.is_empty())
}

/// Ends that installation, and fails unless the unit now starts the `program`.
pub fn complete(program: &Path) -> Result<()> {
    let drop_ins = recorded()?.moved.into_iter().find(|(path, _)| path == DROP_INS).and_then(|(_, kept)| kept);
    if let Some(kept) = drop_ins.filter(|kept| !exists(kept) && exists(Path::new(DROP_INS))) {
        rename(Path::new(DROP_INS), &kept)?;
        systemd::reload()?;
    }

    match Unit::read()?.foreign_command(program) {
        None => Ok(()),
        Some(command) => Err(Error::Failed(format!(
            "its new unit would still start {command}. Remove the drop-in that `systemctl cat etcd` shows there, and \
             repeat this command"
        ))),
    }
}

/// Runs `systemctl` for a former unit that has another name than Quorate's.
fn for_other_unit(command: &str) -> Result<()> {
    let other = record::former()?.filter(|former| former.unit != NAME);
    other.map_or(Ok(()), |former| systemd::if_loaded(&[command], &former.unit))
}

/// See [`Request::Pause`](crate::wire::Request::Pause).
pub fn pause() -> Result<()> {
    for_other_unit("stop")?;
    systemd::pause()
}

/// See [`Request::Restart`](crate::wire::Request::Restart). A former unit conflicts with this one, so it stops.
pub fn restart() -> Result<UnitStatus> {
    for_other_unit("disable")?;
    systemd::enable()?;
    systemd::restart(NAME)
}

fn recorded() -> Result<Former> {
    record::former()?.ok_or_else(|| Error::Failed("it has no former unit".to_owned()))
}

/// See [`Request::HandBack`](crate::wire::Request::HandBack).
pub fn hand_back(location: &Path) -> Result<()> {
    let former = recorded()?;
    pause()?;
    if former.release.is_some() {
        offline::export(&former.data_dir, former.wal_dir.as_deref(), Some(LOCK_TIMEOUT), &drop, |_| ()).map_err(
            |error| Error::Failed(format!("its member is stopped, and its data cannot be exported: {error}")),
        )?;
    }

    // From here on, a later run takes the host for one whose switch was interrupted.
    record::write(&record::read_for(String::new())?)?;
    systemd::stop()?;
    for (path, kept) in former.moved.iter().filter(|(_, kept)| kept.as_deref().is_none_or(exists)) {
        if path.is_dir() {
            rename_aside(path)?;
        } else if exists(path) {
            fs::remove_file(path).map_err(failed("remove", path))?;
        }
        kept.iter().try_for_each(|kept| rename(kept, path))?;
    }

    assert!(!former.data_dir.starts_with(location), "the data of an adopted member is outside its folder");
    if location.exists() {
        rename_aside(location)?;
    }
    systemd::reload()?;
    if former.was_enabled {
        systemd::systemctl(&["enable", "--", &former.unit])?;
    }
    Ok(())
}

/// See [`Request::StartFormer`](crate::wire::Request::StartFormer). Also returns the name of the unit.
pub fn start_former() -> Result<(UnitStatus, String)> {
    let unit = recorded()?.unit;
    Ok((systemd::restart(&unit)?, unit))
}
