//! Writes the generated files of the crate `proto`. `cargo x fix` runs it.
//!
//! The files are checked in, so that a build of the product needs no protobuf compiler. `build.rs` generates them.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::path::Path;
use std::{fs, io};

const GENERATED: &str = concat!(env!("OUT_DIR"), "/generated");
const CHECKED_IN: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../core/proto/generated");

fn main() -> io::Result<()> {
    let generated = read_files(GENERATED)?;

    // Newer files would make cargo compile almost every crate again.
    if generated == read_files(CHECKED_IN)? {
        return Ok(());
    }

    fs::remove_dir_all(CHECKED_IN)?;
    fs::create_dir(CHECKED_IN)?;
    generated.iter().try_for_each(|(name, contents)| fs::write(Path::new(CHECKED_IN).join(name), contents))
}

/// The contents of the files in a directory, by name.
fn read_files(directory: &str) -> io::Result<BTreeMap<OsString, Vec<u8>>> {
    let mut files = BTreeMap::new();
    for entry in fs::read_dir(directory)? {
        let entry = entry?;
        files.insert(entry.file_name(), fs::read(entry.path())?);
    }
    Ok(files)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_checked_in_files_are_current() {
        let is_current = read_files(GENERATED).unwrap() == read_files(CHECKED_IN).unwrap();
        assert!(is_current, "crates/core/proto/generated is outdated; `cargo x fix` writes it");
    }
}
