//! The revision log: arbitrary segment bytes, and frames with valid checksums and arbitrary content.

use crate::log::{bodies, newest, read, replace, rewrite};
use crate::requests::{apply, valid_requests};
use crate::store_fixture::{DIR, empty, read_all, settings};
use disk::{LogKind, SegmentHeader, SimDisk};
use store::Store;

/// A disk with a valid store, and the path of its newest segment.
fn valid_store() -> (SimDisk, String) {
    let (disk, mut store) = empty();
    for request in valid_requests() {
        apply(&mut store, &request).expect("a valid request");
    }
    store.sync().expect("the disk has no faults");
    drop(store);
    let path = newest(&disk, DIR);
    (disk, path)
}

/// If the store opens, reads and writes must not panic, and it must reopen after a sync.
fn open(disk: &SimDisk) {
    let Ok(mut store) = Store::open(disk.clone(), DIR, settings()) else { return };
    read_all(&store);
    for request in valid_requests() {
        if apply(&mut store, &request).is_err() {
            return;
        }
    }
    let _ = store.sweep(1 << 20);
    if store.sync().is_err() {
        return;
    }
    let applied = store.applied();
    drop(store);
    let again = Store::open(disk.clone(), DIR, settings()).expect("the store reopens");
    assert_eq!(again.applied(), applied);
}

/// Uses the input as the contents of the log's only segment.
pub fn file(bytes: &[u8]) {
    let (disk, path) = valid_store();
    replace(&disk, &path, bytes);
    open(&disk);
}

/// A valid segment and a truncated one.
pub fn file_seeds() -> Vec<Vec<u8>> {
    let (disk, path) = valid_store();
    let whole = read(&disk, &path);
    vec![whole[..whole.len() * 2 / 3].to_vec(), whole]
}

/// Frames with valid checksums.
pub fn frames(bytes: &[u8]) {
    let (disk, path) = valid_store();
    let header = SegmentHeader { kind: LogKind::REVISIONS, sequence: 1, chain_seed: 0 };
    rewrite(&disk, &path, header, bytes);
    open(&disk);
}

/// The frames of a valid segment.
pub fn frame_seeds() -> Vec<Vec<u8>> {
    let (disk, path) = valid_store();
    let bodies = bodies(&disk, &path);
    vec![crate::framing::join(bodies.iter().map(Vec::as_slice))]
}
