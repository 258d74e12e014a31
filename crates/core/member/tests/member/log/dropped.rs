//! Entries that a leader replaces are in the log or in their own file at every moment.

use super::*;
use disk::OpenMode;
use member::boot::dirs::RESERVE;
use member::log::dropped;

/// A log with six entries, and an append that replaces the last three.
fn prepare(disk: &SimDisk) -> (Log, [Append; 1]) {
    disk.create_dir("member").unwrap();
    let mut log = create(disk);
    log.append(&[run(1, 6, 1)]).unwrap();
    (log, [Append { dropped: run(4, 6, 1).entries, ..run(4, 4, 2) }])
}

fn file_of(disk: &SimDisk, append: &Append) -> Option<Bytes> {
    let (file, mut bytes) = (disk.open(&dropped::path_of(&append.dropped)?, OpenMode::Read).ok()?, Vec::new());
    file.read_to_vec(0, file.len().unwrap() as usize, &mut bytes).unwrap();
    Some(bytes.into())
}

fn kept(disk: &SimDisk, append: &Append) -> Option<Vec<Entry>> {
    let mut entries = Vec::new();
    dropped::decode("file", &file_of(disk, append)?, |entry| entries.push(entry)).ok().map(|()| entries)
}

#[test]
fn a_full_disk_delays_nothing_if_space_was_set_aside() {
    let disk = healthy_disk();
    let (mut log, mut batch) = prepare(&disk);
    batch[0].dropped[1].data = vec![7; 1536 << 10].into();
    dropped::reserve(&disk).unwrap();
    disk.set_faults(SimFaults {
        files_max: Some(2),
        capacity_bytes: Some((2 << 20) + SEGMENT_BYTES),
        ..SimFaults::default()
    });
    log.append(&batch).unwrap();
    assert!(kept(&disk, &batch[0]).as_ref() == Some(&batch[0].dropped));
}

#[test]
fn an_emptied_reserve_is_refilled_but_not_with_the_last_free_space() {
    for (capacity_bytes, is_reserved) in [(3 << 20, false), (5 << 20, true)] {
        let disk = SimDisk::new(1, SimFaults { capacity_bytes: Some(capacity_bytes), ..SimFaults::default() });
        prepare(&disk);
        disk.open(RESERVE, OpenMode::Create).unwrap();
        dropped::reserve(&disk).unwrap();
        assert_eq!(disk.open(RESERVE, OpenMode::Read).unwrap().len().unwrap() > 0, is_reserved);
    }
}

#[test]
fn a_file_that_was_cut_or_changed_anywhere_is_reported() {
    let disk = healthy_disk();
    let (mut log, batch) = prepare(&disk);
    log.append(&batch).unwrap();
    let intact = file_of(&disk, &batch[0]).unwrap();
    for offset in 0..intact.len() {
        let mut changed = intact.to_vec();
        changed[offset] ^= 1;
        for bytes in [intact.slice(..offset), changed.into()] {
            assert!(dropped::decode("file", &bytes, drop).is_err(), "{offset}");
        }
    }
}

#[test]
fn a_power_loss_at_any_step_leaves_a_copy() {
    let mut completed = 0;
    for (seed, step) in (0..20).flat_map(|seed| (1..20).map(move |step| (seed, step))) {
        let disk = SimDisk::new(seed, SimFaults::default());
        let (mut log, batch) = prepare(&disk);
        if seed % 4 == 0 {
            dropped::reserve(&disk).unwrap();
        }
        disk.set_faults(SimFaults { power_loss_at: Some(disk.operations() + step), ..SimFaults::default() });
        completed += usize::from(log.append(&batch).is_ok());
        let disk = disk.restart();
        let (mut log, recovered) = reopen(&disk);
        if recovered.entries.ends_with(&batch[0].dropped) {
            log.append(&batch).unwrap();
        }
        assert_eq!(kept(&disk, &batch[0]).as_ref(), Some(&batch[0].dropped), "seed {seed}, step {step}");
    }
    assert!(completed > 0, "the steps cover the whole append");
}

#[test]
fn nothing_is_replaced_until_there_is_space_for_the_copy() {
    let disk = healthy_disk();
    let (mut log, batch) = prepare(&disk);
    disk.set_faults(SimFaults { files_max: Some(1), ..SimFaults::default() });
    let before = log.stats();
    assert!(log.append(&batch).unwrap_err().is_full());
    assert_eq!(log.stats(), before);
    disk.set_faults(SimFaults::default());
    log.append(&batch).unwrap();
    assert_eq!(kept(&disk, &batch[0]).as_ref(), Some(&batch[0].dropped));
    assert_eq!(reopen(&disk).1.end(), (Index(4), Term(2)));
}
