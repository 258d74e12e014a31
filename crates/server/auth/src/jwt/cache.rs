//! Tokens with a valid signature. A client sends the same token with every request, and it is verified only once.

use std::collections::{HashMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use super::claims::Claims;

/// The memory of the cache. It holds about 25,000 tokens of an RSA key with 2048 bits.
const CACHE_BYTES_MAX: usize = 16 << 20;
/// The approximate memory of an entry without its token and its user's name.
const ENTRY_BYTES: usize = 216;

/// The oldest token is evicted first. It is usually the first to expire.
#[derive(Default)]
pub(super) struct Cache {
    /// The hash function is keyed, so the time of a look-up does not reveal how close a guess is.
    claims: HashMap<Arc<str>, Claims>,
    order: VecDeque<Arc<str>>,
    size_bytes: usize,
}

impl Cache {
    /// The claims may have expired.
    pub fn get(&self, token: &str) -> Option<&Claims> {
        self.claims.get(token)
    }

    pub fn insert(&mut self, token: &str, claims: Claims, now: Duration) {
        if self.claims.contains_key(token) {
            return;
        }
        self.size_bytes += size_bytes(token, &claims);
        // Two for each new token shrink the cache without a long pause.
        for _ in 0..2 {
            if self.order.front().is_some_and(|oldest| self.claims[oldest].valid.end <= now.as_secs()) {
                self.remove_oldest();
            }
        }
        let token = Arc::<str>::from(token);
        self.claims.insert(token.clone(), claims);
        self.order.push_back(token);
        while self.size_bytes > CACHE_BYTES_MAX {
            self.remove_oldest();
        }
    }

    fn remove_oldest(&mut self) {
        let oldest = self.order.pop_front().and_then(|token| self.claims.remove_entry(&token));
        let (token, claims) = oldest.expect("the cache is not empty");
        self.size_bytes -= size_bytes(&token, &claims);
    }
}

fn size_bytes(token: &str, claims: &Claims) -> usize {
    ENTRY_BYTES + token.len() + claims.bearer.caller.user.len()
}

#[cfg(test)]
mod tests {
    use super::*;
    use store::auth::Caller;

    #[test]
    fn old_and_expired_tokens_are_evicted() {
        let mut cache = Cache::default();
        let bearer = |user| crate::Bearer::unstamped(Caller { user, revision: 1 });
        let large = Claims { bearer: bearer("x".repeat(CACHE_BYTES_MAX / 3)), valid: 0..10 };
        for token in ["a", "b", "c", "c"] {
            cache.insert(token, large.clone(), Duration::ZERO);
        }
        assert_eq!(["a", "b", "c"].map(|token| cache.get(token).is_some()), [false, true, true]);
        cache.insert("d", Claims { bearer: bearer(String::new()), valid: 0..20 }, Duration::from_secs(10));
        assert_eq!((cache.claims.len(), cache.size_bytes), (1, ENTRY_BYTES + 1));
    }
}
