//! Status, restore and error cases, on backups of a small store.

use std::collections::BTreeMap;
use std::fs;
use std::io::Write;
use std::path::{Path, PathBuf};

use disk::{OsDisk, SimDisk, SimFaults};
use member::boot::{self, Start};
use member::core::{Bounds, Config};
use member::ids::{Index, MemberId, Term};
use offline::{Error, Restore, Status, defrag, freshest, hash_kv, restore, status};
use prost::Message;
use proto::etcdserverpb as pb;
use proto::etcdserverpb::request_op::Request;
use sha2::{Digest, Sha256};
use store::{Entry, EntryKind, Settings, Store};
use tempfile::TempDir;

const URL: &str = "http://127.0.0.1:21001";

fn put(key: &str, value: &str) -> Request {
    Request::RequestPut(pb::PutRequest {
        key: key.to_owned().into(),
        value: value.to_owned().into(),
        ..pb::PutRequest::default()
    })
}

fn entry(index: u64, request: Request) -> Entry {
    let mut message = pb::InternalRaftRequest {
        header: Some(pb::RequestHeader { id: index, ..Default::default() }),
        ..Default::default()
    };
    match request {
        Request::RequestPut(put) => message.put = Some(put),
        Request::RequestDeleteRange(delete) => message.delete_range = Some(delete),
        other => panic!("unsupported request: {other:?}"),
    }
    Entry { index: Index(index), term: Term(1), kind: EntryKind::Normal, data: message.encode_to_vec().into() }
}

/// A store with a key that was changed, one that was deleted, and a long one.
fn small_store() -> Store {
    let disk = SimDisk::new(1, SimFaults::default());
    let mut store = Store::create(&disk, "store", Settings::default()).unwrap();
    let delete = Request::RequestDeleteRange(pb::DeleteRangeRequest { key: "b".into(), ..Default::default() });
    let requests = [put("a", "1"), put("b", "1"), put("a", "2"), delete, put("c", &"3".repeat(20_000))];
    let entries: Vec<Entry> = (1..).zip(requests).map(|(index, request)| entry(index, request)).collect();
    store.apply(&entries, &|_| false).unwrap();
    store
}

/// A backup as `etcdctl snapshot save` writes it.
fn backup(dir: &TempDir) -> PathBuf {
    let mut bytes = Vec::new();
    let image = small_store().view().image().unwrap();
    let mut sink = |piece: &[u8]| {
        bytes.extend_from_slice(piece);
        Ok(())
    };
    image.write(&mut sink).unwrap();
    let hash = Sha256::digest(&bytes);
    bytes.extend_from_slice(&hash);
    let path = dir.path().join("backup.db");
    fs::write(&path, bytes).unwrap();
    path
}

fn flags(snapshot: &Path, data_dir: PathBuf) -> Restore {
    Restore {
        snapshot: snapshot.to_owned(),
        data_dir,
        wal_dir: None,
        name: "m1".to_owned(),
        initial_cluster: format!("m1={URL},m2=http://127.0.0.1:21002"),
        initial_cluster_token: "t".to_owned(),
        initial_advertise_peer_urls: URL.to_owned(),
        skip_hash_check: false,
        bump_revision: 0,
        lock_timeout: Some(std::time::Duration::ZERO),
    }
}

fn open(dir: &Path) -> boot::Opened {
    let disk = OsDisk::new(dir).unwrap();
    let identity = boot::identity(&disk).unwrap().expect("the log has an identity");
    let config = Config {
        tick_ms: 100,
        priority: 0,
        torn_tail_timeout: std::time::Duration::ZERO,
        raft: raft::Config::new(identity.member_id, 3),
        catch_up_entries: 10,
        read_retry_ticks: 5,
        hold_ticks: 70,
        bounds: Bounds::default(),
        checks_changes: true,
        backlog_bytes_max: 1 << 20,
        incarnation: 1,
    };
    boot::open(&disk, identity, Start::Join, config, Settings::default()).unwrap_or_else(|fault| panic!("{fault}"))
}

#[test]
fn a_backup_becomes_a_member() {
    let dir = TempDir::new().unwrap();
    let backup = backup(&dir);
    let data = dir.path().join("m1.etcd");
    let restored = restore(&flags(&backup, data.clone())).unwrap();
    assert_eq!((restored.revision, restored.compacted, restored.cluster.members.len()), (6, -1, 2));
    assert_eq!(fs::read_dir(&data).unwrap().count(), 1, "only the member directory remains");
    assert!(data.join("member/snap").is_dir() && data.join("member/wal").is_dir());
    assert_eq!(member::migration::find(&OsDisk::new(&data).unwrap()).unwrap(), member::migration::Found::Nothing);
    assert_eq!(offline::Location::of(&data), offline::Location::Member(data.clone()));
    let opened = open(&data);
    assert_eq!(opened.identity.member_id, MemberId(restored.cluster.me));
    assert_eq!(opened.store.applied(), (Index(2), Term(1)), "one entry for each initial member");
    let view = opened.store.view();
    let original = small_store().view();
    assert_eq!(view.hash_kv(0).unwrap(), original.hash_kv(0).unwrap());
    let names: Vec<&str> = view.roster().members().map(|member| member.name.as_str()).collect();
    assert!(names.contains(&"m1") && names.contains(&"m2"), "{names:?}");
    assert_eq!(opened.core.conf_state().voters.len(), 2);

    let taken = restore(&flags(&backup, data.clone())).unwrap_err().to_string();
    assert_eq!(taken, format!("data-dir {:?} not empty or could not be read", data.display().to_string()));
}

#[test]
fn a_bumped_revision_compacts_earlier_history() {
    let dir = TempDir::new().unwrap();
    let data = dir.path().join("data");
    let raised = Restore { bump_revision: 1000, ..flags(&backup(&dir), data.clone()) };
    let restored = restore(&raised).unwrap();
    assert_eq!((restored.revision, restored.compacted), (1006, 1006));
    let view = open(&data).store.view();
    assert_eq!((view.revision(), view.compacted()), (1006, 1006));
    assert!(view.kv_at(b"a", 1006).unwrap().is_some());
    assert_eq!(view.kv_at(b"a", 6).unwrap(), None);
}

#[test]
fn a_data_directory_is_a_backup_too() {
    let dir = TempDir::new().unwrap();
    let backup = backup(&dir);
    let first = dir.path().join("first");
    restore(&flags(&backup, first.clone())).unwrap();
    // A script may pass the path at which etcd keeps its database file.
    let file = first.join("member/snap/db");
    let lock_timeout = flags(&backup, first.clone()).lock_timeout;
    assert_eq!(hash_kv(&file, 0, lock_timeout).unwrap(), small_store().view().hash_kv(0).unwrap());
    assert_eq!(status(&file, lock_timeout).unwrap().keys, 2);
    let second = dir.path().join("second");
    assert_eq!(restore(&flags(&file, second.clone())).unwrap().revision, 6);
    let [before, after] = defrag(&second, lock_timeout, |_| ()).unwrap();
    assert!(after.size_bytes <= before.size_bytes);
    let found = freshest(&[first.clone(), second.clone()], lock_timeout).unwrap();
    assert_eq!(
        (found[0].dir.clone(), found[0].last_term, found[0].last_index, found[0].revision),
        (first.clone(), 1, 2, 6)
    );

    for segment in fs::read_dir(second.join("member/store")).unwrap() {
        fs::write(segment.unwrap().path(), [7; 100]).unwrap();
    }
    let damaged = freshest(&[first.clone(), second.clone()], lock_timeout).unwrap_err().to_string();
    assert!(damaged.starts_with(&format!("{}: member/store", second.display())), "{damaged}");

    let _running = OsDisk::lock(&first).unwrap();
    let refused = hash_kv(&first, 0, lock_timeout).unwrap_err();
    assert!(matches!(&refused, Error::InUse(path) if *path == first), "{refused}");
}

/// Every file below a directory, with its content.
fn tree(dir: &Path) -> BTreeMap<PathBuf, Vec<u8>> {
    let mut files = BTreeMap::new();
    for entry in fs::read_dir(dir).unwrap() {
        let path = entry.unwrap().path();
        if path.is_dir() {
            files.extend(tree(&path));
        } else {
            let content = fs::read(&path).unwrap();
            files.insert(path, content);
        }
    }
    files
}

#[test]
fn reading_a_data_directory_does_not_modify_it() {
    let dir = TempDir::new().unwrap();
    let data = dir.path().join("data");
    restore(&flags(&backup(&dir), data.clone())).unwrap();
    let tear = |part| {
        let newest = tree(&data.join(part)).into_keys().next_back().unwrap();
        fs::File::options().append(true).open(newest).unwrap().write_all(b"torn").unwrap();
    };

    // A crash has left an incomplete last record in the store, whose entries the log still has.
    tear("member/store");
    let before = tree(&data);
    assert_eq!(restore(&flags(&data, dir.path().join("copy"))).unwrap().revision, 6);
    assert!(tree(&data) == before, "no file has changed");

    tear("member/log");
    let before = tree(&data);
    let lock_timeout = flags(&data, data.clone()).lock_timeout;
    assert_eq!(status(&data, lock_timeout).unwrap().keys, 2);
    assert_eq!(hash_kv(&data, 0, lock_timeout).unwrap(), small_store().view().hash_kv(0).unwrap());
    assert_eq!(freshest(std::slice::from_ref(&data), lock_timeout).unwrap()[0].revision, 6);
    let refusal = restore(&flags(&data, dir.path().join("second"))).unwrap_err();
    assert!(matches!(refusal, offline::Error::NeedsSalvage { .. }), "{refusal}");
    assert!(tree(&data) == before, "no file has changed");
    let opened = open(&data);
    assert!(opened.torn_tail.is_some(), "the end of the log is repaired when a member starts");
}

#[test]
fn an_image_matches_its_store() {
    let dir = TempDir::new().unwrap();
    let backup = backup(&dir);
    let Status { revision, keys, size_bytes, version, .. } = status(&backup, None).unwrap();
    assert_eq!((revision, keys, version.as_str()), (6, 2, ""));
    assert_eq!(size_bytes + 32, fs::metadata(&backup).unwrap().len());
    let view = small_store().view();
    for revision in 0..=6 {
        assert_eq!(hash_kv(&backup, revision, None).unwrap(), view.hash_kv(revision).unwrap(), "at {revision}");
    }
    let future = hash_kv(&backup, 7, None).unwrap_err().to_string();
    assert_eq!(future, "mvcc: required revision is a future revision");
}

/// Corrupts a backup, and asserts that status and restore fail and leave no files.
#[track_caller]
fn refuses(change: impl FnOnce(&mut Vec<u8>), skip_hash_check: bool, why: &str) {
    let dir = TempDir::new().unwrap();
    let path = backup(&dir);
    let mut bytes = fs::read(&path).unwrap();
    change(&mut bytes);
    fs::write(&path, bytes).unwrap();
    let message = status(&path, None).unwrap_err().to_string();
    assert!(message.starts_with("snapshot file integrity check failed."), "{message}");
    let parent = dir.path().join("new");
    let (data, wal_dir) = (parent.join("a/data"), Some(parent.join("b/wal")));
    let refused = restore(&Restore { skip_hash_check, wal_dir, ..flags(&path, data) }).unwrap_err().to_string();
    assert!(refused.contains(why), "{refused}");
    assert!(!parent.exists(), "nothing is left behind");
}

#[test]
fn damaged_and_foreign_files_are_refused() {
    // Flipping a bit in a value leaves the structure intact.
    let flip = |bytes: &mut Vec<u8>| {
        let at = bytes.windows(100).position(|part| part == [b'3'; 100]).expect("the long value");
        bytes[at + 50] ^= 1;
    };
    refuses(flip, false, "expected sha256 [");
    // The hash is also reported if the damage stops the restore first.
    refuses(|bytes| bytes[..8192].fill(0), false, "expected sha256 [");
    refuses(|bytes| bytes.truncate(bytes.len() / 2), false, "missing hash");
    refuses(|bytes| bytes.truncate(bytes.len() / 2), false, "is truncated: copy it again");
    refuses(|bytes| bytes.truncate(bytes.len() / 2), true, "the file is truncated");
    refuses(|bytes| *bytes = b"no database".repeat(1000), true, "not a bbolt database");
    refuses(|bytes| bytes.clear(), true, "not a bbolt database");
}

#[test]
fn every_command_names_the_kind_of_a_foreign_file() {
    let dir = TempDir::new().unwrap();
    let path = dir.path().join("backup.db");
    let hint = format!("\n{} is a gzip file, not an etcd snapshot: unpack it with `gunzip < ", path.display());
    // The second length is that of a file with a checksum.
    for (length, first) in [(100, "snapshot missing hash but --skip-hash-check=false\n"), (544, "expected sha256 [")] {
        fs::write(&path, b"\x1f\x8b".repeat(length / 2)).unwrap();
        let restored = |skip_hash_check| restore(&Restore { skip_hash_check, ..flags(&path, dir.path().join("data")) });
        let errors =
            [restored(false).err(), restored(true).err(), status(&path, None).err(), hash_kv(&path, 0, None).err()];
        let errors = errors.map(|error| error.unwrap().to_string());
        assert!(errors[0].starts_with(first), "{errors:?}");
        assert!(errors.iter().all(|error| error.contains(&hint)), "{errors:?}");
    }
}

#[test]
fn a_missing_file_is_refused() {
    let dir = TempDir::new().unwrap();
    let (missing, data) = (dir.path().join("none"), dir.path().join("data"));
    let text = format!("{}: no such file or directory", missing.display());
    assert_eq!(status(&missing, None).unwrap_err().to_string(), format!("stat {text}"));
    assert_eq!(restore(&flags(&missing, data.clone())).unwrap_err().to_string(), format!("open {text}"));
    assert!(!data.exists());
}

#[test]
fn the_log_can_be_outside_the_data_directory() {
    let dir = TempDir::new().unwrap();
    let (data, wal) = (dir.path().join("data"), dir.path().join("disk/wal"));
    let backup = backup(&dir);
    let with_wal =
        |snapshot| Restore { wal_dir: Some(wal.clone()), skip_hash_check: true, ..flags(snapshot, data.clone()) };
    let half = dir.path().join("half.db");
    let bytes = fs::read(&backup).unwrap();
    fs::write(&half, &bytes[..bytes.len() / 2]).unwrap();
    restore(&with_wal(&half)).unwrap_err();
    assert!(!data.exists() && !wal.exists(), "a restore that fails leaves nothing");

    restore(&with_wal(&backup)).unwrap();
    assert_eq!(fs::read_link(data.join("member/log")).unwrap(), wal.join("log"));
    assert_eq!(fs::read_dir(wal.join("log")).unwrap().count(), 2, "a segment, and the record of its owner");
    let found = freshest(std::slice::from_ref(&data), Some(std::time::Duration::ZERO)).unwrap();
    assert_eq!(found[0].last_index, 2, "the log is found there");

    fs::remove_dir_all(&data).unwrap();
    let refused = restore(&with_wal(&backup)).unwrap_err().to_string();
    assert_eq!(refused, format!("wal-dir {:?} exists", wal.display().to_string()));
    assert!(!data.exists());
}

/// The files of a directory with their bytes.
fn bytes(dir: &Path) -> Vec<(PathBuf, Vec<u8>)> {
    let paths = fs::read_dir(dir).unwrap().map(|entry| entry.unwrap().path());
    paths.map(|path| (path.clone(), fs::read(path).unwrap())).collect()
}

#[test]
fn a_copied_directory_cannot_open_the_log_of_a_running_member() {
    let dir = TempDir::new().unwrap();
    let (data, wal, copy) = (dir.path().join("data"), dir.path().join("wal"), dir.path().join("copy"));
    restore(&Restore { wal_dir: Some(wal.clone()), ..flags(&backup(&dir), data.clone()) }).unwrap();
    assert!(std::process::Command::new("cp").arg("-a").arg(&data).arg(&copy).status().unwrap().success());
    let log = wal.join("log");
    let running = [OsDisk::lock(&data).unwrap(), OsDisk::lock(&log).unwrap()];
    // Simulate a write in progress.
    let segment = fs::read_dir(&log).unwrap().next().unwrap().unwrap().path();
    let mut file = fs::OpenOptions::new().append(true).open(segment).unwrap();
    std::io::Write::write_all(&mut file, b"the beginning of a frame").unwrap();
    let before = bytes(&log);

    let lock_timeout = Some(std::time::Duration::ZERO);
    let in_use = |error: Error| matches!(error, Error::InUse(path) if path == copy.join("member/log"));
    assert!(in_use(freshest(std::slice::from_ref(&copy), lock_timeout).unwrap_err()));
    assert!(in_use(restore(&flags(&copy, dir.path().join("other"))).unwrap_err()));
    assert!(bytes(&log) == before, "the log was changed");
    drop(running);
    assert_eq!(freshest(std::slice::from_ref(&copy), lock_timeout).unwrap()[0].last_index, 2);
}

/// Concurrent restores into the same directories wait for the lock. Only the first succeeds.
#[test]
fn a_second_restore_leaves_the_first_alone() {
    let dir = TempDir::new().unwrap();
    let (data, wal) = (dir.path().join("data"), dir.path().join("wal"));
    let backup = backup(&dir);
    let lock_timeout = Some(std::time::Duration::from_secs(60));
    let both = Restore { wal_dir: Some(wal.clone()), lock_timeout, ..flags(&backup, data.clone()) };
    let done = std::thread::scope(|scope| {
        let restores = [0; 4].map(|_| scope.spawn(|| restore(&both)));
        restores.map(|restore| restore.join().unwrap())
    });
    assert_eq!(done.iter().filter(|done| done.is_ok()).count(), 1, "{done:?}");
    assert_eq!(freshest(std::slice::from_ref(&data), lock_timeout).unwrap()[0].last_index, 2);
    assert_eq!(fs::read_dir(&wal).unwrap().count(), 1, "only the log");
}

#[test]
fn a_killed_restore_does_not_block_the_next() {
    let dir = TempDir::new().unwrap();
    let (data, wal) = (dir.path().join("data"), dir.path().join("wal"));
    let again = Restore { wal_dir: Some(wal.clone()), ..flags(&backup(&dir), data.clone()) };
    // The files that a killed restore leaves.
    fs::create_dir_all(data.join("restore.partial/member/store")).unwrap();
    fs::create_dir_all(wal.join("log")).unwrap();
    fs::write(wal.join("log/0000000000000000.wal"), "half").unwrap();
    // The directory may belong to a restore into another data directory.
    fs::write(wal.join("restore.partial"), dir.path().join("other").display().to_string()).unwrap();
    assert!(restore(&again).unwrap_err().to_string().ends_with("exists"));
    assert!(wal.join("log/0000000000000000.wal").exists());

    fs::write(wal.join("restore.partial"), data.display().to_string()).unwrap();
    restore(&again).unwrap();
    assert_eq!(freshest(&[data], again.lock_timeout).unwrap()[0].last_index, 2);
    assert_eq!(fs::read_dir(&wal).unwrap().count(), 1, "only the log");
}
