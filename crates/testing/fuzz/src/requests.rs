//! Entries of the replicated log. For any content, all members either apply the entry or report a fault.

use crate::store_fixture::{empty, read_all};
use bytes::Bytes;
use member::ids::Term;
use prost::Message;
use proto::etcdserverpb as pb;
use store::{Applied, Entry, EntryKind, Fault, Store};

/// Encoded requests that populate a store, one per entry.
pub(crate) fn valid_requests() -> Vec<Bytes> {
    let key = |name: &str| Bytes::copy_from_slice(name.as_bytes());
    let put = |name: &str, lease| pb::PutRequest {
        key: key(name),
        value: key("value"),
        lease,
        prev_kv: true,
        ..Default::default()
    };
    let nothing = pb::InternalRaftRequest::default;
    let compare = pb::Compare { key: key("a"), target: 1, ..Default::default() };
    let in_txn = |request| pb::RequestOp { request: Some(request) };
    let delete = pb::DeleteRangeRequest { key: key("a"), range_end: key("c"), prev_kv: true };
    let range = pb::RangeRequest { key: key("a"), range_end: key("z"), ..Default::default() };
    let txn = pb::TxnRequest {
        compare: vec![compare],
        success: vec![
            in_txn(pb::request_op::Request::RequestPut(put("t", 0))),
            in_txn(pb::request_op::Request::RequestRange(range)),
        ],
        failure: vec![in_txn(pb::request_op::Request::RequestDeleteRange(delete.clone()))],
    };
    let requests = [
        pb::InternalRaftRequest { lease_grant: Some(pb::LeaseGrantRequest { id: 7, ttl: 60 }), ..nothing() },
        pb::InternalRaftRequest { put: Some(put("a", 0)), ..nothing() },
        pb::InternalRaftRequest { put: Some(put("b", 7)), ..nothing() },
        pb::InternalRaftRequest { put: Some(put("a", 0)), ..nothing() },
        pb::InternalRaftRequest { txn: Some(txn), ..nothing() },
        pb::InternalRaftRequest { delete_range: Some(delete), ..nothing() },
        pb::InternalRaftRequest {
            compaction: Some(pb::CompactionRequest { revision: 3, physical: false }),
            ..nothing()
        },
        pb::InternalRaftRequest { put: Some(put("c", 0)), ..nothing() },
        pb::InternalRaftRequest { lease_revoke: Some(pb::LeaseRevokeRequest { id: 7 }), ..nothing() },
    ];
    let with_header = |request| {
        let header = Some(pb::RequestHeader { id: 5, ..Default::default() });
        Bytes::from(pb::InternalRaftRequest { header, ..request }.encode_to_vec())
    };
    requests.map(with_header).to_vec()
}

/// Applies one normal entry at the next index.
pub(crate) fn apply(store: &mut Store, data: &Bytes) -> Result<Applied, Fault> {
    apply_kind(store, EntryKind::Normal, data)
}

fn apply_kind(store: &mut Store, kind: EntryKind, data: &Bytes) -> Result<Applied, Fault> {
    let (index, term) = store.applied();
    let entry = Entry { index: index + 1, term: term.max(Term(1)), kind, data: data.clone() };
    store.apply(&[entry], &|_| true)
}

/// Each piece is an entry kind and its data. Two stores that apply the same entries must agree, whether or not they
/// compute responses.
pub fn entries(bytes: &[u8]) {
    let ((_, mut first), (_, mut second)) = (empty(), empty());
    for piece in crate::framing::pieces(bytes) {
        let Some((kind, data)) = piece.split_first() else { continue };
        let kind = [EntryKind::Normal, EntryKind::ConfChange, EntryKind::ConfChangeV2][usize::from(*kind) % 3];
        let data = Bytes::copy_from_slice(data);
        let one = apply_kind(&mut first, kind, &data);
        let (index, term) = second.applied();
        let entry = Entry { index: index + 1, term: term.max(Term(1)), kind, data };
        let other = second.apply(&[entry], &|_| false);
        assert_eq!(one.is_ok(), other.is_ok(), "both stores apply an entry, or neither");
        if one.is_err() {
            return;
        }
    }
    read_all(&first);
    let hashes = [&first, &second].map(|store| store.view().hash_kv(0).ok());
    assert_eq!(hashes[0], hashes[1]);
}

/// The valid requests, together and one by one.
pub fn entry_seeds() -> Vec<Vec<u8>> {
    let pieces: Vec<Vec<u8>> = valid_requests().iter().map(|data| [&[0], &data[..]].concat()).collect();
    let mut seeds = vec![crate::framing::join(pieces.iter().map(Vec::as_slice))];
    seeds.extend(pieces.iter().map(|piece| crate::framing::join([piece.as_slice()])));
    seeds
}
