//! Local tokens: simple tokens of logins that have no entry, because the member could not commit one.
//!
//! The member's users may be out of date. A token is therefore valid only at this member, and only until it applies a
//! change of users or roles.

use parking_lot::Mutex;
use std::time::{Duration, Instant};

use store::Index;
use store::auth::{AuthChange, Caller};

use super::simple;

/// No other kind of token begins with this.
pub(super) const PREFIX: &str = "local.";
/// A token expires this long after its last use.
const TTL: Duration = Duration::from_secs(60);

/// The tokens of the latest auth revision that had a local login.
#[derive(Default)]
pub(super) struct LocalTokens(Mutex<Option<Logins>>);

struct Logins {
    auth_revision: u64,
    start: Instant,
    count: u64,
    table: simple::Table,
}

impl LocalTokens {
    pub fn issue(&self, user: &str, auth_revision: u64, now: Instant) -> String {
        let mut logins = self.0.lock();
        logins.take_if(|logins| logins.auth_revision != auth_revision);
        let logins =
            logins.get_or_insert(Logins { auth_revision, start: now, count: 0, table: simple::Table::new(TTL) });
        logins.count += 1;
        let (token_prefix, index) = (simple::new_prefix(), Index(logins.count));
        let token = format!("{PREFIX}{}", simple::format(&token_prefix, index));
        logins.table.apply(&AuthChange::LoggedIn { user: user.into(), token_prefix, index }, now - logins.start);
        token
    }

    pub fn resolve(&self, token: &str, auth_revision: u64, now: Instant) -> Option<Caller> {
        let logins = self.0.lock();
        let logins = logins.as_ref().filter(|logins| logins.auth_revision == auth_revision)?;
        let user = logins.table.resolve(token.strip_prefix(PREFIX)?, now - logins.start)?;
        Some(Caller { user: user.to_owned(), revision: auth_revision })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_token_is_valid_at_one_member_and_one_auth_revision() {
        let (tokens, other, now) = (LocalTokens::default(), LocalTokens::default(), Instant::now());
        let token = tokens.issue("ann", 3, now);
        assert_eq!(tokens.resolve(&token, 3, now), Some(Caller { user: "ann".into(), revision: 3 }));
        assert_eq!(tokens.resolve(&other.issue("ann", 3, now), 3, now), None);
        assert_eq!(tokens.resolve(&token, 3, now + 2 * TTL), None);
        assert_eq!(tokens.resolve(&token, 4, now), None);
        tokens.issue("ann", 4, now);
        assert_eq!(tokens.resolve(&token, 4, now), None);
    }
}
