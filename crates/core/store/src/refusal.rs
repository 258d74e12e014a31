//! The deterministic errors of the replicated state, with etcd's gRPC codes and exact messages.
//!
//! A refusal is a response: the entry was committed, every member refuses it in the same way, and nothing changes.
//! Clients match on the message, so both code and message are part of the API (etcd `api/v3rpc/rpctypes`).
//!
//! Local or temporary errors (no leader, timeout, overload, shutdown) and disk faults are never refusals.

use std::fmt;

/// The gRPC status codes of refusals.
pub mod code {
    /// An error without a specific code.
    pub const UNKNOWN: u8 = 2;
    /// The request is invalid in any state.
    pub const INVALID_ARGUMENT: u8 = 3;
    /// The requested entity does not exist.
    pub const NOT_FOUND: u8 = 5;
    /// The caller lacks the permission.
    pub const PERMISSION_DENIED: u8 = 7;
    /// The quota is exhausted.
    pub const RESOURCE_EXHAUSTED: u8 = 8;
    /// The current state does not allow the request.
    pub const FAILED_PRECONDITION: u8 = 9;
    /// A revision or duration is out of range.
    pub const OUT_OF_RANGE: u8 = 11;
    /// Members disagree about their content.
    pub const DATA_LOSS: u8 = 15;
    /// The token is not known.
    pub const UNAUTHENTICATED: u8 = 16;
}

macro_rules! refusals {
    ($($(#[$doc:meta])* $name:ident = $code:ident, $message:literal;)*) => {
        /// A deterministic error of a request.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub enum Refusal {
            $($(#[$doc])* $name,)*
        }

        impl Refusal {
            /// All refusals, in declaration order.
            pub const ALL: &'static [Refusal] = &[$(Refusal::$name,)*];

            /// The gRPC code that a client sees on the wire.
            pub fn code(self) -> u8 {
                match self {
                    $(Refusal::$name => code::$code,)*
                }
            }

            /// The message that a client sees on the wire.
            pub fn message(self) -> &'static str {
                match self {
                    $(Refusal::$name => $message,)*
                }
            }
        }
    };
}

refusals! {
    /// A range, put, delete or compare without a key.
    EmptyKey = INVALID_ARGUMENT, "etcdserver: key is not provided";
    /// A put with `ignore_value` or `ignore_lease` on a missing key, or an empty operation in a txn.
    KeyNotFound = INVALID_ARGUMENT, "etcdserver: key not found";
    /// `ignore_value` together with a value.
    ValueProvided = INVALID_ARGUMENT, "etcdserver: value is provided";
    /// `ignore_lease` together with a lease.
    LeaseProvided = INVALID_ARGUMENT, "etcdserver: lease is provided";
    /// More compares or operations than `--max-txn-ops` allows.
    TooManyOps = INVALID_ARGUMENT, "etcdserver: too many operations in txn request";
    /// A branch writes the same key twice.
    DuplicateKey = INVALID_ARGUMENT, "etcdserver: duplicate key given in txn request";
    /// A sort order or target with an unknown number.
    InvalidSortOption = INVALID_ARGUMENT, "etcdserver: invalid sort option";
    /// The revision has already been compacted.
    Compacted = OUT_OF_RANGE, "etcdserver: mvcc: required revision has been compacted";
    /// The revision does not exist yet.
    FutureRev = OUT_OF_RANGE, "etcdserver: mvcc: required revision is a future revision";
    /// The quota is exhausted, or a member's NOSPACE alarm is active.
    NoSpace = RESOURCE_EXHAUSTED, "etcdserver: mvcc: database space exceeded";
    /// A put or revoke names a lease that does not exist.
    LeaseNotFound = NOT_FOUND, "etcdserver: requested lease not found";
    /// A grant names a lease that exists.
    LeaseExist = FAILED_PRECONDITION, "etcdserver: lease already exists";
    /// A grant asks for more than 9 000 000 000 seconds.
    LeaseTtlTooLarge = OUT_OF_RANGE, "etcdserver: too large lease TTL";
    /// An added member's id is in use.
    MemberExist = FAILED_PRECONDITION, "etcdserver: member ID already exist";
    /// A peer URL belongs to another member already.
    PeerUrlExist = FAILED_PRECONDITION, "etcdserver: Peer URLs already exists";
    /// Too few voters have started for the change. etcd's table says
    /// FAILED_PRECONDITION, but its server answers without a code ([`Refusal::is_quirk`]).
    MemberNotEnoughStarted = UNKNOWN,
        "etcdserver: re-configuration failed due to not enough started members";
    /// The peer URLs of a new or updated member cannot be parsed.
    MemberBadUrls = INVALID_ARGUMENT, "etcdserver: given member URLs are invalid";
    /// No member has the id, or the member was removed.
    MemberNotFound = NOT_FOUND, "etcdserver: member not found";
    /// Only a learner can be promoted.
    MemberNotLearner = FAILED_PRECONDITION, "etcdserver: can only promote a learner member";
    /// More learners than `--max-learners`.
    TooManyLearners = FAILED_PRECONDITION, "etcdserver: too many learner members in cluster";
    /// The encoded command is larger than `--max-request-bytes`.
    RequestTooLarge = INVALID_ARGUMENT, "etcdserver: request is too large";
    /// A CORRUPT alarm is active.
    Corrupt = DATA_LOSS, "etcdserver: corrupt cluster";
    /// Auth cannot be enabled without the user `root`.
    RootUserNotExist = FAILED_PRECONDITION, "etcdserver: root user does not exist";
    /// Auth cannot be enabled while `root` lacks the role `root`.
    RootRoleNotExist = FAILED_PRECONDITION, "etcdserver: root user does not have root role";
    /// A user is added twice.
    UserAlreadyExist = FAILED_PRECONDITION, "etcdserver: user name already exists";
    /// No user name, or auth is on and there is no token.
    UserEmpty = INVALID_ARGUMENT, "etcdserver: user name is empty";
    /// No user has the name.
    UserNotFound = FAILED_PRECONDITION, "etcdserver: user name not found";
    /// A role is added twice.
    RoleAlreadyExist = FAILED_PRECONDITION, "etcdserver: role name already exists";
    /// No role has the name.
    RoleNotFound = FAILED_PRECONDITION, "etcdserver: role name not found";
    /// A role is added without a name.
    RoleEmpty = INVALID_ARGUMENT, "etcdserver: role name is empty";
    /// Wrong user or password.
    AuthFailed = INVALID_ARGUMENT,
        "etcdserver: authentication failed, invalid user ID or password";
    /// A password is given for a user without one, or a password hash is not base64. etcd has no code for it.
    NoPasswordUser = UNKNOWN, "auth: authentication failed, password was given for no password user";
    /// A permission grant without a permission.
    PermissionNotGiven = INVALID_ARGUMENT, "etcdserver: permission not given";
    /// The user's roles do not allow it.
    PermissionDenied = PERMISSION_DENIED, "etcdserver: permission denied";
    /// The user does not hold the role to revoke.
    RoleNotGranted = FAILED_PRECONDITION, "etcdserver: role is not granted to the user";
    /// The role does not hold the permission to revoke.
    PermissionNotGranted = FAILED_PRECONDITION,
        "etcdserver: permission is not granted to the role";
    /// A token is requested while auth is disabled.
    AuthNotEnabled = FAILED_PRECONDITION, "etcdserver: authentication is not enabled";
    /// The token is not known.
    InvalidAuthToken = UNAUTHENTICATED, "etcdserver: invalid auth token";
    /// The change would lock `root` out, or the permission's range is empty.
    InvalidAuthMgmt = INVALID_ARGUMENT, "etcdserver: invalid auth management";
    /// Users or roles changed after the permissions were checked.
    AuthOldRevision = INVALID_ARGUMENT, "etcdserver: revision of auth store is old";
    /// The target of a downgrade is not a version.
    WrongDowngradeVersionFormat = INVALID_ARGUMENT,
        "etcdserver: wrong downgrade target version format";
    /// The target of a downgrade is not one minor version below.
    InvalidDowngradeTargetVersion = INVALID_ARGUMENT,
        "etcdserver: invalid downgrade target version";
    /// There is no cluster version to downgrade from.
    ClusterVersionUnavailable = FAILED_PRECONDITION,
        "etcdserver: cluster version not found during downgrade";
    /// A downgrade is running.
    DowngradeInProcess = FAILED_PRECONDITION,
        "etcdserver: cluster has a downgrade job in progress";
    /// No downgrade is running.
    NoInflightDowngrade = FAILED_PRECONDITION, "etcdserver: no inflight downgrade job";
}

impl Refusal {
    /// Whether the code on the wire differs from the one in etcd's own table.
    ///
    /// etcd's server hands these to gRPC as plain text, which gRPC sends as
    /// UNKNOWN; etcd's Go client recovers the table's code from the message.
    pub fn is_quirk(self) -> bool {
        self == Refusal::MemberNotEnoughStarted
    }
}

impl fmt::Display for Refusal {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str(self.message())
    }
}

impl std::error::Error for Refusal {}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeSet;

    #[test]
    fn messages_are_unique_and_have_the_etcd_prefix() {
        let messages: BTreeSet<&str> = Refusal::ALL.iter().map(|r| r.message()).collect();
        assert_eq!(messages.len(), Refusal::ALL.len());
        let others: Vec<&str> = messages.into_iter().filter(|text| !text.starts_with("etcdserver: ")).collect();
        assert_eq!(others, [Refusal::NoPasswordUser.message()]);
    }

    #[test]
    fn codes_match_grpc() {
        assert_eq!(Refusal::EmptyKey.code(), 3);
        assert_eq!(Refusal::Compacted.code(), 11);
        assert_eq!(Refusal::LeaseNotFound.code(), 5);
        assert_eq!(Refusal::NoSpace.code(), 8);
        assert_eq!(Refusal::Corrupt.code(), 15);
        for &refusal in Refusal::ALL {
            let has_no_code = refusal.is_quirk() || refusal == Refusal::NoPasswordUser;
            assert_eq!(has_no_code, refusal.code() == code::UNKNOWN, "{refusal:?}");
        }
    }
}
