//! Runs the same random operations on `store::keys` and a `BTreeMap`, and checks that clones do not change afterwards.

use std::{collections::BTreeMap, ops::Bound};

use fastrand::Rng;
use store::{
    keys::{Head, KeyRange, Keys, Location},
    revision::Revision,
};

type Model = BTreeMap<Vec<u8>, Head>;

fn bytes(rng: &mut Rng, len: usize, letters: &[u8]) -> Vec<u8> {
    (0..len).map(|_| letters[rng.usize(..letters.len())]).collect()
}

/// A number of any width, so that columns widen.
fn number(rng: &mut Rng, bits_max: u32) -> u64 {
    let bits = rng.u32(..=bits_max);
    if bits == 0 { 0 } else { rng.u64(..) >> (64 - bits) }
}

fn random_head(rng: &mut Rng) -> Head {
    let (created, version) =
        if rng.usize(..4) == 0 { (0, 0) } else { (number(rng, 63) as i64, 1 + number(rng, 62) as i64) };
    Head {
        lease: number(rng, 64) as i64,
        modified: Revision { main: number(rng, 63) as i64, sub: number(rng, 32) as u32 },
        created,
        version,
        location: Location {
            segment: number(rng, 32) as u32,
            offset: number(rng, 40),
            size_bytes: number(rng, 32) as u32,
        },
    }
}

/// What keys look like in one run.
#[derive(Clone, Copy, Debug)]
enum KeyPattern {
    /// Few letters, so keys repeat and are prefixes of each other.
    Short,
    /// Paths with long common prefixes.
    Paths,
    /// Any byte, most often the extremes.
    Binary,
    /// 0 to 2000 bytes. Many keys differ only at the end.
    Long,
    /// Increasing, like counters and timestamps.
    Ascending,
}

fn key(rng: &mut Rng, pattern: KeyPattern, step: usize) -> Vec<u8> {
    match pattern {
        KeyPattern::Short => {
            let len = rng.usize(..6);
            bytes(rng, len, b"ab/\0")
        }
        KeyPattern::Paths => {
            let namespace = rng.usize(..20);
            let kind = ["pods", "leases", "configmaps"][rng.usize(..3)];
            format!("/registry/{kind}/namespace-{namespace:04}/{:06x}", rng.usize(..5000)).into_bytes()
        }
        KeyPattern::Binary => {
            let len = rng.usize(..12);
            bytes(rng, len, &[0, 0, 1, 0x7f, 0xfe, 0xff, 0xff])
        }
        KeyPattern::Long => {
            let len = rng.usize(..2001);
            let mut key = vec![b'x'; len];
            if let Some(last) = key.last_mut() {
                *last = rng.u8(..);
            }
            if len > 0 && rng.usize(..3) == 0 {
                let at = rng.usize(..len);
                key[at] = rng.u8(..);
            }
            key
        }
        KeyPattern::Ascending => {
            let back = rng.usize(..30);
            format!("event/{:012}", step.saturating_sub(back)).into_bytes()
        }
    }
}

fn range<'a>(rng: &mut Rng, a: &'a [u8], b: &'a [u8]) -> KeyRange<'a> {
    match rng.usize(..8) {
        0 => KeyRange::One(a),
        1 => KeyRange::From(a),
        2 => KeyRange::ALL,
        3 => KeyRange::Span { from: a, end: b },
        _ => KeyRange::Span { from: a.min(b), end: a.max(b) },
    }
}

fn expected(model: &Model, range: KeyRange<'_>) -> Vec<(Vec<u8>, Head)> {
    let bounds: (Bound<&[u8]>, Bound<&[u8]>) = match range {
        _ if range.is_empty() => return Vec::new(),
        KeyRange::One(key) => (Bound::Included(key), Bound::Included(key)),
        KeyRange::Span { from, end } => (Bound::Included(from), Bound::Excluded(end)),
        KeyRange::From(from) => (Bound::Included(from), Bound::Unbounded),
    };
    model.range::<[u8], _>(bounds).map(|(key, head)| (key.clone(), *head)).collect()
}

fn check_range(keys: &Keys, model: &Model, range: KeyRange<'_>) {
    let mut expected = expected(model, range);
    let live = expected.iter().filter(|(_, head)| !head.is_tombstone()).count();
    assert_eq!(keys.count_live(range), live, "{range:?}");
    assert_eq!(keys.count(range), expected.len(), "{range:?}");
    for (key, _) in &expected {
        assert!(range.contains(key));
    }

    let mut seen = Vec::new();
    let mut scan = keys.scan(range);
    while let Some((key, head)) = scan.next() {
        seen.push((key.to_vec(), head));
    }
    assert!(scan.next().is_none(), "a finished scan stays finished");
    assert!(seen == expected, "{range:?}");

    seen.clear();
    expected.reverse();
    let mut scan = keys.scan_back(range);
    while let Some((key, head)) = scan.next() {
        seen.push((key.to_vec(), head));
    }
    assert!(scan.next().is_none(), "a finished scan stays finished");
    assert!(seen == expected, "{range:?} backwards");
}

fn check_whole(keys: &Keys, model: &Model) {
    keys.check();
    assert_eq!(keys.len(), model.len());
    assert_eq!(keys.is_empty(), model.is_empty());
    assert_eq!(keys.live(), model.values().filter(|head| !head.is_tombstone()).count());
    check_range(keys, model, KeyRange::ALL);
    for (key, head) in model {
        assert_eq!(keys.get(key), Some(*head));
    }
}

fn built(model: &Model) -> Keys {
    Keys::bulk(model.iter().map(|(key, head)| (key, *head)))
}

fn run(seed: u64, pattern: KeyPattern, steps: usize) {
    let mut rng = Rng::with_seed(seed);
    let mut keys = Keys::new();
    let mut model = Model::new();
    let mut snapshots: Vec<(Keys, Model)> = Vec::new();
    // Alternate between growing and shrinking, so that a large tree undergoes both splits and merges.
    let mut shrinking = false;
    for step in 0..steps {
        if rng.usize(..steps / 6) == 0 {
            shrinking = !shrinking;
        }
        let mut name = key(&mut rng, pattern, step);
        if rng.usize(..if shrinking { 2 } else { 8 }) == 0
            && let Some((near, _)) = model.range(name.clone()..).next()
        {
            name = near.clone();
        }
        if rng.usize(..if shrinking { 2 } else { 10 }) == 0 {
            assert_eq!(keys.remove(&name), model.remove(&name));
            assert_eq!(keys.get(&name), None);
        } else {
            let head = random_head(&mut rng);
            assert_eq!(keys.insert(&name, head), model.insert(name.clone(), head));
            assert_eq!(keys.get(&name), Some(head));
        }
        assert_eq!(keys.len(), model.len());
        if rng.usize(..steps / 8) == 0 {
            snapshots.push((keys.clone(), model.clone()));
        }
        if rng.usize(..150) == 0 {
            let (a, b) = (key(&mut rng, pattern, step), key(&mut rng, pattern, step));
            let range = range(&mut rng, &a, &b);
            check_range(&keys, &model, range);
            assert_eq!(keys.get(&a), model.get(&a).copied());
            keys.check();
        }
    }
    snapshots.push((keys.clone(), model.clone()));
    for (keys, model) in &snapshots {
        check_whole(keys, model);
        check_whole(&built(model), model);
    }
    // Remove all keys while the snapshots are still held.
    let mut names: Vec<Vec<u8>> = model.keys().cloned().collect();
    while !names.is_empty() {
        let name = names.swap_remove(rng.usize(..names.len()));
        assert_eq!(keys.remove(&name), model.remove(&name));
        if names.len().is_multiple_of(64) {
            keys.check();
        }
    }
    check_whole(&keys, &model);
    assert_eq!(keys.memory_bytes(), Keys::new().memory_bytes(), "nothing is left behind");
    for (keys, model) in &snapshots {
        check_whole(keys, model);
    }
}

#[test]
fn short_keys() {
    for seed in 0..4 {
        run(seed, KeyPattern::Short, 4000);
    }
}

#[test]
fn paths() {
    for seed in 0..4 {
        run(seed, KeyPattern::Paths, 8000);
    }
}

#[test]
fn binary_keys() {
    for seed in 0..4 {
        run(seed, KeyPattern::Binary, 6000);
    }
}

#[test]
fn long_keys() {
    for seed in 0..4 {
        run(seed, KeyPattern::Long, 2500);
    }
}

#[test]
fn ascending_keys() {
    for seed in 0..4 {
        run(seed, KeyPattern::Ascending, 6000);
    }
}

#[test]
fn views_stay_unchanged_while_branches_are_reused() {
    for (seed, pattern, steps) in
        [(1, KeyPattern::Paths, 3000), (2, KeyPattern::Long, 800), (3, KeyPattern::Ascending, 3000)]
    {
        let mut rng = Rng::with_seed(seed);
        let (mut keys, mut model) = (Keys::new(), Model::new());
        let mut published = (keys.clone(), model.clone());
        let mut held = published.clone();
        let mut names: Vec<Vec<u8>> = (0..steps).map(|step| key(&mut rng, pattern, step)).collect();
        // The tree gains and loses levels.
        for grows in [true, false, true] {
            for batch in names.chunks(steps / 40) {
                for name in batch {
                    if grows {
                        let head = random_head(&mut rng);
                        assert_eq!(keys.insert(name, head), model.insert(name.clone(), head));
                    } else {
                        assert_eq!(keys.remove(name), model.remove(name));
                    }
                }
                check_whole(&published.0, &published.1);
                published = (keys.clone(), model.clone());
                if rng.usize(..5) == 0 {
                    check_whole(&held.0, &held.1);
                    held = if rng.bool() { published.clone() } else { (Keys::new(), Model::new()) };
                }
            }
            rng.shuffle(&mut names);
        }
    }
}

fn live(main: i64) -> Head {
    let location = Location { segment: 1, offset: main as u64 * 100, size_bytes: 90 };
    Head { lease: 0, modified: Revision { main, sub: 0 }, created: main, version: 1, location }
}

#[test]
fn an_empty_map_can_be_queried() {
    let mut keys = Keys::new();
    assert_eq!(keys.get(b""), None);
    assert_eq!(keys.remove(b"a"), None);
    assert_eq!((keys.len(), keys.live(), keys.is_empty()), (0, 0, true));
    for range in [KeyRange::ALL, KeyRange::One(b""), KeyRange::Span { from: b"a", end: b"b" }] {
        check_range(&keys, &Model::new(), range);
    }
    check_whole(&Keys::bulk::<&[u8]>([]), &Model::new());
}

#[test]
fn megabyte_keys_mixed_with_small_ones() {
    let mut keys = Keys::new();
    let mut model = Model::new();
    for number in 0..200i64 {
        let mut name = format!("key-{number:04}").into_bytes();
        if number % 50 == 7 {
            name.resize(1 << 20, b'.');
        }
        keys.insert(&name, live(number));
        model.insert(name, live(number));
    }
    check_whole(&keys, &model);
    check_whole(&built(&model), &model);
    for name in model.keys() {
        assert!(keys.remove(name).is_some());
    }
    assert!(keys.is_empty());
}

#[test]
fn a_mass_delete_frees_memory() {
    let name = |number: i64| format!("/registry/pods/default/{number:020}").into_bytes();
    let mut keys = Keys::new();
    for number in 0..100_000 {
        keys.insert(&name(number * 7919 % 100_000), live(number));
    }
    let full = keys.memory_bytes();
    // Keep only every twentieth key, so that no leaf becomes completely empty.
    for number in (0..100_000).filter(|number| number % 20 != 0) {
        assert!(keys.remove(&name(number)).is_some());
    }
    keys.check();
    assert_eq!(keys.len(), 5000);
    assert!(keys.memory_bytes() < full / 8, "{} of {full} bytes", keys.memory_bytes());
}

#[test]
fn ascending_inserts_leave_full_leaves() {
    let mut keys = Keys::new();
    let names: Vec<String> = (0..50_000).map(|number| format!("event-{number:010}")).collect();
    for name in &names {
        keys.insert(name.as_bytes(), live(1));
    }
    let tight = Keys::bulk(names.iter().map(|name| (name, live(1))));
    assert!(keys.memory_bytes() < tight.memory_bytes() * 11 / 10);
    assert_eq!(keys.count_live(KeyRange::From(b"event-0000040000")), 10_000);
}

#[test]
#[allow(clippy::disallowed_methods, reason = "the test sends a clone to another thread")]
fn a_clone_may_be_read_and_dropped_on_another_thread() {
    let mut keys = Keys::bulk((0..10_000).map(|number| (format!("{number:08}"), live(number))));
    let snapshot = keys.clone();
    let reader = std::thread::spawn(move || {
        let mut scan = snapshot.scan(KeyRange::ALL);
        let mut sum = 0;
        while let Some((_, head)) = scan.next() {
            sum += head.created;
        }
        (sum, snapshot.len())
    });
    for number in 0..10_000 {
        keys.insert(format!("{number:08}").as_bytes(), live(number + 1));
        keys.remove(format!("{:08}", number / 2).as_bytes());
    }
    assert_eq!(reader.join().expect("the reader does not panic"), (49_995_000, 10_000));
}

#[test]
#[should_panic(expected = "ascending order")]
fn a_bulk_build_refuses_unsorted_keys() {
    Keys::bulk([("b", live(1)), ("a", live(2))]);
}
