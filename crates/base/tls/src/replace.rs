//! Replaces certificates and keys while other programs read them.

use crate::identity::Pair;
use crate::setup_error::SetupError;
use rcgen::KeyPair;
use std::fs::{self, File, OpenOptions};
use std::io::{self, ErrorKind, Write};
use std::os::unix::fs::{MetadataExt, OpenOptionsExt, fchown};
use std::path::{Path, PathBuf};

/// Writes each text to its path, atomically and durably. A file is created with its mode, so a key is never readable
/// by other users. All are written before the first is replaced, so a full disk changes none of them.
///
/// # Errors
/// If a file cannot be written.
pub fn replace_files(files: &[(&Path, &str, u32)]) -> Result<(), SetupError> {
    let each = |step: &dyn Fn(&Path, &str, u32) -> io::Result<()>| {
        let failed = |path, error| SetupError::io("write", path, error);
        files.iter().try_for_each(|&(path, text, mode)| step(path, text, mode).map_err(|error| failed(path, error)))
    };
    each(&write_temporary)?;
    each(&|path, _, _| fs::rename(temporary(path), path))?;
    each(&|path, _, _| File::open(directory(path))?.sync_all())
}

pub(crate) fn write_pair(pair: &Pair, chain: &str, key: &KeyPair) -> Result<(), SetupError> {
    replace_files(&[(&pair.certificate, chain, 0o644), (&pair.key, &key.serialize_pem(), 0o600)])
}

fn write_temporary(path: &Path, text: &str, mode: u32) -> io::Result<()> {
    // A leftover temporary file may have wider permissions.
    match fs::remove_file(temporary(path)) {
        Err(error) if error.kind() != ErrorKind::NotFound => return Err(error),
        _ => {}
    }
    let mut file = OpenOptions::new().write(true).create_new(true).mode(mode).open(temporary(path))?;
    // A service must still be able to read a file that root has replaced. Other users cannot change the owner.
    if let Ok(old) = fs::symlink_metadata(path) {
        let _ = fchown(&file, Some(old.uid()), Some(old.gid()));
    }
    file.write_all(text.as_bytes())?;
    file.sync_all()
}

fn temporary(path: &Path) -> PathBuf {
    path.with_added_extension("new")
}

pub(crate) fn directory(path: &Path) -> &Path {
    path.parent().filter(|parent| !parent.as_os_str().is_empty()).unwrap_or(Path::new("."))
}
