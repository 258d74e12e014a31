//! The steps of an export. The import reads the result.

use super::fixture::*;
use crate::Fault;
use crate::boot::{self, dirs};
use crate::ids::{Index, MemberId, Term};
use crate::log::Log;
use crate::migration::layout::has_database;
use crate::migration::wal::Record;
use crate::migration::{DATABASE, Found, Source, WAL, export, find, guard, wal};
use disk::{Disk, SimDisk, SimFaults};
use proto::raftpb::ConfChangeType::ConfChangeAddLearnerNode;
use raft::{Append, AppendMark, HardState, SnapshotMeta};

/// A member whose log has committed and uncommitted entries beyond its store.
fn quorate(seed: u64) -> SimDisk {
    let disk = etcd_with_seed(seed);
    run_import(&disk).unwrap();
    disk
}

/// What `etcdutl export` does.
pub(super) fn run_export(disk: &SimDisk) -> Result<(), Fault> {
    match find(disk)? {
        Found::Member => return Ok(()),
        Found::Exporting => {}
        Found::Nothing => export::stage(disk, &|_| {}).and_then(|_| export::commit(disk))?,
        other => panic!("{other:?}"),
    }
    export::finish(disk).map(drop)
}

#[test]
fn committed_entries_are_applied_and_the_others_are_kept() {
    let disk = quorate(1);
    for round in ["", ".2"] {
        run_export(&disk).unwrap();
        assert_eq!(disk.list(dirs::SNAPSHOTS).unwrap(), ["0000000000000003-0000000000000008.snap", "db"]);
        assert_eq!(disk.list(&format!("member/before-export{round}")).unwrap(), ["log", "store"]);
        assert!(!disk.exists(dirs::STORE).unwrap());
        run_import(&disk).unwrap();
        expect_all(&disk, COMMIT, COMMIT, LAST);
    }
    assert_eq!(disk.list("member/before-import.3/wal").unwrap().len(), 1);
}

#[test]
fn a_rolled_back_member_is_not_exported() {
    let disk = quorate(1);
    boot::rollback::mark(&disk, crate::core::Rollback { term: Term(1), index: Index(LAST + 1) }).unwrap();
    assert!(matches!(run_export(&disk), Err(Fault::RolledBack { .. })));
    boot::rollback::mark(&disk, crate::core::Rollback { term: Term(1), index: Index(LAST) }).unwrap();
    run_export(&disk).unwrap();
    assert!(!disk.exists(dirs::ROLLED_BACK).unwrap());
}

#[test]
fn a_crash_at_any_point_loses_nothing() {
    interrupt(quorate, run_export, |disk| {
        if find(disk).unwrap() == Found::Nothing {
            assert!(guard::exists(disk).unwrap());
            expect_all(disk, APPLIED, COMMIT, LAST);
        }
        if !guard::exists(disk).unwrap() {
            assert_eq!(wal::files(disk, WAL).unwrap().len(), 1, "etcd would start a new cluster");
            if !has_database(disk).unwrap() {
                // etcd creates this file, and exits because it is behind the snapshot.
                write(disk, DATABASE, &database([]));
            }
        }
        run_export(disk).unwrap();
        run_import(disk).unwrap();
        expect_all(disk, COMMIT, COMMIT, LAST);
    });
}

#[test]
fn a_received_snapshot_is_installed_first() {
    let disk = quorate(1);
    write(&disk, &boot::snapshot_path(Index(12)), &database((1..=12).map(entry)));
    let append = Append {
        mark: AppendMark::default(),
        entries: vec![entry(13)],
        hard_state: Some(HardState { term: Term(4), vote: MemberId(3), commit: Index(12) }),
        snapshot: Some(SnapshotMeta { index: Index(12), term: Term(4), conf_state: Default::default() }),
        must_sync: true,
        dropped: Vec::new(),
    };
    Log::open(&disk, dirs::LOG, 1 << 20).unwrap().0.append(&[append]).unwrap();
    run_export(&disk).unwrap();
    run_import(&disk).unwrap();
    expect_all(&disk, 12, 12, 13);
}

#[test]
fn a_second_learner_is_left_to_etcd() {
    let disk = etcd();
    let learner = |index| {
        change(
            index,
            ConfChangeAddLearnerNode,
            index + 10,
            &format!(r#""peerURLs":["http://m:{index}"],"isLearner":true"#),
        )
    };
    let records =
        [entries(1..=APPLIED), [learner(6), entry(7), learner(8), entry(9)].map(Record::Entry).into()].concat();
    write(&disk, FILE, &log(records, 9));
    run_import(&disk).unwrap();
    run_export(&disk).unwrap();
    let source = Source::read(&disk, 1).unwrap();
    assert_eq!((source.applied, source.hard_state.commit, source.last()), (Index(7), Index(9), Index(9)));
}

#[test]
fn a_refused_export_leaves_the_member_as_it_was() {
    let refusal = |disk: &SimDisk| {
        let fault = run_export(disk).unwrap_err().to_string();
        disk.set_faults(SimFaults::default());
        assert_eq!((find(disk).unwrap(), disk.list(dirs::SNAPSHOTS).unwrap()), (Found::Nothing, vec!["db".to_owned()]));
        expect_all(disk, APPLIED, COMMIT, LAST);
        fault
    };
    let disk = quorate(1);
    disk.set_faults(SimFaults { capacity_bytes: Some(u64::MAX), ..SimFaults::default() });
    let used = u64::MAX - disk.free_bytes("").unwrap().unwrap();
    disk.set_faults(SimFaults { capacity_bytes: Some(used + 8192), ..SimFaults::default() });
    assert!(refusal(&disk).contains("are free: free some space"));
    write(&disk, dirs::V2_KEYS, b"3");
    assert!(refusal(&disk).contains("lacks the keys of API version 2"));
    write(&disk, dirs::FIRST_START, b"");
    assert!(refusal(&disk).contains("has not received its cluster's data yet"));
}
