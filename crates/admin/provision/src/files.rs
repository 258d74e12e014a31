//! Creates and reads the files of the folders.

use std::fs::{self, DirBuilder};
use std::io::{self, ErrorKind, Write};
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};

use crate::error::{Error, Result};

pub const SECRET: u32 = 0o600;
pub const PUBLIC: u32 = 0o644;

/// Each folder has private keys, so this file keeps Git from staging any part of it.
const GITIGNORE: &str = ".gitignore";
const IGNORE_ALL: &str = "# This folder has private keys.\n*\n";

pub fn failed(action: &'static str, path: &Path) -> impl Fn(io::Error) -> Error {
    move |source| Error::File { action, path: path.to_owned(), source }
}

pub fn read(path: &Path) -> Result<String> {
    read_text(path).map_err(failed("read", path))
}

/// The text of a file, in any encoding that [`syntax::text::decode`] accepts.
pub fn read_text(path: &Path) -> io::Result<String> {
    Ok(syntax::text::decode(&fs::read(path)?)?.into_owned())
}

pub fn write(path: &Path, text: &str, mode: u32) -> Result<()> {
    Ok(tls::replace_files(&[(path, text, mode)])?)
}

/// The paths in a directory, sorted. One that cannot be read has none.
pub fn entries(directory: &Path) -> Vec<PathBuf> {
    let mut paths: Vec<PathBuf> = fs::read_dir(directory).into_iter().flatten().flatten().map(|it| it.path()).collect();
    paths.sort();
    paths
}

/// Creates a directory and its parents, for their owner only.
pub fn create_directory(path: &Path) -> Result<()> {
    DirBuilder::new().recursive(true).mode(0o700).create(path).map_err(failed("create", path))
}

/// Creates a folder that is new or empty, and fills it. If that fails, nothing is left in it.
pub fn create_folder<T>(path: &Path, fill: impl FnOnce() -> Result<T>) -> Result<T> {
    let existed = check_unused(path)?;
    create_directory(path)?;
    // Another command may have passed the check too.
    let _lock = lock(path)?;
    check_unused(path)?;

    write(&path.join(GITIGNORE), IGNORE_ALL, PUBLIC).and_then(|()| fill()).inspect_err(|_| {
        for entry in fs::read_dir(path).into_iter().flatten().flatten() {
            let _ = fs::remove_dir_all(entry.path()).or_else(|_| fs::remove_file(entry.path()));
        }
        if !existed {
            let _ = fs::remove_dir(path);
        }
    })
}

/// Keeps Git from staging a secret file outside the folders.
///
/// # Errors
/// If the file `.gitignore` beside it cannot be extended.
pub fn hide_from_git(file: &Path) -> Result<()> {
    let escape = |byte: &u8| match byte {
        b'\n' | b'\r' => vec![b'?'],
        b'\\' | b'*' | b'?' | b'[' | b' ' => vec![b'\\', *byte],
        _ => vec![*byte],
    };
    let name: Vec<u8> = file.file_name().unwrap_or_default().as_bytes().iter().flat_map(escape).collect();

    // The last line may lack its line break.
    let lines = [b"\n# The key of a backup.\n/", &name[..], b"\n"].concat();
    let path = file.with_file_name(GITIGNORE);
    let opened = fs::File::options().append(true).create(true).open(&path);
    opened.and_then(|mut it| it.write_all(&lines)).map_err(failed("write", &path))
}

/// Checks that [`create_folder`] will work, before the cluster is changed. Leaves only the parents.
pub fn check_new_folder(path: &Path) -> Result<()> {
    let (existed, probe) = (check_unused(path)?, path.join("probe"));
    create_directory(&probe)?;
    fs::remove_dir(&probe)
        .and_then(|()| if existed { Ok(()) } else { fs::remove_dir(path) })
        .map_err(failed("use", path))
}

/// Fails unless the folder is new or empty. Returns whether it exists.
pub fn check_unused(path: &Path) -> Result<bool> {
    // `rm -r FOLDER/*` leaves the hidden file.
    let is_own =
        |entry: &fs::DirEntry| entry.file_name() == GITIGNORE && read(&entry.path()).is_ok_and(|it| it == IGNORE_ALL);
    match fs::read_dir(path).map(|mut entries| entries.find(|it| !it.as_ref().is_ok_and(is_own))) {
        Ok(None) => Ok(true),
        Ok(Some(_)) => Err(Error::NotEmpty(path.to_owned())),
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(false),
        Err(error) => Err(failed("use", path)(error)),
    }
}

/// Keeps other commands out of a folder until the file is dropped.
pub fn lock(folder: &Path) -> Result<fs::File> {
    let file = fs::File::open(folder).map_err(failed("open", folder))?;
    match file.try_lock() {
        Err(fs::TryLockError::WouldBlock) => Err(Error::Locked(folder.to_owned())),
        // Some network file systems cannot lock a directory.
        Ok(()) | Err(fs::TryLockError::Error(_)) => Ok(file),
    }
}
