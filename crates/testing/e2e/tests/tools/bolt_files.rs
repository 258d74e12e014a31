//! The real etcd writes what `bolt` reads, and reads what it writes.

use std::collections::BTreeMap;
use std::fs;
use std::io::Write;

use bolt::{Image, Planner};
use sha2::{Digest, Sha256};
use testkit::{command, etcd_3_5};

use crate::support::Etcd;

/// The buckets of etcd 3.5, which creates all of them at startup.
const BUCKETS: [&str; 10] =
    ["alarm", "auth", "authRoles", "authUsers", "cluster", "key", "lease", "members", "members_removed", "meta"];

type Buckets = BTreeMap<Vec<u8>, Vec<(Vec<u8>, Vec<u8>)>>;

/// A member of etcd 3.5 that has not been started.
fn plan() -> Etcd {
    Etcd::plan(etcd_3_5("etcd"), 1, &["--max-txn-ops", "100000"])
}

/// How many keys a member serves.
fn count_keys(etcd: &Etcd) -> u64 {
    number_after(&etcd.ctl(&["get", "", "--prefix", "--count-only", "-w", "fields"]), "\"Count\" : ")
}

fn number_after(text: &str, label: &str) -> u64 {
    let start = text.find(label).unwrap_or_else(|| panic!("no {label} in {text}")) + label.len();
    let digits: String = text[start..].chars().take_while(char::is_ascii_digit).collect();
    digits.parse().unwrap()
}

/// The hash, revision and total key count from `etcdutl snapshot status`, which checks every page first.
fn status(file: &str) -> (u64, u64, u64) {
    let json =
        command::succeed(command::new(etcd_3_5("etcdutl")).args(["snapshot", "status", "-w", "json", file]), b"");
    (number_after(&json, "\"hash\":"), number_after(&json, "\"revision\":"), number_after(&json, "\"totalKey\":"))
}

fn read(image: &[u8]) -> Buckets {
    let image = Image::open(&image).unwrap();
    let names = image.bucket_names().unwrap();
    let read_bucket = |name: &[u8]| {
        let bucket = image.bucket(name).unwrap().unwrap();
        bucket.entries().map(|pair| pair.map(|(key, value)| (key.to_vec(), value.to_vec())).unwrap()).collect()
    };
    names.into_iter().map(|name| (name.to_vec(), read_bucket(&name))).collect()
}

/// Writes a snapshot file in the format of the Snapshot RPC: the database followed by its SHA-256.
fn write(buckets: &Buckets, path: &str) {
    let mut planner = Planner::new();
    for (name, pairs) in buckets {
        planner.bucket(name).unwrap();
        for (key, value) in pairs {
            planner.entry(key.len(), value.len()).unwrap();
        }
    }
    let plan = planner.finish();
    let mut file = std::io::BufWriter::new(fs::File::create(path).unwrap());
    let mut hash = Sha256::new();
    let mut writer = plan
        .write(|bytes| {
            hash.update(bytes);
            file.write_all(bytes)
        })
        .unwrap();
    for (name, pairs) in buckets {
        writer.bucket(name).unwrap();
        for (key, value) in pairs {
            writer.entry(key, value).unwrap();
        }
    }
    writer.finish().unwrap();
    file.write_all(&hash.finalize()).unwrap();
    file.into_inner().unwrap().sync_all().unwrap();
    assert_eq!(fs::metadata(path).unwrap().len(), plan.size_bytes() + 32);
}

/// A length-delimited or integer field of a protobuf message.
fn field(tag: u8, value: &[u8], out: &mut Vec<u8>) {
    out.push(tag << 3 | 2);
    varint(value.len() as u64, out);
    out.extend(value);
}

fn number_field(tag: u8, value: u64, out: &mut Vec<u8>) {
    out.push(tag << 3);
    varint(value, out);
}

fn varint(mut value: u64, out: &mut Vec<u8>) {
    while value >= 0x80 {
        out.push(value as u8 | 0x80);
        value >>= 7;
    }
    out.push(value as u8);
}

/// An encoded `mvccpb.KeyValue` of a key written once.
fn key_value(key: &[u8], value: &[u8], revision: u64) -> Vec<u8> {
    let mut bytes = Vec::new();
    field(1, key, &mut bytes);
    number_field(2, revision, &mut bytes);
    number_field(3, revision, &mut bytes);
    number_field(4, 1, &mut bytes);
    field(5, value, &mut bytes);
    bytes
}

fn revision_key(main: u64, sub: u64) -> Vec<u8> {
    [&main.to_be_bytes()[..], b"_", &sub.to_be_bytes()].concat()
}

#[test]
fn a_copy_of_an_etcd_database_is_equivalent_for_etcd() {
    let mut etcd = plan().start();
    for round in 0..4 {
        let puts: String =
            (0..1000).map(|n| format!("put key/{:05} {}\n", round * 1000 + n, "v".repeat(1 + n % 300))).collect();
        etcd.ctl_with(&["txn"], format!("\n{puts}\n\n").as_bytes());
    }
    etcd.ctl_with(&["put", "large"], &[b'x'; 100_000]);
    etcd.ctl(&["del", "key/00007"]);
    etcd.ctl(&["lease", "grant", "3600"]);
    etcd.ctl(&["role", "add", "reader"]);
    let original = etcd.path("original.db");
    etcd.ctl(&["snapshot", "save", &original]);
    etcd.stop();

    let bytes = fs::read(&original).unwrap();
    let found = read(&bytes[..bytes.len() - 32]);
    let names: Vec<&str> = found.keys().map(|name| std::str::from_utf8(name).unwrap()).collect();
    assert_eq!(names, BUCKETS);
    let keys = &found[&b"key"[..]];
    assert_eq!(keys.len(), 4002);
    assert_eq!(keys[0], (revision_key(2, 0), key_value(b"key/00000", b"v", 2)));
    assert_eq!(keys[1999], (revision_key(3, 999), key_value(b"key/01999", "v".repeat(100).as_bytes(), 3)));
    assert_eq!(keys[4000], (revision_key(6, 0), key_value(b"large", &[b'x'; 100_000], 6)));
    assert_eq!(keys[4001].0, [&revision_key(7, 0)[..], b"t"].concat(), "the tombstone mark");
    assert_eq!(found[&b"lease"[..]].len(), 1);
    assert_eq!(found[&b"authRoles"[..]][0].0, b"reader");
    let meta: BTreeMap<_, _> = found[&b"meta"[..]].iter().cloned().collect();
    assert!(meta[&b"consistent_index"[..]].len() == 8 && meta[&b"term"[..]].len() == 8);

    // The database file of the stopped member has the same keys as its snapshot.
    let live = read(&fs::read(etcd.data().join("member/snap/db")).unwrap());
    assert_eq!(live[&b"key"[..]], *keys);

    // Our copy has the same hash, and etcd starts on it and serves the keys.
    let copy = etcd.path("copy.db");
    write(&found, &copy);
    assert_eq!(status(&copy), status(&original));
    let pairs: usize = found.values().map(Vec::len).sum();
    assert_eq!(status(&copy).2, pairs as u64);
    let etcd = plan().restore(&copy, &[]);
    assert_eq!(count_keys(&etcd), 4000);
    assert_eq!(etcd.ctl(&["get", "key/02123", "--print-value-only"]).trim(), "v".repeat(124));
    assert_eq!(etcd.ctl(&["get", "large", "--print-value-only"]).trim().len(), 100_000);
    assert_eq!(etcd.ctl(&["role", "list"]).trim(), "reader");
}

#[test]
fn etcd_runs_on_a_database_built_from_scratch() {
    let etcd = plan();
    let count = 60_000u64;
    let pairs = (0..count)
        .map(|n| {
            let (main, sub) = (2 + n / 100, n % 100);
            let key = format!("made/{n:06}").into_bytes();
            (revision_key(main, sub), key_value(&key, &vec![b'a' + (n % 26) as u8; 20 + (n % 200) as usize], main))
        })
        .collect();
    let mut buckets: Buckets = BUCKETS.iter().map(|name| (name.as_bytes().to_vec(), Vec::new())).collect();
    buckets.insert(b"key".to_vec(), pairs);
    buckets.insert(
        b"meta".to_vec(),
        vec![
            (b"confState".to_vec(), br#"{"voters":[1],"auto_leave":false}"#.to_vec()),
            (b"consistent_index".to_vec(), 700u64.to_be_bytes().to_vec()),
            (b"term".to_vec(), 2u64.to_be_bytes().to_vec()),
        ],
    );
    let file = etcd.path("made.db");
    write(&buckets, &file);
    let (_, revision, keys) = status(&file);
    assert_eq!((revision, keys), (2 + count / 100 - 1, count + 3));

    let mut etcd = etcd.restore(&file, &[]);
    assert_eq!(count_keys(&etcd), count);
    assert_eq!(etcd.ctl(&["get", "made/000026", "--print-value-only"]).trim(), "a".repeat(46));

    // Deleting and compacting makes bbolt merge and free our pages; its own check still finds nothing wrong.
    assert_eq!(etcd.ctl(&["del", "made/01", "made/05"]).trim(), "40000");
    let fields = etcd.ctl(&["put", "after", "all", "-w", "fields"]);
    let revision = number_after(&fields, "\"Revision\" : ").to_string();
    etcd.ctl(&["compaction", "--physical", &revision]);
    let later = etcd.path("later.db");
    etcd.ctl(&["snapshot", "save", &later]);
    assert_eq!(status(&later).1.to_string(), revision);
    let bytes = fs::read(&later).unwrap();
    let found = read(&bytes[..bytes.len() - 32]);
    assert_eq!(found[&b"key"[..]].len(), 20_001);

    // Restart etcd from its own data directory.
    etcd.stop();
    let etcd = etcd.start();
    assert_eq!(count_keys(&etcd), 20_001);
    etcd.ctl(&["defrag"]);
    assert_eq!(etcd.ctl(&["get", "after", "--print-value-only"]).trim(), "all");
}
