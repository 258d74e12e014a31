//! The identity that a request carries.

use proto::etcdserverpb::RequestHeader;

/// The name of the role that may do everything, and of the user who has it whenever authentication is enabled.
pub const ROOT: &str = "root";

/// Who sent a request. The default is nobody.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Caller {
    /// The name of the user.
    pub user: String,
    /// The auth revision at which the user was identified. Keys are refused to a caller with an old one.
    pub revision: u64,
}

impl Caller {
    /// The caller of a member's own proposals. Its revision is never old, so it is accepted whatever changes before the
    /// entry is applied.
    pub fn root() -> Caller {
        Caller { user: ROOT.to_owned(), revision: u64::MAX }
    }

    /// The header that carries this caller through the log, without a request id.
    pub fn header(&self) -> RequestHeader {
        RequestHeader { id: 0, username: self.user.clone(), auth_revision: self.revision }
    }

    pub(crate) fn borrowed(&self) -> CallerRef<'_> {
        CallerRef { user: self.user.as_bytes(), revision: self.revision }
    }
}

/// A [`Caller`] that borrows its name, so that applying an entry does not allocate for it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct CallerRef<'a> {
    pub(crate) user: &'a [u8],
    pub(crate) revision: u64,
}
