//! Signs and verifies tokens on a thread pool, and caches the results.

use parking_lot::RwLock;
use std::sync::Arc;
use std::time::Duration;

use fair::Flow;

use super::Keys;
use super::cache::Cache;
use super::claims::Claims;
use crate::pool::{Pool, processors};
use crate::{Bearer, Error};

/// Limits the memory of a job in the queue.
const TOKEN_BYTES_MAX: usize = 16 << 10;
/// There is one thread per two processors, up to this number.
const THREADS_MAX: usize = 4;
const JOBS_PER_THREAD: usize = 8;

pub(crate) struct Jwt {
    keys: Arc<Keys>,
    ttl: Duration,
    cache: RwLock<Cache>,
    pub pool: Pool,
    /// Signing has its own turn and fills the cache, so forged tokens cannot block a client that logs in.
    signing: Flow,
}

impl Jwt {
    pub fn new(keys: Arc<Keys>, ttl: Duration) -> Jwt {
        let pool = Pool::new("jwt", (processors() / 2).clamp(1, THREADS_MAX), JOBS_PER_THREAD);
        Jwt { keys, ttl, cache: RwLock::default(), pool, signing: Flow::default().in_group("signing") }
    }

    pub async fn issue(&self, bearer: Bearer, now: Duration) -> Result<String, Error> {
        let claims = Claims { bearer, valid: 0..now.saturating_add(self.ttl).as_secs() };
        let (keys, signed) = (self.keys.clone(), claims.clone());
        let token = self.pool.run(&self.signing, move || signed.sign(&keys)).await??;
        if token.len() > TOKEN_BYTES_MAX {
            return Err(Error::Failed("auth: the user name is too long for a token".to_owned()));
        }
        self.cache.write().insert(&token, claims, now);
        Ok(token)
    }

    pub async fn resolve(&self, flow: &Flow, token: &str, now: Duration) -> Option<Bearer> {
        if token.len() > TOKEN_BYTES_MAX {
            return None;
        }
        if let Some(claims) = self.cache.read().get(token) {
            return claims.bearer_at(now);
        }
        // Boxed, so that this rare case does not enlarge the future of every request.
        Box::pin(self.verify(flow, token, now)).await
    }

    async fn verify(&self, flow: &Flow, token: &str, now: Duration) -> Option<Bearer> {
        let (keys, text) = (self.keys.clone(), token.to_owned());
        let claims = self.pool.run(flow, move || Claims::verify(&text, &keys)).await.ok()??;
        let bearer = claims.bearer_at(now)?;
        self.cache.write().insert(token, claims, now);
        Some(bearer)
    }
}
