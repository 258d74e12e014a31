//! Calls of the console that convert what the page sends, and read nothing from the store.
//!
//! The body is a JSON object. Its field `key` names, in base64, a key that the caller must be allowed to read: a range
//! with the caller's credentials precedes the conversion. The key need not exist.

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use fair::Holding;
use fair::memory::CONSOLE_REQUESTS;
use gateway::Gateway;
use grpc::HttpBody;
use http::request::Parts;
use http::{Method, Request, Response, StatusCode, Uri};
use http_body_util::{BodyExt, Limited};
use net::page::{error, full_body, json, method_not_allowed};
use serde::Deserialize;
use serde_json::json;
use std::time::Duration;
use tokio::sync::Semaphore;

/// A request can have a key and two values in base64.
const REQUEST_SIZE_FACTOR: usize = 4;
const BODY_TIMEOUT: Duration = Duration::from_secs(30);
const BODY_BYTES_MAX: usize = 16 << 20;

/// One request is converted at a time, because that takes many times its size in memory.
static CONVERTER: Semaphore = Semaphore::const_new(1);

/// The error says why a request is invalid.
pub(super) type Result<T> = std::result::Result<T, Box<dyn std::error::Error + Send + Sync>>;

/// Bytes that a request has in base64.
#[derive(Default, Deserialize)]
#[serde(try_from = "String")]
pub(super) struct Base64(pub Vec<u8>);

impl TryFrom<String> for Base64 {
    type Error = base64::DecodeError;

    fn try_from(text: String) -> std::result::Result<Base64, Self::Error> {
        BASE64_STANDARD.decode(text).map(Base64)
    }
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Subject {
    key: String,
}

/// `request_bytes_max` is the member's limit for a put. `convert` turns the body into the JSON of the response.
pub(super) async fn answer(
    gateway: &Gateway,
    head: Parts,
    body: HttpBody,
    request_bytes_max: usize,
    convert: fn(&[u8]) -> Result<String>,
) -> Response<HttpBody> {
    let bytes_max = request_bytes_max.saturating_mul(REQUEST_SIZE_FACTOR).min(BODY_BYTES_MAX);
    let (body, share) = match admit(gateway, head, body, bytes_max).await {
        Ok(admitted) => admitted,
        Err(refusal) => return *refusal,
    };

    let permit = CONVERTER.acquire().await;
    let converted = net::blocking(move || {
        let _held = (permit, share);
        convert(&body)
    });
    converted.await.map_or_else(|cause| invalid(&cause), |answer| json(answer).map(full_body))
}

/// Reads the body, and checks that the caller may read the `key` of its first value. Returns it with its memory.
pub(super) async fn admit(
    gateway: &Gateway,
    mut head: Parts,
    body: HttpBody,
    bytes_max: usize,
) -> std::result::Result<(Vec<u8>, Holding), Box<Response<HttpBody>>> {
    if head.method != Method::POST {
        return Err(method_not_allowed("POST").map(full_body).into());
    }

    let mut share = CONSOLE_REQUESTS.holding();
    let body = match tokio::time::timeout(BODY_TIMEOUT, read(body, bytes_max, &mut share)).await {
        Ok(Ok(Some(body))) => body,
        Ok(Ok(None)) => {
            let text = "too many bytes wait for decoding on all connections; try again later";
            return Err(error(StatusCode::TOO_MANY_REQUESTS, text).map(full_body).into());
        }
        Ok(Err(cause)) => return Err(invalid(&cause).into()),
        Err(_) => return Err(invalid(&"the body arrives too slowly").into()),
    };
    let subject =
        Subject::deserialize(&mut serde_json::Deserializer::from_slice(&body)).map_err(|cause| invalid(&cause))?;

    head.uri = Uri::from_static("/v3/kv/range");
    let range = json!({ "key": subject.key, "count_only": true, "serializable": true });
    let permission = gateway.answer(Request::from_parts(head, full_body(range.to_string().into()))).await;
    if permission.status() != StatusCode::OK {
        return Err(permission.into());
    }
    Ok((body, share))
}

pub(super) fn invalid(cause: &dyn std::fmt::Display) -> Response<HttpBody> {
    error(StatusCode::BAD_REQUEST, &format!("invalid request: {cause}")).map(full_body)
}

/// Returns `None` if `share` cannot grow to the size of the body.
async fn read(body: HttpBody, bytes_max: usize, share: &mut Holding) -> Result<Option<Vec<u8>>> {
    let mut body = Limited::new(body, bytes_max);
    let mut received = Vec::new();
    while let Some(frame) = body.frame().await {
        received.extend_from_slice(&frame?.into_data().unwrap_or_default());
        if !share.try_set(received.len()) {
            return Ok(None);
        }
    }
    Ok(Some(received))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn bodies_are_refused_while_others_hold_the_memory() {
        let body = || full_body(json!({ "value": "A".repeat(2 << 20) }).to_string().into());
        let is_read = async || read(body(), usize::MAX, &mut CONSOLE_REQUESTS.holding()).await.unwrap().is_some();
        let mut others = [(); 2].map(|()| CONSOLE_REQUESTS.holding());
        let limits = CONSOLE_REQUESTS.limits();
        assert!(others[0].try_set(limits.shared) && others[1].try_set(limits.reserve) && !is_read().await);
        drop(others);
        assert!(is_read().await);
    }
}
