//! What applied entries mean for the tokens of a member.

use std::fmt;

use crate::ids::Index;

/// An effect of an applied auth request.
#[derive(Clone, PartialEq, Eq)]
pub enum AuthChange {
    /// A user has logged in.
    LoggedIn {
        /// The name of the user.
        user: String,
        /// The secret part of a simple token. It is empty for other kinds of tokens.
        token_prefix: String,
        /// The `authenticate` entry.
        index: Index,
    },
    /// A user was deleted or has a new password.
    TokensRevoked {
        /// The name of the user.
        user: String,
    },
    /// Authentication was disabled.
    Disabled,
    /// Follows every change of users or roles, and every time authentication is enabled or disabled.
    Changed,
}

/// Omits the token.
impl fmt::Debug for AuthChange {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            AuthChange::LoggedIn { user, index, .. } => {
                formatter.debug_struct("LoggedIn").field("user", user).field("index", index).finish_non_exhaustive()
            }
            AuthChange::TokensRevoked { user } => formatter.debug_struct("TokensRevoked").field("user", user).finish(),
            AuthChange::Disabled => formatter.write_str("Disabled"),
            AuthChange::Changed => formatter.write_str("Changed"),
        }
    }
}
