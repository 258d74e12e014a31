//! Compares the key index with a plain `BTreeMap` (which has no views): `cargo bench -p quorate-store --bench keys`.
//!
//! There are two kinds of keys, 45 bytes each: Kubernetes-style paths, and incompressible random bytes. Every hundred
//! operations a view is taken and the previous one is dropped.
#![allow(clippy::disallowed_methods, reason = "a benchmark reads the clock and its own memory use")]

use std::{collections::BTreeMap, hint::black_box, ops::Bound, time::Instant};

use fastrand::Rng;
use store::{
    keys::{Head, KeyRange, Keys, Location},
    revision::Revision,
};

const OPERATIONS: usize = 1_000_000;
const VIEW_EVERY: usize = 100;

fn path(rng: &mut Rng) -> [u8; 45] {
    let number = rng.u64(..);
    let name = format!("/registry/pods/ns-{:04}/{:022x}", number % 1000, u128::from(rng.u64(..)) << 20);
    name.as_bytes().try_into().expect("45 bytes")
}

fn random(rng: &mut Rng) -> [u8; 45] {
    std::array::from_fn(|_| rng.u8(..))
}

fn head(main: usize) -> Head {
    Head {
        lease: 0,
        modified: Revision { main: main as i64, sub: 0 },
        created: (main / 3) as i64,
        version: (main % 500) as i64 + 1,
        location: Location { segment: (main >> 18) as u32, offset: (main << 8) as u64 & 0x3ff_ffff, size_bytes: 320 },
    }
}

/// Resident memory of this process, in bytes; 0 where there is no /proc.
fn resident_bytes() -> usize {
    let pages = std::fs::read_to_string("/proc/self/statm").unwrap_or_default();
    pages.split(' ').nth(1).and_then(|pages| pages.parse::<usize>().ok()).unwrap_or(0) * 4096
}

fn timed(title: &str, count: usize, work: impl FnOnce()) {
    let start = Instant::now();
    work();
    let nanos = start.elapsed().as_nanos() as f64 / count as f64;
    println!("  {title:<52} {nanos:>9.0} ns");
}

fn measure_keys(names: &[[u8; 45]]) {
    println!(" store::keys");
    let mut rng = Rng::with_seed(7);
    let before = resident_bytes();
    let mut keys = Keys::new();
    timed("insert", names.len(), || {
        for (at, name) in names.iter().enumerate() {
            keys.insert(name, head(at));
        }
    });
    let per_key = |bytes: usize| bytes as f64 / names.len() as f64;
    println!("  {:<52} {:>9.1}", "bytes per key, resident", per_key(resident_bytes().saturating_sub(before)));
    println!("  {:<52} {:>9.1}", "bytes per key, own estimate", per_key(keys.memory_bytes()));

    let mut view = keys.clone();
    let mut update = |title: &str, keys: &mut Keys, view_every: usize| {
        timed(title, OPERATIONS, || {
            for at in 0..OPERATIONS {
                black_box(keys.insert(&names[rng.usize(..names.len())], head(names.len() + at)));
                if at % view_every == 0 {
                    view = keys.clone();
                }
            }
        });
    };
    update("random update, a view every 100", &mut keys, VIEW_EVERY);
    update("random update, a view every 10", &mut keys, 10);
    update("random update, a view each time", &mut keys, 1);
    update("random update, no view", &mut keys, usize::MAX);
    drop(view);

    timed("get", OPERATIONS, || {
        for _ in 0..OPERATIONS {
            black_box(keys.get(&names[rng.usize(..names.len())]));
        }
    });
    timed("count between two random keys", OPERATIONS / 4, || {
        for _ in 0..OPERATIONS / 4 {
            let (a, b) = (&names[rng.usize(..names.len())], &names[rng.usize(..names.len())]);
            black_box(keys.count_live(KeyRange::Span { from: a.min(b), end: a.max(b) }));
        }
    });
    timed("scan, per key", names.len(), || {
        let mut scan = keys.scan(KeyRange::ALL);
        while let Some(found) = scan.next() {
            black_box(found);
        }
    });
    timed("scan back, per key", names.len(), || {
        let mut scan = keys.scan_back(KeyRange::ALL);
        while let Some(found) = scan.next() {
            black_box(found);
        }
    });
    let mut fresh = names.to_vec();
    fresh.truncate(OPERATIONS / 4);
    for name in &mut fresh {
        name[44] ^= 0x80;
    }
    let mut view = keys.clone();
    timed("insert of new keys, a view every 100", fresh.len(), || {
        for (at, name) in fresh.iter().enumerate() {
            keys.insert(name, head(at));
            if at % VIEW_EVERY == 0 {
                view = keys.clone();
            }
        }
    });
    drop(view);
    timed("remove", fresh.len(), || {
        for name in &fresh {
            keys.remove(name);
        }
    });

    let mut sorted: Vec<([u8; 45], Head)> = names.iter().enumerate().map(|(at, name)| (*name, head(at))).collect();
    sorted.sort_unstable_by_key(|(name, _)| *name);
    sorted.dedup_by_key(|(name, _)| *name);
    timed("bulk build, per key", names.len(), || drop(black_box(Keys::bulk(sorted))));
}

fn measure_btree(names: &[[u8; 45]]) {
    println!(" std BTreeMap<Box<[u8]>, Head>, no views");
    let mut rng = Rng::with_seed(7);
    let before = resident_bytes();
    let mut map: BTreeMap<Box<[u8]>, Head> = BTreeMap::new();
    timed("insert", names.len(), || {
        for (at, name) in names.iter().enumerate() {
            map.insert(name[..].into(), head(at));
        }
    });
    let resident = resident_bytes().saturating_sub(before);
    println!("  {:<52} {:>9.1}", "bytes per key, resident", resident as f64 / names.len() as f64);
    timed("random update, no view", OPERATIONS, || {
        for at in 0..OPERATIONS {
            if let Some(location) = map.get_mut(&names[rng.usize(..names.len())][..]) {
                *location = head(at);
            }
        }
    });
    timed("get", OPERATIONS, || {
        for _ in 0..OPERATIONS {
            black_box(map.get(&names[rng.usize(..names.len())][..]));
        }
    });
    timed("count 5000 keys", 20, || {
        for _ in 0..20 {
            let from = &names[rng.usize(..names.len())][..];
            black_box(
                map.range::<[u8], _>((Bound::Included(from), Bound::Unbounded))
                    .take(5000)
                    .filter(|(_, head)| !head.is_tombstone())
                    .count(),
            );
        }
    });
}

fn main() {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    // `cargo test` runs benchmarks too, without this flag; a few keys are then enough to see that they work.
    let count = if arguments.iter().any(|argument| argument == "--bench") { 1_000_000 } else { 2000 };
    let named = |name: &str| arguments.iter().any(|argument| argument == name);
    for (title, make) in [("paths", path as fn(&mut Rng) -> [u8; 45]), ("random-bytes", random)] {
        for (map, measure) in [("keys", measure_keys as fn(&[[u8; 45]])), ("btree", measure_btree)] {
            if named(title) && named(map) {
                let mut rng = Rng::with_seed(1);
                let names: Vec<[u8; 45]> = (0..count).map(|_| make(&mut rng)).collect();
                println!("{count} keys of 45 bytes, {title}");
                measure(&names);
                return;
            }
        }
    }
    // Each measurement runs in its own process, because memory freed by an earlier one would distort the resident size.
    let executable = std::env::current_exe().expect("the path of the executable is known");
    for title in ["paths", "random-bytes"] {
        for map in ["keys", "btree"] {
            let mut child = std::process::Command::new(&executable);
            let status = child.args(&arguments).args([title, map]).status().expect("the child process starts");
            assert!(status.success(), "{title} {map}");
        }
    }
}
