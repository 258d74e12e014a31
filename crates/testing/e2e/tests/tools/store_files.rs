//! Tests against the real etcd: each side reads the other's images, and applying etcd's log gives the same state.

mod auth;

use std::collections::BTreeMap;
use std::fs;

use bolt::Image;
use disk::{SimDisk, SimFaults};
use prost::Message;
use proto::{raftpb, walpb};
use serde_json::{Value, json};
use store::hash::KvHash;
use store::roster::Member;
use store::snapshot::{Metadata, Plan, Reader, RowSize, hash};
use store::{Entry, EntryKind, Index, Record, Settings, Store, Term};
use testkit::{command, etcd_3_5};

use crate::support::Etcd;

/// A member of etcd 3.5 that has not been started.
fn plan() -> Etcd {
    Etcd::plan(etcd_3_5("etcd"), 1, &[])
}

/// A member's hash, and the compacted revision at which it was computed.
fn their_hash_kv(etcd: &Etcd, revision: i64) -> (u32, i64) {
    let response = etcd.json(&["endpoint", "hashkv", "--rev", &revision.to_string()]);
    let hash = &response[0]["HashKV"];
    let compacted = hash["compact_revision"].as_i64().unwrap_or(0);
    (hash["hash"].as_u64().unwrap() as u32, compacted)
}

fn keys(etcd: &Etcd) -> Vec<Value> {
    etcd.json(&["get", "", "--prefix"])["kvs"].as_array().expect("keys").clone()
}

/// The output of `etcdutl snapshot status`.
fn status(file: &str) -> Value {
    let status =
        command::succeed(command::new(etcd_3_5("etcdutl")).args(["snapshot", "status", file, "-w", "json"]), b"");
    serde_json::from_str(&status).unwrap()
}

/// Writes a history with every kind of change. It ends at a revision above 60 and is compacted at 30.
fn write_history(etcd: &Etcd) -> String {
    let lease = etcd.json(&["lease", "grant", "3600"])["ID"].as_i64().unwrap();
    let lease = format!("{lease:x}");
    etcd.ctl(&["lease", "grant", "7200"]);
    for round in 0..6 {
        for key in 0..8 {
            etcd.ctl(&["put", &format!("key{key}"), &format!("value {round}")]);
        }
        etcd.ctl(&["put", "leased", &round.to_string(), "--lease", &lease]);
        etcd.ctl(&["del", "key2", "key5"]);
    }
    etcd.ctl(&["put", "large", &"x".repeat(100_000)]);
    etcd.ctl(&["put", "detached", "1", "--lease", &lease]);
    etcd.ctl(&["put", "detached", "2"]);
    etcd.ctl(&["compact", "30", "--physical"]);
    etcd.ctl(&["alarm", "list"]);
    lease
}

fn read(bytes: &[u8]) -> (Metadata, Vec<Record>) {
    let mut rows = Vec::new();
    let metadata = Reader::open(&bytes).unwrap().rows(|row| {
        rows.push(row);
        Ok(())
    });
    (metadata.unwrap(), rows)
}

fn hash_kv(metadata: &Metadata, rows: &[Record], revision: i64) -> u32 {
    let until = rows.iter().filter(|row| row.revision.main <= revision);
    let newest: BTreeMap<_, _> = until.map(|row| (&row.key, row.revision)).collect();
    let mut hash = KvHash::new(revision, metadata.compacted);
    for row in rows {
        let is_newest = newest.get(&row.key) == Some(&row.revision);
        hash.add(row.revision, row.tombstone, &row.kv, is_newest);
    }
    hash.finish()
}

fn image(metadata: &Metadata, rows: &[Record]) -> Vec<u8> {
    let stream = || rows.iter().cloned().map(Ok);
    let plan = Plan::new(
        metadata.clone(),
        rows.iter().map(|row| RowSize { is_deletion: row.tombstone, kv_bytes: row.kv.len() }),
    )
    .unwrap();
    let mut bytes = Vec::new();
    let mut sink = |piece: &[u8]| {
        bytes.extend_from_slice(piece);
        Ok(())
    };
    plan.write(stream(), &mut sink).unwrap();
    bytes
}

type Pairs = Vec<(Vec<u8>, Vec<u8>)>;

fn image_of(store: &Store) -> Vec<u8> {
    let mut bytes = Vec::new();
    let mut sink = |piece: &[u8]| {
        bytes.extend_from_slice(piece);
        Ok(())
    };
    store.view().image().unwrap().write(&mut sink).unwrap();
    bytes
}

/// Every pair of an image, by bucket.
fn pairs(bytes: &[u8]) -> BTreeMap<Vec<u8>, Pairs> {
    let image = Image::open(&bytes).unwrap();
    let pairs = |name: &[u8]| {
        let bucket = image.bucket(name).unwrap().unwrap();
        bucket.entries().map(|pair| pair.map(|(key, value)| (key.to_vec(), value.to_vec())).unwrap()).collect()
    };
    image.bucket_names().unwrap().iter().map(|name| (name.to_vec(), pairs(name))).collect()
}

#[test]
fn images_are_compatible_in_both_directions() {
    let first = plan().start();
    let lease = write_history(&first);
    let saved = first.path("saved.db");
    first.ctl(&["snapshot", "save", &saved]);

    // Import: we read etcd's image and compute the same hashes.
    let theirs = status(&saved);
    let saved = fs::read(&saved).unwrap();
    let (metadata, rows) = read(&saved);
    let current = metadata.revision;
    assert!(current > 60);
    for revision in 31..=current {
        let ours = (hash_kv(&metadata, &rows, revision), metadata.compacted);
        assert_eq!(ours, their_hash_kv(&first, revision), "at revision {revision}");
    }
    let id = i64::from_str_radix(&lease, 16).unwrap();
    let attached: Vec<_> = metadata.leases.get(id).unwrap().keys().cloned().collect();
    assert_eq!(attached, ["leased"]);
    assert_eq!((metadata.leases.len(), metadata.roster.members().len()), (2, 1));

    // A store installs the image, restarts and writes the same pairs.
    let disk = SimDisk::new(1, SimFaults::default());
    let mut store = Store::create(&disk, "store", Settings::default()).unwrap();
    store.install(&saved, metadata.applied, metadata.term, metadata.roster.conf_state().clone()).unwrap();
    drop(store);
    let store = Store::open(&disk, "store", Settings::default()).unwrap();
    for revision in 31..=current {
        assert_eq!(store.view().hash_kv(revision).unwrap().hash, hash_kv(&metadata, &rows, revision));
    }
    assert_eq!(pairs(&image_of(&store)), pairs(&saved));

    // Export: we write the same pairs, and etcd restores and serves them.
    let ours = image(&metadata, &rows);
    assert_eq!(pairs(&ours), pairs(&saved));
    let file = first.path("ours.db");
    fs::write(&file, &ours).unwrap();
    let status = status(&file);
    assert_eq!(status["revision"].as_i64(), Some(current));
    assert_eq!(status["totalSize"].as_u64(), Some(ours.len() as u64));
    for field in ["hash", "totalKey"] {
        assert!(status[field].is_u64() && status[field] == theirs[field], "{field}: {status} {theirs}");
    }
    assert_eq!(first.post("maintenance/hash", "{}")["hash"], hash(&metadata, rows.iter().cloned().map(Ok)).unwrap());

    let second = plan().restore(&file, &["--skip-hash-check"]);
    assert_eq!(keys(&second), keys(&first));
    assert_eq!(their_hash_kv(&second, current), their_hash_kv(&first, current));
    let attached = second.json(&["lease", "timetolive", &lease, "--keys"]);
    assert_eq!(attached["keys"].as_array().map(Vec::len), Some(1));
    second.ctl(&["put", "goes", "on"]);
    assert_eq!(second.ctl(&["get", "goes", "--print-value-only"]).trim(), "on");
}

/// The committed entries in the first file of a member's write-ahead log.
fn committed(etcd: &Etcd) -> Vec<Entry> {
    let bytes = fs::read(etcd.data().join("member/wal/0000000000000000-0000000000000000.wal")).unwrap();
    let mut rest = &bytes[..];
    let (mut entries, mut commit) = (BTreeMap::new(), 0);
    while let Some((head, body)) = rest.split_first_chunk() {
        let head = u64::from_le_bytes(*head);
        let size = (head & 0x00ff_ffff_ffff_ffff) as usize;
        if size == 0 {
            break;
        }
        let padding = (head >> 56 & 7) as usize;
        let record = walpb::Record::decode(&body[..size]).unwrap();
        rest = &body[size + padding..];
        match record.r#type {
            2 => {
                let entry = raftpb::Entry::decode(record.data).unwrap();
                let kind = match entry.r#type() {
                    raftpb::EntryType::EntryNormal => EntryKind::Normal,
                    raftpb::EntryType::EntryConfChange => EntryKind::ConfChange,
                    raftpb::EntryType::EntryConfChangeV2 => EntryKind::ConfChangeV2,
                };
                let raftpb::Entry { index, term, data, .. } = entry;
                entries.insert(index, Entry { index: Index(index), term: Term(term), kind, data });
            }
            3 => commit = raftpb::HardState::decode(record.data).unwrap().commit,
            _ => {}
        }
    }
    entries.into_values().filter(|entry| entry.index <= Index(commit)).collect()
}

/// Runs commands of every kind, including refused ones. Leaves an alarm active and the store compacted at a put.
fn write_every_command(etcd: &Etcd) {
    let b64 = ["", "a", "b", "c", "d"].map(|key| match key {
        "a" => "YQ==",
        "b" => "Yg==",
        "c" => "Yw==",
        "d" => "ZA==",
        _ => "AA==",
    });
    let [all, a, b, c, d] = b64;
    for id in [7, 8, -9] {
        etcd.post("lease/grant", &format!(r#"{{"ID":{id},"TTL":3600}}"#));
    }
    etcd.post("lease/grant", r#"{"ID":10,"TTL":-1}"#);
    etcd.post("lease/grant", r#"{"ID":7,"TTL":60}"#);
    for round in 0..4 {
        for (key, lease) in [(a, 7), (b, 8), (c, 0), (d, -9)] {
            etcd.post("kv/put", &format!(r#"{{"key":"{key}","value":"{key}","lease":{}}}"#, lease * (round % 2)));
        }
        etcd.post("kv/put", &format!(r#"{{"key":"{a}","value":"{a}","lease":12345}}"#));
        etcd.post("kv/put", &format!(r#"{{"key":"{b}","ignore_value":true,"ignore_lease":true}}"#));
        etcd.post("kv/put", r#"{"key":"bm9uZQ==","ignore_value":true}"#);
        let inner = format!(
            r#"{{"compare":[{{"key":"{c}","target":"VERSION","result":"GREATER","version":"2"}}],
                "success":[{{"requestDeleteRange":{{"key":"{c}"}}}},{{"requestRange":{{"key":"{a}"}}}}],
                "failure":[{{"requestPut":{{"key":"{c}","value":"{d}","lease":8}}}}]}}"#
        );
        let outer = format!(
            r#"{{"compare":[{{"key":"{a}","range_end":"{d}","target":"CREATE","result":"GREATER","create_revision":"1"}}],
                "success":[{{"requestPut":{{"key":"{a}","value":"{c}"}}}},{{"requestTxn":{inner}}},
                           {{"requestDeleteRange":{{"key":"{d}","prev_kv":true}}}}],
                "failure":[{{"requestDeleteRange":{{"key":"{all}","range_end":"{all}"}}}}]}}"#
        );
        etcd.post("kv/txn", &outer);
        etcd.post("kv/txn", &format!(r#"{{"success":[{{"requestPut":{{"key":"{b}","lease":999}}}}]}}"#));
        etcd.post("kv/deleterange", r#"{"key":"bm9uZQ=="}"#);
        etcd.post("kv/compaction", &format!(r#"{{"revision":"{}"}}"#, 3 + 5 * round));
        etcd.post("kv/compaction", r#"{"revision":"100000"}"#);
    }
    etcd.post("lease/revoke", r#"{"ID":8}"#);
    etcd.post("lease/revoke", r#"{"ID":8}"#);
    // etcd silently drops a configuration change while the previous one is pending, so a put separates them.
    let change = |what: &str, body: String| {
        etcd.post("kv/put", &format!(r#"{{"key":"{d}"}}"#));
        etcd.post(&format!("cluster/member/{what}"), &body)
    };
    // An id is derived from the URLs and the current second, so the same URLs could repeat the removed member's id.
    let learner = |port| format!(r#"{{"peerURLs":["http://127.0.0.1:{port}"],"isLearner":true}}"#);
    let added = change("add", learner(1));
    let id = added["member"]["ID"].as_str().expect("a learner was added").to_owned();
    let removed = change("remove", format!(r#"{{"ID":{id}}}"#));
    assert!(removed["members"].is_array(), "{removed}");
    let added = change("add", learner(3));
    let voter =
        added["members"].as_array().expect("another was added").iter().find(|member| member["isLearner"].is_null());
    let id = voter.expect("a voter")["ID"].as_str().unwrap().to_owned();
    let updated = change("update", format!(r#"{{"ID":{id},"peerURLs":["http://127.0.0.1:2"]}}"#));
    assert!(updated["members"].is_array(), "{updated}");
    change("remove", r#"{"ID":1}"#.into());
    change("add", learner(4));
    let alarm = |action, kind| {
        let body = format!(r#"{{"action":"{action}","memberID":"5","alarm":"{kind}"}}"#);
        let response = etcd.post("maintenance/alarm", &body);
        assert_eq!(response["alarms"][0]["alarm"], kind, "{response}");
    };
    alarm("ACTIVATE", "NOSPACE");
    etcd.post("kv/put", &format!(r#"{{"key":"{a}"}}"#));
    etcd.post("kv/deleterange", &format!(r#"{{"key":"{b}"}}"#));
    alarm("DEACTIVATE", "NOSPACE");
    etcd.post("kv/put", &format!(r#"{{"key":"{b}"}}"#));
    etcd.post("kv/put", &format!(r#"{{"key":"{c}"}}"#));
    let revision = etcd.json(&["get", "c"])["header"]["revision"].as_i64().unwrap();
    etcd.ctl(&["compact", &(revision - 1).to_string(), "--physical"]);
    alarm("ACTIVATE", "CORRUPT");
    etcd.post("kv/put", &format!(r#"{{"key":"{a}"}}"#));
}

#[test]
fn applying_the_log_of_etcd_gives_the_same_state() {
    let etcd = plan().start();
    write_every_command(&etcd);
    let saved = etcd.path("saved.db");
    etcd.ctl(&["snapshot", "save", &saved]);
    let saved = fs::read(&saved).unwrap();

    let entries = committed(&etcd);
    let mut store = Store::create(&SimDisk::new(1, SimFaults::default()), "store", Settings::default()).unwrap();
    for batch in entries.chunks(7) {
        store.apply(batch, &|_| true).unwrap();
    }
    let view = store.view();
    let (revision, compacted) = (view.revision(), view.compacted());
    assert!(revision > 20 && compacted == revision - 1);
    let hash = view.hash_kv(revision).unwrap();
    assert_eq!((hash.hash, hash.compact_revision), their_hash_kv(&etcd, revision));

    // etcd's member list, sorted by id.
    let mut members = etcd.post("cluster/member/list", "{}")["members"].as_array().unwrap().clone();
    members.sort_by_key(|member| member["ID"].as_str().unwrap().parse::<u64>().unwrap());
    let ours: Vec<Value> = view.roster().members().map(listed).collect();
    assert_eq!(ours, members);

    // The database of 3.5 lacks member updates, which are in its v2 store, and its applied index may be ahead.
    let comparable = |image: &[u8]| {
        let mut buckets = pairs(image);
        let meta = buckets.get_mut(&b"meta"[..]).unwrap();
        meta.retain(|(key, _)| key != b"consistent_index" && key != b"term");
        buckets.get_mut(&b"members"[..]).unwrap().iter_mut().for_each(|(_, json)| json.clear());
        buckets
    };
    assert_eq!(comparable(&image_of(&store)), comparable(&saved));
}

/// A member as the JSON gateway lists it.
fn listed(member: &Member) -> Value {
    let mut json = json!({ "ID": member.id.to_string() });
    let mut put = |name: &str, value: Value, is_empty: bool| {
        if !is_empty {
            json[name] = value;
        }
    };
    put("name", json!(member.name), member.name.is_empty());
    put("peerURLs", json!(member.peer_urls), member.peer_urls.is_empty());
    put("clientURLs", json!(member.client_urls), member.client_urls.is_empty());
    put("isLearner", json!(true), !member.is_learner);
    json
}
