//! The responses of the peer listener.

use bytes::Bytes;
use http::{Response, StatusCode};
use http_body_util::{Either, Full};
use member::ids::MemberId;
use proto::etcdserverpb::Member;
use serde_json::value::RawValue;
use store::roster;

use super::headers::set;
use super::outbox::StreamBody;
use super::snapshot::PiecesBody;

pub(super) type Reply = Response<Either<Full<Bytes>, Either<StreamBody, PiecesBody>>>;

pub(super) fn empty(status: StatusCode) -> Reply {
    let mut response = Response::new(Either::Left(Full::default()));
    *response.status_mut() = status;
    response
}

pub(super) fn with_type(status: StatusCode, kind: &str, body: impl Into<Bytes>) -> Reply {
    let mut response = Response::new(Either::Left(Full::new(body.into())));
    *response.status_mut() = status;
    set(response.headers_mut(), "content-type", kind);
    response
}

/// An error response in the format of Go's `http.Error`.
pub(super) fn text(status: StatusCode, message: &str) -> Reply {
    let mut response = with_type(status, "text/plain; charset=utf-8", format!("{message}\n"));
    set(response.headers_mut(), "x-content-type-options", "nosniff");
    response
}

/// etcd's response for errors that have no specific text.
pub(super) fn internal_error() -> Reply {
    with_type(StatusCode::INTERNAL_SERVER_ERROR, "application/json", r#"{"message":"Internal Server Error"}"#)
}

pub(super) fn plain(body: String) -> Reply {
    with_type(StatusCode::OK, "text/plain; charset=utf-8", body)
}

pub(super) fn json(body: String) -> Reply {
    with_type(StatusCode::OK, "application/json", body)
}

pub(super) fn protobuf(body: Vec<u8>) -> Reply {
    with_type(StatusCode::OK, "application/protobuf", body)
}

/// Parses a member list in the format of [`members`].
pub(super) fn read_members(body: &[u8]) -> Result<Vec<Member>, String> {
    let members: Vec<&RawValue> = serde_json::from_slice(body).map_err(|error| error.to_string())?;
    let read = |one: &&RawValue| roster::member_from_json(one.get().as_bytes()).map(|member| Member::from(&member));
    members.iter().map(read).collect::<Result<_, _>>().map_err(|error| error.to_string())
}

pub(super) fn members(members: Vec<Member>) -> Reply {
    let texts = members.into_iter().map(|Member { id, name, peer_urls, client_urls, is_learner }| {
        let json =
            roster::member_to_json(&roster::Member { id: MemberId(id), peer_urls, is_learner, name, client_urls });
        String::from_utf8_lossy(&json).into_owned()
    });
    json(format!("[{}]\n", texts.collect::<Vec<_>>().join(",")))
}
