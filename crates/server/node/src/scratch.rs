//! A disk in a temporary directory, for unit tests.

use disk::OsDisk;
use testkit::Scratch;

/// The directory is removed when the first value is dropped.
pub fn scratch_disk(title: &str) -> (Scratch, OsDisk) {
    let directory = Scratch::new(title);
    let disk = OsDisk::new(&*directory).expect("the directory exists");
    (directory, disk)
}
