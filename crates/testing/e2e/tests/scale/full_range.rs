//! Checks a response with all keys incrementally, without buffering it.

use crate::{memory, slow};
use bytes::{Buf, BytesMut};
use prost::Message;
use proto::etcdserverpb::{RangeRequest, RangeResponse, RangeStreamResponse};
use proto::methods::path;
use proto::mvccpb::KeyValue;
use testkit::Member;
use testkit::http2::{Reader, data};

const WINDOW_BYTES: u32 = 1 << 20;
/// The protobuf tag of `RangeResponse::kvs` (field 2, length-delimited).
const KVS: u64 = 2 << 3 | 2;

/// Checks keys as they arrive, and collects the other fields.
struct Decoder<C> {
    check: C,
    keys: usize,
    other_fields: BytesMut,
}

impl<C: FnMut(usize, &KeyValue)> Decoder<C> {
    /// Consumes the next field, if it is complete.
    fn take(&mut self, bytes: &mut BytesMut) -> bool {
        let mut rest = &bytes[..];
        let (Ok(key), whole) = (prost::encoding::decode_varint(&mut rest), rest) else { return false };
        let Ok(number) = prost::encoding::decode_varint(&mut rest) else { return false };
        // This message has only length-delimited and varint fields.
        let length = if key & 7 == 2 { number as usize } else { 0 };
        if rest.len() < length {
            return false;
        }
        if key == KVS {
            (self.check)(self.keys, &KeyValue::decode(&rest[..length]).expect("a key"));
            self.keys += 1;
        } else {
            prost::encoding::encode_varint(key, &mut self.other_fields);
            self.other_fields.extend_from_slice(&whole[..whole.len() - rest.len() + length]);
        }
        let taken = bytes.len() - rest.len() + length;
        bytes.advance(taken);
        true
    }
}

/// Reads all keys with one Range, then with RangeStream. Calls `check` with each key and its index.
pub async fn read(member: &Member, all: &RangeRequest, keys: usize, check: impl Fn(usize, &KeyValue)) {
    let mut connection = slow::connect(member, WINDOW_BYTES).await;
    let mut body = connection.start(path::RANGE, all).body().await;
    let mut bytes = BytesMut::new();
    while bytes.len() < 5 {
        bytes.extend_from_slice(&data(&mut body).await.expect("a message"));
    }
    bytes.advance(1);
    let length = bytes.get_u32() as usize;
    let mut read = bytes.len();
    let mut decoder = Decoder { check: &check, keys: 0, other_fields: BytesMut::new() };
    loop {
        while decoder.take(&mut bytes) {}
        let Some(piece) = data(&mut body).await else { break };
        read += piece.len();
        bytes.extend_from_slice(&piece);
    }
    assert_eq!((read, bytes.len(), decoder.keys), (length, 0, keys), "the message has its declared length");
    let other_fields = RangeResponse::decode(decoder.other_fields).expect("the other fields");
    assert_eq!((other_fields.count as usize, other_fields.more, other_fields.header.is_some()), (keys, false, true));
    println!("a range of {keys} keys has {length} bytes");
    if memory::program().1 {
        return;
    }
    let mut parts = Reader::new(connection.start(path::RANGE_STREAM, all).body().await);
    let (mut streamed, mut count) = (0, 0);
    while let Some(part) = parts.next::<RangeStreamResponse>().await {
        let part = part.range_response.expect("a part");
        for kv in &part.kvs {
            check(streamed, kv);
            streamed += 1;
        }
        count += part.count as usize;
    }
    assert_eq!((streamed, count), (keys, keys));
}
