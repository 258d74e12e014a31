//! The validated values of `--auth-token`, `--auth-token-ttl`, `--bcrypt-cost` and `--initial-root-password-file`.

use std::ops::RangeInclusive;
use std::sync::Arc;
use std::time::Duration;

use super::jwt::Keys;

/// The costs that bcrypt defines. Each step doubles the work.
pub const BCRYPT_COSTS: RangeInclusive<u32> = 4..=31;
/// The default cost of new password hashes.
pub const BCRYPT_COST_DEFAULT: u32 = 10;
/// The default lifetime of both kinds of token.
pub const TOKEN_TTL_DEFAULT: Duration = Duration::from_secs(300);

/// The settings of tokens and passwords.
#[derive(Clone, Debug, PartialEq)]
pub struct Settings {
    /// The tokens that this member issues and accepts.
    pub tokens: TokenKind,
    /// The cost of new password hashes, within [`BCRYPT_COSTS`].
    pub bcrypt_cost: u32,
    /// The password with which the user root is created.
    pub initial_root_password: Option<Secret>,
}

/// A text that `Debug` does not show.
#[derive(Clone, PartialEq)]
pub struct Secret(pub String);

impl std::fmt::Debug for Secret {
    fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        out.write_str("Secret(..)")
    }
}

/// A kind of token, with its options.
#[derive(Clone, Debug, PartialEq)]
pub enum TokenKind {
    /// Random tokens that every member keeps in memory.
    Simple {
        /// The lifetime after the last use.
        ttl: Duration,
    },
    /// Signed tokens.
    Jwt {
        /// The algorithm and its keys.
        keys: Arc<Keys>,
        /// The lifetime after the login.
        ttl: Duration,
    },
    /// JWT with a key that etcd starts with, but that cannot be used here. Logins fail.
    UnsupportedKey,
    /// No tokens. Only certificates identify users.
    None,
}

/// The kind and the lifetime, without keys.
impl std::fmt::Display for TokenKind {
    fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            TokenKind::Simple { ttl } => write!(out, "simple for {ttl:?}"),
            TokenKind::Jwt { ttl, .. } => write!(out, "jwt for {ttl:?}"),
            TokenKind::UnsupportedKey => out.write_str("jwt with an unsupported key"),
            TokenKind::None => out.write_str("none"),
        }
    }
}

impl Default for Settings {
    fn default() -> Settings {
        Settings {
            tokens: TokenKind::Simple { ttl: TOKEN_TTL_DEFAULT },
            bcrypt_cost: BCRYPT_COST_DEFAULT,
            initial_root_password: None,
        }
    }
}
