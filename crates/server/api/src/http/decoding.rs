//! `/console/api/decode`: shows the Kubernetes objects of a key as YAML.
//!
//! The page sends values that it has read, because old ones may be compacted by now. The caller must still be allowed
//! to read the key: a range with its credentials precedes the decoding.

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use fair::Holding;
use fair::memory::CONSOLE_REQUESTS;
use gateway::Gateway;
use grpc::HttpBody;
use http::request::Parts;
use http::{Method, Request, Response, StatusCode, Uri};
use http_body_util::{BodyExt, Limited};
use k8s::{Decoded, Secrets, View};
use net::page::{error, full_body, json, method_not_allowed};
use serde::Deserialize;
use serde_json::{Value, json};
use std::time::Duration;
use tokio::sync::Semaphore;

/// The path below that of the console's API.
pub(super) const PATH: &str = "/decode";
/// A request has a key and two values in base64.
const REQUEST_SIZE_FACTOR: usize = 4;
const BODY_TIMEOUT: Duration = Duration::from_secs(30);
const BODY_BYTES_MAX: usize = 16 << 20;

/// One request is decoded at a time, because an object takes many times its size in memory.
static DECODER: Semaphore = Semaphore::const_new(1);

/// Bytes are in base64.
#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
struct Arguments {
    key: String,
    /// The earlier side of a diff.
    before: String,
    value: String,
    show_secrets: bool,
    show_managed_fields: bool,
}

/// `request_bytes_max` is the member's limit for a put.
pub(super) async fn answer(
    gateway: &Gateway,
    mut head: Parts,
    body: HttpBody,
    request_bytes_max: usize,
) -> Response<HttpBody> {
    if head.method != Method::POST {
        return method_not_allowed("POST").map(full_body);
    }
    let invalid = |cause: String| error(StatusCode::BAD_REQUEST, &format!("invalid request: {cause}")).map(full_body);
    let bytes_max = request_bytes_max.saturating_mul(REQUEST_SIZE_FACTOR).min(BODY_BYTES_MAX);
    let mut share = CONSOLE_REQUESTS.holding();
    let reading = read(body, bytes_max, &mut share);
    let arguments = match tokio::time::timeout(BODY_TIMEOUT, reading).await {
        Ok(Ok(Some(arguments))) => arguments,
        Ok(Ok(None)) => {
            let text = "too many bytes wait for decoding on all connections; try again later";
            return error(StatusCode::TOO_MANY_REQUESTS, text).map(full_body);
        }
        Ok(Err(cause)) => return invalid(cause),
        Err(_) => return invalid("the body arrives too slowly".to_owned()),
    };
    head.uri = Uri::from_static("/v3/kv/range");
    let range = json!({ "key": arguments.key, "count_only": true, "serializable": true });
    let permission = gateway.answer(Request::from_parts(head, full_body(range.to_string().into()))).await;
    if permission.status() != StatusCode::OK {
        return permission;
    }
    let permit = DECODER.acquire().await;
    let decoded = net::blocking(move || {
        let _held = (permit, share);
        decode(&arguments)
    });
    decoded.await.map_or_else(|cause| invalid(cause.to_string()), |answer| json(answer).map(full_body))
}

/// Returns `None` if `share` cannot grow to the size of the body.
async fn read(body: HttpBody, bytes_max: usize, share: &mut Holding) -> Result<Option<Arguments>, String> {
    let (mut body, mut received) = (Limited::new(body, bytes_max), Vec::new());
    while let Some(frame) = body.frame().await {
        received.extend_from_slice(&frame.map_err(|cause| cause.to_string())?.into_data().unwrap_or_default());
        if !share.try_set(received.len()) {
            return Ok(None);
        }
    }
    serde_json::from_slice(&received).map(Some).map_err(|cause| cause.to_string())
}

fn decode(arguments: &Arguments) -> Result<String, base64::DecodeError> {
    let before = k8s::decode(&BASE64_STANDARD.decode(&arguments.before)?);
    let value = k8s::decode(&BASE64_STANDARD.decode(&arguments.value)?);
    let secrets = if arguments.show_secrets { Secrets::Shown } else { Secrets::Masked };
    let view = View { secrets, managed_fields: arguments.show_managed_fields };
    let answer = json!({
        "before": before.text(view, None),
        "value": value.text(view, Some(&before)),
        "identity": identity(&value),
        "has_secret": before.is_secret() || value.is_secret(),
        "has_managed_fields": has_managed_fields(&before) || has_managed_fields(&value),
    });
    Ok(answer.to_string())
}

fn identity(decoded: &Decoded) -> Value {
    match decoded {
        Decoded::Object(object) => {
            let [namespace, name] = ["namespace", "name"].map(|field| object.json()["metadata"][field].as_str());
            json!({ "kind": object.kind(), "namespace": namespace, "name": name, "api_version": object.api_version() })
        }
        Decoded::Encrypted { provider, key_name } => {
            json!({ "kind": "encrypted", "provider": provider, "key_name": key_name })
        }
        Decoded::Cbor | Decoded::UnreadableSecret | Decoded::Other => Value::Null,
    }
}

fn has_managed_fields(decoded: &Decoded) -> bool {
    matches!(decoded, Decoded::Object(object) if !object.json()["metadata"]["managedFields"].is_null())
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
