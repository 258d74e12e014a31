//! Imports etcd data directories, including with a crash at every disk operation.

use super::wal::encode;
use super::*;
use crate::boot::{self, Opened, Start};
use crate::core::{Bounds, Config};
use disk::{SimDisk, SimFaults};
use proto::etcdserverpb as pb;

const IDENTITY: Identity = Identity { member_id: 7, cluster_id: 9 };
/// The applied index of the database.
const APPLIED: Index = 5;
/// The commit index of the log.
const COMMIT: Index = 8;
/// The last index of the log.
const LAST: Index = 9;
const FILE: &str = "member/wal/0000000000000000-0000000000000000.wal";

fn settings() -> store::Settings {
    store::Settings { member_id: 7, cluster_id: 9, ..store::Settings::default() }
}

fn entry(index: Index) -> raftpb::Entry {
    let context = r#"{"id":7,"peerURLs":["http://m:1"],"name":"m"}"#;
    let change = raftpb::ConfChange { node_id: 7, context: context.into(), ..Default::default() };
    let put = pb::PutRequest { key: format!("key{index}").into(), ..Default::default() };
    let header = Some(pb::RequestHeader { id: index, ..Default::default() });
    let put = pb::InternalRaftRequest { header, put: Some(put), ..Default::default() };
    let (r#type, data) = if index == 1 { (1, change.encode_to_vec()) } else { (0, put.encode_to_vec()) };
    raftpb::Entry { r#type, term: 1 + index / 4, index, data: data.into() }
}

/// Returns a log file with these entries, and its length without the trailing zeros.
fn log(entries: impl IntoIterator<Item = raftpb::Entry>, commit: Index) -> (Vec<u8>, usize) {
    log_around(entries, 0, [], commit)
}

/// Like `log`, with a snapshot from the leader between the entries.
fn log_around(
    entries: impl IntoIterator<Item = raftpb::Entry>,
    snapshot: Index,
    after: impl IntoIterator<Item = raftpb::Entry>,
    commit: Index,
) -> (Vec<u8>, usize) {
    let mut crc = 0;
    let identity = pb::Metadata { node_id: 7, cluster_id: 9 };
    let mut bytes = [encode(4, Vec::new(), &mut crc), encode(1, identity.encode_to_vec(), &mut crc)].concat();
    bytes.extend(encode(5, walpb::Snapshot::default().encode_to_vec(), &mut crc));
    for entry in entries {
        bytes.extend(encode(2, entry.encode_to_vec(), &mut crc));
    }
    if snapshot > 0 {
        let conf_state = raftpb::ConfState { voters: vec![7], ..Default::default() };
        let snapshot = walpb::Snapshot { index: snapshot, term: 1 + snapshot / 4, conf_state: Some(conf_state) };
        bytes.extend(encode(5, snapshot.encode_to_vec(), &mut crc));
    }
    for entry in after {
        bytes.extend(encode(2, entry.encode_to_vec(), &mut crc));
    }
    let state = raftpb::HardState { term: 4, vote: 3, commit };
    bytes.extend(encode(3, state.encode_to_vec(), &mut crc));
    let end = bytes.len();
    bytes.resize(end + 4096, 0);
    (bytes, end)
}

fn write(disk: &SimDisk, path: &str, bytes: &[u8]) {
    disk.create_dir(disk::parent(path)).unwrap();
    disk.remove_if_exists(path).unwrap();
    let file = disk.open(path, OpenMode::Create).unwrap();
    file.write_at(0, &[bytes]).unwrap();
    file.sync().unwrap();
    disk.sync_dir(disk::parent(path)).unwrap();
}

/// Returns a database with this applied index.
fn database(applied: Index) -> Vec<u8> {
    let disk = SimDisk::new(1, SimFaults::default());
    let mut store = Store::create(disk, "store", settings()).unwrap();
    let kind = |entry: &raftpb::Entry| match entry.r#type {
        0 => store::EntryKind::Normal,
        _ => store::EntryKind::ConfChange,
    };
    let entries: Vec<store::Entry> = (1..=applied)
        .map(entry)
        .map(|entry| store::Entry { index: entry.index, term: entry.term, kind: kind(&entry), data: entry.data })
        .collect();
    store.apply(&entries, &|_| false).unwrap();
    let mut bytes = Vec::new();
    let plan = store.view().image().unwrap();
    let mut sink = |piece: &[u8]| {
        bytes.extend_from_slice(piece);
        Ok(())
    };
    plan.write(&mut sink).unwrap();
    bytes
}

fn etcd() -> SimDisk {
    let disk = SimDisk::new(5, SimFaults::default());
    write(&disk, DATABASE, &database(APPLIED));
    write(&disk, FILE, &log((1..=LAST).map(entry), COMMIT).0);
    disk
}

fn open(disk: &SimDisk) -> Opened<SimDisk> {
    let config = Config {
        raft: raft::Config::new(IDENTITY.member_id, 3),
        catch_up_entries: 10,
        read_retry_ticks: 5,
        hold_ticks: 70,
        bounds: Bounds::default(),
        checks_changes: true,
        backlog_bytes_max: 1 << 20,
        incarnation: 1,
    };
    let opened = boot::open(disk.clone(), IDENTITY, Start::Join, config, settings());
    opened.unwrap_or_else(|fault| panic!("the imported member opens: {fault}"))
}

/// Asserts that all of etcd's data was imported.
fn expect_all(disk: &SimDisk) {
    assert_eq!(find(disk).unwrap(), Found::Nothing);
    let opened = open(disk);
    assert_eq!((opened.identity, opened.store.applied().0), (IDENTITY, APPLIED));
    assert_eq!(opened.store.view().revision(), APPLIED as i64);
    assert_eq!(opened.store.view().conf_state().voters, [7]);
    drop(opened);
    let (_, recovered) = Log::open(disk.clone(), dirs::LOG, crate::limits::LOG_SEGMENT_BYTES).unwrap();
    assert_eq!(recovered.hard_state, HardState { term: 4, vote: 3, commit: COMMIT });
    let kept: Vec<(Index, Term)> = recovered.entries.iter().map(|entry| (entry.index, entry.term)).collect();
    assert_eq!(kept, [(6, 2), (7, 2), (8, 3), (9, 3)]);
    assert_eq!(recovered.entries[3].data, entry(LAST).data);
}

#[test]
fn a_member_keeps_its_vote_and_its_entries() {
    let disk = etcd();
    assert_eq!((find(&disk).unwrap(), identity(&disk).unwrap()), (Found::Member, IDENTITY));
    let imported = import(&disk, settings()).unwrap();
    assert_eq!(imported, Some(Imported { identity: IDENTITY, applied: APPLIED, last: LAST, torn: None }));
    expect_all(&disk);
    assert_eq!(disk.list(&format!("{ARCHIVE}/snap")).unwrap(), ["db"]);
    assert_eq!(disk.list(&format!("{ARCHIVE}/wal")).unwrap().len(), 1);
}

#[test]
fn a_crash_at_any_point_loses_nothing() {
    let untouched = etcd();
    let begun = untouched.operations();
    import(&untouched, settings()).unwrap();
    let operations = untouched.operations() - begun;
    assert!(operations > 20, "{operations}");
    for power_loss_at in 1..=operations {
        let disk = etcd();
        disk.set_faults(SimFaults { power_loss_at: Some(begun + power_loss_at), ..SimFaults::default() });
        let ended = import(&disk, settings());
        assert!(ended.is_err() || power_loss_at == operations, "power loss at operation {power_loss_at}");
        let disk = disk.restart();
        disk.set_faults(SimFaults::default());
        if find(&disk).unwrap() == Found::Member {
            assert_eq!(identity(&disk).unwrap(), IDENTITY);
            import(&disk, settings()).unwrap_or_else(|fault| panic!("after operation {power_loss_at}: {fault}"));
        }
        expect_all(&disk);
    }
}

#[test]
fn a_torn_tail_is_skipped_and_corruption_is_rejected() {
    let disk = etcd();
    // The last complete record is the hard state. A partly written entry follows it.
    let (mut bytes, end) = log((1..=LAST).map(entry), COMMIT);
    bytes[end..end + 8].copy_from_slice(&3000u64.to_le_bytes());
    bytes[end + 8..end + 20].fill(7);
    write(&disk, FILE, &bytes);
    let imported = import(&disk, settings()).unwrap().unwrap();
    assert_eq!((imported.last, imported.torn), (LAST, Some((FILE.to_owned(), end as u64))));
    expect_all(&disk);

    let disk = etcd();
    let (mut bytes, end) = log((1..=LAST).map(entry), COMMIT);
    bytes[end / 2] ^= 1;
    write(&disk, FILE, &bytes);
    let fault = import(&disk, settings()).unwrap_err().to_string();
    assert!(fault.contains("checksum") || fault.contains("record"), "{fault}");
    assert_eq!(find(&disk).unwrap(), Found::Member, "etcd's files are still in place");
    assert!(!disk.exists(dirs::LOG).unwrap());
}

#[test]
fn overwritten_entries_are_not_imported() {
    let disk = etcd();
    let newer = |index| raftpb::Entry { term: 4, ..entry(index) };
    write(&disk, FILE, &log((1..=LAST).map(entry).chain([newer(7)]), 7).0);
    assert_eq!(import(&disk, settings()).unwrap().unwrap().last, 7);
    let (_, recovered) = Log::open(disk, dirs::LOG, crate::limits::LOG_SEGMENT_BYTES).unwrap();
    assert_eq!(recovered.entries.iter().map(|entry| entry.term).collect::<Vec<_>>(), [2, 4]);
}

#[test]
fn missing_data_is_reported() {
    let disk = etcd();
    write(&disk, FILE, &log((1..=6).map(entry), COMMIT).0);
    let fault = import(&disk, settings()).unwrap_err().to_string();
    assert!(fault.contains("ends at index 6, but index 8 was committed"), "{fault}");
    disk.remove(FILE).unwrap();
    assert_eq!(find(&disk).unwrap(), Found::Incomplete { present: DATABASE, missing: WAL });
    let disk = SimDisk::new(5, SimFaults::default());
    assert_eq!(find(&disk).unwrap(), Found::Nothing);
    // A Quorate member is never replaced, even if it has lost its log.
    let disk = etcd();
    drop(Store::create(disk.clone(), dirs::STORE, settings()).unwrap());
    assert_eq!(find(&disk).unwrap(), Found::Mixed(WAL));
}

#[test]
fn entries_that_etcd_wrote_before_archiving_are_imported() {
    let disk = etcd();
    super::write(&disk, settings()).unwrap();
    write(&disk, FILE, &log((1..=LAST + 1).map(entry), LAST + 1).0);
    assert_eq!(import(&disk, settings()).unwrap().map(|imported| imported.last), Some(LAST + 1));
}

/// Once the first file is archived, only the imported logs are complete.
#[test]
fn a_partly_archived_log_is_not_read_again() {
    let disk = etcd();
    super::write(&disk, settings()).unwrap();
    write(&disk, "member/wal/0000000000000001-000000000000000a.wal", b"the next file");
    disk.create_dir(&format!("{ARCHIVE}/wal")).unwrap();
    disk.rename(FILE, &format!("{ARCHIVE}/wal/0000000000000000-0000000000000000.wal")).unwrap();
    assert_eq!(import(&disk, settings()).unwrap(), None);
    expect_all(&disk);
}

#[test]
fn users_that_only_the_log_has_are_imported() {
    let disk = etcd();
    let user = pb::AuthUserAddRequest { name: "root".into(), hashed_password: "YQ==".into(), ..Default::default() };
    let request = pb::InternalRaftRequest { auth_user_add: Some(user), ..Default::default() };
    let added = raftpb::Entry { data: request.encode_to_vec().into(), ..entry(LAST + 1) };
    write(&disk, FILE, &log((1..=LAST).map(entry).chain([added]), COMMIT).0);
    import(&disk, settings()).unwrap();

    // Forcing a new cluster applies the whole log.
    let mut store = Store::open(disk.clone(), dirs::STORE, settings()).unwrap();
    let (mut log, mut recovered) = Log::open(disk, dirs::LOG, crate::limits::LOG_SEGMENT_BYTES).unwrap();
    boot::force_new::make_sole_member(&mut log, &mut store, &mut recovered).unwrap();
    assert_eq!(store.view().auth().user("root").unwrap().password, "a");
}

#[test]
fn an_unhashed_password_in_the_log_is_refused_before_anything_is_written() {
    let disk = etcd();
    let user = pb::AuthUserAddRequest { name: "root".into(), password: "plain".into(), ..Default::default() };
    let request = pb::InternalRaftRequest { auth_user_add: Some(user), ..Default::default() };
    let added = raftpb::Entry { data: request.encode_to_vec().into(), ..entry(LAST + 1) };
    write(&disk, FILE, &log((1..=LAST).map(entry).chain([added]), COMMIT).0);
    let fault = import(&disk, settings()).unwrap_err().to_string();
    assert!(fault.contains("entry 10 in etcd's log is not supported"), "{fault}");
    assert_eq!(find(&disk).unwrap(), Found::Member, "etcd's files are still in place");
    assert!(!disk.exists(dirs::LOG).unwrap());
}

/// etcd recorded a snapshot from the leader in its log and appended more entries. It was killed before it replaced its
/// database with the snapshot.
#[test]
fn an_uninstalled_snapshot_is_imported() {
    let disk = etcd();
    let snapshot = LAST + 3;
    let after = (snapshot + 1..=snapshot + 2).map(entry);
    write(&disk, FILE, &log_around((1..=APPLIED + 1).map(entry), snapshot, after, snapshot + 1).0);
    let fault = import(&disk, settings()).unwrap_err().to_string();
    assert!(fault.contains("member/snap/000000000000000c.snap.db is missing"), "{fault}");
    let fault = entries_after(&disk, APPLIED).unwrap_err().to_string();
    assert!(fault.contains("start the member once"), "{fault}");

    write(&disk, "member/snap/000000000000000c.snap.db", &database(snapshot));
    let imported = import(&disk, settings()).unwrap().unwrap();
    assert_eq!((imported.applied, imported.last), (snapshot, snapshot + 2));
    let opened = open(&disk);
    assert_eq!(opened.store.view().revision(), snapshot as i64);
    drop(opened);
    let (_, recovered) = Log::open(disk, dirs::LOG, crate::limits::LOG_SEGMENT_BYTES).unwrap();
    let kept: Vec<Index> = recovered.entries.iter().map(|entry| entry.index).collect();
    assert_eq!((recovered.base.0, kept), (snapshot, vec![snapshot + 1, snapshot + 2]));
}

#[test]
fn a_gap_without_a_snapshot_is_damage() {
    let disk = etcd();
    write(&disk, FILE, &log((1..=APPLIED + 1).chain([LAST]).map(entry), COMMIT).0);
    let fault = import(&disk, settings()).unwrap_err().to_string();
    assert!(fault.contains("has entry 9 after entry 6"), "{fault}");
    assert_eq!(find(&disk).unwrap(), Found::Member, "etcd's files are still in place");
}
