//! On a full disk the store keeps running and loses nothing, and background work yields its space to client writes.

use crate::support::*;
use disk::{Disk, SimDisk, SimFaults};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use store::{Fault, Store};

const DIR: &str = "revisions";

fn few_files(files_max: u64) -> SimFaults {
    SimFaults { files_max: Some(files_max), ..SimFaults::default() }
}

fn reopened(store: Store, disk: &SimDisk) -> Store {
    drop(store);
    Store::open(disk, DIR, settings()).unwrap()
}

/// If the next segment cannot be created, the active one keeps growing until there is space.
#[test]
fn failed_segment_creation_is_retried_later() {
    for over_quota in [false, true] {
        let disk = disk();
        let mut store = Store::create(&disk, DIR, settings()).unwrap();
        disk.set_faults(SimFaults { over_quota, ..few_files(1) });
        for at in 0..200 {
            apply(&mut store, put(&format!("k{at:03}"), &"v".repeat(100))).unwrap();
        }
        let stats = (store.stats().segments, disk.stats().no_space > 0);
        assert_eq!(stats, (1, true), "rotation was attempted and failed");
        disk.set_faults(SimFaults::default());
        apply(&mut store, put("with", "room")).unwrap();
        assert_eq!(store.stats().segments, 2);
        let hash = store.view().hash_kv(0).unwrap();
        store.sync().unwrap();
        assert_eq!(reopened(store, &disk).view().hash_kv(0).unwrap(), hash);
    }
}

/// Offsets end at 4 GiB, so the growth is limited. Applying then blocks.
#[test]
fn segment_growth_is_bounded() {
    let disk = disk();
    let mut store = Store::create(&disk, DIR, settings()).unwrap();
    let (shared_disk, waited) = (disk.clone(), Arc::new(AtomicU64::new(0)));
    let count = waited.clone();
    store.wait_when_full(Box::new(move |_| {
        if count.fetch_add(1, Ordering::Relaxed) == 2 {
            shared_disk.set_faults(SimFaults::default());
        }
        true
    }));
    disk.set_faults(few_files(1));
    let mut applied = 0;
    while waited.load(Ordering::Relaxed) == 0 {
        assert_eq!(store.stats().segments, 1);
        apply(&mut store, put(&format!("k{applied:03}"), &"v".repeat(500))).unwrap();
        applied += 1;
    }
    assert!((200..400).contains(&applied), "it waited at {applied}");
    assert_eq!((store.stats().segments, waited.load(Ordering::Relaxed)), (2, 3));
    let hash = store.view().hash_kv(0).unwrap();
    store.sync().unwrap();
    assert_eq!(reopened(store, &disk).view().hash_kv(0).unwrap(), hash);
}

/// Every failure for lack of space is reported as a full disk and can be retried.
#[test]
fn an_installation_that_cannot_create_a_file_can_be_retried() {
    for over_quota in [false, true] {
        let disk = disk();
        let mut store = Store::create(&disk, DIR, settings()).unwrap();
        for at in 0..200 {
            apply(&mut store, put(&format!("k{at:03}"), &"v".repeat(100))).unwrap();
        }
        let view = store.view();
        let image = image_of(&view);
        let hash = view.hash_kv(0).unwrap();
        let files = disk.list(DIR).unwrap().len() as u64;
        let mut refused = 0;
        for more in 0.. {
            disk.set_faults(SimFaults { over_quota, ..few_files(files + more) });
            match store.install(&image, view.applied() + 5, view.term(), view.conf_state()) {
                Ok(()) => break,
                Err(fault) => assert!(matches!(&fault, Fault::Disk { .. }) && fault.is_full(), "{fault}"),
            }
            refused += 1;
        }
        assert!(refused > 2, "{refused}");
        assert_eq!(reopened(store, &disk).view().hash_kv(0).unwrap(), hash);
    }
}

const RESERVE_BYTES: u64 = 4 << 10;

/// A compacted but unswept store whose segments are one third live.
fn half_dead(disk: &SimDisk) -> Store {
    let settings = store::Settings { sweep_reserve_bytes: RESERVE_BYTES, ..settings() };
    let mut store = Store::create(disk, DIR, settings).unwrap();
    for at in 0..300 {
        let key = if at % 3 == 0 { format!("k{at:03}") } else { "again".to_owned() };
        apply(&mut store, put(&key, &"v".repeat(100))).unwrap();
    }
    let revision = store.view().revision();
    apply(&mut store, compact(revision)).unwrap();
    store.sync().unwrap();
    store
}

/// Limits the free space of the disk to `bytes`.
fn set_free_bytes(disk: &SimDisk, bytes: u64) {
    let all = 1 << 40;
    disk.set_faults(SimFaults { capacity_bytes: Some(all), ..SimFaults::default() });
    let used = all - disk.free_bytes("").unwrap().unwrap();
    disk.set_faults(SimFaults { capacity_bytes: Some(used + bytes), ..SimFaults::default() });
}

/// Runs up to `times` sweep steps.
fn idle(store: &mut Store, times: u32, budget_bytes: u64) {
    for _ in 0..times {
        if store.wants_sweep() {
            store.sweep(budget_bytes).unwrap();
        }
    }
}

fn sweep_and_verify(mut store: Store, disk: &SimDisk) {
    let hash = store.view().hash_kv(0).unwrap();
    let before = store.stats().size_bytes;
    idle(&mut store, 1_000, 64 << 10);
    assert!(
        !store.wants_sweep() && store.stats().size_bytes * 4 < before * 3,
        "{} of {before}",
        store.stats().size_bytes
    );
    assert_eq!(store.view().hash_kv(0).unwrap(), hash);
    store.sync().unwrap();
    assert_eq!(reopened(store, disk).view().hash_kv(0).unwrap(), hash);
}

#[test]
fn a_sweep_starts_only_if_it_fits_on_the_disk() {
    let disk = disk();
    let mut store = half_dead(&disk);
    set_free_bytes(&disk, RESERVE_BYTES + 5_000);
    let before = disk.stats();
    idle(&mut store, 1_000, 64 << 10);
    assert_eq!(disk.stats().written_bytes, before.written_bytes, "no rewrite was started");
    assert!(!store.wants_sweep());
    let blocked = store.blocked_sweep().expect("the blocked sweep is reported");
    let free = RESERVE_BYTES + 5_000;
    assert!(
        blocked.free_bytes == Some(free) && blocked.required_bytes > free && blocked.dead_bytes > 10_000,
        "{blocked:?}"
    );
    // Client writes that fit still succeed.
    for at in 0..20 {
        apply(&mut store, put(&format!("l{at:03}"), &"v".repeat(100))).unwrap();
        store.flush().unwrap();
        idle(&mut store, 10, 64 << 10);
    }
    assert_eq!(disk.stats().no_space, before.no_space);
    set_free_bytes(&disk, RESERVE_BYTES + 40_000);
    sweep_and_verify(store, &disk);
    assert_eq!(disk.stats().no_space, before.no_space, "sweeps do not use the reserve");
}

/// Everything is deleted and compacted, and the free space is below the reserve. Dead segments may use the reserve
/// briefly.
#[test]
fn dead_segments_are_swept_below_the_reserve() {
    let disk = disk();
    let settings = store::Settings { sweep_reserve_bytes: 1 << 20, ..settings() };
    let mut store = Store::create(&disk, DIR, settings).unwrap();
    for at in 0..600 {
        apply(&mut store, put(&format!("k{:03}", at % 50), &"v".repeat(100))).unwrap();
    }
    apply(&mut store, delete("k", "l")).unwrap();
    apply(&mut store, put("last", "v")).unwrap();
    let revision = store.view().revision();
    apply(&mut store, compact(revision)).unwrap();
    store.sync().unwrap();
    let before = store.stats();
    assert!(before.segments > 8, "{before:?}");
    set_free_bytes(&disk, 6_000);
    let hash = store.view().hash_kv(0).unwrap();
    idle(&mut store, 1_000, 64 << 10);
    let after = store.stats();
    assert!(after.size_bytes < 2 * 8_192 && after.sweeps_aborted == 0, "{after:?}");
    assert_eq!((store.wants_sweep(), store.blocked_sweep(), disk.stats().no_space), (false, None, 0));
    assert_eq!(reopened(store, &disk).view().hash_kv(0).unwrap(), hash);
}

/// A rewrite is aborted as soon as client writes need its space, so they never wait for it.
#[test]
fn client_writes_abort_a_rewrite_to_get_space() {
    let disk = disk();
    let settings = store::Settings { segment_bytes: 8 << 20, ..settings() };
    let mut store = Store::create(&disk, DIR, settings).unwrap();
    store.wait_when_full(Box::new(|fault| panic!("unexpected wait: {fault}")));
    let value = "v".repeat(50_000);
    // One value in twenty stays live, which amounts to 400 kB per segment.
    for at in 0..500 {
        let key = if at % 20 == 0 { format!("k{at:04}") } else { "again".to_owned() };
        apply(&mut store, put(&key, &value)).unwrap();
    }
    let revision = store.view().revision();
    apply(&mut store, compact(revision)).unwrap();
    store.sync().unwrap();
    set_free_bytes(&disk, 600_000);
    let free = || disk.free_bytes("").unwrap().unwrap();
    let before = store.stats().size_bytes;
    for _ in 0..10_000 {
        if free() < 400_000 {
            break;
        }
        idle(&mut store, 1, 100_000);
    }
    assert!(free() < 400_000, "the rewrite is in progress");
    set_free_bytes(&disk, 10_000);
    for at in 0..4 {
        apply(&mut store, put(&format!("l{at}"), &value)).unwrap();
        store.flush().unwrap();
    }
    assert_eq!(store.stats().sweeps_aborted, 1);
    set_free_bytes(&disk, 600_000);
    let hash = store.view().hash_kv(0).unwrap();
    idle(&mut store, 10_000, 1 << 20);
    assert!(store.stats().size_bytes * 2 < before, "{} of {before}", store.stats().size_bytes);
    assert_eq!(store.view().hash_kv(0).unwrap(), hash);
    store.sync().unwrap();
    assert_eq!(reopened(store, &disk).view().hash_kv(0).unwrap(), hash);
}

/// Installing a snapshot aborts a rewrite too.
#[test]
fn a_snapshot_aborts_a_rewrite_to_get_space() {
    let disk = disk();
    let settings = store::Settings { segment_bytes: 8 << 20, ..settings() };
    let mut store = Store::create(&disk, DIR, settings).unwrap();
    let value = "v".repeat(50_000);
    for at in 0..200 {
        let key = if at % 20 == 0 { format!("k{at:04}") } else { "again".to_owned() };
        apply(&mut store, put(&key, &value)).unwrap();
    }
    let revision = store.view().revision();
    apply(&mut store, compact(revision)).unwrap();
    store.sync().unwrap();
    set_free_bytes(&disk, 800_000);
    let free = || disk.free_bytes("").unwrap().unwrap();
    for _ in 0..10_000 {
        if free() < 600_000 {
            break;
        }
        idle(&mut store, 1, 100_000);
    }
    assert!(free() < 600_000, "the rewrite is in progress");
    let view = store.view();
    let (image, hash) = (image_of(&view), view.hash_kv(0).unwrap());
    store.install(&image, view.applied() + 5, view.term(), view.conf_state().clone()).unwrap();
    assert_eq!(store.view().hash_kv(0).unwrap(), hash);
}

/// With a quota or without free inodes, the reported free space is misleading.
#[test]
fn a_failed_sweep_backs_off() {
    for over_quota in [false, true] {
        let disk = disk();
        let mut store = half_dead(&disk);
        let files = disk.list(DIR).unwrap().len() as u64;
        disk.set_faults(SimFaults { over_quota, ..few_files(files) });
        idle(&mut store, 1_000, 64 << 10);
        assert_eq!((store.stats().sweeps_aborted, disk.stats().no_space), (1, 1));
        // The log has grown by an eighth of a segment.
        for at in 0..8 {
            apply(&mut store, put(&format!("l{at:03}"), &"v".repeat(100))).unwrap();
            idle(&mut store, 100, 64 << 10);
        }
        assert_eq!(store.stats().sweeps_aborted, 2);
        disk.set_faults(SimFaults::default());
        idle(&mut store, 100, 64 << 10);
        assert_eq!(store.stats().segments_swept, 0, "the backoff is still in effect");
        for at in 0..8 {
            apply(&mut store, put(&format!("m{at:03}"), &"v".repeat(100))).unwrap();
        }
        sweep_and_verify(store, &disk);
    }
}

/// Dead segments free much more space than they need, so the backoff of other rewrites does not apply to them.
#[test]
fn a_failed_sweep_does_not_delay_dead_segments() {
    let disk = disk();
    let mut store = half_dead(&disk);
    for _ in 0..300 {
        apply(&mut store, put("again", &"v".repeat(100))).unwrap();
    }
    store.sync().unwrap();
    disk.set_faults(few_files(disk.list(DIR).unwrap().len() as u64));
    idle(&mut store, 1_000, 64 << 10);
    assert_eq!((store.stats().sweeps_aborted, store.stats().segments_swept), (1, 0));
    disk.set_faults(SimFaults::default());
    let revision = store.view().revision();
    apply(&mut store, compact(revision)).unwrap();
    let hash = store.view().hash_kv(0).unwrap();
    idle(&mut store, 1_000, 64 << 10);
    assert!(store.stats().segments_swept > 0, "{:?}", store.stats());
    assert_eq!(store.view().hash_kv(0).unwrap(), hash);
}

#[test]
fn a_sweep_is_aborted_when_space_runs_low() {
    let disk = disk();
    let mut store = half_dead(&disk);
    let files = disk.list(DIR).unwrap();
    while disk.list(DIR).unwrap() == files {
        idle(&mut store, 1, 500);
    }
    idle(&mut store, 10, 500);
    set_free_bytes(&disk, RESERVE_BYTES);
    let before = disk.stats().written_bytes;
    idle(&mut store, 1_000, 500);
    assert_eq!((store.stats().sweeps_aborted, disk.stats().written_bytes), (1, before));
    assert_eq!(disk.list(DIR).unwrap(), files, "the temporary file is removed");
    set_free_bytes(&disk, RESERVE_BYTES + 40_000);
    sweep_and_verify(store, &disk);
}
