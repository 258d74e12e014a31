//! The marker file of an incomplete first start. The member has an id, but may have run under it before and lost its
//! data.
//!
//! While the marker exists, the member ignores each peer until it has asked that peer whether this member has run
//! before (`peer/src/first_start_check.rs`). This also holds after restarts, because the log may so far contain only
//! entries from peers that did not know.

use disk::{Disk, DiskFile, OpenMode, OsDisk};
use std::io;
use std::path::Path;

const MARKER: &str = member::boot::dirs::FIRST_START;
const CONTENTS: &str = "This member has not been through its first start yet. It removes this file itself.\n";

/// Whether the first start is in progress.
pub fn is_in_progress(disk: &OsDisk) -> io::Result<bool> {
    disk.exists(MARKER)
}

/// Like [`is_in_progress`], for a data directory that is not open yet.
pub fn is_marked(data_dir: &Path) -> bool {
    data_dir.join(MARKER).exists()
}

/// Creates the marker durably. Call this before writing anything else.
pub fn begin(disk: &OsDisk) -> io::Result<()> {
    let dir = disk::parent(MARKER);
    disk.create_dir(dir)?;
    disk.remove_if_exists(MARKER)?;
    let file = disk.open(MARKER, OpenMode::Create)?;
    file.write_at(0, &[CONTENTS.as_bytes()])?;
    file.sync()?;
    disk.sync_dir(dir)
}

/// Removes the marker durably. Call this before peers can learn that this member has run.
pub fn end(disk: &OsDisk) -> io::Result<()> {
    disk.remove_if_exists(MARKER)?;
    disk.sync_dir(disk::parent(MARKER))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::scratch::scratch_disk;

    #[test]
    fn first_start_is_in_progress_until_the_marker_is_removed() {
        let (_directory, disk) = &scratch_disk("first-start");
        assert!(!is_in_progress(disk).unwrap());
        begin(disk).unwrap();
        begin(disk).expect("an interrupted start can be repeated");
        assert!(is_in_progress(disk).unwrap());
        end(disk).unwrap();
        assert!(!is_in_progress(disk).unwrap());
        end(disk).expect("removing the marker is idempotent");
    }
}
