//! The responses of the peer listener.

use bytes::Bytes;
use http::{Response, StatusCode};
use http_body_util::{Either, Full};
use proto::etcdserverpb::Member;
use serde_json::value::RawValue;
use store::roster;

use super::headers::set;
use super::outbox::StreamBody;

pub(super) type Answer = Response<Either<Full<Bytes>, StreamBody>>;

pub(super) fn empty(status: StatusCode) -> Answer {
    let mut answer = Response::new(Either::Left(Full::default()));
    *answer.status_mut() = status;
    answer
}

pub(super) fn with_type(status: StatusCode, kind: &str, body: impl Into<Bytes>) -> Answer {
    let mut answer = Response::new(Either::Left(Full::new(body.into())));
    *answer.status_mut() = status;
    set(answer.headers_mut(), "content-type", kind);
    answer
}

/// A refusal as Go's `http.Error` writes it.
pub(super) fn text(status: StatusCode, words: &str) -> Answer {
    let mut answer = with_type(status, "text/plain; charset=utf-8", format!("{words}\n"));
    set(answer.headers_mut(), "x-content-type-options", "nosniff");
    answer
}

/// What etcd says of errors that have no words of their own here.
pub(super) fn internal_error() -> Answer {
    with_type(StatusCode::INTERNAL_SERVER_ERROR, "application/json", r#"{"message":"Internal Server Error"}"#)
}

pub(super) fn plain(body: String) -> Answer {
    with_type(StatusCode::OK, "text/plain; charset=utf-8", body)
}

pub(super) fn json(body: String) -> Answer {
    with_type(StatusCode::OK, "application/json", body)
}

pub(super) fn protobuf(body: Vec<u8>) -> Answer {
    with_type(StatusCode::OK, "application/protobuf", body)
}

/// The members in an answer like ours.
pub(super) fn read_members(body: &[u8]) -> Result<Vec<Member>, String> {
    let members: Vec<&RawValue> = serde_json::from_slice(body).map_err(|error| error.to_string())?;
    let read = |one: &&RawValue| roster::member_from_json(one.get().as_bytes()).map(|member| Member::from(&member));
    members.iter().map(read).collect::<Result<_, _>>().map_err(|error| error.to_string())
}

pub(super) fn members(members: Vec<Member>) -> Answer {
    let texts = members.into_iter().map(|Member { id, name, peer_urls, client_urls, is_learner }| {
        let json = roster::member_to_json(&roster::Member { id, peer_urls, is_learner, name, client_urls });
        String::from_utf8_lossy(&json).into_owned()
    });
    json(format!("[{}]\n", texts.collect::<Vec<_>>().join(",")))
}
