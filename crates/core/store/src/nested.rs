//! Decodes deeply nested txns.
//!
//! The protobuf library limits nesting to 100 messages, which is 50 txns. etcd's only limit is that each level allows
//! fewer operations than its parent (`--max-txn-ops`, 128). A txn that is too deep for the library is therefore decoded
//! here, one level at a time. The depth is still limited, because txns are processed recursively, but the limit is
//! above etcd's.

use bytes::Bytes;
use prost::encoding::{WireType, decode_key, decode_varint, skip_field};
use prost::{DecodeError, Message};
use proto::etcdserverpb::request_op::Request;
use proto::etcdserverpb::{RequestOp, TxnRequest};

/// The maximum nesting depth, including the outermost txn.
pub const DEPTH_MAX: usize = 256;

/// The field numbers of the branches in `TxnRequest`, and of the nested txn in `RequestOp`.
const SUCCESS: u32 = 2;
const FAILURE: u32 = 3;
const NESTED: u32 = 4;

/// Decodes a txn.
///
/// # Errors
/// Those of the protobuf library, except that the depth limit is [`DEPTH_MAX`].
pub fn decode(bytes: Bytes) -> Result<TxnRequest, DecodeError> {
    TxnRequest::decode(bytes.clone()).or_else(|error| decode_deep(&bytes).ok_or(error))
}

/// Decodes a txn by the library's rules, with the higher depth limit.
fn decode_deep(bytes: &Bytes) -> Option<TxnRequest> {
    let mut txn = TxnRequest::default();
    merge_txn(&mut txn, bytes, bytes, DEPTH_MAX)?;
    Some(txn)
}

/// Merges `part`, a slice of `all`, into a txn. As in the library, a field that occurs again is appended or replaces
/// the earlier one. `None` if the bytes are malformed or nested deeper than `depth`.
fn merge_txn(txn: &mut TxnRequest, all: &Bytes, part: &[u8], depth: usize) -> Option<()> {
    let deeper = depth.checked_sub(1)?;
    for piece in split(part, &[SUCCESS, FAILURE])? {
        match piece {
            Piece::Flat(fields) => txn.merge(all.slice_ref(fields)).ok()?,
            Piece::Deep(field, body) => {
                let mut operation = RequestOp::default();
                merge_operation(&mut operation, all, body, deeper)?;
                if field == SUCCESS { &mut txn.success } else { &mut txn.failure }.push(operation);
            }
        }
    }
    Some(())
}

/// If an operation has two different requests, the last one wins. Two txns are merged.
fn merge_operation(operation: &mut RequestOp, all: &Bytes, part: &[u8], depth: usize) -> Option<()> {
    for piece in split(part, &[NESTED])? {
        match (piece, &mut operation.request) {
            (Piece::Flat(fields), _) => operation.merge(all.slice_ref(fields)).ok()?,
            (Piece::Deep(_, body), Some(Request::RequestTxn(txn))) => merge_txn(txn, all, body, depth)?,
            (Piece::Deep(_, body), request) => {
                let mut txn = TxnRequest::default();
                merge_txn(&mut txn, all, body, depth)?;
                *request = Some(Request::RequestTxn(txn));
            }
        }
    }
    Some(())
}

enum Piece<'a> {
    /// Consecutive fields that the library can decode.
    Flat(&'a [u8]),
    /// The body of a field that may be too deep for the library.
    Deep(u32, &'a [u8]),
}

/// The fields of a message in their order.
fn split<'a>(part: &'a [u8], deep: &[u32]) -> Option<Vec<Piece<'a>>> {
    let mut pieces = Vec::new();
    let (mut flat, mut rest) = (part, part);
    while !rest.is_empty() {
        let before = &flat[..flat.len() - rest.len()];
        match decode_key(&mut rest).ok()? {
            (field, WireType::LengthDelimited) if deep.contains(&field) => {
                if !before.is_empty() {
                    pieces.push(Piece::Flat(before));
                }
                pieces.push(Piece::Deep(field, take(&mut rest)?));
                flat = rest;
            }
            (field, wire_type) => skip_field(wire_type, field, &mut rest, Default::default()).ok()?,
        }
    }
    if !flat.is_empty() {
        pieces.push(Piece::Flat(flat));
    }
    Some(pieces)
}

/// Consumes a length prefix and the bytes that it covers.
fn take<'a>(rest: &mut &'a [u8]) -> Option<&'a [u8]> {
    let length = usize::try_from(decode_varint(rest).ok()?).ok()?;
    let (body, tail) = rest.split_at_checked(length)?;
    *rest = tail;
    Some(body)
}

#[cfg(test)]
mod tests {
    use super::*;
    use fastrand::Rng;
    use proto::etcdserverpb::{Compare, PutRequest};

    fn operation(request: Request) -> RequestOp {
        RequestOp { request: Some(request) }
    }

    /// A txn of this depth, with operations at every level.
    fn nested(depth: usize) -> TxnRequest {
        let mut inner = TxnRequest::default();
        for number in 0..depth {
            let put = PutRequest { key: number.to_string().into(), value: "value".into(), ..Default::default() };
            let siblings = vec![operation(Request::RequestPut(put)), RequestOp { request: None }];
            let mut ops = vec![operation(Request::RequestTxn(inner))];
            ops.extend(siblings);
            let compare = vec![Compare { key: "a".into(), range_end: "b".into(), ..Default::default() }];
            inner = match number % 2 {
                0 => TxnRequest { compare, success: ops, failure: Vec::new() },
                _ => TxnRequest { compare, success: Vec::new(), failure: ops },
            };
        }
        inner
    }

    #[test]
    fn txns_round_trip_at_every_depth() {
        for depth in (0..60).chain([100, 127, 128, DEPTH_MAX - 1]) {
            let written = nested(depth);
            assert_eq!(decode(written.encode_to_vec().into()), Ok(written), "{depth}");
        }
        for depth in [DEPTH_MAX, DEPTH_MAX + 1, 1_000] {
            let error = decode(nested(depth).encode_to_vec().into()).expect_err("too deep");
            assert!(error.to_string().contains("recursion"), "{error}");
        }
    }

    #[test]
    fn a_malformed_deep_txn_is_an_error() {
        let whole = nested(100).encode_to_vec();
        let inner = whole.len() / 2;
        for end in [1, 2, inner, whole.len() - 1] {
            assert!(decode(Bytes::copy_from_slice(&whole[..end])).is_err(), "{end}");
        }
        // The innermost txn is truncated, has unterminated groups, or has a wrong wire type.
        for innermost in [&b"\x0a\x05x"[..], &[0x23; 300], b"\x10\x01"] {
            assert!(decode(wrapped(innermost.to_vec(), 100).into()).is_err(), "{innermost:x?}");
        }
    }

    fn field(key: u8, body: &[u8]) -> Vec<u8> {
        let mut out = vec![key];
        prost::encoding::encode_varint(body.len() as u64, &mut out);
        [&out, body].concat()
    }

    /// Wraps an encoded txn in `depth` others.
    fn wrapped(txn: Vec<u8>, depth: usize) -> Vec<u8> {
        (0..depth).fold(txn, |inner, _| field(0x12, &field(0x22, &inner)))
    }

    /// An unusual encoding of a txn or an operation, with duplicate, conflicting, unknown or mistyped fields.
    fn unusual(rng: &mut Rng, is_txn: bool, depth: u64) -> Vec<u8> {
        let mut out = Vec::new();
        for _ in 0..rng.u64(..5) {
            let inner = if depth == 0 { Vec::new() } else { unusual(rng, !is_txn, depth - 1) };
            let key = [b'a' + rng.u8(..26)];
            // A compare, range, put or delete. Its first field is a key or a result, and its second may hold bytes.
            let leaf = if is_txn { field(0x1a, &key) } else { [field(0x0a, &key), field(0x12, b"v")].concat() };
            out.extend(match (rng.u64(..24), is_txn) {
                (0, _) => vec![0x78, 1],
                (1, _) => vec![0x7b, 0x08, 1, 0x7c],
                (2, _) => field(0x7a, b"unknown"),
                (3, _) if rng.u64(..8) == 0 => vec![0x20, 1],
                (4, _) if rng.u64(..8) == 0 => vec![0x12, 9, 0x22],
                (5, _) if rng.u64(..8) == 0 => vec![0x23, 0x24],
                (..12, true) => field(0x0a, &leaf),
                (..18, true) => field(0x12, &inner),
                (_, true) => field(0x1a, &inner),
                (..10, false) => field([0x0a, 0x12, 0x1a][rng.usize(..3)], &leaf),
                (_, false) => field(0x22, &inner),
            });
        }
        out
    }

    /// Unusual encodings decode at every depth as the library decodes them at shallow depth.
    #[test]
    fn deep_txns_have_the_rules_of_shallow_ones() {
        let mut rng = Rng::with_seed(0x5eed);
        let (mut read, mut merged) = (0, 0);
        for _ in 0..2_000 {
            let bytes: Bytes = unusual(&mut rng, true, 5).into();
            let library = TxnRequest::decode(bytes.clone()).ok();
            assert_eq!(decode_deep(&bytes), library, "{bytes:x?}");
            let mut deep = decode(wrapped(bytes.to_vec(), 60).into()).ok();
            for _ in 0..60 {
                deep = deep.and_then(|mut txn| match txn.success.pop()?.request? {
                    Request::RequestTxn(inner) => Some(inner),
                    other => panic!("expected a txn, got {other:?}"),
                });
            }
            assert_eq!(deep, library, "{bytes:x?}");
            read += usize::from(library.is_some());
            // A shorter canonical encoding means that fields were merged or skipped.
            merged += usize::from(library.is_some_and(|txn| txn.encoded_len() < bytes.len()));
        }
        assert!((1_000..2_000).contains(&read) && merged > 500, "{read} read, {merged} of them not canonical");
        // Two txns in one operation are merged. Of two different requests, the last one wins.
        let twice = field(0x12, &[field(0x22, &[0x0a, 0]), field(0x22, &[0x0a, 0])].concat());
        let txn = decode_deep(&twice.into()).expect("a txn");
        let Some(Request::RequestTxn(inner)) = &txn.success[0].request else { panic!("no txn: {txn:?}") };
        assert_eq!(inner.compare.len(), 2);
        let other = field(0x12, &[field(0x22, &[0x0a, 0]), field(0x1a, b"")].concat());
        let txn = decode_deep(&other.into()).expect("a txn");
        assert!(matches!(txn.success[0].request, Some(Request::RequestDeleteRange(_))), "{txn:?}");
    }

    /// Values are not copied.
    #[test]
    fn a_deep_txn_shares_the_bytes_of_its_entry() {
        let bytes: Bytes = nested(80).encode_to_vec().into();
        let mut txn = decode(bytes.clone()).expect("a txn");
        let ops = [txn.success.pop(), txn.failure.pop()].into_iter().flatten().count();
        assert_eq!(ops, 1);
        let put = txn.failure.iter().chain(&txn.success).find_map(|op| match &op.request {
            Some(Request::RequestPut(put)) => Some(put.clone()),
            _ => None,
        });
        assert!(bytes.as_ptr_range().contains(&put.expect("a put").value.as_ptr()));
    }
}
