//! The text of a token: header, claims and signature in base64, separated by dots.

use std::ops::Range;
use std::time::Duration;

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD as BASE64;
use serde_json::{Map, Value, json};
use store::auth::Caller;

use super::Keys;
use crate::{Bearer, Error};

/// The only claim that etcd lacks. It ignores it.
const STAMP: &str = "quorate_stamp";

/// What a token states.
#[derive(Clone)]
pub(super) struct Claims {
    pub bearer: Bearer,
    /// From `nbf` to `exp`, in seconds since 1970.
    pub valid: Range<u64>,
}

impl Claims {
    /// The bearer, if the token is valid at this time.
    pub fn bearer_at(&self, now: Duration) -> Option<Bearer> {
        self.valid.contains(&now.as_secs()).then(|| self.bearer.clone())
    }

    /// Creates the token. Like etcd's, it has no `nbf`.
    pub fn sign(&self, keys: &Keys) -> Result<String, Error> {
        let header = json!({"alg": keys.algorithm(), "typ": "JWT"});
        let Bearer { caller, stamp } = &self.bearer;
        let mut claims = json!({"exp": self.valid.end, "revision": caller.revision, "username": caller.user});
        if let Some(stamp) = stamp {
            claims[STAMP] = BASE64.encode(stamp).into();
        }

        let message = format!("{}.{}", BASE64.encode(header.to_string()), BASE64.encode(claims.to_string()));
        Ok(format!("{message}.{}", BASE64.encode(keys.sign(message.as_bytes())?)))
    }

    /// Reads a token. No JSON is parsed unless the signature is valid. As in etcd, other claims are ignored.
    pub fn verify(token: &str, keys: &Keys) -> Option<Claims> {
        let (message, signature) = token.rsplit_once('.')?;
        let (header, claims) = message.split_once('.')?;
        if !keys.verify(message.as_bytes(), &BASE64.decode(signature).ok()?) {
            return None;
        }
        if object(header)?.get("alg")? != keys.algorithm() {
            return None;
        }
        let claims = object(claims)?;
        let user = claims.get("username")?.as_str()?.to_owned();
        // etcd reads all numbers as floats, and truncates them.
        let revision = claims.get("revision")?.as_f64()? as u64;
        let valid = time(&claims, "nbf", 0)?..time(&claims, "exp", u64::MAX)?;
        let stamp = claims.get(STAMP).and_then(|stamp| BASE64.decode(stamp.as_str()?).ok()?.try_into().ok());
        Some(Claims { bearer: Bearer { caller: Caller { user, revision }, stamp }, valid })
    }
}

fn object(segment: &str) -> Option<Map<String, Value>> {
    serde_json::from_slice(&BASE64.decode(segment).ok()?).ok()
}

/// Returns `None` if the claim is not a number. As in etcd, zero counts as absent.
fn time(claims: &Map<String, Value>, name: &str, if_absent: u64) -> Option<u64> {
    let seconds = claims.get(name).map_or(Some(0.0), Value::as_f64)?;
    Some(if seconds == 0.0 { if_absent } else { seconds as u64 })
}
