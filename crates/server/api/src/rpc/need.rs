//! What a request needs from its caller.

use bytes::Bytes;
use grpc::Status;
use node::Settings;
use node::access::Freshness;
use proto::etcdserverpb::DeleteRangeRequest;
use store::auth::Operation;

/// Validates a request and returns what it needs. As in etcd, a malformed request is refused before its caller is.
pub(super) type Rule<M> = for<'r> fn(&'r M, &Settings) -> Result<Need<'r>, Status>;

/// A permission, and how it is checked.
pub(super) struct Need<'a> {
    pub(super) permission: Permission<'a>,
    pub(super) freshness: Freshness,
    pub(super) style: ErrorStyle,
}

/// The permission that a request needs.
pub(super) enum Permission<'a> {
    /// The credentials are ignored, even an invalid token.
    None,
    /// An operation on the fields of the request.
    Operation(Operation<'a>),
    /// Reading a range that is derived from the request.
    Read { key: Bytes, range_end: Bytes },
    /// A deletion that is derived from the request.
    Delete(DeleteRangeRequest),
}

/// How a refusal reaches the client.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ErrorStyle {
    /// With its code and message.
    Coded,
    /// With the code Unknown, as from etcd's locks and elections.
    Uncoded,
    /// The stream ends without a message or an error, as etcd's Observe does.
    Silent,
}

impl<'a> Need<'a> {
    pub(super) fn nothing() -> Need<'a> {
        Need { permission: Permission::None, freshness: Freshness::Local, style: ErrorStyle::Coded }
    }

    pub(super) fn new(operation: Operation<'a>, freshness: Freshness) -> Need<'a> {
        Need { permission: Permission::Operation(operation), freshness, style: ErrorStyle::Coded }
    }

    /// The operation to ask Store about, if any.
    pub(super) fn operation(&self) -> Option<Operation<'_>> {
        match &self.permission {
            Permission::None => None,
            Permission::Operation(operation) => Some(*operation),
            Permission::Read { key, range_end } => Some(Operation::Read { key, range_end }),
            Permission::Delete(delete) => Some(Operation::DeleteRange(delete)),
        }
    }
}
