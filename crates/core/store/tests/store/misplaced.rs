//! Misdirected and stale reads return intact data from another offset or an earlier time. A plain checksum would accept
//! it, so the reader must also verify the location.

use crate::support::*;
use disk::{SimDisk, SimFaults};
use store::{Store, View};

const KEYS: usize = 8;
/// The size of a frame with one record. It divides the sector size, so misdirected reads are aligned with records.
const FRAME_BYTES: u64 = 128;

/// A store with one record per frame. All frames except the first hundred or so have the same length.
fn filled(disk: &SimDisk, seed: usize) -> Store {
    let mut store = Store::create(disk, "store", settings()).unwrap();
    let mut length = 10;
    for step in seed..seed + 900 {
        let before = store.view().size_bytes();
        apply(&mut store, put(&format!("k{}", step % KEYS), &format!("{step:0length$}"))).unwrap();
        let grown = store.view().size_bytes() - before;
        // A new segment or a longer varint changes the size once.
        length = if grown < 2 * FRAME_BYTES { length + FRAME_BYTES as usize - grown as usize } else { length };
        length = length.min(100);
    }
    store.sync().unwrap();
    store
}

/// Reads a view's history in several ways. Returns a label and the result or error message of each read.
fn read_history(view: &View) -> Vec<(String, Result<String, String>)> {
    let mut reads = Vec::new();
    for at in (2..view.revision()).step_by(7) {
        for key in 0..KEYS {
            let key = format!("k{key}");
            let value = view.kv_at(key.as_bytes(), at).map(|kv| format!("{kv:?}")).map_err(|fault| fault.to_string());
            reads.push((format!("{key} at {at}"), value));
        }
        let list = view.range_within(&range_request("k", "l", at), &Default::default(), usize::MAX);
        reads.push((format!("list at {at}"), list.map(|list| format!("{list:?}")).map_err(|error| error.to_string())));
        let events: Result<Vec<_>, _> = view.history(at, at + 9).collect();
        reads.push((
            format!("history from {at}"),
            events.map(|all| format!("{all:?}")).map_err(|error| error.to_string()),
        ));
    }
    let records: Result<Vec<_>, _> = view.records().collect();
    reads.push(("all records".into(), records.map(|all| format!("{all:?}")).map_err(|error| error.to_string())));
    let hash = view.hash_kv(0).map(|hash| format!("{hash:?}")).map_err(|error| format!("{error:?}"));
    reads.push(("the hash".into(), hash));
    reads
}

fn assert_correct_or_error(faults: SimFaults) -> usize {
    let mut failed = 0;
    for seed in 0..6 {
        let disk = SimDisk::new(seed, SimFaults::default());
        // Only sectors written while stale reads are enabled can be read stale.
        disk.set_faults(SimFaults {
            stale_read: if faults.stale_read > 0.0 { 1e-12 } else { 0.0 },
            ..SimFaults::default()
        });
        let store = filled(&disk, seed as usize);
        let view = store.view();
        let expected = read_history(&view);
        assert!(expected.iter().all(|(_, response)| response.is_ok()), "all reads succeed on a healthy disk");
        disk.set_faults(faults);
        for ((what, expected), (_, got)) in expected.into_iter().zip(read_history(&view)) {
            match got {
                Ok(got) => assert_eq!(Ok(got), expected, "{what}"),
                Err(_) => failed += 1,
            }
        }
        disk.set_faults(SimFaults::default());
    }
    failed
}

#[test]
fn a_misdirected_read_never_returns_wrong_data() {
    let failed = assert_correct_or_error(SimFaults { misdirected_read: 0.3, ..SimFaults::default() });
    assert!(failed > 1_000, "{failed} reads failed");
}

#[test]
fn a_stale_read_never_returns_wrong_data() {
    let failed = assert_correct_or_error(SimFaults { stale_read: 0.3, ..SimFaults::default() });
    assert!(failed > 1_000, "{failed} reads failed");
}
