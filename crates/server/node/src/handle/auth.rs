//! Access to users and roles, tokens and password hashing.

use super::Handle;
use auth::{Passwords, Tokens};
use store::auth::Auth;

impl Handle {
    /// Reads the users and roles of the latest View, without cloning it.
    pub fn with_auth<T>(&self, read: impl FnOnce(&Auth) -> T) -> T {
        read(self.0.view.load().auth())
    }

    /// Whether authentication is enabled in the latest View.
    pub fn is_auth_enabled(&self) -> bool {
        self.with_auth(Auth::is_enabled)
    }

    /// Issues and resolves tokens.
    pub fn tokens(&self) -> &Tokens {
        &self.0.tokens
    }

    /// Hashes and verifies passwords.
    pub fn passwords(&self) -> &Passwords {
        &self.0.passwords
    }
}
