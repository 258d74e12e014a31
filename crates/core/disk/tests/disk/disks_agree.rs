//! Without faults, `SimDisk` and `OsDisk` return the same results.

use std::io;
use std::os::unix::fs::PermissionsExt;
use std::sync::Arc;

use disk::{Disk, DiskFile, OpenMode, OsDisk, SimDisk, SimFaults};
use fastrand::Rng;

fn kind<T>(result: io::Result<T>) -> Result<T, io::ErrorKind> {
    result.map_err(|error| error.kind())
}

/// Runs `steps` random calls and records every result.
fn trace(disk: &dyn Disk, seed: u64, steps: u32) -> Vec<String> {
    let mut rng = Rng::with_seed(seed);
    let mut trace = Vec::new();
    let mut files: Vec<Arc<dyn DiskFile>> = Vec::new();
    let paths = ["a", "b", "wal/0", "wal/1", "wal/deep/2", "none/3", "wal", "../x", "a//b", ""];
    for _ in 0..steps {
        let path = paths[rng.usize(..paths.len())];
        let other = paths[rng.usize(..6)];
        let offset = rng.u64(..3000);
        let size = rng.usize(..1500);
        let line = match rng.u64(..14) {
            0..=2 => {
                let mode = [OpenMode::Read, OpenMode::ReadWrite, OpenMode::Create][rng.usize(..3)];
                let opened = disk.open(path, mode);
                let result = kind(opened.as_ref().map(|_| ()).map_err(|e| e.kind().into()));
                // Read-only files are not kept: the error for writing to one differs between systems.
                if let (Ok(file), true) = (opened, mode != OpenMode::Read) {
                    files.push(file);
                }
                format!("open {path} {mode:?}: {result:?}")
            }
            3 => match disk.list(path) {
                Ok(names) => format!("list {path}: {names:?}"),
                Err(error) => format!("list {path}: {:?}", error.kind()),
            },
            4 => format!("exists {path}: {:?}", kind(disk.exists(path))),
            5 if path != "a" && path != "b" => {
                format!("dir {path}: {:?}", kind(disk.create_dir(path)).is_ok())
            }
            6 => format!("sync dir {path}: {:?}", disk.sync_dir(path).is_ok()),
            7 => format!("remove {path}: {:?}", disk.remove(path).is_ok()),
            8 => format!("rename {path} {other}: {:?}", disk.rename(path, other).is_ok()),
            _ if files.is_empty() => continue,
            step => {
                let which = rng.usize(..files.len());
                let file = &files[which];
                match step {
                    9 | 10 => {
                        let (first, second) = (vec![which as u8 + 1; size], vec![0xee; size / 2]);
                        let result = kind(file.write_at(offset, &[&first, &second]));
                        format!("write {which} {offset} {size}: {result:?}")
                    }
                    11 => {
                        let mut bytes = vec![0; size];
                        let result = kind(file.read_at(offset, &mut bytes));
                        for spare in [0, size, size + size / 20, 2 * size] {
                            let mut out = Vec::with_capacity(1 + spare);
                            out.push(7);
                            assert_eq!(kind(file.read_to_vec(offset, size, &mut out)), result);
                            assert_eq!(out, [&[7], &bytes[..result.unwrap()]].concat());
                        }
                        format!("read {which} {offset}: {result:?} {bytes:?}")
                    }
                    12 => format!("truncate {which}: {:?}", kind(file.truncate(offset))),
                    _ => format!("sync {which}: {:?} {:?}", kind(file.sync()), kind(file.len())),
                }
            }
        };
        trace.push(line);
    }
    trace
}

#[test]
fn both_disks_give_the_same_answers() {
    for seed in 0..15 {
        let scratch = tempfile::tempdir().unwrap();
        let os = trace(&OsDisk::new(scratch.path().join("data")).unwrap(), seed, 300);
        let sim = trace(&SimDisk::new(seed, SimFaults::default()), seed, 300);
        for (number, (os, sim)) in os.iter().zip(&sim).enumerate() {
            assert_eq!(os, sim, "seed {seed}, call {number}");
        }
        assert_eq!(os.len(), sim.len());
    }
}

#[test]
fn only_the_owner_may_read_the_files() {
    let scratch = tempfile::tempdir().unwrap();
    let disk = OsDisk::new(scratch.path().join("new/data")).unwrap();
    disk.create_dir("wal/deep").unwrap();
    disk.open("wal/0", OpenMode::Create).unwrap();
    let mode = |path: &str| {
        let metadata = std::fs::metadata(disk.root().join(path)).unwrap();
        metadata.permissions().mode() & 0o777
    };
    assert_eq!(mode(""), 0o700);
    assert_eq!(mode("wal"), 0o700);
    assert_eq!(mode("wal/deep"), 0o700);
    assert_eq!(mode("wal/0"), 0o600);
}

#[test]
fn the_lock_of_a_data_directory_is_exclusive() {
    let scratch = tempfile::tempdir().unwrap();
    let held = OsDisk::lock(scratch.path().join("data")).unwrap();
    let error = OsDisk::lock(scratch.path().join("data")).unwrap_err();
    assert_eq!(error.kind(), io::ErrorKind::ResourceBusy);
    assert!(error.to_string().contains("is already in use"), "{error}");
    drop(held);
    OsDisk::lock(scratch.path().join("data")).unwrap();
}

#[test]
fn errors_name_the_path() {
    let scratch = tempfile::tempdir().unwrap();
    let disk = OsDisk::new(scratch.path().join("data")).unwrap();
    let error = disk.open("wal/7", OpenMode::Read).unwrap_err();
    assert_eq!(error.kind(), io::ErrorKind::NotFound);
    assert!(error.to_string().contains("wal/7"), "{error}");
    let error = disk.open("../secret", OpenMode::Read).unwrap_err();
    assert_eq!(error.kind(), io::ErrorKind::InvalidInput);
}

/// Syncing /dev/null fails, which shows whether a sync was attempted.
#[test]
fn without_sync_skips_syncs() {
    let device = OsDisk::new("/dev").unwrap();
    let refused = device.open("null", OpenMode::ReadWrite).unwrap().sync().unwrap_err();
    assert_eq!(refused.kind(), std::io::ErrorKind::InvalidInput);
    device.without_sync().open("null", OpenMode::ReadWrite).unwrap().sync().unwrap();
}
