//! Receives the data directory of a restore, and sends that of a survivor.

use std::fs::{self, File};
use std::io::{self, Read, Write};
use std::os::unix::fs::{DirBuilderExt, MetadataExt, OpenOptionsExt};
use std::path::{Path, PathBuf};
use std::time::Duration;

use member::boot::dirs;
use provision::Position;

use super::account::{self, Account};
use super::facts;
use crate::error::{Result, failed};
use crate::files;
use crate::wire::{self, DataFile};

const LOCK_TIMEOUT: Duration = Duration::from_secs(10);

/// Where data is until it is complete.
pub fn staged(location: &Path) -> PathBuf {
    location.join("data.partial")
}

/// See [`Request::PutData`](crate::wire::Request::PutData).
pub fn stage(location: &Path, user: &str, path: &Path, bytes: Option<u64>, content: &mut dyn Read) -> Result<()> {
    let target = files::below(&staged(location), path)?;
    let account = Account::ensure(user, None)?;
    let Some(bytes) = bytes else {
        account.create_folder(location)?;
        return account.act(|| {
            // An interrupted transfer is a part of what the operator has.
            if path.as_os_str().is_empty() && target.exists() {
                fs::remove_dir_all(&target).map_err(failed("remove", &target))?;
            }
            fs::DirBuilder::new().mode(0o700).create(&target).map_err(failed("create", &target))
        });
    };

    let create = || File::options().write(true).create_new(true).mode(0o600).open(&target);
    let mut file = account.act(|| create().map_err(failed("create", &target)))?;
    wire::copy(content, &mut file, bytes).and_then(|()| file.sync_all()).map_err(failed("write", &target))
}

/// Makes the entries of all staged directories durable.
pub fn sync_staged(location: &Path) -> Result<()> {
    let root = staged(location);
    let below = files::walk(&root, &|_| true)?.into_iter().filter(|(_, is_directory)| *is_directory);
    for path in below.map(|(path, _)| root.join(path)).chain([root.clone()]) {
        File::open(&path).and_then(|directory| directory.sync_all()).map_err(failed("sync", &path))?;
    }
    Ok(())
}

pub fn position(location: &Path) -> Position {
    offline::last_entry(&facts::data_directory(location), Some(LOCK_TIMEOUT)).ok()
}

/// The two logs and the markers beside them. The copies that a member keeps are not listed.
pub fn list(location: &Path) -> Result<Vec<DataFile>> {
    let root = facts::data_directory(location);
    let is_wanted = |path: &Path| {
        let is_log = [dirs::LOG, dirs::STORE].iter().any(|log| path.starts_with(log) && path.iter().count() <= 3);
        let is_marker = path.parent() == Some(Path::new("member"))
            && root.join(path).is_file()
            && path != dirs::RESERVE
            && path != dirs::EVENTS;
        path == "member" || is_marker || (is_log && !path.ends_with(dirs::OWNER) && !path.ends_with("lost+found"))
    };

    let describe = |(path, _): (PathBuf, bool)| {
        let found = root.join(&path).metadata().ok().filter(fs::Metadata::is_file)?;
        Some(DataFile { path, bytes: found.len(), changed: (found.mtime(), found.mtime_nsec()) })
    };
    Ok(files::walk(&root, &is_wanted)?.into_iter().filter_map(describe).collect())
}

pub fn open(location: &Path, file: &DataFile) -> Result<File> {
    let root = facts::data_directory(location);
    let path = files::below(&root, &file.path)?;
    account::open(&root, &path).map_err(failed("read", &path))
}

/// Answers [`Request::GetData`](crate::wire::Request::GetData). A file that has shrunk is padded, and the next list
/// shows that.
pub fn send(file: Result<File>, bytes: u64, output: &mut dyn Write) -> io::Result<()> {
    wire::send(output, &file.as_ref().map(drop).map_err(ToString::to_string))?;
    file.map_or(Ok(()), |file| wire::copy(&mut file.chain(io::repeat(0)), output, bytes))
}
