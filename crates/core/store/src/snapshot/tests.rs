use bolt::{Image, Planner};
use bytes::Bytes;
use proto::raftpb::ConfState;

use super::*;
use crate::Fault;
use crate::alarm::{AlarmKind, Alarms};
use crate::ids::MemberId;
use crate::lease::Leases;
use crate::records::Record;
use crate::reply::key_value::KeyValueRef;
use crate::revision::Revision;
use crate::roster::{Downgrade, Member, Roster};

fn put(at: (i64, u32), key: &str, value: &str, lease: i64, history: (i64, i64)) -> Record {
    let (create_revision, version) = history;
    let kv = KeyValueRef {
        key: key.as_bytes(),
        create_revision,
        mod_revision: at.0,
        version,
        value: value.as_bytes(),
        lease,
    };
    let (kv, key) = (kv.encode(), key.to_owned().into());
    Record { revision: Revision { main: at.0, sub: at.1 }, tombstone: false, key, kv }
}

fn delete(at: (i64, u32), key: &str) -> Record {
    let revision = Revision { main: at.0, sub: at.1 };
    Record {
        revision,
        tombstone: true,
        key: key.to_owned().into(),
        kv: KeyValueRef { key: key.as_bytes(), ..KeyValueRef::default() }.encode(),
    }
}

fn rows() -> Vec<Record> {
    vec![
        put((5, 0), "a", "1", 7, (2, 3)),
        put((6, 0), "b", "1", 7, (6, 1)),
        put((6, 1), "c", "1", -1, (6, 1)),
        put((7, 0), "b", "2", 0, (6, 2)),
        delete((8, 0), "c"),
        delete((8, 1), "b"),
        put((9, 0), "b", &"3".repeat(9000), 7, (9, 1)),
        put((9, 1), "d", "", 99, (9, 1)),
    ]
}

fn metadata() -> Metadata {
    let mut leases = Leases::default();
    for (id, ttl, remaining, keys) in [(7, 60, 5, vec!["a", "b"]), (-1, 9, 0, vec![]), (i64::MAX, 9, 0, vec![])] {
        leases.restore(id, ttl, remaining);
        assert!(keys.iter().all(|key| leases.attach(id, key.as_bytes())));
    }
    let mut alarms = Alarms::default();
    alarms.activate(MemberId(0x20), AlarmKind::NO_SPACE);
    alarms.activate(MemberId::NONE, AlarmKind::CORRUPT);
    let member = |id: u64, name: &str| Member {
        id: MemberId(id),
        peer_urls: vec![format!("http://{name}:2380")],
        is_learner: id == 3,
        name: name.into(),
        client_urls: vec![],
    };
    let roster = Roster::restore(
        [member(0x20, "two"), member(0x100, "one"), member(3, "")],
        [9, 0xabc].map(MemberId),
        Some("3.7.0".into()),
        Some(Downgrade { target_version: "3.6.0".into(), enabled: true }),
        ConfState { voters: vec![0x20, 0x100], learners: vec![3], ..ConfState::default() },
    );
    let (roster, alarms) = (Arc::new(roster), Arc::new(alarms));
    Metadata {
        applied: Index(1000),
        term: Term(12),
        revision: 9,
        compacted: 5,
        leases,
        roster,
        alarms,
        auth: Arc::default(),
    }
}

fn stream(rows: &[Record]) -> impl Iterator<Item = Result<Record, Fault>> + '_ {
    rows.iter().cloned().map(Ok)
}

fn image(metadata: &Metadata, rows: &[Record]) -> Vec<u8> {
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
    plan.write(stream(rows), &mut sink).unwrap();
    assert_eq!(bytes.len() as u64, plan.size_bytes());
    bytes
}

fn read(bytes: &[u8]) -> Result<(Metadata, Vec<Record>), Fault> {
    let mut rows = Vec::new();
    let metadata = Reader::open(&bytes)?.rows(|row| {
        rows.push(row);
        Ok(())
    })?;
    Ok((metadata, rows))
}

#[track_caller]
fn refused(bytes: &[u8], reason: &str) {
    let fault = read(bytes).expect_err(reason).to_string();
    assert!(fault.contains(reason), "{fault}");
}

type Pair<'a> = (&'a [u8], &'a [u8]);

/// An image with only these buckets.
fn bare(buckets: &[(&str, &[Pair<'_>])]) -> Vec<u8> {
    let mut planner = Planner::new();
    for (bucket, pairs) in buckets {
        planner.bucket(bucket.as_bytes()).unwrap();
        pairs.iter().for_each(|(key, value)| planner.entry(key.len(), value.len()).unwrap());
    }
    let mut bytes = Vec::new();
    let sink = |piece: &[u8]| {
        bytes.extend_from_slice(piece);
        Ok(())
    };
    let mut writer = planner.finish().write(sink).unwrap();
    for (bucket, pairs) in buckets {
        writer.bucket(bucket.as_bytes()).unwrap();
        pairs.iter().for_each(|(key, value)| writer.entry(key, value).unwrap());
    }
    writer.finish().unwrap();
    bytes
}

const TERM: Pair<'_> = (b"term", &[0, 0, 0, 0, 0, 0, 0, 2]);

#[test]
fn an_image_round_trips() {
    let bytes = image(&metadata(), &rows());
    let (read_metadata, read_rows) = read(&bytes).unwrap();
    let given = rows();
    assert_eq!(read_rows, given);

    let Metadata { applied, term, revision, compacted, leases, roster, alarms, .. } = read_metadata;
    assert_eq!((applied, term, revision, compacted), (Index(1000), Term(12), 9, 5));
    assert_eq!((roster, alarms), (metadata().roster, metadata().alarms));
    let summary = |leases: &Leases| -> Vec<_> {
        let keys = |lease: &crate::lease::Lease| lease.keys().cloned().collect::<Vec<_>>();
        leases.iter().map(|(id, it)| (id, it.ttl_seconds(), it.remaining_seconds(), keys(it))).collect()
    };
    assert_eq!(summary(&leases), summary(&metadata().leases), "the last row of a key determines its lease");
}

#[test]
fn an_empty_store_has_all_buckets() {
    let empty = Metadata { revision: 1, compacted: -1, ..Metadata::default() };
    let bytes = image(&empty, &[]);
    let names = Image::open(&bytes).unwrap().bucket_names().unwrap();
    let all =
        ["alarm", "auth", "authRoles", "authUsers", "cluster", "key", "lease", "members", "members_removed", "meta"];
    assert_eq!(names, all);
    let (metadata, rows) = read(&bytes).unwrap();
    assert_eq!((metadata.revision, metadata.compacted, rows.len()), (1, -1, 0));
}

#[test]
fn the_revision_is_never_below_the_compacted_revision() {
    let metadata = Metadata { revision: 30, compacted: 30, ..metadata() };
    assert_eq!(read(&image(&metadata, &rows())).unwrap().0.revision, 30);
}

#[test]
fn a_scheduled_compaction_is_finished() {
    let scheduled = crate::hash::revision_key(Revision { main: 8, sub: 0 });
    let pairs: Vec<(Vec<u8>, Bytes)> = rows()
        .into_iter()
        .map(|row| {
            let (key, length) = crate::hash::row_key(row.revision, row.tombstone);
            (key[..length].to_vec(), row.kv)
        })
        .collect();
    let pairs: Vec<(&[u8], &[u8])> = pairs.iter().map(|(key, value)| (&key[..], &value[..])).collect();
    let meta = [(&b"scheduledCompactRev"[..], &scheduled[..17]), TERM];
    let (metadata, left) = read(&bare(&[("key", &pairs), ("meta", &meta)])).unwrap();
    assert_eq!((metadata.compacted, metadata.revision), (8, 9));
    let all = rows();
    let expected = [&all[0], &all[4], &all[5], &all[6], &all[7]];
    assert_eq!(left.iter().collect::<Vec<_>>(), expected, "deletes at the compacted revision stay");
}

#[test]
fn invalid_rows_are_faults() {
    let at = |main| crate::hash::revision_key(Revision { main, sub: 0 });
    let image = |key: &[u8], value: &[u8]| bare(&[("key", &[(key, value)]), ("meta", &[TERM])]);
    let good = put((3, 0), "k", "v", 0, (3, 1)).kv;
    assert!(read(&image(&at(3)[..17], &good)).is_ok());
    refused(&image(&at(4)[..17], &good), "another revision");
    refused(&image(&at(3)[..16], &good), "is not a revision");
    refused(&image(&[&at(3)[..17], b"x"].concat(), &good), "unknown suffix");
    refused(&image(&at(3)[..17], b"\xff"), "does not hold a KeyValue");

    // The row that `--bump-revision` adds to a restored backup.
    let (metadata, rows) = read(&image(&at(500)[..17], b"")).unwrap();
    assert_eq!((metadata.revision, rows.len()), (500, 1));
}

#[test]
fn a_backup_needs_no_term() {
    // etcd 3.4 keeps no term.
    let old = bare(&[("key", &[]), ("meta", &[(b"consistent_index", &[0, 0, 0, 0, 0, 0, 0, 9])])]);
    refused(&old, "older than 3.5");
    assert_eq!(Reader::open_backup(&old).unwrap().metadata().applied, Index(9));
}

#[test]
fn invalid_and_unsupported_images_are_rejected() {
    refused(b"no database", "not a bbolt database");
    refused(&bare(&[("key", &[])]), "no bucket meta");
    refused(&bare(&[("key", &[]), ("meta", &[])]), "older than 3.5");
    refused(&bare(&[("meta", &[TERM])]), "no bucket key");
    refused(&bare(&[("key", &[]), ("meta", &[(b"term", b"2")])]), "term is not a number");
    let with = |bucket, key: &[u8], value: &[u8]| bare(&[(bucket, &[(key, value)]), ("key", &[]), ("meta", &[TERM])]);
    refused(&with("auth", b"authRevision", &[1]), "authRevision is not a number");
    refused(&with("authUsers", b"root", b"\xff"), "a user");
    refused(&with("authUsers", b"u", b"\x0a\x01u\x1a\x01b\x1a\x01a"), "not sorted");
    refused(&with("authUsers", b"\xff", b"\x0a\x01\xff"), "not UTF-8");
    refused(&with("authRoles", b"root", b""), "role \"root\" has an invalid name");
    refused(&with("lease", b"12345678", b"\x08\x07"), "lease 7 under key");
    refused(&with("members", b"ff", br#"{"id":1,"peerURLs":[]}"#), "member 1 under key");
    refused(&with("members", b"1", b"{"), "malformed member");
    refused(&with("members_removed", b"zz", b"removed"), "not the id of a member");
    refused(&with("alarm", b"\xff", b""), "an alarm");
}

#[test]
fn a_sink_error_is_not_a_fault() {
    let plan =
        Plan::new(metadata(), rows().iter().map(|row| RowSize { is_deletion: row.tombstone, kv_bytes: row.kv.len() }))
            .unwrap();
    let broken = &mut |_: &[u8]| Err(std::io::ErrorKind::BrokenPipe.into());
    assert!(matches!(plan.write(stream(&rows()), broken), Err(WriteError::Sink(_))));
    let silent = &mut |_: &[u8]| Ok(());
    let lost = || [Ok(rows()[0].clone()), Err(Fault::Image("lost".into()))];
    assert!(matches!(plan.write(lost(), silent), Err(WriteError::Fault(_))));
    assert!(matches!(plan.write(stream(&rows()[1..]), silent), Err(WriteError::Fault(_))), "other rows than planned");
}

#[test]
fn the_database_hash_ignores_the_position() {
    let number = hash(&metadata(), stream(&rows())).unwrap();
    let later = Metadata { applied: Index(1001), term: Term(13), ..metadata() };
    assert_eq!(hash(&later, stream(&rows())).unwrap(), number);
    assert_ne!(hash(&Metadata { compacted: 4, ..metadata() }, stream(&rows())).unwrap(), number);
    assert_ne!(hash(&metadata(), stream(&rows()[1..])).unwrap(), number);
}
