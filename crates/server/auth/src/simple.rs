//! Simple tokens: 16 random letters, a dot and a log index.
//!
//! The letters are part of the login's entry, so every member learns the token by applying it. Tokens are kept in
//! memory only. All times are durations since an arbitrary start.

use std::collections::BTreeMap;
use std::ops::Bound::{Excluded, Unbounded};
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::Duration;

use aws_lc_rs::constant_time::verify_slices_are_equal;
use store::Index;
use store::auth::AuthChange;

use super::random;

const PREFIX_LETTERS: usize = 16;
/// The memory for tokens. It holds about 250,000.
const TABLE_BYTES_MAX: usize = 32 << 20;
/// The approximate memory of a token without its user's name.
const LOGIN_BYTES: usize = 128;
/// The number of tokens that each login examines for expiry and eviction.
const SWEEP_TOKENS: usize = 8;

/// The secret part of a new token.
pub(super) fn new_prefix() -> String {
    let bytes = std::iter::repeat_with(random::bytes::<128>).flatten();
    bytes.filter(u8::is_ascii_alphabetic).take(PREFIX_LETTERS).map(char::from).collect()
}

/// The token of the login in entry `index`. As in etcd 3.7, it contains the index of the entry before.
pub(super) fn format(prefix: &str, index: Index) -> String {
    format!("{prefix}.{}", index.saturating_sub(1))
}

/// The inverse of [`format()`]. Other spellings of the number are refused.
pub(super) fn parse(token: &str) -> Option<(&str, Index)> {
    let (prefix, number) = token.split_once('.')?;
    if number != "0" && number.starts_with(['0', '+']) {
        return None;
    }
    Some((prefix, Index(number.parse().ok()?).checked_add(1)?))
}

struct Login {
    prefix: [u8; PREFIX_LETTERS],
    user: Box<str>,
    /// Atomic, so that a look-up needs no exclusive access.
    deadline_ms: AtomicU64,
}

impl Login {
    fn size_bytes(&self) -> usize {
        LOGIN_BYTES + self.user.len()
    }
}

/// The tokens that a member knows.
pub(super) struct Table {
    ttl: Duration,
    /// Unlike a hash table, a tree never stalls the apply path to grow.
    logins: BTreeMap<Index, Login>,
    size_bytes: usize,
    /// The last token that was examined for expiry.
    swept: Index,
}

impl Table {
    pub fn new(ttl: Duration) -> Table {
        Table { ttl, logins: BTreeMap::new(), size_bytes: 0, swept: Index(0) }
    }

    /// Returns the user of a valid token, and restarts its lifetime.
    pub fn resolve(&self, token: &str, now: Duration) -> Option<&str> {
        let (prefix, index) = parse(token)?;
        // A token from etcd 3.5.1 contains the index of its own entry.
        let mut candidates = [index, index - 1].into_iter().filter_map(|index| self.logins.get(&index));
        let login = candidates.find(|login| verify_slices_are_equal(prefix.as_bytes(), &login.prefix).is_ok())?;
        if login.deadline_ms.load(Relaxed) < milliseconds(now) {
            return None;
        }
        login.deadline_ms.fetch_max(self.deadline_ms(now), Relaxed);
        Some(&login.user)
    }

    pub fn apply(&mut self, change: &AuthChange, now: Duration) {
        match change {
            AuthChange::LoggedIn { user, token_prefix, index } => self.insert(user, token_prefix, *index, now),
            AuthChange::TokensRevoked { user } => {
                let revoked = self.logins.extract_if(.., |_, login| *login.user == **user);
                self.size_bytes -= revoked.map(|(_, login)| login.size_bytes()).sum::<usize>();
            }
            AuthChange::Disabled => self.clear(),
            AuthChange::Changed => {}
        }
    }

    pub fn clear(&mut self) {
        *self = Table::new(self.ttl);
    }

    fn insert(&mut self, user: &str, prefix: &str, index: Index, now: Duration) {
        // An etcd member that uses JWT proposes an empty prefix. Anyone could guess that token.
        let Ok(prefix) = prefix.as_bytes().try_into() else { return };
        let login = Login { prefix, user: user.into(), deadline_ms: AtomicU64::new(self.deadline_ms(now)) };
        self.remove(index);
        self.size_bytes += login.size_bytes();
        while let Some(least_recent) = self.sweep(now)
            && self.size_bytes > TABLE_BYTES_MAX
        {
            self.remove(least_recent);
        }
        self.logins.insert(index, login);
    }

    /// Examines the next few tokens. Removes the expired ones, and returns the least recently used.
    fn sweep(&mut self, now: Duration) -> Option<Index> {
        let next = self.logins.range((Excluded(self.swept), Unbounded)).chain(self.logins.range(..=self.swept));
        let sample: Vec<(u64, Index)> =
            next.take(SWEEP_TOKENS).map(|(index, login)| (login.deadline_ms.load(Relaxed), *index)).collect();
        for &(deadline_ms, index) in &sample {
            self.swept = index;
            if deadline_ms < milliseconds(now) {
                self.remove(index);
            }
        }
        sample.into_iter().min().map(|(_, index)| index)
    }

    fn remove(&mut self, index: Index) {
        if let Some(login) = self.logins.remove(&index) {
            self.size_bytes -= login.size_bytes();
        }
    }

    fn deadline_ms(&self, now: Duration) -> u64 {
        milliseconds(now.saturating_add(self.ttl))
    }
}

fn milliseconds(time: Duration) -> u64 {
    u64::try_from(time.as_millis()).unwrap_or(u64::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    const PREFIX: &str = "abcdefghABCDEFGH";
    const TTL: Duration = Duration::from_secs(300);
    const START: Duration = Duration::ZERO;

    fn log_in(table: &mut Table, user: &str, index: u64, now: Duration) -> String {
        table.apply(&AuthChange::LoggedIn { user: user.into(), token_prefix: PREFIX.into(), index: Index(index) }, now);
        format(PREFIX, Index(index))
    }

    #[test]
    fn each_use_restarts_the_lifetime() {
        let mut table = Table::new(TTL);
        let (used, idle) = (log_in(&mut table, "ann", 7, START), log_in(&mut table, "ann", 9, START));
        assert_eq!(table.resolve(&used, TTL), Some("ann"));
        assert_eq!(table.resolve(&used, 2 * TTL), Some("ann"));
        for _ in 0..2 {
            assert_eq!(table.resolve(&idle, TTL + Duration::from_millis(1)), None);
        }
    }

    #[test]
    fn only_the_forms_of_etcd_3_7_and_3_5_are_accepted() {
        let mut table = Table::new(Duration::MAX);
        log_in(&mut table, "ann", 8, TTL);
        assert_eq!(table.resolve("abcdefghABCDEFGH.7", TTL), Some("ann"));
        assert_eq!(table.resolve("abcdefghABCDEFGH.8", TTL), Some("ann"));
        for number in ["0", "6", "9", "07", "+7", "7.", "7 ", "", "18446744073709551615", "18446744073709551623"] {
            assert_eq!(table.resolve(&format!("{PREFIX}.{number}"), TTL), None, "{number}");
        }
        for token in ["", ".7", "abcdefgh.7", "abcdefghABCDEFGh.7", PREFIX] {
            assert_eq!(table.resolve(token, TTL), None, "{token}");
        }
    }

    #[test]
    fn a_login_without_a_prefix_creates_no_token() {
        let mut table = Table::new(TTL);
        table.insert("root", "", Index(8), START);
        assert_eq!(table.resolve(".7", START), None);
    }

    #[test]
    fn tokens_are_revoked_by_user_or_all_at_once() {
        let mut table = Table::new(TTL);
        let tokens = [("ann", 1), ("bob", 3), ("ann", 5)].map(|(user, index)| log_in(&mut table, user, index, START));
        let mut valid_after = |change| {
            table.apply(&change, START);
            tokens.each_ref().map(|token| table.resolve(token, START).is_some())
        };
        assert_eq!(valid_after(AuthChange::Changed), [true; 3]);
        assert_eq!(valid_after(AuthChange::TokensRevoked { user: "ann".into() }), [false, true, false]);
        assert_eq!(valid_after(AuthChange::Disabled), [false; 3]);
    }

    #[test]
    fn logins_remove_expired_tokens() {
        let mut table = Table::new(TTL);
        for index in 1..=120 {
            log_in(&mut table, "ann", index, if index <= 100 { START } else { 2 * TTL });
        }
        assert_eq!((table.logins.len(), table.size_bytes), (20, 20 * (LOGIN_BYTES + 3)));
    }

    #[test]
    fn a_full_table_keeps_the_token_in_use() {
        let mut table = Table::new(TTL);
        let used = log_in(&mut table, "ann", 1, START);
        let long_name = "x".repeat(TABLE_BYTES_MAX / 50);
        for index in 2..200 {
            let now = Duration::from_secs(index);
            let newest = log_in(&mut table, &long_name, index, now);
            assert!(table.resolve(&newest, now).is_some());
            assert_eq!(table.resolve(&used, now), Some("ann"));
        }
        assert_eq!(table.logins.len(), 50);
    }
}
