//! Shared test code: entries, a simple model of the store, and seeded random numbers.

#![allow(dead_code, reason = "each test file uses its own part")]

pub mod auth;
pub mod compare;
pub mod members;
pub mod model;
pub mod random;

use bytes::Bytes;
use disk::{SimDisk, SimFaults};
use prost::Message;
use proto::etcdserverpb as pb;
use store::{Applied, Entry, EntryKind, Index, MemberId, Refusal, Reply, Settings, Store, Term};

pub use fastrand::Rng;

pub fn settings() -> Settings {
    Settings {
        member_id: MemberId(1),
        cluster_id: 2,
        segment_bytes: 8 << 10,
        resident_bytes: 8 << 10,
        reads_index: true,
        ..Settings::default()
    }
}

/// Like `settings`, with frames so short that most entries fill several.
pub fn short_frames() -> Settings {
    Settings { frame_bytes: 200, ..settings() }
}

pub fn disk() -> SimDisk {
    SimDisk::new(7, SimFaults::default())
}

pub fn request() -> pb::InternalRaftRequest {
    pb::InternalRaftRequest::default()
}

/// A normal entry whose request id is its index.
pub fn entry(index: u64, request: pb::InternalRaftRequest) -> Entry {
    let header = Some(pb::RequestHeader { id: index, ..request.header.unwrap_or_default() });
    let request = pb::InternalRaftRequest { header, ..request };
    Entry {
        index: Index(index),
        term: Term(1 + index / 1000),
        kind: EntryKind::Normal,
        data: request.encode_to_vec().into(),
    }
}

pub fn put(key: &str, value: &str) -> pb::InternalRaftRequest {
    pb::InternalRaftRequest { put: Some(put_request(key, value, 0)), ..request() }
}

pub fn put_request(key: &str, value: &str, lease: i64) -> pb::PutRequest {
    pb::PutRequest {
        key: Bytes::copy_from_slice(key.as_bytes()),
        value: Bytes::copy_from_slice(value.as_bytes()),
        lease,
        prev_kv: true,
        ..Default::default()
    }
}

pub fn delete(key: &str, end: &str) -> pb::InternalRaftRequest {
    pb::InternalRaftRequest { delete_range: Some(delete_request(key, end)), ..request() }
}

pub fn delete_request(key: &str, end: &str) -> pb::DeleteRangeRequest {
    pb::DeleteRangeRequest {
        key: Bytes::copy_from_slice(key.as_bytes()),
        range_end: Bytes::copy_from_slice(end.as_bytes()),
        prev_kv: true,
    }
}

pub fn range_request(key: &str, end: &str, revision: i64) -> pb::RangeRequest {
    pb::RangeRequest {
        key: Bytes::copy_from_slice(key.as_bytes()),
        range_end: Bytes::copy_from_slice(end.as_bytes()),
        revision,
        ..Default::default()
    }
}

/// A txn without compares.
pub fn txn_request(
    success: impl IntoIterator<Item = pb::request_op::Request>,
    failure: impl IntoIterator<Item = pb::request_op::Request>,
) -> pb::TxnRequest {
    let operation = |request| pb::RequestOp { request: Some(request) };
    pb::TxnRequest {
        compare: Vec::new(),
        success: success.into_iter().map(operation).collect(),
        failure: failure.into_iter().map(operation).collect(),
    }
}

pub fn compact(revision: i64) -> pb::InternalRaftRequest {
    let compaction = Some(pb::CompactionRequest { revision, physical: false });
    pb::InternalRaftRequest { compaction, ..request() }
}

pub fn grant(id: i64, ttl: i64) -> pb::InternalRaftRequest {
    pb::InternalRaftRequest { lease_grant: Some(pb::LeaseGrantRequest { id, ttl }), ..request() }
}

pub fn revoke(id: i64) -> pb::InternalRaftRequest {
    pb::InternalRaftRequest { lease_revoke: Some(pb::LeaseRevokeRequest { id }), ..request() }
}

/// Applies requests as the next batch.
pub fn apply_all(store: &mut Store, requests: Vec<pb::InternalRaftRequest>) -> Applied {
    let first = store.applied().0 + 1;
    let entries: Vec<Entry> =
        requests.into_iter().enumerate().map(|(at, request)| entry(first.0 + at as u64, request)).collect();
    store.apply(&entries, &|_| true).expect("no disk fault")
}

/// Applies one request and returns its response.
pub fn apply(store: &mut Store, request: pb::InternalRaftRequest) -> Result<Reply, Refusal> {
    let applied = apply_all(store, vec![request]);
    let (id, outcome) = applied.outcomes.into_iter().next().expect("a response");
    assert_eq!(id, applied.index.0);
    outcome
}

/// Writes the index file if it is due. Returns whether it was.
pub fn write_index(store: &mut Store) -> Result<bool, store::Fault> {
    let Some(mut writer) = store.begin_index()? else { return Ok(false) };
    while !writer.step()? {}
    Ok(true)
}

/// The image of a view.
pub fn image_of(view: &store::View) -> Vec<u8> {
    let mut image = Vec::new();
    let plan = view.image().expect("no disk fault");
    let mut sink = |bytes: &[u8]| {
        image.extend_from_slice(bytes);
        Ok(())
    };
    plan.write(&mut sink).expect("writing to memory succeeds");
    assert_eq!(image.len() as u64, plan.size_bytes());
    image
}

/// Finishes the physical compaction.
pub fn sweep_all(store: &mut Store) {
    for _ in 0..1000 {
        if !store.wants_sweep() {
            return;
        }
        store.sweep(10_000).unwrap();
    }
    panic!("sweeping does not finish: {:?}", store.stats());
}

/// The events of `applied`. Those of large revisions are read from the store.
pub fn whole_events(store: &Store, applied: &Applied) -> Vec<store::Events> {
    let read = |revision| store.view().history(revision, revision).next().expect("the revision exists").unwrap();
    applied.events.iter().map(|events| if events.is_large() { read(events.revision) } else { events.clone() }).collect()
}
