//! Issues and resolves tokens of the configured kind. This file reads the clocks for all kinds.

use parking_lot::RwLock;
use std::fmt;
use std::time::{Duration, Instant, UNIX_EPOCH};

use fair::{Backlog, Flow};
use store::Index;
use store::auth::{AuthChange, Caller};

use super::bearer::{Bearer, stamp};
use super::jwt::Jwt;
use super::local::{self, LocalTokens};
use super::{Error, Settings, TokenKind, simple};

/// The tokens of a member.
pub struct Tokens {
    provider: Provider,
    local: LocalTokens,
}

enum Provider {
    Simple {
        table: RwLock<simple::Table>,
        start: Instant,
    },
    Jwt(Jwt),
    /// No token is valid, and logins fail with this error.
    None(Error),
}

impl Tokens {
    /// Starts no thread and reads no file.
    pub fn new(settings: &Settings) -> Tokens {
        let provider = match &settings.tokens {
            TokenKind::Simple { ttl } => {
                Provider::Simple { table: RwLock::new(simple::Table::new(*ttl)), start: Instant::now() }
            }
            TokenKind::Jwt { keys, ttl } => Provider::Jwt(Jwt::new(keys.clone(), *ttl)),
            // etcd's message for a key on the wrong curve.
            TokenKind::UnsupportedKey => Provider::None(Error::Failed("key is invalid".to_owned())),
            TokenKind::None => Provider::None(Error::NoTokens),
        };
        Tokens { provider, local: LocalTokens::default() }
    }

    /// The value of `InternalAuthenticateRequest::simple_token`. It is random for every kind of token, because another
    /// member may be configured to make a simple token of it.
    pub fn new_prefix(&self) -> String {
        simple::new_prefix()
    }

    /// Adds and revokes simple tokens. The changes must be in log order.
    pub fn apply(&self, changes: &[AuthChange]) {
        let Provider::Simple { table, start } = &self.provider else { return };
        for change in changes {
            table.write().apply(change, start.elapsed());
        }
    }

    /// Revokes all simple tokens. An installed snapshot may replace entries that revoked some of them.
    pub fn clear(&self) {
        if let Provider::Simple { table, .. } = &self.provider {
            table.write().clear();
        }
    }

    /// The token for the login that was applied as entry `index`, and has matched `password_hash`.
    ///
    /// # Errors
    /// If this member cannot issue tokens.
    pub async fn issue(
        &self,
        caller: Caller,
        password_hash: &[u8],
        prefix: &str,
        index: Index,
    ) -> Result<String, Error> {
        match &self.provider {
            Provider::Simple { .. } => Ok(simple::format(prefix, index)),
            Provider::Jwt(jwt) => jwt.issue(Bearer { caller, stamp: Some(stamp(password_hash)) }, unix_time()).await,
            Provider::None(error) => Err(error.clone()),
        }
    }

    /// A token that is valid only at this member, and only at this auth revision.
    ///
    /// # Errors
    /// As [`Tokens::issue`].
    pub async fn issue_local(&self, user: &str, auth_revision: u64) -> Result<String, Error> {
        // A member that is configured to issue no tokens issues no local ones either.
        self.issue(Caller { user: user.to_owned(), revision: auth_revision }, b"", "", Index(0)).await?;
        Ok(self.local.issue(user, auth_revision, Instant::now()))
    }

    /// The requests that wait for a signature or its verification.
    pub fn backlogs(&self) -> Vec<Backlog> {
        let Provider::Jwt(jwt) = &self.provider else { return Vec::new() };
        jwt.pool.scheduler.backlogs()
    }

    /// Whether a token has the form of those from [`Tokens::issue_local`].
    pub fn is_local(token: &str) -> bool {
        token.starts_with(local::PREFIX)
    }

    /// The entry that must be applied before a simple token is known. For a forged token it may never exist.
    pub fn index_of(&self, token: &str) -> Option<Index> {
        let Provider::Simple { .. } = self.provider else { return None };
        simple::parse(token).map(|(_, index)| index)
    }

    /// The caller that a valid token identifies. A simple token gets `auth_revision`; a JWT contains its own revision.
    ///
    /// The future is ready at once, except for a JWT that is not in the cache.
    pub async fn resolve(&self, flow: &Flow, token: &str, auth_revision: u64) -> Option<Bearer> {
        match &self.provider {
            _ if Tokens::is_local(token) => {
                self.local.resolve(token, auth_revision, Instant::now()).map(Bearer::unstamped)
            }
            Provider::Simple { table, start } => {
                let table = table.read();
                let user = table.resolve(token, start.elapsed())?.to_owned();
                Some(Bearer::unstamped(Caller { user, revision: auth_revision }))
            }
            Provider::Jwt(jwt) => jwt.resolve(flow, token, unix_time()).await,
            Provider::None(_) => None,
        }
    }
}

impl fmt::Debug for Tokens {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_struct("Tokens").finish_non_exhaustive()
    }
}

fn unix_time() -> Duration {
    UNIX_EPOCH.elapsed().unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ann(revision: u64) -> Caller {
        Caller { user: "ann".into(), revision }
    }

    #[tokio::test]
    async fn a_simple_token_is_valid_from_its_entry_until_a_snapshot() {
        let tokens = Tokens::new(&Settings::default());
        let prefix = tokens.new_prefix();
        assert!(prefix.bytes().all(|byte| byte.is_ascii_alphabetic()));
        assert_ne!(prefix, tokens.new_prefix());
        let token = tokens.issue(ann(3), b"hash", &prefix, Index(12)).await.unwrap();
        assert_eq!(tokens.index_of(&token), Some(Index(12)));
        assert_eq!(tokens.resolve(&Flow::default(), &token, 5).await, None);
        tokens.apply(&[AuthChange::LoggedIn { user: "ann".into(), token_prefix: prefix, index: Index(12) }]);
        assert_eq!(tokens.resolve(&Flow::default(), &token, 5).await, Some(Bearer::unstamped(ann(5))));
        tokens.clear();
        assert_eq!(tokens.resolve(&Flow::default(), &token, 5).await, None);
    }

    #[tokio::test]
    async fn a_member_without_tokens_issues_and_accepts_none() {
        let tokens = Tokens::new(&Settings { tokens: TokenKind::None, ..Settings::default() });
        let prefix = tokens.new_prefix();
        tokens.apply(&[AuthChange::LoggedIn { user: "ann".into(), token_prefix: prefix.clone(), index: Index(12) }]);
        assert_eq!(tokens.issue(ann(3), b"hash", &prefix, Index(12)).await, Err(Error::NoTokens));
        let token = simple::format(&prefix, Index(12));
        assert_eq!((tokens.index_of(&token), tokens.resolve(&Flow::default(), &token, 3).await), (None, None));
    }
}
