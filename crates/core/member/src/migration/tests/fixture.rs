//! Data directories of etcd, and the steps that the programs take on them.

use crate::Fault;
use crate::boot::{self, Opened, Start, dirs};
use crate::core::entry::store_entry;
use crate::core::{Config, Timing};
use crate::files;
use crate::ids::{Index, MemberId, Term};
use crate::log::{Identity, Log, Recovered};
use crate::migration::wal::{self, Record};
use crate::migration::{DATABASE, Rules, Source, import};
use disk::{SimDisk, SimFaults};
use prost::Message;
use proto::raftpb::{self, ConfChangeType};
use proto::{etcdserverpb as pb, walpb};
use raft::{Entry, EntryKind, HardState};
use std::time::Duration;
use store::Store;

pub const IDENTITY: Identity = Identity { member_id: MemberId(7), cluster_id: 9 };
/// The applied index of the database.
pub const APPLIED: u64 = 5;
/// The commit index of the log.
pub const COMMIT: u64 = 8;
/// The last index of the log.
pub const LAST: u64 = 9;
pub const FILE: &str = "member/wal/0000000000000000-0000000000000000.wal";

pub fn settings() -> store::Settings {
    store::Settings { member_id: MemberId(7), cluster_id: 9, ..store::Settings::default() }
}

/// The first entry adds the member. The others are puts.
pub fn entry(index: u64) -> Entry {
    if index == 1 {
        return change(1, ConfChangeType::ConfChangeAddNode, 7, r#""peerURLs":["http://m:1"],"name":"m""#);
    }
    let put = pb::PutRequest { key: format!("key{index}").into(), ..Default::default() };
    request(index, pb::InternalRaftRequest { put: Some(put), ..Default::default() })
}

pub fn request(index: u64, request: pb::InternalRaftRequest) -> Entry {
    let header = Some(pb::RequestHeader { id: index, ..Default::default() });
    let data = pb::InternalRaftRequest { header, ..request }.encode_to_vec().into();
    Entry { kind: EntryKind::Normal, term: Term(1 + index / 4), index: Index(index), data }
}

/// A configuration change. `fields` are those of the member's JSON after its id.
pub fn change(index: u64, kind: ConfChangeType, node_id: u64, fields: &str) -> Entry {
    let context = format!(r#"{{"id":{node_id},{fields}}}"#).into();
    let data = raftpb::ConfChange { r#type: kind.into(), node_id, context, id: 0 }.encode_to_vec().into();
    Entry { kind: EntryKind::ConfChange, term: Term(1 + index / 4), index: Index(index), data }
}

pub fn entries(indexes: impl IntoIterator<Item = u64>) -> Vec<Record> {
    indexes.into_iter().map(entry).map(Record::Entry).collect()
}

pub fn snapshot(index: u64) -> walpb::Snapshot {
    let conf_state = raftpb::ConfState { voters: vec![7], ..Default::default() };
    walpb::Snapshot { index, term: 1 + index / 4, conf_state: Some(conf_state) }
}

/// A log file with these records, without trailing zeros.
pub fn log(records: Vec<Record>, commit: u64) -> Vec<u8> {
    let first = [Record::Identity(IDENTITY), Record::Snapshot(walpb::Snapshot::default())];
    wal::encode(first.into_iter().chain(records).chain([Record::HardState(HardState {
        term: Term(4),
        vote: MemberId(3),
        commit: Index(commit),
    })]))
}

pub fn write(disk: &SimDisk, path: &str, bytes: &[u8]) {
    files::write(disk, path, bytes).unwrap();
}

/// A store that has applied these entries.
pub fn store_of(entries: impl IntoIterator<Item = Entry>) -> Store {
    let settings = store::Settings { learners_max: usize::MAX, ..settings() };
    let mut store = Store::create(&SimDisk::new(1, SimFaults::default()), "store", settings).unwrap();
    for entry in entries {
        store.apply(&[store_entry(entry)], &|_| false).unwrap();
    }
    store
}

/// A database that has applied these entries.
pub fn database(entries: impl IntoIterator<Item = Entry>) -> Vec<u8> {
    let mut bytes = Vec::new();
    let mut sink = |piece: &[u8]| {
        bytes.extend_from_slice(piece);
        Ok(())
    };
    store_of(entries).view().image().unwrap().write(&mut sink).unwrap();
    bytes
}

pub fn etcd_with_seed(seed: u64) -> SimDisk {
    let disk = SimDisk::new(seed, SimFaults::default());
    write(&disk, DATABASE, &database((1..=APPLIED).map(entry)));
    write(&disk, FILE, &[log(entries(1..=LAST), COMMIT), vec![0; 4096]].concat());
    disk
}

pub fn etcd() -> SimDisk {
    etcd_with_seed(5)
}

/// What the server does with an etcd member.
pub fn run_import(disk: &SimDisk) -> Result<(), Fault> {
    if import::converted(disk)?.is_none() {
        let source = Source::read(disk, 1)?;
        source.check(Rules::default())?;
        import::convert(disk, &source, settings(), &|_| {})?;
    }
    import::finish(disk).map(drop)
}

pub fn open(disk: &SimDisk) -> Opened {
    let timing =
        Timing { tick: Duration::from_millis(100), election_ticks: 10, request_timeout: Duration::from_secs(7) };
    let config = Config::new(IDENTITY.member_id, 3, 1, timing, 10);
    let opened = boot::open(disk, IDENTITY, Start::Join, config, settings());
    opened.unwrap_or_else(|fault| panic!("the member opens: {fault}"))
}

pub fn recovered(disk: &SimDisk) -> Recovered {
    Log::open(disk, dirs::LOG, crate::limits::LOG_SEGMENT_BYTES).unwrap().1
}

/// Asserts that Quorate starts with a store at `applied`, and a log up to `last`.
pub fn expect_all(disk: &SimDisk, applied: u64, commit: u64, last: u64) {
    let opened = open(disk);
    assert_eq!((opened.identity, opened.store.applied().0), (IDENTITY, Index(applied)));
    assert_eq!(opened.store.view().hash().unwrap(), store_of((1..=applied).map(entry)).view().hash().unwrap());
    drop(opened);
    let recovered = recovered(disk);
    assert_eq!(recovered.hard_state, HardState { term: Term(4), vote: MemberId(3), commit: Index(commit) });
    assert_eq!(recovered.entries, (applied + 1..=last).map(entry).collect::<Vec<_>>());
}

/// Calls `check` with the disk after a power loss at each operation of `work`, for several orders of lost writes.
pub fn interrupt(
    prepare: impl Fn(u64) -> SimDisk,
    work: impl Fn(&SimDisk) -> Result<(), Fault>,
    check: impl Fn(&SimDisk),
) {
    let whole = prepare(0);
    let begun = whole.operations();
    work(&whole).unwrap();
    let operations = whole.operations() - begun;
    assert!(operations > 20, "{operations}");
    for (seed, at) in (0..4).flat_map(|seed| (1..=operations).map(move |at| (seed, at))) {
        println!("seed {seed}, power loss at operation {at}");
        let disk = prepare(seed);
        disk.set_faults(SimFaults { power_loss_at: Some(disk.operations() + at), ..SimFaults::default() });
        assert!(work(&disk).is_err() || at == operations);
        let disk = disk.restart();
        disk.set_faults(SimFaults::default());
        check(&disk);
    }
}
