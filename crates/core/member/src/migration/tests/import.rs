//! The steps of an import.

use super::fixture::*;
use crate::boot::dirs;
use crate::files;
use crate::ids::{Index, Term};
use crate::migration::layout::{IMPORT_DONE, has_database};
use crate::migration::{DATABASE, Found, Source, WAL, find, guard, import, wal};
use disk::{Disk, SimDisk, SimFaults};
use store::Store;

#[test]
fn a_member_keeps_its_vote_and_its_entries() {
    let disk = etcd();
    assert_eq!(find(&disk).unwrap(), Found::Member);
    run_import(&disk).unwrap();
    assert_eq!(find(&disk).unwrap(), Found::Nothing);
    expect_all(&disk, APPLIED, COMMIT, LAST);
    assert!(guard::exists(&disk).unwrap());
    assert_eq!(disk.list("member/before-import/snap").unwrap(), ["db"]);
    assert_eq!(disk.list("member/before-import/wal").unwrap().len(), 1);
}

#[test]
fn a_history_is_confirmed_if_etcd_has_run_since_its_export() {
    use crate::history::{Lineage, saved, unconfirmed};
    for (exported, minutes) in [(APPLIED - 1, None), (APPLIED, Some(10))] {
        let disk = etcd();
        saved::update(&disk, &mut None, &Lineage::unmarked(Index(exported), Term(2), 1)).unwrap();
        unconfirmed::record(&disk, 10).unwrap();
        run_import(&disk).unwrap();
        assert_eq!(unconfirmed::minutes(&disk).unwrap(), minutes);
    }
}

#[test]
fn a_crash_at_any_point_loses_nothing() {
    interrupt(etcd_with_seed, run_import, |disk| {
        if find(disk).unwrap() != Found::Nothing {
            run_import(disk).unwrap();
        }
        expect_all(disk, APPLIED, COMMIT, LAST);
    });
}

/// Without its database, etcd creates an empty one. It then exits, or rebuilds it from the log and runs.
#[test]
fn nothing_is_lost_if_etcd_is_started_after_a_crash() {
    for rebuilds in [false, true] {
        interrupt(etcd_with_seed, run_import, |disk| {
            let mut expected = (APPLIED, COMMIT, LAST);
            if !guard::exists(disk).unwrap() {
                assert_eq!(wal::files(disk, WAL).unwrap().len(), 1, "etcd would start a new cluster");
                if rebuilds || has_database(disk).unwrap() {
                    expected = (LAST + 1, LAST + 2, LAST + 2);
                    write(disk, DATABASE, &database((1..=LAST + 1).map(entry)));
                    write(disk, FILE, &log(entries(1..=LAST + 2), LAST + 2));
                } else {
                    write(disk, DATABASE, &database([]));
                }
            }
            if find(disk).unwrap() != Found::Nothing {
                run_import(disk).unwrap();
            }
            expect_all(disk, expected.0, expected.1, expected.2);
        });
    }
}

/// Builds without the guard set the second marker while etcd could still start.
#[test]
fn an_import_that_an_earlier_build_began_is_finished_unless_etcd_has_run() {
    let interrupted = || {
        let disk = etcd();
        import::convert(&disk, &Source::read(&disk, 1).unwrap(), settings(), &|_| {}).unwrap();
        disk.remove_dir(DATABASE).unwrap();
        disk.rename("member/snap/db.imported", DATABASE).unwrap();
        assert!(disk.exists(IMPORT_DONE).unwrap());
        disk
    };
    let disk = interrupted();
    run_import(&disk).unwrap();
    expect_all(&disk, APPLIED, COMMIT, LAST);
    let disk = interrupted();
    write(&disk, FILE, &log(entries(1..=LAST + 1), LAST + 1));
    let fault = run_import(&disk).unwrap_err().to_string();
    assert!(fault.contains("etcd has run on the directory since then"), "{fault}");
}

#[test]
fn a_full_disk_leaves_the_directory_to_etcd() {
    let disk = etcd();
    let before = files::read(&disk, DATABASE).unwrap();
    disk.set_faults(SimFaults { files_max: Some(5), ..SimFaults::default() });
    assert!(run_import(&disk).unwrap_err().is_full());
    assert_eq!((find(&disk).unwrap(), files::read(&disk, DATABASE).unwrap()), (Found::Member, before));
    disk.set_faults(SimFaults::default());
    run_import(&disk).unwrap();
    expect_all(&disk, APPLIED, COMMIT, LAST);
}

#[test]
fn directories_that_cannot_be_imported_are_recognized() {
    let disk = etcd();
    disk.remove(FILE).unwrap();
    assert_eq!(find(&disk).unwrap(), Found::Incomplete { present: DATABASE, missing: WAL });
    assert_eq!(find(&SimDisk::new(5, SimFaults::default())).unwrap(), Found::Nothing);
    // A Quorate member is never replaced, even if it has lost its log.
    let disk = etcd();
    drop(Store::create(&disk, dirs::STORE, settings()).unwrap());
    assert_eq!(find(&disk).unwrap(), Found::Mixed);
}
