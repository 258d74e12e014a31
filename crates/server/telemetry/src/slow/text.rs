//! Formats requests as etcd logs them, with keys and the sizes of values.
//!
//! Only the fields listed here are printed, so values, tokens and passwords never are. Messages are read in their wire
//! format, because only a prefix of a long one is kept.

use prost::bytes::Buf;
use prost::encoding::{WireType, decode_key, decode_varint};
use proto::methods::path;

/// The maximum depth of nested transactions that is printed.
const DEPTH_MAX: usize = 4;

/// Whether keys are printed. They are hidden while authentication is enabled, because logs have no permissions.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Keys {
    /// Keys are printed.
    Shown,
    /// Only their lengths are printed.
    Hidden,
}

impl Keys {
    /// [`Keys::Hidden`] if `is_hidden`.
    pub fn hidden_if(is_hidden: bool) -> Keys {
        if is_hidden { Keys::Hidden } else { Keys::Shown }
    }
}

/// How a field is formatted.
enum Kind {
    Text,
    /// Text, or only its length if keys are hidden.
    Key,
    Number,
    /// Hexadecimal, like lease ids.
    Hex,
    Bool,
    /// The names of an enum's values, starting at 0.
    Enum(&'static [&'static str]),
    /// Only the length.
    Size,
    Nested(&'static Shape),
}

/// The fields of a message that are shown, in this order: number, name, kind.
pub struct Shape(&'static [(u32, &'static str, Kind)]);

/// `RangeRequest`
pub static RANGE: Shape = Shape(&[
    (1, "key", Kind::Key),
    (2, "range_end", Kind::Key),
    (3, "limit", Kind::Number),
    (4, "revision", Kind::Number),
    (5, "sort_order", Kind::Enum(&["NONE", "ASCEND", "DESCEND"])),
    (6, "sort_target", Kind::Enum(&["KEY", "VERSION", "CREATE", "MOD", "VALUE"])),
    (7, "serializable", Kind::Bool),
    (8, "keys_only", Kind::Bool),
    (9, "count_only", Kind::Bool),
    (10, "min_mod_revision", Kind::Number),
    (11, "max_mod_revision", Kind::Number),
    (12, "min_create_revision", Kind::Number),
    (13, "max_create_revision", Kind::Number),
]);

/// `PutRequest`
pub static PUT: Shape = Shape(&[
    (1, "key", Kind::Key),
    (2, "value_size", Kind::Size),
    (3, "lease", Kind::Number),
    (4, "prev_kv", Kind::Bool),
    (5, "ignore_value", Kind::Bool),
    (6, "ignore_lease", Kind::Bool),
]);

/// `DeleteRangeRequest`
pub static DELETE_RANGE: Shape =
    Shape(&[(1, "key", Kind::Key), (2, "range_end", Kind::Key), (3, "prev_kv", Kind::Bool)]);

/// `TxnRequest`
pub static TXN: Shape = Shape(&[
    (1, "compare", Kind::Nested(&COMPARE)),
    (2, "success", Kind::Nested(&OPERATION)),
    (3, "failure", Kind::Nested(&OPERATION)),
]);

static COMPARE: Shape = Shape(&[
    (1, "result", Kind::Enum(&["EQUAL", "GREATER", "LESS", "NOT_EQUAL"])),
    (2, "target", Kind::Enum(&["VERSION", "CREATE", "MOD", "VALUE", "LEASE"])),
    (3, "key", Kind::Key),
    (4, "version", Kind::Number),
    (5, "create_revision", Kind::Number),
    (6, "mod_revision", Kind::Number),
    (7, "value_size", Kind::Size),
    (8, "lease", Kind::Number),
    (64, "range_end", Kind::Key),
]);

static OPERATION: Shape = Shape(&[
    (1, "request_range", Kind::Nested(&RANGE)),
    (2, "request_put", Kind::Nested(&PUT)),
    (3, "request_delete_range", Kind::Nested(&DELETE_RANGE)),
    (4, "request_txn", Kind::Nested(&TXN)),
]);

/// `InternalRaftRequest`: the content of a log entry.
pub static ENTRY: Shape = Shape(&[
    (100, "header", Kind::Nested(&Shape(&[(1, "ID", Kind::Number)]))),
    (3, "range", Kind::Nested(&RANGE)),
    (4, "put", Kind::Nested(&PUT)),
    (5, "delete_range", Kind::Nested(&DELETE_RANGE)),
    (6, "txn", Kind::Nested(&TXN)),
    (7, "compaction", Kind::Nested(&Shape(&[(1, "revision", Kind::Number), (2, "physical", Kind::Bool)]))),
    (8, "lease_grant", Kind::Nested(&Shape(&[(1, "ttl", Kind::Number), (2, "id", Kind::Hex)]))),
    (9, "lease_revoke", Kind::Nested(&Shape(&[(1, "id", Kind::Hex)]))),
    (10, "alarm", Kind::Nested(&Shape(&[(1, "action", Kind::Number), (2, "memberID", Kind::Number)]))),
    (11, "lease_checkpoint", Kind::Nested(&NOTHING)),
    (1000, "auth_enable", Kind::Nested(&NOTHING)),
    (1011, "auth_disable", Kind::Nested(&NOTHING)),
    (1012, "authenticate", Kind::Nested(&NAME)),
    (1100, "auth_user_add", Kind::Nested(&NAME)),
    (1101, "auth_user_delete", Kind::Nested(&NAME)),
    (1103, "auth_user_change_password", Kind::Nested(&NAME)),
    (1104, "auth_user_grant_role", Kind::Nested(&NOTHING)),
    (1105, "auth_user_revoke_role", Kind::Nested(&NOTHING)),
    (1200, "auth_role_add", Kind::Nested(&NAME)),
    (1201, "auth_role_delete", Kind::Nested(&NOTHING)),
    (1203, "auth_role_grant_permission", Kind::Nested(&NAME)),
    (1204, "auth_role_revoke_permission", Kind::Nested(&NOTHING)),
    (1300, "cluster_version_set", Kind::Nested(&NOTHING)),
    (1301, "cluster_member_attr_set", Kind::Nested(&NOTHING)),
    (1302, "downgrade_info_set", Kind::Nested(&NOTHING)),
]);

static NAME: Shape = Shape(&[(1, "name", Kind::Text)]);
static NOTHING: Shape = Shape(&[]);

/// One encoded field, possibly truncated.
struct Field<'a> {
    number: u32,
    /// The value of a varint, or the length of a length-delimited field.
    value: u64,
    /// The available bytes of a length-delimited field.
    bytes: &'a [u8],
}

/// Iterates over the fields of a message, stopping at the first malformed one.
fn fields(mut rest: &[u8]) -> impl Iterator<Item = Field<'_>> {
    std::iter::from_fn(move || {
        let (number, wire_type) = decode_key(&mut rest).ok()?;
        let (value, length) = match wire_type {
            WireType::Varint => (decode_varint(&mut rest).ok()?, 0),
            WireType::LengthDelimited => {
                let length = decode_varint(&mut rest).ok()?;
                (length, usize::try_from(length).unwrap_or(usize::MAX).min(rest.len()))
            }
            WireType::SixtyFourBit => (0, 8.min(rest.len())),
            WireType::ThirtyTwoBit => (0, 4.min(rest.len())),
            WireType::StartGroup | WireType::EndGroup => return None,
        };
        let (bytes, _) = rest.split_at(length);
        rest.advance(length);
        Some(Field { number, value, bytes })
    })
}

/// The keys that a request names first.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Target<'a> {
    /// The key, or the start of the range.
    pub key: &'a [u8],
    /// As on the wire. Empty for a txn.
    pub range_end: &'a [u8],
    /// Whether nothing was cut off the two.
    pub is_whole: bool,
}

/// The target of a request with this path, of which `head` is the beginning. `None` if it has no key.
pub fn target<'a>(method: &str, head: &'a [u8], size_bytes: usize) -> Option<Target<'a>> {
    let field = |message: &'a [u8], number| fields(message).filter(|field| field.number == number).last();
    let one = |key: Field<'a>| Target { key: key.bytes, range_end: &[], is_whole: key.value == key.bytes.len() as u64 };
    match method {
        path::PUT => field(head, 1).map(one),
        path::RANGE | path::DELETE_RANGE => {
            let range_end = field(head, 2).map_or(&[][..], |end| end.bytes);
            Some(Target { key: field(head, 1)?.bytes, range_end, is_whole: head.len() == size_bytes })
        }
        path::TXN => match fields(head).next()? {
            Field { number: 1, bytes: compare, .. } => field(compare, 3).map(one),
            // A nested txn has the number 4.
            operation => field(fields(operation.bytes).find(|request| request.number < 4)?.bytes, 1).map(one),
        },
        _ => None,
    }
}

/// Formats a message, which may be truncated.
pub fn text(shape: &'static Shape, message: &[u8], keys: Keys) -> String {
    format_nested(shape, message, keys, 0)
}

fn format_nested(shape: &'static Shape, message: &[u8], keys: Keys, depth: usize) -> String {
    if depth > 2 * DEPTH_MAX {
        return "...".to_owned();
    }
    let format_field = |(number, name, kind): &'static (u32, &'static str, Kind)| {
        let mut values = fields(message).filter(|field| field.number == *number).map(|field| match kind {
            Kind::Key if keys == Keys::Hidden => field.value.to_string(),
            Kind::Text | Kind::Key if field.value > field.bytes.len() as u64 => {
                format!("\"{}...\"", field.bytes.escape_ascii())
            }
            Kind::Text | Kind::Key => format!("\"{}\"", field.bytes.escape_ascii()),
            Kind::Number => field.value.cast_signed().to_string(),
            Kind::Hex => format!("{:016x}", field.value),
            Kind::Bool => (field.value != 0).to_string(),
            Kind::Enum(names) => {
                let name = usize::try_from(field.value).ok().and_then(|index| names.get(index));
                name.map_or_else(|| field.value.to_string(), |name| (*name).to_owned())
            }
            Kind::Size => field.value.to_string(),
            Kind::Nested(shape) => format_nested(shape, field.bytes, keys, depth + 1),
        });
        let first = values.next()?;
        Some(match kind {
            Kind::Nested(_) => {
                format!("{name}:<{}>", std::iter::once(first).chain(values).collect::<Vec<_>>().join(" "))
            }
            Kind::Key if keys == Keys::Hidden => format!("{name}_size:{first}"),
            _ => format!("{name}:{first}"),
        })
    };
    shape.0.iter().filter_map(format_field).collect::<Vec<_>>().join(" ")
}

/// Counts the occurrences of a field.
pub fn count(message: &[u8], number: u32) -> usize {
    fields(message).filter(|field| field.number == number).count()
}

/// The value of a numeric field, or 0 if it is absent.
pub fn number(message: &[u8], number: u32) -> u64 {
    fields(message).filter(|field| field.number == number).last().map_or(0, |field| field.value)
}

/// Whether the available part of a transaction contains only ranges.
pub fn only_reads(txn: &[u8]) -> bool {
    let operations = fields(txn).filter(|field| matches!(field.number, 2 | 3));
    operations.flat_map(|operation| fields(operation.bytes)).all(|operation| operation.number == 1)
}

#[cfg(test)]
mod tests {
    use super::*;
    use prost::Message;
    use proto::etcdserverpb::{
        AuthUserAddRequest, Compare, InternalRaftRequest, LeaseGrantRequest, PutRequest, RangeRequest, RangeResponse,
        RequestHeader, RequestOp, TxnRequest, compare::TargetUnion, request_op::Request,
    };

    fn text(shape: &'static Shape, message: &[u8]) -> String {
        super::text(shape, message, Keys::Shown)
    }

    fn put() -> PutRequest {
        PutRequest { key: "k\u{1}".into(), value: "secret".into(), lease: 7, ..PutRequest::default() }
    }

    fn txn() -> TxnRequest {
        let compare = |target_union| Compare {
            target: 2,
            key: "a".into(),
            target_union: Some(target_union),
            ..Compare::default()
        };
        let operation = |request| RequestOp { request: Some(request) };
        let range = RangeRequest { key: "b".into(), ..RangeRequest::default() };
        TxnRequest {
            compare: vec![compare(TargetUnion::ModRevision(5)), compare(TargetUnion::Value("secret".into()))],
            success: vec![operation(Request::RequestPut(put())), operation(Request::RequestRange(range.clone()))],
            failure: vec![operation(Request::RequestRange(range))],
        }
    }

    #[test]
    fn requests_are_formatted_as_in_etcds_log() {
        let range = RangeRequest {
            key: "a".into(),
            range_end: "b".into(),
            limit: 3,
            keys_only: true,
            sort_order: 2,
            ..RangeRequest::default()
        };
        assert_eq!(
            text(&RANGE, &range.encode_to_vec()),
            r#"key:"a" range_end:"b" limit:3 sort_order:DESCEND keys_only:true"#
        );
        assert_eq!(text(&PUT, &put().encode_to_vec()), r#"key:"k\x01" value_size:6 lease:7"#);
        assert_eq!(
            text(&TXN, &txn().encode_to_vec()),
            concat!(
                r#"compare:<target:MOD key:"a" mod_revision:5 target:MOD key:"a" value_size:6> "#,
                r#"success:<request_put:<key:"k\x01" value_size:6 lease:7> request_range:<key:"b">> "#,
                r#"failure:<request_range:<key:"b">>"#
            )
        );
        assert!(!only_reads(&txn().encode_to_vec()));
        assert!(only_reads(&TxnRequest { success: vec![], ..txn() }.encode_to_vec()));
    }

    #[test]
    fn hidden_keys_show_only_their_size() {
        assert_eq!(super::text(&PUT, &put().encode_to_vec(), Keys::Hidden), "key_size:2 value_size:6 lease:7");
        let entry = InternalRaftRequest { txn: Some(txn()), ..InternalRaftRequest::default() };
        assert!(!super::text(&ENTRY, &entry.encode_to_vec(), Keys::Hidden).contains('"'));
    }

    #[test]
    fn entries_show_no_passwords() {
        let header = Some(RequestHeader { id: 9, ..RequestHeader::default() });
        let user =
            AuthUserAddRequest { name: "joe".into(), password: "secret".into(), ..AuthUserAddRequest::default() };
        let entry = InternalRaftRequest { header, auth_user_add: Some(user), ..InternalRaftRequest::default() };
        assert_eq!(text(&ENTRY, &entry.encode_to_vec()), r#"header:<ID:9> auth_user_add:<name:"joe">"#);
        let grant = LeaseGrantRequest { ttl: 60, id: 255 };
        let entry = InternalRaftRequest { lease_grant: Some(grant), ..InternalRaftRequest::default() };
        assert_eq!(text(&ENTRY, &entry.encode_to_vec()), "lease_grant:<ttl:60 id:00000000000000ff>");
    }

    #[test]
    fn truncated_messages_are_formatted() {
        let message = txn().encode_to_vec();
        for end in 0..message.len() {
            let text = text(&TXN, &message[..end]);
            assert!(!text.contains("secret"), "{text}");
        }
        let put = PutRequest { key: "long".into(), ..PutRequest::default() }.encode_to_vec();
        assert_eq!(text(&PUT, &put[..4]), r#"key:"lo...""#);
        // Malformed input must not cause a panic.
        for odd in [&[0xff][..], &[0x0a], &[0x0a, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0x01], &[0x0b]] {
            assert!(!text(&TXN, odd).contains("secret"));
        }
    }

    #[test]
    fn response_fields_are_counted() {
        let answer = RangeResponse { kvs: vec![Default::default(); 3], count: 40, ..RangeResponse::default() };
        let message = answer.encode_to_vec();
        assert_eq!((count(&message, 2), number(&message, 4), number(&message, 3)), (3, 40, 0));
    }
}
