//! One change of the auth state, and its encoding as an item of the revision log (docs/format.md).

use bytes::{BufMut, Bytes, BytesMut};
use prost::Message;
use proto::authpb::{Role, User};

/// The first byte of an encoded edit.
const STATUS: u8 = 1;
const USER: u8 = 2;
const USER_DELETED: u8 = 3;
const ROLE: u8 = 4;
const ROLE_DELETED: u8 = 5;

/// A change of the auth state. Applying, replaying and installing all build the state from these.
pub(crate) enum Edit {
    /// `enabled` is `None` if authentication was never enabled.
    Status {
        enabled: Option<bool>,
        revision: u64,
    },
    /// Adds or replaces a user.
    User(User),
    UserDeleted(Bytes),
    /// Adds or replaces a role.
    Role(Role),
    RoleDeleted(Bytes),
}

impl Edit {
    pub(crate) fn encode(&self, out: &mut BytesMut) {
        let mut put = |tag: u8, body: &[u8]| {
            out.put_u8(tag);
            out.put_slice(body);
        };
        match self {
            Edit::Status { enabled, revision } => {
                put(STATUS, &revision.to_le_bytes());
                out.extend(enabled.map(u8::from));
            }
            Edit::User(user) => put(USER, &user.encode_to_vec()),
            Edit::UserDeleted(name) => put(USER_DELETED, name),
            Edit::Role(role) => put(ROLE, &role.encode_to_vec()),
            Edit::RoleDeleted(name) => put(ROLE_DELETED, name),
        }
    }

    /// `None` for malformed input or an unknown kind of edit.
    pub(crate) fn decode(bytes: &[u8]) -> Option<Edit> {
        let (tag, body) = bytes.split_first()?;
        Some(match *tag {
            STATUS => {
                let (revision, rest) = body.split_first_chunk()?;
                let enabled = match rest {
                    [] => None,
                    [0] => Some(false),
                    [1] => Some(true),
                    _ => return None,
                };
                Edit::Status { enabled, revision: u64::from_le_bytes(*revision) }
            }
            USER => Edit::User(User::decode(body).ok()?),
            USER_DELETED => Edit::UserDeleted(Bytes::copy_from_slice(body)),
            ROLE => Edit::Role(Role::decode(body).ok()?),
            ROLE_DELETED => Edit::RoleDeleted(Bytes::copy_from_slice(body)),
            _ => return None,
        })
    }
}
