//! Hashes and checks passwords without delaying other requests.
//!
//! The threads limit the rate of guesses, and the answers to repeated wrong passwords are delayed. Failures never
//! cause a correct password to be refused, so a guesser cannot lock a user out.

use parking_lot::Mutex;
use std::fmt;
use std::hash::{BuildHasher, RandomState};
use std::sync::Arc;
use std::time::{Duration, Instant};

use aws_lc_rs::digest::Digest;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use fair::{Backlog, Flow};

use super::failures::Failures;
use super::password_hash::{PASSWORD_BYTES_MAX, Password, PasswordHash};
use super::pool::{Pool, processors};
use super::remembered::{self, Remembered};
use super::{Error, Settings, low_priority, random};
use telemetry::logging::throttle::Throttle;

/// The highest cost that is checked, unless `--bcrypt-cost` is higher. It takes seconds. Cost 31 would occupy a thread
/// for more than a day.
const CHECKED_COST_MAX: u32 = 16;
/// Four to six times the duration of a round of bcrypt. On a busy member, a thread thus computes at normal priority for
/// about a fifth of the time.
const ROUND_TIMEOUT: Duration = Duration::from_micros(250);
const WARNING_INTERVAL: Duration = Duration::from_secs(60);

/// The password checks of a member.
pub struct Passwords {
    cost: u32,
    pool: Pool,
    /// Keyed, so that a client cannot choose its counter of failures.
    hasher: RandomState,
    failures: Arc<Mutex<Failures>>,
    remembered: Arc<Mutex<Remembered>>,
    warnings: Mutex<Throttle>,
}

impl Passwords {
    /// Starts no thread before the first password.
    pub fn new(settings: &Settings) -> Passwords {
        Passwords {
            cost: settings.bcrypt_cost,
            pool: Pool::new("passwords", processors(), 1),
            hasher: RandomState::new(),
            failures: Arc::default(),
            remembered: Arc::default(),
            warnings: Mutex::new(Throttle::new(WARNING_INTERVAL)),
        }
    }

    /// The requests that wait for a thread.
    pub fn backlogs(&self) -> Vec<Backlog> {
        self.pool.scheduler.backlogs()
    }

    /// The hash of a new password in base64, for the field `hashed_password`.
    ///
    /// # Errors
    /// If the password is longer than 72 bytes, or no thread can be started.
    pub async fn hash(&self, flow: &Flow, password: String) -> Result<String, Error> {
        if password.len() > PASSWORD_BYTES_MAX {
            return Err(Error::Failed("bcrypt: password length exceeds 72 bytes".to_owned()));
        }
        let (password, cost) = (Password::new(password), self.cost);
        let work = move || {
            let salt = random::bytes();
            low_priority::run(timeout(cost), move || password.hash(cost, salt))
        };
        Ok(STANDARD.encode(self.pool.run(flow, work).await?))
    }

    /// Whether `password` matches the stored `hash`. An unknown user has no hash, and takes as long as a known one.
    ///
    /// # Errors
    /// If no thread can be started.
    pub async fn verify(&self, flow: &Flow, user: &str, password: String, hash: Option<Bytes>) -> Result<bool, Error> {
        self.check(flow, user, password, hash, None).await
    }

    /// Whether [`Passwords::verify_and_remember`] has accepted this password for this `hash` and source.
    pub fn recalls(&self, flow: &Flow, user: &str, password: &str, hash: &[u8]) -> bool {
        let digest = remembered::digest(password, hash);
        self.remembered.lock().recalls(self.key(flow, user), &digest)
    }

    /// Like [`Passwords::verify`], and remembers a password that matches.
    ///
    /// # Errors
    /// As [`Passwords::verify`].
    pub async fn verify_and_remember(
        &self,
        flow: &Flow,
        user: &str,
        password: String,
        hash: Option<Bytes>,
    ) -> Result<bool, Error> {
        let digest = hash.as_ref().map(|hash| remembered::digest(&password, hash));
        self.check(flow, user, password, hash, digest).await
    }

    async fn check(
        &self,
        flow: &Flow,
        user: &str,
        password: String,
        hash: Option<Bytes>,
        digest: Option<Digest>,
    ) -> Result<bool, Error> {
        let (password, hash) = (Password::new(password), self.hash_to_check(user, hash.as_deref()));
        let key = self.key(flow, user);
        // The user is not proven yet, so the group is the source. Its guesses are queued apart from its other logins.
        let flow = &flow.in_group((flow.source(), self.failures.lock().is_guessing(key, Instant::now())));
        let (failures, remembered) = (self.failures.clone(), self.remembered.clone());
        let work = move || {
            // Another request of the client may have been verified while this one was queued.
            let matches = digest.is_some_and(|digest| remembered.lock().recalls(key, &digest))
                || low_priority::run(timeout(hash.cost), move || hash.matches(&password));
            if let Some(digest) = digest
                && matches
            {
                remembered.lock().remember(key, digest);
            }
            // The failure counts even if the client no longer waits.
            (matches, if matches { Duration::ZERO } else { failures.lock().record(key, Instant::now()) })
        };
        let (matches, delay) = self.pool.run(flow, work).await?;
        if !delay.is_zero() {
            tokio::time::sleep(delay).await;
        }
        Ok(matches)
    }

    fn key(&self, flow: &Flow, user: &str) -> u64 {
        self.hasher.hash_one((flow.source(), user))
    }

    fn hash_to_check(&self, user: &str, stored: Option<&[u8]>) -> PasswordHash {
        match stored.and_then(PasswordHash::parse) {
            Some(hash) if hash.cost <= self.cost.max(CHECKED_COST_MAX) => return hash,
            Some(hash) if self.warnings.lock().due(user, Instant::now()).is_some() => tracing::warn!(
                "user-name" = user,
                cost = hash.cost,
                "the cost of a password hash is too high to check; set a new password or raise --bcrypt-cost"
            ),
            _ => {}
        }
        PasswordHash::unmatchable(self.cost)
    }
}

impl fmt::Debug for Passwords {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_struct("Passwords").field("cost", &self.cost).finish_non_exhaustive()
    }
}

/// How long a hash may take at the lowest priority.
fn timeout(cost: u32) -> Duration {
    ROUND_TIMEOUT * (1 << cost)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn passwords(bcrypt_cost: u32) -> Passwords {
        Passwords::new(&Settings { bcrypt_cost, ..Settings::default() })
    }

    async fn stored(passwords: &Passwords, password: &str) -> Bytes {
        STANDARD.decode(passwords.hash(&Flow::default(), password.into()).await.unwrap()).unwrap().into()
    }

    #[tokio::test]
    async fn new_passwords_are_salted_and_at_most_72_bytes_long() {
        let (passwords, longest) = (passwords(4), "ä".repeat(36));
        let hash = stored(&passwords, &longest).await;
        assert!(hash.starts_with(b"$2a$04$"));
        assert_ne!(hash, stored(&passwords, &longest).await);
        let error = passwords.hash(&Flow::default(), longest + "x").await.unwrap_err();
        assert_eq!(error.to_string(), "bcrypt: password length exceeds 72 bytes");
    }

    #[tokio::test]
    async fn only_a_verified_password_is_recalled_and_only_at_its_source() {
        let (passwords, other) = (passwords(4), &Flow::new(Some([127, 0, 0, 2].into())));
        let hash = stored(&passwords, "secret").await;
        for (password, matches) in [("wrong", false), ("secret", true)] {
            let verified =
                passwords.verify_and_remember(&Flow::default(), "ann", password.into(), Some(hash.clone())).await;
            assert_eq!((verified, passwords.recalls(&Flow::default(), "ann", password, &hash)), (Ok(matches), matches));
        }
        assert!(!passwords.recalls(other, "ann", "secret", &hash));
    }

    #[tokio::test]
    async fn guesses_are_recognised_and_do_not_lock_the_user_out() {
        let (passwords, start) = (passwords(4), Instant::now());
        let hash = stored(&passwords, "secret").await;
        for guess in 0..11 {
            assert_eq!(
                passwords.verify(&Flow::default(), "ann", guess.to_string(), Some(hash.clone())).await,
                Ok(false)
            );
        }
        assert_eq!(passwords.verify(&Flow::default(), "ann", "secret".into(), Some(hash)).await, Ok(true));
        assert!(passwords.failures.lock().is_guessing(passwords.key(&Flow::default(), "ann"), start));
    }

    #[tokio::test]
    async fn missing_and_unusable_hashes_have_the_usual_cost_and_never_match() {
        let passwords = passwords(5);
        let costly = format!("$2a$31${}", ".".repeat(53));
        for hash in [None, Some(Bytes::new()), Some("plain text".into()), Some(costly.into())] {
            assert_eq!(passwords.hash_to_check("ann", hash.as_deref()).cost, 5);
            assert_eq!(passwords.verify(&Flow::default(), "ann", String::new(), hash).await, Ok(false));
        }
    }

    #[test]
    fn the_flag_raises_the_highest_checked_cost() {
        let hash = format!("$2a$17${}", ".".repeat(53));
        assert_eq!([4, 18].map(|cost| passwords(cost).hash_to_check("ann", Some(hash.as_bytes())).cost), [4, 17]);
    }
}
