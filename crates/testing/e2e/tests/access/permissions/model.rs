//! The rules of etcd 3.7 for who may do what. The model must never share code with the server.

use proto::authpb::permission::Type;
use tonic::Code;

/// `key` and `range_end` as on the wire.
#[derive(Clone, Debug)]
pub struct Span {
    pub key: String,
    pub end: String,
}

impl Span {
    pub fn new(key: &str, end: &str) -> Span {
        Span { key: key.into(), end: end.into() }
    }

    pub fn key(key: &str) -> Span {
        Span::new(key, "")
    }

    /// The first key after the span, if there is one.
    fn successor(&self) -> Option<String> {
        match self.end.as_str() {
            "" => Some(format!("{}\0", self.key)),
            "\0" => None,
            end => Some(end.into()),
        }
    }

    fn contains(&self, key: &str) -> bool {
        self.key.as_str() <= key && self.successor().is_none_or(|end| key < end.as_str())
    }
}

#[derive(Clone, Debug)]
pub struct Role {
    pub name: String,
    pub permissions: Vec<(Type, Span)>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Token {
    Missing,
    Valid,
    /// Valid, and sent as `authorization: Bearer`.
    Bearer,
    /// Issued before the last change of users or roles.
    Stale,
    /// Valid, but its user does not exist.
    UnknownUser,
    Expired,
    /// Signed with another key.
    Forged,
    /// Has the algorithm `none`.
    Unsigned,
    Malformed,
}

#[derive(Clone, Debug)]
pub struct Identity {
    pub user: String,
    pub roles: Vec<Role>,
    pub token: Token,
}

/// One condition that a request places on its caller. Each of them refuses an invalid token.
#[derive(Clone, Debug)]
pub enum Need {
    /// A valid token, or none.
    NoInvalidToken,
    Login,
    /// No stale token of an administrator. These tokens lack the stamp of their password, like those of etcd.
    NoStaleAdmin,
    Admin,
    Keys(Type, Span),
    /// Access to each key of a lease. For administrators, this alone accepts a stale token.
    LeaseKeys(Type, Vec<&'static str>),
    AdminOrUser(&'static str),
    AdminOrRole(&'static str),
}

pub type Refusal = (Code, &'static str);

const INVALID_TOKEN: Refusal = (Code::Unauthenticated, "etcdserver: invalid auth token");
const USER_EMPTY: Refusal = (Code::InvalidArgument, "etcdserver: user name is empty");
const USER_NOT_FOUND: Refusal = (Code::FailedPrecondition, "etcdserver: user name not found");
pub const OLD_REVISION: Refusal = (Code::InvalidArgument, "etcdserver: revision of auth store is old");
const DENIED: Refusal = (Code::PermissionDenied, "etcdserver: permission denied");

/// The ways in which [`Need::Admin`] is refused.
pub const NOT_ADMIN: [Refusal; 4] = [INVALID_TOKEN, USER_EMPTY, USER_NOT_FOUND, DENIED];

impl Identity {
    /// The first unmet need determines the refusal.
    pub fn may(&self, needs: &[Need]) -> Result<(), Refusal> {
        needs.iter().try_for_each(|need| self.meets(need))
    }

    fn meets(&self, need: &Need) -> Result<(), Refusal> {
        match (need, self.token) {
            (_, Token::Expired | Token::Forged | Token::Unsigned | Token::Malformed) => Err(INVALID_TOKEN),
            (Need::Keys(..), Token::Stale) => Err(OLD_REVISION),
            (Need::NoStaleAdmin | Need::Admin | Need::AdminOrUser(_) | Need::AdminOrRole(_), Token::Stale)
                if self.has_role("root") =>
            {
                Err(OLD_REVISION)
            }
            (Need::NoInvalidToken | Need::NoStaleAdmin, _) => Ok(()),
            (_, Token::Missing) => Err(USER_EMPTY),
            (Need::Login, _) => Ok(()),
            _ if self.has_role("root") => Ok(()),
            (Need::Keys(access, span), _) => self.covers(*access, span).then_some(()).ok_or(DENIED),
            (Need::LeaseKeys(access, keys), _) => {
                keys.iter().try_for_each(|key| self.meets(&Need::Keys(*access, Span::key(key))))
            }
            (Need::AdminOrUser(user), _) if self.user == *user => Ok(()),
            (Need::AdminOrRole(role), _) if self.has_role(role) => Ok(()),
            (_, Token::UnknownUser) => Err(USER_NOT_FOUND),
            (Need::Admin | Need::AdminOrUser(_) | Need::AdminOrRole(_), _) => Err(DENIED),
        }
    }

    fn has_role(&self, name: &str) -> bool {
        self.roles.iter().any(|role| role.name == name)
    }

    /// The first key without permission is the first of the span, or follows a permission. Only those are tried.
    fn covers(&self, access: Type, span: &Span) -> bool {
        let permissions = self.roles.iter().flat_map(|role| &role.permissions);
        let granted: Vec<&Span> =
            permissions.filter(|(kind, _)| [access, Type::Readwrite].contains(kind)).map(|(_, span)| span).collect();
        let candidates = granted.iter().filter_map(|granted| granted.successor()).chain([span.key.clone()]);
        candidates.filter(|key| span.contains(key)).all(|key| granted.iter().any(|granted| granted.contains(&key)))
    }
}
