//! Checks writes: their order respects real time, their responses match that order, and every response has a committed
//! entry.

use crate::check::record::{Answer, Record};
use crate::model::{AuthResponse, ModelResponse};
use member::ids::Index;
use prost::Message;
use proto::etcdserverpb::{
    AuthEnableResponse, AuthRoleGetResponse, AuthStatusResponse, AuthUserListResponse, CompactionResponse,
    DeleteRangeResponse, LeaseGrantResponse, LeaseRevokeResponse, PutResponse, RangeResponse, ResponseHeader,
    TxnResponse,
};
use store::{Header, Refusal};

/// Checks the response to the request committed at `index`, if the client received one.
pub fn check(record: &Record, id: u64, index: Index, response: &Result<ModelResponse, Refusal>) {
    let Some(answer) = record.answers.get(&id) else { return };
    assert_eq!(record.index_of[&id], index, "request {id:x} is in the log twice");
    assert!(
        index > answer.known_before,
        "request {id:x} was sent after index {} was known, but took effect at {index}",
        answer.known_before
    );
    match (response, &answer.outcome) {
        (Err(expected), Err(got)) => assert_eq!(got, expected, "request {id:x} at index {index}"),
        (Ok(expected), Ok(bytes)) => compare(&format!("request {id:x} at index {index}"), expected, answer, bytes),
        (expected, got) => panic!("request {id:x} at index {index}: got {got:?}, expected {expected:?}"),
    }
}

fn compare(place: &str, expected: &ModelResponse, answer: &Answer, bytes: &[u8]) {
    match expected {
        ModelResponse::Put(expected) => same_bytes(place, expected, &answer.header, bytes),
        ModelResponse::Delete(expected) => same_bytes(place, expected, &answer.header, bytes),
        ModelResponse::Txn(expected) => same_bytes(place, expected, &answer.header, bytes),
        ModelResponse::Grant(expected) => same_bytes(place, expected, &answer.header, bytes),
        ModelResponse::Compaction(expected) => same_bytes(place, expected, &answer.header, bytes),
        ModelResponse::Revoked(expected) => same_bytes(place, expected, &answer.header, bytes),
        ModelResponse::Auth(header, expected) => compare_auth(place, *header, expected.clone(), &answer.header, bytes),
        ModelResponse::Nothing => {}
    }
}

/// Responses of the same shape have the same encoding, so one message type stands for each shape.
fn compare_auth(place: &str, header: Option<ResponseHeader>, expected: AuthResponse, by: &Header, bytes: &[u8]) {
    match expected {
        AuthResponse::Empty => same_bytes(place, &AuthEnableResponse { header }, by, bytes),
        AuthResponse::Status { enabled, revision: auth_revision } => {
            same_bytes(place, &AuthStatusResponse { header, enabled, auth_revision }, by, bytes);
        }
        AuthResponse::Names(users) => same_bytes(place, &AuthUserListResponse { header, users }, by, bytes),
        AuthResponse::Permissions(perm) => same_bytes(place, &AuthRoleGetResponse { header, perm }, by, bytes),
        AuthResponse::Login => {}
    }
}

/// A message with a header.
pub trait HasHeader: Message + Default + Clone + PartialEq + std::fmt::Debug {
    /// Its header.
    fn header(&mut self) -> &mut Option<ResponseHeader>;
}

macro_rules! has_header {
    ($($message:ty)*) => {$(
        impl HasHeader for $message {
            fn header(&mut self) -> &mut Option<ResponseHeader> {
                &mut self.header
            }
        }
    )*};
}

has_header! {
    PutResponse DeleteRangeResponse TxnResponse LeaseGrantResponse LeaseRevokeResponse CompactionResponse RangeResponse
    AuthEnableResponse AuthStatusResponse AuthUserListResponse AuthRoleGetResponse
}

/// Compares a response with the expected one byte for byte, including the header.
///
/// # Panics
/// If they differ.
pub fn same_bytes<M: HasHeader>(place: &str, expected: &M, by: &Header, bytes: &[u8]) {
    let mut expected = expected.clone();
    let revision = expected.header().as_ref().map_or(0, |header| header.revision);
    let (cluster_id, member_id, raft_term) = (by.cluster_id, by.member_id, by.raft_term);
    *expected.header() = Some(ResponseHeader { cluster_id, member_id: member_id.0, revision, raft_term: raft_term.0 });
    if expected.encode_to_vec() == bytes {
        return;
    }
    assert_eq!(M::decode(bytes).expect("the response decodes"), expected, "{place}");
    panic!("{place}: the message has the expected contents but a different encoding: {bytes:?}");
}

/// Checks that every answered request is committed.
pub fn all_committed(record: &Record) {
    for id in record.answers.keys() {
        assert!(record.index_of.contains_key(id), "request {id:x} was answered and is not in the committed log");
    }
}
