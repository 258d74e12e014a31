//! Damaged revision logs of one cluster merge into the store that wrote them, or the merge reports what is missing.

use crate::support::auth::add_user;
use crate::support::members::{Change, change};
use crate::support::model::Model;
use crate::support::random::random_command;
use crate::support::*;
use disk::{Disk, OpenMode, SimDisk};
use proto::etcdserverpb::request_op::Request::RequestPut;
use proto::etcdserverpb::{self as pb, InternalRaftRequest as Request};
use store::salvage::{self, Copies, Missing, Point};
use store::{Entry, Index, Settings, Store, Term, View};

const DIR: &str = "store";
/// Its bytes can be found in a log.
const LEASE: i64 = i64::from_le_bytes(*b"my-lease");

/// A put whose value is the key between angle brackets.
fn marked(key: &str, lease: i64) -> pb::PutRequest {
    put_request(key, &format!("<{key}>"), lease)
}

fn mark(key: &str) -> Request {
    Request { put: Some(marked(key, 0)), ..request() }
}

fn entries(requests: impl IntoIterator<Item = Request>) -> Vec<Entry> {
    (1..).zip(requests).map(|(index, request)| entry(index, request)).collect()
}

/// Eight entries, with the revisions 2, 3, 4, none, 5, 6, 7 and 8.
fn history() -> Vec<Entry> {
    let both = Request { txn: Some(txn_request(["c", "d"].map(|key| RequestPut(marked(key, 0))), [])), ..request() };
    let leased = Request { put: Some(marked("e", LEASE)), ..request() };
    entries([mark("a"), mark("b"), both, grant(LEASE, 60), leased, put("a", "again"), delete("b", ""), mark("f")])
}

/// The key `x` is deleted, and a sweep drops all traces of it.
fn compacted_history() -> Vec<Entry> {
    let puts = [mark("a"), put("x", &"v".repeat(3_000)), mark("y"), mark("b"), mark("c")];
    entries(puts.into_iter().chain([delete("x", ""), mark("d"), compact(8), put("y", "again")]))
}

/// A synced store that has applied `batch` entries at a time.
fn written(disk: &SimDisk, entries: &[Entry], batch: usize, settings: Settings) -> Store {
    let mut store = Store::create(disk, DIR, settings).unwrap();
    for entries in entries.chunks(batch) {
        store.apply(entries, &|_| false).unwrap();
    }
    store.sync().unwrap();
    store
}

/// A log with a flipped bit in each of the `damaged` texts.
fn log(entries: &[Entry], batch: usize, damaged: &[&str]) -> SimDisk {
    let disk = disk();
    written(&disk, entries, batch, settings());
    damage(&disk, damaged);
    disk
}

fn swept_log(entries: &[Entry], damaged: &[&str]) -> SimDisk {
    let disk = disk();
    let mut store = written(&disk, entries, 1, settings());
    store.begin_defragmentation();
    sweep_all(&mut store);
    assert_eq!(store.stats().segments_swept, 1);
    store.sync().unwrap();
    damage(&disk, damaged);
    disk
}

/// The log of a member that has received the entries as a snapshot.
fn installed_log(entries: &[Entry], damaged: &[&str]) -> SimDisk {
    let disk = disk();
    let view = intact(entries);
    let mut store = written(&disk, &[], 1, settings());
    store.install(&image_of(&view), view.applied(), view.term(), view.conf_state()).unwrap();
    damage(&disk, damaged);
    disk
}

fn intact(entries: &[Entry]) -> View {
    written(&disk(), entries, usize::MAX, settings()).view()
}

/// The path and the content of each segment.
fn segments(disk: &SimDisk) -> Vec<(String, Vec<u8>)> {
    let read = |name| {
        let path = format!("{DIR}/{name}");
        let file = disk.open(&path, OpenMode::Read).unwrap();
        let mut bytes = Vec::new();
        file.read_to_vec(0, file.len().unwrap() as usize, &mut bytes).unwrap();
        (path, bytes)
    };
    disk.list(DIR).unwrap().into_iter().map(read).collect()
}

fn damage(disk: &SimDisk, texts: &[&str]) {
    for text in texts {
        let position = |bytes: &[u8]| bytes.windows(text.len()).position(|window| window == text.as_bytes());
        let (path, at) = segments(disk).into_iter().find_map(|(path, bytes)| Some((path, position(&bytes)?))).unwrap();
        disk.flip_bit(&path, at as u64, 0).unwrap();
    }
}

fn copies(logs: &[SimDisk]) -> Copies {
    let mut copies = Copies::default();
    for (number, disk) in logs.iter().enumerate() {
        copies.add(&format!("log {number}"), disk, DIR).unwrap();
    }
    copies
}

fn filled(disk: &SimDisk, copies: &Copies, until: Point) -> (Store, Missing) {
    let mut store = Store::create(disk, DIR, settings()).unwrap();
    let missing = salvage::fill(&mut store, copies, until).unwrap();
    (store, missing)
}

/// All replicated state.
fn dump(view: View) -> impl PartialEq + std::fmt::Debug {
    let leased: Vec<_> = view.leases().map(|(id, _)| view.lease_keys(id)).collect();
    (view.revision(), view.applied(), view.term(), leased, view.hash().unwrap())
}

/// How far the logs are complete, and what the store with all their records lacks. Up to that entry, they must give
/// the store that has applied `entries`.
#[track_caller]
fn merged(entries: &[Entry], logs: &[SimDisk]) -> String {
    let copies = copies(logs);
    let survey = salvage::survey(&copies, None).unwrap();
    let Index(complete) = survey.complete.applied().unwrap();
    assert_eq!(dump(filled(&disk(), &copies, survey.complete).0.view()), dump(intact(&entries[..complete as usize])));

    let Missing { revisions, metadata_after, .. } = filled(&disk(), &copies, survey.end).1;
    let metadata = metadata_after.map_or(String::new(), |revision| format!(" and metadata after {revision}"));
    format!("entry {complete}, lacks {revisions:?}{metadata}")
}

#[test]
fn one_log_loses_only_its_damaged_items() {
    let history = history();
    for (damaged, expected) in [
        (&[][..], "entry 8, lacks []"),
        (&["<a>"], "entry 0, lacks [2..=2] and metadata after 1"),
        (&["<b>"], "entry 1, lacks [3..=3] and metadata after 2"),
        (&["<c>"], "entry 2, lacks [4..=4] and metadata after 3"),
        (&["<d>"], "entry 2, lacks [4..=4] and metadata after 4"),
        (&["<b>", "<d>"], "entry 1, lacks [3..=4] and metadata after 2"),
        (&["<b>", "<e>"], "entry 1, lacks [3..=3, 5..=5] and metadata after 2"),
        (&["my-lease"], "entry 3, lacks [] and metadata after 4"),
        (&["<f>"], "entry 7, lacks []"),
    ] {
        assert_eq!(merged(&history, &[log(&history, 1, damaged)]), expected, "{damaged:?}");
    }
}

#[test]
fn two_logs_lose_only_what_both_lack() {
    let history = history();
    for (batches, one, other, expected) in [
        ([1, 3], &["<a>", "<e>"][..], &["<c>", "<f>"][..], "entry 8, lacks []"),
        ([1, 3], &["<b>"], &["<b>"], "entry 1, lacks [3..=3] and metadata after 2"),
        ([1, 3], &["my-lease"], &["<a>"], "entry 8, lacks []"),
        // Neither log has both `c` and `d`, but their sizes show that nothing was between them.
        ([1, 2], &["<c>"], &["<d>"], "entry 8, lacks []"),
        ([1, 2], &["<c>", "<d>"], &["<d>"], "entry 2, lacks [4..=4] and metadata after 4"),
        // Two copies of one frame repair each other, which restores the end of the batch.
        ([8, 8], &["<b>"], &["<c>"], "entry 8, lacks []"),
        ([8, 8], &["<b>"], &["<b>"], "entry 0, lacks [2..=3] and metadata after 2"),
    ] {
        let mut logs = [log(&history, batches[0], one), log(&history, batches[1], other)];
        assert_eq!(merged(&history, &logs), expected, "{one:?} {other:?}");
        logs.reverse();
        assert_eq!(merged(&history, &logs), expected, "{other:?} {one:?}");
    }
}

#[test]
fn swept_and_installed_logs_complete_others() {
    let all = compacted_history();
    for (logs, expected) in [
        (vec![swept_log(&all, &[])], "entry 9, lacks []"),
        (vec![installed_log(&all, &[])], "entry 9, lacks []"),
        (vec![swept_log(&all, &["<c>"])], "entry 0, lacks [5..=7]"),
        (vec![swept_log(&all, &["<c>"]), swept_log(&all, &["<b>"])], "entry 9, lacks []"),
        (vec![installed_log(&all, &["<c>"]), installed_log(&all, &["<b>"])], "entry 9, lacks []"),
        (vec![swept_log(&all, &["<c>"]), installed_log(&all, &["<b>"])], "entry 9, lacks []"),
        (vec![log(&all[..3], 1, &[]), swept_log(&all, &[])], "entry 9, lacks []"),
        (vec![log(&all, 1, &["<c>"]), installed_log(&all, &["<a>"])], "entry 9, lacks []"),
    ] {
        assert_eq!(merged(&all, &logs), expected);
    }
}

#[test]
fn a_snapshot_is_complete_at_its_own_revision_despite_a_later_compaction() {
    let all = compacted_history();
    let disk = installed_log(&all[..5], &[]);
    let mut store = Store::open(&disk, DIR, settings()).unwrap();
    for entry in all[5..].chunks(1) {
        store.apply(entry, &|_| false).unwrap();
    }
    store.sync().unwrap();
    damage(&disk, &["<d>"]);

    assert_eq!(merged(&all, &[disk]), "entry 6, lacks [8..=8] and metadata after 7");
}

#[test]
fn a_flipped_bit_in_any_header_or_item_is_repaired_by_another_log() {
    let history = history();
    let logs = [log(&history, 2, &[]), log(&history, 3, &[])];
    let (path, bytes) = segments(&logs[0]).remove(0);

    for at in (0..bytes.len() as u64).step_by(7) {
        logs[0].flip_bit(&path, at, 3).unwrap();
        assert_eq!(merged(&history, &logs), "entry 8, lacks []", "offset {at}");
        logs[0].flip_bit(&path, at, 3).unwrap();
    }
}

#[test]
fn a_missing_segment_is_a_hole_in_the_keys_but_not_in_the_metadata() {
    let history = entries((0..4).map(|number| put(&format!("k{number}"), &"v".repeat(9 << 10))));
    for (removed, expected) in [(0, "entry 0, lacks [2..=2]"), (2, "entry 2, lacks [4..=4]"), (3, "entry 3, lacks []")]
    {
        let disk = log(&history, 1, &[]);
        disk.remove(&segments(&disk)[removed].0).unwrap();
        assert_eq!(merged(&history, &[disk]), expected);
    }
}

#[test]
fn a_survey_reports_its_ends_and_the_entries_of_each_term() {
    let mut history = history();
    history[3..].iter_mut().for_each(|entry| entry.term = Term(3));
    let mut all = Copies::default();
    assert_eq!(all.add("absent", &disk(), DIR).unwrap(), Index(0));
    assert_eq!(all.add("damaged", &log(&history, 2, &["<f>"]), DIR).unwrap(), Index(6));

    let survey = salvage::survey(&all, None).unwrap();
    let ends = [survey.complete, survey.last_batch, survey.end].map(|point| (point.applied(), point.revision()));
    assert_eq!(ends, [(Some(Index(6)), 6), (Some(Index(6)), 6), (None, 7)]);
    let terms = [(0, 0, 0), (1, 2, 2), (3, 4, 6)].map(|(term, first, last)| (Term(term), Index(first)..=Index(last)));
    assert_eq!(survey.terms, terms.into());

    let longer = copies(&[log(&history, 1, &[])]);
    let limited = |limit| salvage::survey(&longer, Some(limit)).unwrap().complete;
    assert_eq!([survey.last_batch, survey.end].map(limited), [survey.last_batch; 2]);
}

#[test]
fn keys_whose_deletion_may_have_been_swept_are_reported() {
    let all = compacted_history();
    for (damaged, keys, after) in
        [(&[][..], &[][..], None), (&["<d>"], &[], None), (&["<a>"], &["a", "x"], Some(Index(5)))]
    {
        let copies = copies(&[log(&all[..5], 1, &[]), swept_log(&all, damaged)]);
        let (store, missing) = filled(&disk(), &copies, salvage::survey(&copies, None).unwrap().end);

        assert_eq!(missing.deleted_keys, keys, "{damaged:?}");
        assert_eq!(missing.deleted_after.and_then(|point| point.applied()), after, "{damaged:?}");
        assert_eq!(store.view().created(b"x").is_some(), keys.contains(&"x"), "{damaged:?}");
    }
}

#[test]
fn a_merged_store_closes_a_hole_until_another_replaces_it() {
    let history = history();
    let mut damaged = copies(&[log(&history, 1, &["<b>"])]);

    for (applied, complete) in [(3, 8), (1, 1)] {
        let scratch = disk();
        let source = copies(&[log(&history[..applied], 1, &[])]);
        let (store, _) = filled(&scratch, &source, salvage::survey(&source, None).unwrap().end);
        damaged.set_merged(&scratch, DIR, store.view().revision()).unwrap();
        assert_eq!(salvage::survey(&damaged, None).unwrap().complete.applied(), Some(Index(complete)));
    }
}

#[test]
fn a_later_compaction_matters_only_if_a_swept_segment_has_lost_its_own() {
    let disk = swept_log(&compacted_history(), &[]);
    assert!(!copies(std::slice::from_ref(&disk)).note_compaction(9));

    // The first item follows the headers of the segment and the frame, and the prelude.
    disk.flip_bit(&segments(&disk)[0].0, 32 + 24 + 36, 0).unwrap();
    let mut copies = copies(&[disk]);
    assert_eq!([8, 9, 9].map(|revision| copies.note_compaction(revision)), [false, true, false]);
}

#[test]
fn logs_of_different_histories_are_refused() {
    let second = |request| entries([mark("a"), request, mark("z")]);
    let in_term = |term| vec![Entry { term: Term(term), ..entry(1, mark("a")) }];
    let founded = |id| vec![change(1, Change::Voter(id))];
    for (one, other, what) in [
        (second(mark("b")), second(mark("c")), "revision 3"),
        (second(grant(1, 60)), second(grant(2, 60)), "the leases, users or roles at revision 2"),
        (second(add_user("ann")), second(add_user("bob")), "the leases, users or roles at revision 2"),
        (second(compact(1)), second(compact(2)), "the state after entry 2"),
        (in_term(1), in_term(2), "the state after entry 1"),
        (founded(1), founded(2), "all their members"),
    ] {
        let error = salvage::survey(&copies(&[log(&one, 1, &[]), log(&other, 1, &[])]), None).expect_err(what);
        assert!(error.to_string().starts_with(&format!("log 0 and log 1 differ in {what}:")), "{error}");
    }
}

#[test]
fn at_most_128_logs_are_merged() {
    let history = entries([mark("a")]);
    let logs = vec![log(&history, 1, &[]); 129];

    assert_eq!(merged(&history, &logs[..128]), "entry 1, lacks []");
    assert!(matches!(salvage::survey(&copies(&logs), None), Err(salvage::Error::TooMany)));
}

/// A log with its own batches, frames and segments. It may be swept, and has up to five flipped bits.
fn random_log(rng: &mut Rng, history: &[Entry]) -> SimDisk {
    let disk = disk();
    let settings = Settings { segment_bytes: rng.u64(1..4) << 10, frame_bytes: rng.usize(200..2_000), ..settings() };
    let mut store = written(&disk, history, rng.usize(1..9), settings);
    if rng.bool() {
        sweep_all(&mut store);
        store.sync().unwrap();
    }

    let segments = segments(&disk);
    for _ in 0..rng.u64(..6) {
        let (path, bytes) = &segments[rng.usize(..segments.len())];
        disk.flip_bit(path, rng.u64(..bytes.len() as u64), rng.u8(..8)).unwrap();
    }
    disk
}

#[test]
fn randomly_damaged_logs_give_a_state_of_their_history() {
    let mut whole = 0;
    for seed in 0..40 {
        let mut rng = Rng::with_seed(seed);
        let mut model = Model::default();
        let history = entries((0..80).map(|_| {
            let request = random_command(&mut rng, &model);
            let _ = model.apply(&request);
            request
        }));
        let logs: Vec<_> = (0..1 + seed % 3).map(|_| random_log(&mut rng, &history)).collect();
        let copies = copies(&logs);

        let mut until = salvage::survey(&copies, None).unwrap().complete;
        while let Some(limit) = filled(&disk(), &copies, until).1.deleted_after {
            assert!(limit < until, "seed {seed}");
            until = salvage::survey(&copies, Some(limit)).unwrap().complete;
        }

        let (mut store, missing) = filled(&disk(), &copies, until);
        let (applied, rest) = history.split_at(store.applied().0.0 as usize);
        let keys = |view: View| view.range(&range_request("a", "z", 0)).unwrap();
        assert_eq!(keys(store.view()), keys(intact(applied)), "seed {seed}");
        assert_eq!((missing.revisions, missing.metadata_after), (vec![], None), "seed {seed}");

        // The store may lack old versions that a later entry compacts.
        store.apply(rest, &|_| false).unwrap();
        assert_eq!(dump(store.view()), dump(intact(&history)), "seed {seed}");
        whole += usize::from(rest.is_empty());
    }
    assert!((20..40).contains(&whole), "{whole} histories are whole");
}
