//! A log whose checksums are valid does not open if its content is impossible, or if a segment is missing.

use crate::support::*;
use disk::{Disk, SegmentPosition, SegmentReader, SegmentWriter, SimDisk};
use store::{Index, Store, Survey};

const DIR: &str = "store";

/// A log with one frame for each of four puts, and the paths of its segments.
fn four_puts(value_bytes: usize) -> (SimDisk, Vec<String>) {
    let disk = disk();
    let mut store = Store::create(&disk, DIR, settings()).unwrap();
    for key in ["a", "b", "c", "d"] {
        apply(&mut store, put(key, &"v".repeat(value_bytes))).unwrap();
    }
    store.sync().unwrap();
    let paths = disk.list(DIR).unwrap().iter().map(|name| format!("{DIR}/{name}")).collect();
    (disk, paths)
}

#[test]
fn an_impossible_frame_is_corruption() {
    // The body has its size at offset 0, the applied index at 4, the revision at 20 and the compacted one at 28. The
    // item has its kind at 40, and the modification revision of its key at 52.
    let decreases = "the applied index, revision or compacted revision decreases";
    for (kind, at, byte, expected) in [
        (9, 4, 4, "a frame of unknown kind 9"),
        (1, 0, 36, "invalid frame prelude"),
        (1, 4, 2, decreases),
        (1, 20, 3, decreases),
        (1, 28, 0xfe, decreases),
        (1, 20, 4, "is above the revision of its frame"),
        (1, 40, 0xaf, "an item of unknown kind or wrong size"),
        (1, 46, 0xff, "malformed key change"),
        (1, 52, 4, " follows "),
    ] {
        let (disk, paths) = four_puts(1);
        let mut reader = SegmentReader::open(&disk, &paths[0], SegmentPosition::Last).unwrap();
        let frames = std::iter::from_fn(|| reader.next().unwrap());
        let mut frames: Vec<_> = frames.map(|frame| (frame.kind, frame.body.to_vec())).collect();
        frames[4].0 = kind;
        frames[4].1[at] = byte;

        disk.remove(&paths[0]).unwrap();
        let mut writer = SegmentWriter::create(&disk, &paths[0], reader.header()).unwrap();
        for (kind, body) in &frames {
            writer.append(&[(*kind, &[body])]).unwrap();
        }

        let message = Store::open(&disk, DIR, settings()).unwrap_err().to_string();
        assert!(message.contains(expected), "{message}");
    }
}

#[test]
fn a_missing_segment_is_named_and_ends_the_valid_prefix() {
    for (removed, prefix) in [(1, None), (3, Some(Index(2)))] {
        let (disk, paths) = four_puts(9 << 10);
        disk.remove(&paths[removed - 1]).unwrap();

        let message = Store::open(&disk, DIR, settings()).unwrap_err().to_string();
        let next = &paths[removed];
        assert_eq!(message, format!("{next} is corrupt at offset 0: segment {removed} is missing before this one"));

        let survey = Survey::of(&disk, DIR).unwrap();
        assert_eq!((survey.prefix.map(|prefix| prefix.applied.0), survey.applied.0), (prefix, Index(4)));
        assert_eq!(survey.damage.unwrap(), "a part of store is missing");
    }
}

#[test]
fn a_segment_of_another_log_ends_the_valid_prefix() {
    let (disk, paths) = four_puts(9 << 10);
    let (other, _) = four_puts(10 << 10);
    let mut reader = SegmentReader::open(&other, &paths[3], SegmentPosition::Last).unwrap();
    disk.remove(&paths[3]).unwrap();
    let mut writer = SegmentWriter::create(&disk, &paths[3], reader.header()).unwrap();
    while let Some(frame) = reader.next().unwrap() {
        writer.append(&[(frame.kind, &[&frame.body])]).unwrap();
    }

    let survey = Survey::of(&disk, DIR).unwrap();
    assert_eq!(survey.damage.unwrap(), format!("{} does not continue the segment before it", paths[3]));
    assert_eq!(survey.prefix.unwrap().applied.0, Index(2), "the segment before it may be the foreign one");
}
