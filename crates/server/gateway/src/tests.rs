//! Translation in both directions.

use crate::decode::decode;
use crate::encode::encode;
use crate::failure::INVALID_ARGUMENT;
use crate::incremental::IncrementalEncoder;
use crate::routes::{ROUTES, find};
use crate::schema::{POOL, types};
use fastrand::Rng;
use prost::Message;
use prost_reflect::{DynamicMessage, Kind, MessageDescriptor, Value};
use proto::etcdserverpb::{PutRequest, RangeRequest, TxnRequest, request_op};

/// The number of random messages per type.
const MESSAGES: usize = 100;
/// The maximum nesting depth of random messages.
const DEPTH_MAX: usize = 5;

fn kind(name: &str) -> MessageDescriptor {
    POOL.get_message_by_name(&format!("etcdserverpb.{name}")).expect("a message of etcd")
}

fn read<M: Message + Default>(name: &str, json: &str) -> Result<M, String> {
    let message = decode(&kind(name), json.as_bytes(), &drop).map_err(|failure| {
        assert_eq!(failure.code, INVALID_ARGUMENT);
        failure.message
    })?;
    Ok(M::decode(message.encode_to_vec().as_slice()).expect("both libraries know the type"))
}

fn range(json: &str) -> RangeRequest {
    read("RangeRequest", json).unwrap_or_else(|error| panic!("{json}: {error}"))
}

#[test]
fn numbers_may_be_quoted_or_unquoted() {
    for json in [r#"{"limit":7}"#, r#"{"limit":"7"}"#, r#"{"limit":7.0}"#, r#"{"limit":"0.7e1"}"#] {
        assert_eq!(range(json).limit, 7, "{json}");
    }
    for wrong in
        ["-9223372036854775809", r#""-9223372036854775809""#, r#""+1""#, r#""01""#, r#"" 1""#, r#""""#, r#""1 2""#]
    {
        let error = read::<RangeRequest>("RangeRequest", &format!(r#"{{"limit":{wrong}}}"#));
        assert!(error.unwrap_err().contains("a whole number"), "{wrong}");
    }
    assert_eq!(range(r#"{"limit":"-9223372036854775808"}"#).limit, i64::MIN);
    assert_eq!(range(r#"{"limit":9223372036854775807}"#).limit, i64::MAX);
}

#[test]
fn all_forms_of_base64_are_accepted() {
    for wrong in ["YQ=", r"YQ==\n", r"YQ=\n=", r"YWI=\n", r"YW\nI=", "Pz8/-"] {
        let error = read::<RangeRequest>("RangeRequest", &format!(r#"{{"key":"{wrong}"}}"#));
        assert!(error.unwrap_err().contains("base64"), "{wrong}");
    }
    for (text, key) in [("Pz8/", "???"), ("Pz8_", "???"), ("YQ==", "a"), ("YQ", "a"), ("", ""), (r"YW\nJj\r\n", "abc")]
    {
        assert_eq!(range(&format!(r#"{{"key":"{text}"}}"#)).key, key, "{text}");
    }
}

#[test]
fn fields_and_enums_accept_both_spellings() {
    assert_eq!(range(r#"{"range_end":"YQ==","sort_order":"DESCEND"}"#), range(r#"{"rangeEnd":"YQ","sortOrder":2}"#));
    let put: PutRequest = read("PutRequest", r#"{"prevKv":true,"unknown":{"a":[1]},"value":null}"#).unwrap();
    assert_eq!(put, PutRequest { prev_kv: true, ..PutRequest::default() });
    assert_eq!(range(r#"{"sort_order":"SIDEWAYS"}"#), RangeRequest::default());
}

#[test]
fn transactions_nest() {
    let json = r#"{"compare":[{"key":"YQ==","target":"VERSION","version":"0"}],
        "success":[{"requestTxn":{"success":[{"request_put":{"key":"YQ=="}}]}}]}"#;
    let txn: TxnRequest = read("TxnRequest", json).unwrap();
    let Some(request_op::Request::RequestTxn(inner)) = &txn.success[0].request else { panic!("{txn:?}") };
    assert!(matches!(inner.success[0].request, Some(request_op::Request::RequestPut(_))));
    assert!(txn.compare[0].target_union.is_some(), "an explicit version of 0 is kept");
}

/// The messages are part of the contract: they name the field and the position.
#[test]
fn errors_name_the_field_and_position() {
    for (json, expected) in [
        (r#"{"key":1}"#, r#"the field "key" must be a string in base64 at line 1 column 8"#),
        (r#"{"key":"a"}"#, r#"the field "key" must be a string in base64 at line 1 column 10"#),
        (r#"{"key":"*"}"#, r#"the field "key" must be a string in base64 at line 1 column 10"#),
        (r#"{"limit":"x"}"#, r#"the field "limit" must be a whole number at line 1 column 12"#),
        (r#"{"limit":1.5}"#, r#"the field "limit" must be a whole number at line 1 column 12"#),
        (r#"{"limit":9223372036854775808}"#, r#"the field "limit" must be a whole number at line 1 column 28"#),
        (r#"{"keys_only":1}"#, r#"the field "keys_only" must be true or false at line 1 column 14"#),
        (r#"{"key":"","key":""}"#, r#"the field "key" appears twice at line 1 column 15"#),
    ] {
        let error = read::<RangeRequest>("RangeRequest", json).unwrap_err();
        assert_eq!(error, format!("invalid RangeRequest: {expected}"), "{json}");
    }
    for json in ["{", "{\"key\"}", "{}x", "{\"key\":}", "{\"limit\":[1]}", "{\"key\":\"\u{1}\"}"] {
        let error = read::<RangeRequest>("RangeRequest", json).unwrap_err();
        assert!(error.starts_with("invalid RangeRequest: ") && error.contains(" at line 1 column "), "{json}: {error}");
    }
    let twice = r#"{"success":[{"request_put":{},"request_range":{}}]}"#;
    let error = read::<TxnRequest>("TxnRequest", twice).unwrap_err();
    assert!(error.contains(r#"the fields "request_put" and "request_range" are mutually exclusive"#), "{error}");
    let list = read::<TxnRequest>("TxnRequest", r#"{"success":{}}"#).unwrap_err();
    assert!(list.contains(r#"expected an array for the field "success""#), "{list}");
}

#[test]
fn errors_do_not_quote_values() {
    for json in [
        r#"{"success":"4711"}"#,
        r#"{"success":[4711]}"#,
        r#"{"success":[{"request_put":"a, expected 4711"}]}"#,
        r#"{"success":[{"request_put":{"value":"*4711"}}]}"#,
    ] {
        let error = read::<TxnRequest>("TxnRequest", json).unwrap_err();
        assert!(!error.contains("4711"), "{error}");
    }
}

#[test]
fn requests_with_very_many_values_are_refused() {
    let txn =
        |count: usize| read::<TxnRequest>("TxnRequest", &format!(r#"{{"compare":[{}{{}}]}}"#, "{},".repeat(count)));
    assert_eq!(txn(90_000).unwrap().compare.len(), 90_001);
    assert!(txn(100_000).unwrap_err().contains("more than 100000 values"));
}

#[test]
fn deep_nesting_is_refused() {
    let deep = "{\"success\":[{\"request_txn\":".repeat(10_000);
    assert!(read::<TxnRequest>("TxnRequest", &deep).unwrap_err().contains("recursion limit"));
}

#[test]
fn responses_are_written_as_etcd_writes_them() {
    use proto::etcdserverpb::{AlarmMember, AlarmResponse, HashKvResponse, ResponseHeader};
    let header = ResponseHeader { cluster_id: u64::MAX, revision: 2, ..ResponseHeader::default() };
    let json = |name: &str, message: Vec<u8>| {
        let mut json = Vec::new();
        encode(&kind(name), message.into(), &mut json).unwrap();
        String::from_utf8(json).unwrap()
    };
    let hash = HashKvResponse { header: Some(header), hash: 7, compact_revision: -1, hash_revision: 0 };
    assert_eq!(
        json("HashKVResponse", hash.encode_to_vec()),
        r#"{"header":{"cluster_id":"18446744073709551615","revision":"2"},"hash":7,"compact_revision":"-1"}"#
    );
    let alarms = [AlarmMember { member_id: 1, alarm: 1 }, AlarmMember { member_id: 0, alarm: 9 }];
    let alarms = AlarmResponse { header: None, alarms: alarms.to_vec() };
    let expected = r#"{"alarms":[{"memberID":"1","alarm":"NOSPACE"},{"alarm":9}]}"#;
    assert_eq!(json("AlarmResponse", alarms.encode_to_vec()), expected);
}

/// Every request, and every response of etcd, survives a round trip through JSON.
#[test]
fn messages_survive_json() {
    for (route, _) in ROUTES {
        let (input, output) = types(find(route).unwrap());
        // The decoder is for requests, which have no doubles and no maps. Only the responses of Inspect do.
        let output = (!route.starts_with("/v3/inspect/")).then_some(output);
        for kind in [input].into_iter().chain(output) {
            for seed in 0..MESSAGES as u64 {
                let message = arbitrary(&kind, &mut Rng::with_seed(seed), DEPTH_MAX).encode_to_vec();
                let mut json = Vec::new();
                encode(&kind, message.clone().into(), &mut json).unwrap();
                let text = String::from_utf8_lossy(&json);
                let back = decode(&kind, &json, &drop);
                let back = back.unwrap_or_else(|failure| panic!("seed {seed}: {}: {text}", failure.message));
                assert_eq!(back.encode_to_vec(), message, "{} with seed {seed}: {text}", kind.name());
            }
        }
    }
}

/// The JSON does not depend on the chunk boundaries.
#[test]
fn incremental_encoding_matches_buffered_encoding() {
    let mut rng = Rng::with_seed(7);
    for (route, _) in ROUTES {
        let (_, kind) = types(find(route).unwrap());
        for _ in 0..MESSAGES {
            let message = arbitrary(&kind, &mut rng, DEPTH_MAX).encode_to_vec();
            let mut whole = Vec::new();
            encode(&kind, message.clone().into(), &mut whole).unwrap();
            let mut encoder = IncrementalEncoder::new(kind.clone(), message.len());
            let mut json = Vec::new();
            let mut rest = &message[..];
            while !rest.is_empty() {
                let (chunk, tail) = rest.split_at(rng.usize(1..=rest.len()));
                json.extend(encoder.push(chunk).unwrap());
                rest = tail;
            }
            if !message.is_empty() {
                assert!(encoder.is_complete());
                assert_eq!(String::from_utf8_lossy(&json), String::from_utf8_lossy(&whole));
            }
        }
    }
}

#[test]
fn long_nested_messages_are_translated_as_they_arrive() {
    use proto::etcdserverpb::response_op::Response;
    use proto::etcdserverpb::{RangeResponse, ResponseOp, TxnResponse};
    use proto::mvccpb::KeyValue;
    let kv = |bytes| KeyValue { key: "k".into(), value: vec![7; bytes].into(), lease: 3, ..KeyValue::default() };
    let kvs = [vec![kv(1_000); 100], vec![kv(20_000)], vec![kv(0)]].concat();
    let operation = |response| ResponseOp { response: Some(response) };
    let range = operation(Response::ResponseRange(RangeResponse { kvs, count: 102, ..RangeResponse::default() }));
    let txn = |responses| TxnResponse { header: None, succeeded: true, responses };
    let nested = operation(Response::ResponseTxn(txn(vec![range.clone(), ResponseOp::default()])));
    let message = txn(vec![range.clone(), ResponseOp::default(), nested, range]).encode_to_vec();
    let mut whole = Vec::new();
    encode(&kind("TxnResponse"), message.clone().into(), &mut whole).unwrap();
    for size in [1, 777] {
        let mut encoder = IncrementalEncoder::new(kind("TxnResponse"), message.len());
        let pieces: Vec<Vec<u8>> = message.chunks(size).map(|chunk| encoder.push(chunk).unwrap()).collect();
        assert!(encoder.is_complete());
        assert!(pieces.concat() == whole, "chunks of {size}");
        assert!(pieces.iter().all(|piece| piece.len() < 30_000), "at most one value is buffered");
    }
}

fn arbitrary(kind: &MessageDescriptor, rng: &mut Rng, depth: usize) -> DynamicMessage {
    let mut message = DynamicMessage::new(kind.clone());
    for field in kind.fields() {
        if rng.bool() || depth == 0 {
            continue;
        }
        let value = match field.kind() {
            // The order of several entries is not defined.
            Kind::Message(entry) if field.is_map() => {
                let key = value(&entry.map_entry_key_field().kind(), rng, depth).into_map_key().unwrap();
                Value::Map([(key, value(&entry.map_entry_value_field().kind(), rng, depth))].into())
            }
            kind if field.is_list() => Value::List((0..rng.usize(0..3)).map(|_| value(&kind, rng, depth)).collect()),
            kind => value(&kind, rng, depth),
        };
        // A later field of a `oneof` replaces an earlier one.
        message.set_field(&field, value);
    }

    // The operands of a compare have the numbers 4 to 8, in the order of their targets.
    let operand = (4..=8).find(|number| kind.name() == "Compare" && message.has_field_by_number(*number));
    operand.into_iter().for_each(|it| message.set_field_by_name("target", Value::EnumNumber(it.cast_signed() - 4)));
    message
}

fn value(kind: &Kind, rng: &mut Rng, depth: usize) -> Value {
    let shift = rng.u32(0..64);
    match kind {
        Kind::Message(kind) => Value::Message(arbitrary(kind, rng, depth - 1)),
        Kind::Bool => Value::Bool(rng.bool()),
        Kind::Int32 => Value::I32(rng.i32(..) >> (shift / 2)),
        Kind::Int64 => Value::I64(rng.i64(..) >> shift),
        Kind::Uint32 => Value::U32(rng.u32(..) >> (shift / 2)),
        Kind::Uint64 => Value::U64(rng.u64(..) >> shift),
        Kind::Double => Value::F64(f64::from(rng.i16(..)) / 8.0),
        Kind::Enum(_) => Value::EnumNumber(rng.i32(-1..9)),
        Kind::String => Value::String((0..rng.usize(0..9)).map(|_| rng.char(..)).collect()),
        Kind::Bytes => Value::Bytes((0..rng.usize(0..9)).map(|_| rng.u8(..)).collect()),
        kind => panic!("no message has a {kind:?}"),
    }
}

#[test]
fn a_change_is_refused_if_a_part_of_it_is_misspelt() {
    for (name, json, expected) in [
        ("TxnRequest", r#"{"compares":[]}"#, "has no field compares; write compare"),
        ("TxnRequest", r#"{"success":[{"requestPut":{"key":"YQ==","Lease":1}}]}"#, "write lease"),
        ("DeleteRangeRequest", r#"{"range-end":"YQ=="}"#, "write range_end"),
        ("PutRequest", r#"{"vaule":"YQ=="}"#, "write value"),
        ("LeaseGrantRequest", r#"{"ttl":600}"#, "write TTL"),
        ("Compare", r#"{"result":"not_equal"}"#, "write one of EQUAL, GREATER, LESS, NOT_EQUAL"),
        ("Compare", r#"{"value":"YQ=="}"#, "the field value of a compare needs the target VALUE"),
    ] {
        let failure = decode(&kind(name), json.as_bytes(), &drop).expect_err(json);
        assert!(format!("{failure:?}").contains(expected), "{json}: {failure:?}");
    }
}

#[test]
fn ignored_fields_and_values_cause_warnings() {
    let warnings = |name: &str, json: &str| {
        let found = std::cell::RefCell::new(Vec::new());
        decode(&kind(name), json.as_bytes(), &|text| found.borrow_mut().push(text)).expect("it is accepted");
        found.into_inner()
    };
    for (name, json, expected) in [
        ("MemberAddRequest", r#"{"is_learner":true}"#, "has no field is_learner; write isLearner"),
        ("RangeRequest", r#"{"pre\u001bfix":true}"#, r"has no field pre\u{1b}fix"),
        ("Compare", r#"{"result":"equal"}"#, "write one of EQUAL, GREATER, LESS, NOT_EQUAL"),
        ("PutRequest", r#"{"timeout":1}"#, "has no field timeout"),
        ("Compare", r#"{"result":7}"#, "the number 7 has no meaning in the field result"),
        (
            "WatchCreateRequest",
            r#"{"filters":["noput"]}"#,
            "the field filters has an unknown value; write one of NOPUT",
        ),
    ] {
        let found = warnings(name, json);
        assert!(matches!(&found[..], [text] if text.contains(expected)), "{json}: {found:?}");
    }
    for json in [r#"{"version":1}"#, r#"{"lease":1,"target":"LEASE"}"#, r#"{"target":"MOD","modRevision":2}"#] {
        assert_eq!(warnings("Compare", json), [""; 0], "{json}");
    }
    assert_eq!(warnings("RangeRequest", r#"{"a":1,"b":1,"c":1,"d":1,"e":1}"#).len(), 4);
    assert!(read::<RangeRequest>("RangeRequest", "{\0}").unwrap_err().contains("UTF-16"));
}
