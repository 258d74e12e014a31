//! Whom a token identifies, and whether a later password has ended it.
//!
//! The store does not record when a password has changed, and etcd's rule ignores the age of a JWT except for keys. A JWT
//! therefore carries a stamp of the password with which it was obtained.

use aws_lc_rs::digest::{SHA256, digest};
use store::auth::{Auth, Caller, Operation, ROOT};

/// A digest of a password's stored hash. That hash has a secret salt, so the stamp does not help to guess the password.
pub(crate) type Stamp = [u8; 16];

pub(crate) fn stamp(password_hash: &[u8]) -> Stamp {
    *digest(&SHA256, password_hash).as_ref().first_chunk().expect("a digest is longer")
}

/// The holder of a valid token.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Bearer {
    /// The user and the auth revision.
    pub caller: Caller,
    /// Simple tokens and the JWTs of etcd have none.
    pub(crate) stamp: Option<Stamp>,
}

impl Bearer {
    pub(crate) fn unstamped(caller: Caller) -> Bearer {
        Bearer { caller, stamp: None }
    }

    /// Whether the user's password may have changed since the login.
    ///
    /// Without a stamp, any change of users or roles counts. The permissions of other users than administrators already
    /// end with that. It must not end the sessions of a client that has logged in at a member of etcd, so such a token
    /// can still grant and renew leases.
    pub fn is_outdated(&self, auth: &Auth, operation: Operation<'_>) -> bool {
        let user = || auth.user(&self.caller.user);
        match (self.stamp, operation) {
            (_, Operation::Open) => false,
            (Some(own), _) => user().is_none_or(|user| stamp(&user.password) != own),
            (None, Operation::Authenticated | Operation::RenewLease(_)) => false,
            (None, _) => {
                let is_admin = user().is_some_and(|user| user.roles.iter().any(|role| role == ROOT));
                is_admin && self.caller.revision < auth.revision()
            }
        }
    }
}
