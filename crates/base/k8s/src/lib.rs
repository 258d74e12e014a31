//! The values that the Kubernetes API server stores, decoded to JSON and shown as YAML.
//!
//! The crate does no I/O and holds no keys, so it only names encrypted values. Any input gives a result in bounded time
//! and memory. It never encodes an object: what is decoded cannot be written back.

mod mask;
mod owner;
mod schema;
#[cfg(test)]
mod tests;
mod wire;
pub mod yaml;

use memchr::memmem;
use serde_json::Value;

pub use owner::{Owner, owners};

/// Longer values are not decoded. The API server accepts no longer request.
const VALUE_BYTES_MAX: usize = 3 << 20;
/// The self-described CBOR tag of RFC 8949.
const CBOR: &[u8] = b"\xd9\xd9\xf7";

/// What a stored value is.
#[derive(Clone, Debug, PartialEq)]
pub enum Decoded {
    /// An object in protobuf or JSON.
    Object(Object),
    /// A value that the API server has encrypted.
    Encrypted {
        /// Such as `aescbc` or `kms`.
        provider: String,
        /// The name of the key, or of the KMS plugin.
        key_name: String,
    },
    /// An object in CBOR, which is not decoded.
    Cbor,
    /// A Secret that is damaged or too large. Its bytes are as sensitive as its data.
    UnreadableSecret,
    /// Any other value, and any other object that is damaged or too large.
    Other,
}

/// A Kubernetes object.
#[derive(Clone, Debug, PartialEq)]
pub struct Object(Value);

/// Whether the contents of Secrets are shown.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Secrets {
    /// Only the names of their entries are shown.
    #[default]
    Masked,
    /// They are shown in base64, as kubectl does.
    Shown,
}

/// Which parts of an object are shown.
#[derive(Clone, Copy, Debug, Default)]
pub struct View {
    /// The contents of Secrets.
    pub secrets: Secrets,
    /// Whether `metadata.managedFields` is shown.
    pub managed_fields: bool,
}

/// Recognises a value by its contents, and decodes it.
pub fn decode(value: &[u8]) -> Decoded {
    let contains = |part: &[u8]| memmem::find(value, part).is_some();
    let fits = value.len() <= VALUE_BYTES_MAX;
    let (json, secret_kind): (_, &[u8]) = if let Some(rest) = value.strip_prefix(b"k8s:enc:") {
        return encrypted(rest).unwrap_or(Decoded::Other);
    } else if let Some(envelope) = value.strip_prefix(b"k8s\0") {
        (fits.then(|| wire::object(envelope)).flatten(), b"\x12\x06Secret")
    } else if value.starts_with(b"{") && contains(b"\"apiVersion\"") {
        (fits.then(|| wire::json(value)).flatten(), br#""kind":"Secret""#)
    } else if value.starts_with(CBOR) && contains(b"apiVersion") {
        return Decoded::Cbor;
    } else {
        return Decoded::Other;
    };
    match json.map(Object) {
        Some(object) if !object.kind().is_empty() && !object.api_version().is_empty() => Decoded::Object(object),
        None if contains(secret_kind) => Decoded::UnreadableSecret,
        _ => Decoded::Other,
    }
}

/// Parses `PROVIDER:VERSION:NAME:CIPHERTEXT`.
fn encrypted(rest: &[u8]) -> Option<Decoded> {
    const NAME_BYTES_MAX: usize = 253;
    let parts: Vec<_> = rest.splitn(4, |byte| *byte == b':').collect();
    let [provider, _, key_name, _] = parts[..] else { return None };
    let name = |name: &[u8]| (name.len() <= NAME_BYTES_MAX).then(|| String::from_utf8_lossy(name).into_owned());
    Some(Decoded::Encrypted { provider: name(provider)?, key_name: name(key_name)? })
}

impl Decoded {
    /// YAML for a person, without control characters except newlines and tabs. What cannot be decoded is a comment.
    /// `None` means that the caller shows the bytes.
    ///
    /// For the later side of a diff, `earlier` is the other side. Masked entries that differ from it are marked.
    pub fn text(&self, view: View, earlier: Option<&Decoded>) -> Option<String> {
        match (self, earlier) {
            (Decoded::Object(object), Some(Decoded::Object(earlier))) => Some(object.text(view, Some(earlier))),
            (Decoded::Object(object), _) => Some(object.text(view, None)),
            _ => self.summary(view.secrets).map(|summary| format!("# {summary}\n")),
        }
    }

    /// One line without control characters, such as `Deployment shop/web`. It is `None` if [`Decoded::text`] is.
    pub fn summary(&self, secrets: Secrets) -> Option<String> {
        let summary = match self {
            Decoded::Object(object) => {
                let names = ["namespace", "name"].map(|field| object.0["metadata"][field].as_str());
                let names: Vec<_> = names.into_iter().flatten().collect();
                format!("{} {}", object.kind(), names.join("/"))
            }
            Decoded::Encrypted { provider, key_name } => {
                format!("encrypted by Kubernetes with the provider {provider} and the key {key_name}")
            }
            Decoded::Cbor => "a Kubernetes object in CBOR, which is not decoded".to_owned(),
            Decoded::UnreadableSecret if secrets == Secrets::Masked => {
                "a Secret that cannot be decoded; its bytes are masked".to_owned()
            }
            Decoded::UnreadableSecret | Decoded::Other => return None,
        };
        Some(yaml::escape(summary.trim_end()))
    }

    /// Whether [`Secrets::Masked`] applies to this value.
    pub fn is_secret(&self) -> bool {
        match self {
            Decoded::Object(object) => object.is_secret(),
            other => *other == Decoded::UnreadableSecret,
        }
    }
}

impl Object {
    /// Such as `Deployment`.
    pub fn kind(&self) -> &str {
        self.0["kind"].as_str().unwrap_or_default()
    }

    /// The version in which it is stored, such as `apps/v1`.
    pub fn api_version(&self) -> &str {
        self.0["apiVersion"].as_str().unwrap_or_default()
    }

    /// The object as `kubectl get -o json --show-managed-fields` prints it, with nothing masked.
    ///
    /// `metadata.resourceVersion` is missing, because it is the revision of the key. The name of an unknown field is
    /// its number. An unknown kind still has `metadata`.
    pub fn json(&self) -> &Value {
        &self.0
    }

    fn is_secret(&self) -> bool {
        self.kind() == "Secret" && !self.api_version().contains('/')
    }

    fn text(&self, view: View, earlier: Option<&Object>) -> String {
        let mut json = self.0.clone();
        if let (false, Some(Value::Object(metadata))) = (view.managed_fields, json.get_mut("metadata")) {
            metadata.remove("managedFields");
        }
        if view.secrets == Secrets::Masked && self.is_secret() {
            mask::secret(&mut json, earlier.map_or(&Value::Null, Object::json));
        }
        yaml::document(&json)
    }
}
