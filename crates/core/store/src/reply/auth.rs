//! The responses of the Auth service.

use bytes::BufMut;
use prost::encoding::{message, string};
use proto::authpb::Permission;

use super::wire::{put_scalar, scalar_len};
use crate::ids::Index;

/// The response to any auth request except `authenticate`.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct AuthReply {
    /// The current revision.
    pub revision: i64,
    /// The fields after the header.
    pub body: AuthBody,
}

/// The content of an [`AuthReply`].
#[derive(Clone, Debug, Default, PartialEq)]
pub enum AuthBody {
    /// The response to a change.
    #[default]
    Empty,
    /// `AuthStatusResponse`.
    Status {
        /// Whether authentication is enabled.
        enabled: bool,
        /// The auth revision.
        auth_revision: u64,
    },
    /// `AuthUserGetResponse`, `AuthUserListResponse` and `AuthRoleListResponse`, which have the same encoding.
    Names(Vec<String>),
    /// `AuthRoleGetResponse`.
    Permissions(Vec<Permission>),
}

/// A successful login. The edge makes the token and the response from it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct LoginReply {
    /// The current revision.
    pub revision: i64,
    /// The `authenticate` entry.
    pub index: Index,
    /// The auth revision at that entry.
    pub auth_revision: u64,
}

impl AuthBody {
    pub(super) fn fields_len(&self) -> usize {
        match self {
            AuthBody::Empty => 0,
            AuthBody::Status { enabled, auth_revision } => {
                scalar_len(2, u64::from(*enabled)) + scalar_len(3, *auth_revision)
            }
            AuthBody::Names(names) => string::encoded_len_repeated(2, names),
            AuthBody::Permissions(permissions) => message::encoded_len_repeated(2, permissions),
        }
    }

    pub(super) fn put_fields(&self, out: &mut impl BufMut) {
        match self {
            AuthBody::Empty => {}
            AuthBody::Status { enabled, auth_revision } => {
                put_scalar(2, u64::from(*enabled), out);
                put_scalar(3, *auth_revision, out);
            }
            AuthBody::Names(names) => string::encode_repeated(2, names, out),
            AuthBody::Permissions(permissions) => message::encode_repeated(2, permissions, out),
        }
    }
}
