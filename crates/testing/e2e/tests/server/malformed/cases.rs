//! Generates requests with one defect each: every extreme or invalid value in every field, including nested ones.

use fastrand::Rng;
use prost::Message;
use proto::etcdserverpb::request_op::Request;
use proto::etcdserverpb::{
    AlarmRequest, CompactionRequest, Compare, DeleteRangeRequest, LeaseGrantRequest, LeaseKeepAliveRequest,
    LeaseRevokeRequest, LeaseTimeToLiveRequest, RequestOp, TxnRequest, WatchCreateRequest,
};
use proto::v3electionpb::{CampaignRequest, LeaderKey, LeaderRequest, ProclaimRequest, ResignRequest};
use proto::v3lockpb::{LockRequest, UnlockRequest};
use testkit::{get_request, put_request};

use super::schema::{Field, Kind, Method, Schema};
use super::wire;

/// The maximum nesting depth: a txn, its operations, their requests, and those of one nested txn.
const DEPTH_MAX: usize = 5;
/// Longer than any realistic text.
const LONG_BYTES: usize = 64 << 10;
/// Random messages for each method.
const RANDOM: usize = 40;
const SEED: u64 = 0x5eed_ab5d;

/// One message to send.
#[derive(Debug)]
pub struct Case {
    /// `Put.lease = -1`
    pub title: String,
    pub message: Vec<u8>,
    pub form: Form,
}

/// Whether the bytes are a well-formed message.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Form {
    WellFormed,
    Malformed,
    /// May or may not be well-formed.
    Random,
}

use Form::{Malformed, Random, WellFormed};

/// All cases of a method, the same in each run.
pub fn cases(schema: &Schema, method: &Method) -> Vec<Case> {
    let title = format!("{} as it should be", method.name);
    let mut cases = vec![Case { title, message: valid_message(&method.input), form: WellFormed }];
    walk(schema, method, &mut Vec::new(), &method.input, &mut cases);
    for (name, form, extra) in unusual_fields() {
        let message = [valid_message(&method.input), extra].concat();
        cases.push(Case { title: format!("{} with {name}", method.name), message, form });
    }
    random(schema, method, &mut cases);
    cases
}

fn walk(schema: &Schema, method: &Method, path: &mut Vec<(String, Field)>, message: &str, cases: &mut Vec<Case>) {
    for field in schema.fields(message) {
        path.push((message.to_owned(), field.clone()));
        let names: Vec<&str> = path.iter().map(|(_, field)| field.name.as_str()).collect();
        let name = format!("{}.{}", method.name, names.join("."));
        for (value, form, records) in invalid_values(&field) {
            cases.push(Case { title: format!("{name} = {value}"), message: build(path, &records), form });
        }
        if let Kind::Message(inner) = &field.kind
            && path.len() < DEPTH_MAX
        {
            walk(schema, method, path, inner, cases);
        }
        path.pop();
    }
}

/// A valid message in which the field at the end of `path` is `records`.
fn build(path: &[(String, Field)], records: &[u8]) -> Vec<u8> {
    let (message, field) = &path[0];
    let kept = wire::fields(&valid_message(message));
    let kept = kept.into_iter().filter(|(number, _)| *number != field.number && !field.siblings.contains(number));
    let mut whole: Vec<u8> = kept.flat_map(|(_, record)| record).collect();
    match &path[1..] {
        [] => whole.extend_from_slice(records),
        rest => whole.extend(wire::bytes(field.number, &build(rest, records))),
    }
    whole
}

/// Extreme and invalid encodings of a field.
fn invalid_values(field: &Field) -> Vec<(String, Form, Vec<u8>)> {
    let number = field.number;
    let as_bytes = |name: &str, form: Form, value: &[u8]| (name.to_owned(), form, wire::bytes(number, value));
    let as_number = |value: i64| (value.to_string(), WellFormed, wire::varint(number, value as u64));
    let mut values = vec![
        ("missing".to_owned(), WellFormed, Vec::new()),
        ("a length beyond the end".to_owned(), Malformed, wire::with_declared_length(number, 1000, b"short")),
        ("the maximum length".to_owned(), Malformed, wire::with_declared_length(number, u64::MAX, b"short")),
    ];
    match &field.kind {
        Kind::Bytes | Kind::Text => values.extend([
            as_bytes("empty", WellFormed, b""),
            as_bytes("a zero byte", WellFormed, b"\0"),
            as_bytes("no UTF-8", if field.kind == Kind::Text { Malformed } else { WellFormed }, b"\xff\xfe\xc3\x28"),
            as_bytes("long", WellFormed, &vec![b'x'; LONG_BYTES]),
            ("a number".to_owned(), Malformed, wire::varint(number, 7)),
        ]),
        Kind::Integer => {
            values.extend([0, -1, i64::MIN, i64::MAX, 9_000_000_001, i64::from(i32::MAX)].map(as_number));
            values.push(as_bytes("a text", Malformed, b"seven"));
            values.push(("an unterminated varint".to_owned(), Malformed, wire::endless_varint(number)));
        }
        Kind::Bool => {
            values.extend([2, -1].map(as_number));
            values.push(as_bytes("a text", Malformed, b"true"));
        }
        Kind::Enum(unknown) => {
            values.extend([*unknown, -1, i64::from(i32::MAX), i64::MAX].map(as_number));
            // A repeated field may be packed, and ASCII letters are valid varints.
            values.push(as_bytes("a text", if field.is_repeated { WellFormed } else { Malformed }, b"NONE"));
        }
        Kind::Message(_) => values.extend([
            as_bytes("empty", WellFormed, b""),
            as_bytes("no message", Malformed, b"\xff\xff\xff"),
            ("a number".to_owned(), Malformed, wire::varint(number, 7)),
        ]),
    }
    if field.is_repeated {
        let one = match &field.kind {
            Kind::Message(message) => wire::bytes(number, &valid_message(message)),
            Kind::Bytes | Kind::Text => wire::bytes(number, b"x"),
            _ => wire::varint(number, 1),
        };
        values.push(("a thousand".to_owned(), WellFormed, one.repeat(1000)));
    }
    values
}

/// Unknown and malformed fields.
fn unusual_fields() -> Vec<(&'static str, Form, Vec<u8>)> {
    vec![
        ("an unknown number", WellFormed, wire::varint(2047, 7)),
        ("an unknown text", WellFormed, wire::bytes(536_870_911, b"from the future")),
        ("an unknown message of nothing", WellFormed, wire::bytes(500, b"")),
        ("an unknown fixed64", WellFormed, [wire::key(500, 1), vec![7; 8]].concat()),
        ("an unknown fixed32", WellFormed, [wire::key(500, 5), vec![7; 4]].concat()),
        ("half a fixed64", Malformed, [wire::key(500, 1), vec![7; 3]].concat()),
        ("an unknown group", WellFormed, [wire::key(500, 3), wire::varint(1, 7), wire::key(500, 4)].concat()),
        ("an unterminated group", Malformed, [wire::key(500, 3), wire::varint(1, 7)].concat()),
        ("an end without group", Malformed, wire::key(500, 4)),
        ("groups in groups", Malformed, wire::key(500, 3).repeat(10_000)),
        ("wire type 6", Malformed, wire::key(500, 6)),
        ("wire type 7", Malformed, wire::key(500, 7)),
        ("field 0", Malformed, wire::key(0, 0)),
        ("half a key", Malformed, vec![0x80]),
        ("garbage bytes", Malformed, vec![0xff; 40]),
    ]
}

/// Cases with several defects at once.
fn random(schema: &Schema, method: &Method, cases: &mut Vec<Case>) {
    let mut rng =
        Rng::with_seed(SEED ^ method.path.bytes().fold(0, |sum: u64, byte| sum.wrapping_mul(31) + u64::from(byte)));
    let fields = schema.fields(&method.input);
    for number in 0..RANDOM {
        let mut message = Vec::new();
        for field in &fields {
            match rng.u64(..4) {
                0 => {}
                1 => {
                    let kept = wire::fields(&valid_message(&method.input));
                    message
                        .extend(kept.into_iter().filter(|(number, _)| *number == field.number).flat_map(|one| one.1));
                }
                _ => {
                    let mut values = invalid_values(field);
                    message.extend(values.swap_remove(rng.usize(..values.len())).2);
                }
            }
        }
        if rng.u64(..4) == 0 {
            message = (0..rng.u64(..60)).map(|_| rng.u8(..)).collect();
        }
        cases.push(Case { title: format!("{} at random, {number}", method.name), message, form: Random });
    }
}

/// A valid message of the type with this full name. Empty if the type needs no fields.
pub fn valid_message(message: &str) -> Vec<u8> {
    let range = || get_request("k");
    let leader = || LeaderKey { name: "e".into(), key: "e/7".into(), rev: 2, lease: 7 };
    match message.rsplit('.').next().expect("a name") {
        "LockRequest" => LockRequest { name: "l".into(), lease: 7 }.encode_to_vec(),
        "UnlockRequest" => UnlockRequest { key: "l/7".into() }.encode_to_vec(),
        "CampaignRequest" => CampaignRequest { name: "e".into(), lease: 7, value: "v".into() }.encode_to_vec(),
        "ProclaimRequest" => ProclaimRequest { leader: Some(leader()), value: "v".into() }.encode_to_vec(),
        "ResignRequest" => ResignRequest { leader: Some(leader()) }.encode_to_vec(),
        "LeaderKey" => leader().encode_to_vec(),
        "LeaderRequest" => LeaderRequest { name: "e".into() }.encode_to_vec(),
        // A reflection request needs a kind; this one lists the services.
        "ServerReflectionRequest" => wire::bytes(7, b"*"),
        "ExtensionRequest" => wire::bytes(1, b"etcdserverpb.PutRequest"),
        "RangeRequest" => range().encode_to_vec(),
        "PutRequest" => put_request("put", "v").encode_to_vec(),
        "DeleteRangeRequest" => DeleteRangeRequest { key: "gone".into(), ..Default::default() }.encode_to_vec(),
        "RequestOp" => RequestOp { request: Some(Request::RequestRange(range())) }.encode_to_vec(),
        "Compare" => Compare { key: "k".into(), ..Default::default() }.encode_to_vec(),
        "TxnRequest" => {
            let success = vec![RequestOp { request: Some(Request::RequestRange(range())) }];
            TxnRequest { success, ..Default::default() }.encode_to_vec()
        }
        "CompactionRequest" => CompactionRequest { revision: 1, physical: false }.encode_to_vec(),
        "LeaseGrantRequest" => LeaseGrantRequest { ttl: 600, id: 0 }.encode_to_vec(),
        "LeaseRevokeRequest" => LeaseRevokeRequest { id: 99 }.encode_to_vec(),
        "LeaseKeepAliveRequest" => LeaseKeepAliveRequest { id: 7 }.encode_to_vec(),
        "LeaseTimeToLiveRequest" => LeaseTimeToLiveRequest { id: 7, keys: true }.encode_to_vec(),
        "WatchCreateRequest" => WatchCreateRequest { key: "k".into(), ..Default::default() }.encode_to_vec(),
        "WatchRequest" => wire::bytes(1, &valid_message(".etcdserverpb.WatchCreateRequest")),
        // Without `is_restorable`, the age is ignored.
        "ReportBackupRequest" => wire::varint(1, 1),
        "AlarmRequest" => AlarmRequest::default().encode_to_vec(),
        "AuthUserAddRequest" | "AuthRoleAddRequest" => wire::bytes(1, b"name"),
        _ => Vec::new(),
    }
}
