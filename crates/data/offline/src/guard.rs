//! Finds a backup that was copied into the guard, the directory with the name of etcd's database.

use std::path::{Path, PathBuf};

use member::migration::{DATABASE, guard};

use crate::{Error, advice, copy, foreign, stray};

/// A copied data directory has its database this far below it.
const DEPTH_MAX: usize = 3;

/// Refuses a data directory whose guard contains a possible backup: somebody has tried to replace the data.
///
/// # Errors
/// The cause and the remedy.
pub fn check_guard(dir: &Path) -> Result<(), Error> {
    // The guard of a member that has only lost its store still has its note.
    if copy::is_copy(&dir.join(DATABASE)) && !dir.join(guard::NOTE).exists() {
        return Err(Error::Refused(format!(
            "{DATABASE} is a copy from another data directory, on which no member can start. Move {} elsewhere, and \
             give that to `etcdutl snapshot restore` (docs/guides/backup.md)",
            advice::argument(&dir.join("member"))
        )));
    }

    if copy::has_replaced_mirror(dir) {
        return Err(Error::Refused(format!(
            "{DATABASE} has the files of an older copy, which does not restore it. Move {} elsewhere. The member then \
             starts with its current data. To use a copy, give it to `etcdutl snapshot restore` (docs/guides/backup.md)",
            advice::argument(&dir.join(DATABASE))
        )));
    }
    check_links(dir)?;

    let Some(path) = stray::entries(&dir.join(DATABASE)).find(|path| has_backup(path, DEPTH_MAX)) else {
        return Ok(());
    };
    Err(Error::Refused(format!(
        "{DATABASE} is a directory that must not contain a database or a backup, but it contains {}. Copying a backup \
         there does not restore it: use `etcdutl snapshot restore` (docs/guides/backup.md). To keep the current data, \
         move {} elsewhere",
        path.file_name().unwrap_or_default().display(),
        path.display()
    )))
}

/// Refuses a data directory whose segments were lost in a copy, while their links were not. A start would remove those.
pub(crate) fn check_links(dir: &Path) -> Result<(), Error> {
    let copy =
        |(segment, link): &(PathBuf, PathBuf)| format!("cp {} {}", advice::argument(link), advice::argument(segment));
    let commands: Vec<String> = copy::emptied_segments(dir).iter().map(copy).collect();
    if commands.is_empty() {
        return Ok(());
    }

    Err(Error::Refused(format!(
        "files of the store are empty, because the program that copied them does not know hard links. {DATABASE} has \
         their content: run `{}`",
        commands.join(" && ")
    )))
}

/// Whether there is a possible backup at `path`, or up to `depth` levels below it.
fn has_backup(path: &Path, depth: usize) -> bool {
    foreign::may_be_backup(path)
        || copy::is_copy(path)
        || (depth > 0 && stray::entries(path).any(|path| has_backup(&path, depth - 1)))
}
