//! `/console/api/decode`: shows the Kubernetes objects of a key as YAML. `/check` finds broken JSON, and
//! [values that make Kubernetes delete objects](ObjectCheck).
//!
//! The page sends values that it has read, because old ones may be compacted by now. The caller must still be allowed
//! to read the key.

use super::conversion::{Base64, Result};
use changes::guards::{broken_json, is_binary_object};
use changes::{Change, ObjectCheck};
use k8s::{Decoded, Secrets, View};
use proto::mvccpb::KeyValue;
use serde::Deserialize;
use serde_json::{Value, json};

/// The paths below that of the console's API.
pub(super) const PATH: &str = "/decode";
pub(super) const CHECK: &str = "/check";

#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
struct Arguments {
    key: Base64,
    /// The earlier side of a diff.
    before: Base64,
    value: Base64,
    show_secrets: bool,
    show_managed_fields: bool,
}

pub(super) fn decode(body: &[u8]) -> Result<String> {
    let arguments: Arguments = serde_json::from_slice(body)?;
    let before = k8s::decode(&arguments.before.0);
    let value = k8s::decode(&arguments.value.0);
    let secrets = if arguments.show_secrets { Secrets::Shown } else { Secrets::Masked };
    let view = View { secrets, managed_fields: arguments.show_managed_fields };
    let answer = json!({
        "before": before.text(view, None),
        "value": value.text(view, Some(&before)),
        "identity": identity(&value),
        "is_binary_object": is_binary_object(&arguments.value.0),
        "has_secret": before.is_secret() || value.is_secret(),
        "has_managed_fields": has_managed_fields(&before) || has_managed_fields(&value),
    });
    Ok(answer.to_string())
}

pub(super) fn check(body: &[u8]) -> Result<String> {
    let Arguments { key, before, value, .. } = serde_json::from_slice(body)?;
    let broken_json = broken_json(&before.0, &value.0);

    let version = |Base64(value)| KeyValue { key: key.0.clone().into(), value: value.into(), ..KeyValue::default() };
    let before = (!before.0.is_empty()).then(|| version(before));
    let risk = ObjectCheck::check_all(&[Change { before, after: Some(version(value)) }]).err();
    Ok(json!({ "broken_json": broken_json, "risk": risk.map(|risk| risk.to_string()) }).to_string())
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
