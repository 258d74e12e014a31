//! Signs and verifies tokens on a thread pool, and caches the results.

use std::sync::{Arc, PoisonError, RwLock};
use std::time::Duration;

use store::auth::Caller;

use super::Keys;
use super::cache::Cache;
use super::claims::Claims;
use crate::Error;
use crate::fair_queue::Flow;
use crate::pool::Pool;

/// Limits the memory of a job in the queue.
const TOKEN_BYTES_MAX: usize = 16 << 10;
/// Signing has its own turn and fills the cache, so forged tokens cannot block a client that logs in.
const SIGNING: Flow = 0;
const VERIFYING: Flow = 1;

pub(crate) struct Jwt {
    keys: Arc<Keys>,
    ttl: Duration,
    cache: RwLock<Cache>,
    pool: Pool,
}

impl Jwt {
    pub fn new(keys: Arc<Keys>, ttl: Duration) -> Jwt {
        Jwt { keys, ttl, cache: RwLock::default(), pool: Pool::new("jwt") }
    }

    pub async fn issue(&self, caller: Caller, now: Duration) -> Result<String, Error> {
        let claims = Claims { caller, valid: 0..now.saturating_add(self.ttl).as_secs() };
        let (keys, signed) = (self.keys.clone(), claims.clone());
        let token = self.pool.run(SIGNING, move || signed.sign(&keys)).await??;
        if token.len() > TOKEN_BYTES_MAX {
            return Err(Error::Failed("auth: the user name is too long for a token".to_owned()));
        }
        self.cache.write().unwrap_or_else(PoisonError::into_inner).insert(&token, claims, now);
        Ok(token)
    }

    /// Also returns `None` if the queue is full. The client then logs in again.
    pub async fn resolve(&self, token: &str, now: Duration) -> Option<Caller> {
        if token.len() > TOKEN_BYTES_MAX {
            return None;
        }
        if let Some(claims) = self.cache.read().unwrap_or_else(PoisonError::into_inner).get(token) {
            return claims.caller_at(now);
        }
        // Boxed, so that this rare case does not enlarge the future of every request.
        Box::pin(self.verify(token, now)).await
    }

    async fn verify(&self, token: &str, now: Duration) -> Option<Caller> {
        let (keys, text) = (self.keys.clone(), token.to_owned());
        let claims = self.pool.run(VERIFYING, move || Claims::verify(&text, &keys)).await.ok()??;
        let caller = claims.caller_at(now)?;
        self.cache.write().unwrap_or_else(PoisonError::into_inner).insert(token, claims, now);
        Some(caller)
    }
}
