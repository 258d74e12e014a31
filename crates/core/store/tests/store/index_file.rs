//! The index file spares a start the reading of values. Whatever happens to it, the store opens with the same content.

use crate::support::*;
use disk::{Disk, OpenMode, SimDisk, SimFaults};
use proto::etcdserverpb as pb;
use store::{Fault, Settings, Store};

const DIR: &str = "store";
const INDEX: &str = "store/index";

/// 200 keys with values of 2 KB, every tenth with a lease, and an index file.
fn indexed(disk: &SimDisk) -> Store {
    let mut store = Store::create(disk, DIR, settings()).unwrap();
    apply(&mut store, grant(7, 100)).unwrap();
    for at in 0..200 {
        let put = put_request(&format!("k{at:03}"), &"v".repeat(2_000), if at % 10 == 0 { 7 } else { 0 });
        apply(&mut store, pb::InternalRaftRequest { put: Some(put), ..request() }).unwrap();
    }
    assert!(write_index(&mut store).unwrap());
    store
}

/// Reopens the store and compares it. Returns it and the bytes that the start has read.
fn reopened(mut store: Store, disk: &SimDisk) -> (Store, u64) {
    store.sync().unwrap();
    let content = |store: &Store| (image_of(&store.view()), store.view().link(), store.view().lease_keys(7));
    let expected = content(&store);
    drop(store);
    let before = disk.stats().read_bytes;
    let store = Store::open(disk, DIR, settings()).unwrap();
    let read_bytes = disk.stats().read_bytes - before;
    assert!(content(&store) == expected, "the content is the same");
    (store, read_bytes)
}

fn compact_and_sweep(store: &mut Store) {
    let revision = store.view().revision();
    apply(store, compact(revision)).unwrap();
    sweep_all(store);
}

#[test]
fn a_start_reads_the_index_file_and_the_last_segment() {
    let disk = disk();
    let (mut store, read_bytes) = reopened(indexed(&disk), &disk);
    assert!(read_bytes < 40_000 && store.stats().size_bytes > 400_000, "{read_bytes} bytes");
    assert!(!write_index(&mut store).unwrap(), "the file is still current");
}

#[test]
fn keys_that_were_deleted_and_swept_since_the_index_file_stay_deleted() {
    let disk = disk();
    let mut store = indexed(&disk);
    apply(&mut store, delete("k000", "k100")).unwrap();
    for round in 0..3 {
        for _ in 0..10 {
            apply(&mut store, put("filler", &"v".repeat(2_000))).unwrap();
        }
        // Only a segment that is rewritten loses its deletions, and only after all before it.
        apply(&mut store, delete("k100", "k190")).unwrap();
        compact_and_sweep(&mut store);
        assert_eq!(store.view().count(store::keys::KeyRange::ALL), 11, "round {round}");
    }
    let (store, _) = reopened(store, &disk);
    assert!(disk.exists(INDEX).unwrap(), "the file was used");
    assert_eq!(store.stats().keys, 11);
}

#[test]
fn a_damaged_index_file_is_removed() {
    let len = |disk: &SimDisk| disk.open(INDEX, OpenMode::Read).unwrap().len().unwrap();
    for part in 0..20 {
        let disk = disk();
        let store = indexed(&disk);
        let at = len(&disk) * part / 20;
        match part % 2 {
            0 => disk.flip_bit(INDEX, at, 3).unwrap(),
            _ => disk.open(INDEX, OpenMode::ReadWrite).unwrap().truncate(at).unwrap(),
        }
        let (mut store, read_bytes) = reopened(store, &disk);
        assert!(read_bytes > 400_000 && !disk.exists(INDEX).unwrap() && store.stats().is_index_discarded);
        assert!(write_index(&mut store).unwrap(), "a new one is due at once");
    }
}

/// An operator copies an older backup of the directory over it, or a snapshot replaces the log.
#[test]
fn the_index_file_of_a_later_or_another_log_is_removed() {
    let other = disk();
    drop(indexed(&other));
    let source = other.open(INDEX, OpenMode::Read).unwrap();
    let mut bytes = vec![0; source.len().unwrap() as usize];
    source.read_at(0, &mut bytes).unwrap();
    for (puts, value) in [(100, "v"), (300, "w")] {
        let disk = disk();
        let mut store = Store::create(&disk, DIR, settings()).unwrap();
        apply(&mut store, grant(7, 100)).unwrap();
        for at in 0..puts {
            let put = put_request(&format!("k{at:03}"), &value.repeat(2_000), if at % 10 == 0 { 7 } else { 0 });
            apply(&mut store, pb::InternalRaftRequest { put: Some(put), ..request() }).unwrap();
        }
        disk.open(INDEX, OpenMode::Create).unwrap().write_at(0, &[&bytes]).unwrap();
        reopened(store, &disk);
        assert!(!disk.exists(INDEX).unwrap());
    }
    let disk = disk();
    let mut store = indexed(&disk);
    let view = store.view();
    store.install(&image_of(&view), view.applied() + 1, view.term(), view.conf_state()).unwrap();
    reopened(store, &disk);
    assert!(!disk.exists(INDEX).unwrap());
}

#[test]
fn a_failed_index_file_leaves_the_previous_one() {
    let disk = disk();
    let mut store = indexed(&disk);
    for _ in 0..40 {
        apply(&mut store, put("more", &"v".repeat(2_000))).unwrap();
    }
    let mut writer = store.begin_index().unwrap().expect("it is due");
    assert!(!writer.step().unwrap());
    disk.set_faults(SimFaults { capacity_bytes: Some(0), ..SimFaults::default() });
    assert!(writer.step().unwrap_err().is_full());
    disk.set_faults(SimFaults::default());
    assert!(!disk.exists("store/index.tmp").unwrap());
    assert!(reopened(store, &disk).1 < 200_000);
}

fn scrub(store: &Store, disk: &SimDisk) -> Result<u64, Fault> {
    let (mut last, mut segments) = (None, 0);
    while let Some(mut scrub) = store.view().scrub(last.as_ref()) {
        while scrub.step(disk, 3_000)?.is_some() {}
        (last, segments) = (Some(scrub), segments + 1);
    }
    Ok(segments)
}

#[test]
fn damage_that_a_start_does_not_read_is_found_by_a_read_and_by_a_scrub() {
    let disk = disk();
    let mut store = indexed(&disk);
    apply(&mut store, delete("k100", "k150")).unwrap();
    compact_and_sweep(&mut store);
    assert_eq!(scrub(&store, &disk).unwrap(), store.stats().segments - 1, "rewritten segments pass too");
    store.sync().unwrap();
    drop(store);
    let damaged = format!("{DIR}/{}", disk.list(DIR).unwrap()[3]);
    disk.flip_bit(&damaged, 3_000, 0).unwrap();

    let store = Store::open(&disk, DIR, settings()).unwrap();
    let read = store.view().range(&range_request("k", "l", 0)).unwrap_err().to_string();
    assert!(read.contains(&damaged), "{read}");
    let shared = store.view().range_within(&range_request("k", "l", 0), &Default::default(), usize::MAX);
    assert_eq!(shared.unwrap_err().to_string(), read, "records that share a read are verified too");
    let strict = Store::open(&disk::Overlay::new(&disk), DIR, Settings { reads_index: false, ..settings() });
    assert!(strict.is_err(), "tools read everything");
    let found = scrub(&store, &disk).unwrap_err().to_string();
    assert!(found.contains(&damaged), "{found}");
    drop(store);
    let refused = Store::open(&disk, DIR, settings()).unwrap_err().to_string();
    assert_eq!(refused, found, "the next start refuses the directory");
}

#[test]
fn a_segment_that_was_rewritten_without_a_compaction_passes_the_scrub() {
    let disk = disk();
    let mut store = Store::create(&disk, DIR, settings()).unwrap();
    for at in 0..300 {
        apply(&mut store, put(&format!("k{at:03}"), "v")).unwrap();
    }
    store.begin_defragmentation();
    sweep_all(&mut store);
    assert!(store.stats().segments_swept > 0);
    assert_eq!(scrub(&store, &disk).unwrap(), store.stats().segments - 1);
}

#[test]
fn the_keys_of_one_lease_fill_several_frames() {
    let disk = disk();
    let mut store = indexed(&disk);
    let leased = |at| Some(put_request(&format!("{at:0100}"), &"v".repeat(300), 7));
    apply_all(&mut store, (0..4_000).map(|at| pb::InternalRaftRequest { put: leased(at), ..request() }).collect());
    apply(&mut store, put("next", "segment")).unwrap();
    assert!(write_index(&mut store).unwrap());
    let mut reader = disk::SegmentReader::open(&disk, INDEX, disk::SegmentPosition::Sealed).unwrap();
    assert!(std::iter::from_fn(|| reader.next().unwrap()).all(|frame| frame.body.len() < 150_000));
    assert_eq!(reopened(store, &disk).0.view().lease_keys(7).len(), 4_020);
}
