//! A sector that cannot be read is damage. Other errors are not.

use super::*;

/// The files with one bad sector each, with its file and offset.
fn bad_sectors<'a>(files: &'a Files, dir: &str) -> impl Iterator<Item = (&'a String, usize, SimDisk)> + use<'a> {
    let segments = paths(files, dir).into_iter().filter(|path| !path.ends_with("index"));
    segments.flat_map(move |path| {
        (0..files[path].len()).step_by(4096).map(move |offset| {
            let disk = disk_with(files, 1);
            disk.make_unreadable(path, offset as u64).unwrap();
            (path, offset, disk)
        })
    })
}

#[test]
fn any_bad_sector_of_the_store_is_repaired() {
    let expected = PLAIN.image(LAST);
    for history in [PLAIN, SWEPT, RELEASED] {
        for (path, offset, disk) in bad_sectors(&history.files(), dirs::STORE) {
            let case = format!("{history:?} {path} at {offset}");
            let kind = history.start(&disk, &options()).expect(&case).expect(&case);
            assert!(kind == Some(Kind::StoreFromLog) || history.is_released && kind.is_some(), "{case}");
            history.assert_whole(&disk, &expected, &case);
        }
    }
}

#[test]
fn a_bad_sector_of_the_log_is_repaired_unless_it_can_hide_the_end() {
    let (files, expected) = (PLAIN.files(), PLAIN.image(LAST));
    let newest = paths(&files, dirs::LOG).pop().unwrap();
    let unapplied = files[newest].windows(400).position(|bytes| bytes == [APPLIED as u8 + 1; 400]).unwrap_or(0);
    for (path, offset, disk) in bad_sectors(&files, dirs::LOG) {
        let (case, is_last) = (format!("{path} at {offset}"), path == newest && offset + 4096 >= files[path].len());
        match PLAIN.start(&disk, &options()).expect(&case) {
            Ok(Some(_)) if !is_last => PLAIN.assert_whole(&disk, &expected, &case),
            Err(Outcome::BeyondRepair { .. }) if path == newest && offset + 4096 > unapplied => {}
            other => panic!("{case}: {other:?}"),
        }
    }
}

#[test]
fn a_bad_sector_after_zeros_is_not_a_torn_tail() {
    let mut files = PLAIN.files();
    let newest = paths(&files, dirs::LOG).pop().unwrap().clone();
    files.get_mut(&newest).unwrap().resize(40_000, 0);
    let disk = disk_with(&files, 1);
    disk.make_unreadable(&newest, 30_000).unwrap();
    assert!(matches!(PLAIN.start(&disk, &options()), Ok(Err(Outcome::BeyondRepair { .. }))));
}

#[test]
fn a_read_and_the_scrub_report_a_bad_sector_that_the_index_file_hides() {
    let files = SWEPT.files();
    let options = Options { store: store::Settings { reads_index: true, ..settings() }, ..options() };
    let disk = disk_with(&files, 1);
    let view = Store::open(&disk, dirs::STORE, options.store.clone()).unwrap().view();
    let path = paths(&files, dirs::STORE)[0];
    (0..files[path].len() as u64).step_by(100).for_each(|offset| disk.make_unreadable(path, offset).unwrap());

    // A member that halts with this fault removes its index file.
    let fault = view.hash().unwrap_err();
    assert!(matches!(&fault, store::Fault::Corrupt { file, .. } if file == path), "{fault}");
    assert!(Fault::from(view.scrub(None).unwrap().step(&disk, u64::MAX).unwrap_err()).is_damage());
    assert!(!disk.exists("member/store/index").unwrap());
    assert_eq!(SWEPT.start(&disk, &options).unwrap().unwrap(), Some(Kind::StoreFromLog));
}

#[test]
fn salvage_reads_past_a_bad_sector() {
    for (path, offset, disk) in bad_sectors(&SOLE.files(), dirs::STORE) {
        let source = member::salvage::Source { name: "m".into(), disk: disk.shared(), is_set_aside: false };
        assert_eq!(member::salvage::salvage(&[source], &self::disk()).unwrap().losses, [], "{path} at {offset}");
    }
}

#[test]
fn other_read_errors_change_nothing() {
    let files = PLAIN.files();
    let disk = disk_with(&files, 1);
    disk.set_faults(SimFaults { read_error: 1.0, ..SimFaults::default() });
    assert!(try_open(&disk, Start::Join).is_err_and(|fault| !repair::is_needed_after(&fault)));
    assert!(boot::repair(&disk, &options()).is_err());
    disk.set_faults(SimFaults::default());
    assert!(read(&disk, "member") == files);
}
