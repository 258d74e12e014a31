//! The revision log: arbitrary segment bytes, and frames with valid checksums and arbitrary content.

use crate::log::{bodies, newest, read, replace, rewrite};
use crate::requests::{apply, valid_requests};
use crate::store_fixture::{DIR, empty, read_all, settings};
use disk::{LogKind, SegmentHeader, SimDisk, SimFaults};
use prost::Message;
use proto::etcdserverpb::{InternalRaftRequest, PutRequest};
use store::{Settings, Store};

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
    let Ok(mut store) = Store::open(disk, DIR, settings()) else { return };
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
    let again = Store::open(disk, DIR, settings()).expect("the store reopens");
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

/// A disk with a valid store of several segments, and the path of its index file.
fn indexed_store() -> (SimDisk, String) {
    let disk = SimDisk::new(1, SimFaults::default());
    let mut store = Store::create(&disk, DIR, Settings { segment_bytes: 512, ..settings() }).expect("a store");
    let put = PutRequest { key: "large".into(), value: vec![7; 2_000].into(), ..Default::default() };
    let large = InternalRaftRequest { put: Some(put), ..Default::default() }.encode_to_vec().into();
    for request in valid_requests().into_iter().chain(std::iter::repeat_n(large, 20)) {
        apply(&mut store, &request).expect("a valid request");
    }
    let mut writer = store.begin_index().expect("the disk has no faults").expect("an index file is due");
    while !writer.step().expect("the disk has no faults") {}
    (disk, format!("{DIR}/index"))
}

/// An index file with valid checksums. Reads may then fail, but nothing may panic.
pub fn index(bytes: &[u8]) {
    let (disk, path) = indexed_store();
    rewrite(&disk, &path, SegmentHeader { kind: LogKind::INDEX, sequence: 1, chain_seed: 0 }, bytes);
    let store = Store::open(&disk, DIR, settings()).expect("no index file prevents a start");
    read_all(&store);
}

/// The frames of a valid index file.
pub fn index_seeds() -> Vec<Vec<u8>> {
    let (disk, path) = indexed_store();
    vec![crate::framing::join(bodies(&disk, &path).iter().map(Vec::as_slice))]
}
