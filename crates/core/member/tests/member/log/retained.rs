//! Segments that are retained for other members, and reading entries back.

use super::*;
use member::log::LogReader;
use raft::Fetch;

fn fetch(first: u64, last: u64, term: u64, bytes_max: usize) -> Fetch {
    Fetch { to: MemberId(2), first: Index(first), last: Index(last), term: Term(term), bytes_max }
}

fn retained_files(disk: &SimDisk) -> usize {
    disk.list(DIR).unwrap().iter().filter(|name| name.ends_with(".retained")).count()
}

/// A log of 1,000 entries, which recovery does not need and of which those after 100 are retained.
fn retaining(disk: &SimDisk, retained_bytes_max: u64) -> Log {
    let mut log = create(disk);
    for index in 1..=1_000 {
        log.append(&[run(index, index, 1)]).unwrap();
    }
    while log.release(Release { index: Index(1_000), retained_after: Index(100), retained_bytes_max }).unwrap() {}
    log
}

#[test]
fn retained_entries_are_read_in_pieces_and_again() {
    let disk = healthy_disk();
    let mut log = retaining(&disk, u64::MAX);
    let mut reader = LogReader::new(&disk, DIR);
    assert_eq!(reader.read(&fetch(1, 1_000, 1, 1)).unwrap(), [], "the first segment is deleted");
    let (mut next, mut end) = (101, 1_000);
    while next <= 1_500 {
        // The open segment grows and is closed between the reads.
        let entries = reader.read(&fetch(next, end, 1, 700)).unwrap();
        assert!((1..20).contains(&entries.len()), "{} entries at {next}", entries.len());
        assert_eq!(entries, (next..).take(entries.len()).map(|index| entry(index, 1)).collect::<Vec<_>>());
        assert_eq!(reader.read(&fetch(next, next, 1, 700)).unwrap(), entries[..1]);
        next += entries.len() as u64;
        log.append(&[run(end + 1, end + 2, 1)]).unwrap();
        end += 2;
    }
}

#[test]
fn overwritten_entries_are_skipped() {
    let disk = healthy_disk();
    let mut log = create(&disk);
    // Each term overwrites entries in earlier segments.
    for (first, last, term) in [(1, 300, 1), (101, 400, 2), (151, 160, 3), (156, 500, 4)] {
        for index in first..=last {
            log.append(&[run(index, index, term)]).unwrap();
        }
    }
    while log.release(Release { index: Index(500), retained_after: Index(0), retained_bytes_max: u64::MAX }).unwrap() {}
    for (first, last, term) in [(1, 100, 1), (101, 150, 2), (151, 155, 3), (156, 500, 4)] {
        for from in first..=last {
            let read = LogReader::new(&disk, DIR).read(&fetch(from, last, term, usize::MAX)).unwrap();
            assert_eq!(read, run(from, last, term).entries);
        }
    }
}

#[test]
fn retained_segments_stay_within_their_limit_and_the_free_space() {
    let limited = retaining(&healthy_disk(), 5 * SEGMENT_BYTES).retained_bytes();
    assert!((3 * SEGMENT_BYTES..=5 * SEGMENT_BYTES).contains(&limited), "{limited}");

    let disk = healthy_disk();
    let mut log = retaining(&disk, u64::MAX);
    let all = log.retained_bytes();
    disk.set_faults(SimFaults { capacity_bytes: Some(all + 2 * SEGMENT_BYTES), ..SimFaults::default() });
    while log
        .release(Release { index: Index(1_000), retained_after: Index(100), retained_bytes_max: u64::MAX })
        .unwrap()
    {}
    let free = disk.free_bytes(DIR).unwrap().unwrap();
    assert!((all / 3..=free).contains(&log.retained_bytes()), "{} of {all}, {free} free", log.retained_bytes());
    let mut reader = LogReader::new(&disk, DIR);
    assert_eq!(reader.read(&fetch(101, 101, 1, 1)).unwrap(), [], "the oldest are deleted");
    assert_eq!(reader.read(&fetch(900, 900, 1, 1)).unwrap(), [entry(900, 1)]);
}

#[test]
fn retained_segments_are_deleted_when_they_are_no_longer_needed() {
    type End = fn(&SimDisk, Log);
    let released: End = |_, mut log| while log.release(Release::up_to(Index(1_000))).unwrap() {};
    let closed: End = |_, log| log.close().unwrap();
    let crashed: End = |disk, _| assert!(reopen(disk).1.base.0 > Index(900), "recovery does not read them");
    let full: End = |disk, mut log| {
        let capacity_bytes = Some(log.retained_bytes() + 2 * SEGMENT_BYTES);
        disk.set_faults(SimFaults { capacity_bytes, ..SimFaults::default() });
        assert!(log.append(&[run(1_001, 1_300, 1)]).unwrap_err().is_full());
        log.append(&[run(1_001, 1_300, 1)]).expect("the retained segments have made space");
    };
    for end in [released, closed, crashed, full] {
        let disk = healthy_disk();
        let log = retaining(&disk, u64::MAX);
        assert!(retained_files(&disk) > 10);
        end(&disk, log);
        assert_eq!(retained_files(&disk), 0);
    }
}
