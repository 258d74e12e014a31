//! A stored object, and what a restore needs to know about it.

use k8s::Decoded;
use proto::mvccpb::KeyValue;
use serde_json::Value;

use crate::namespace::layout::{ENDPOINTS, Layout, NAMESPACES, SERVICES};

/// The fields of `metadata` that the API server sets.
const GENERATED: [&str; 6] = ["uid", "creationTimestamp", "generation", "resourceVersion", "selfLink", "managedFields"];
/// The resources whose `spec` or `status` is examined.
const EXAMINED: [&str; 5] = [NAMESPACES, SERVICES, "persistentvolumeclaims", "jobs", "cronjobs"];

/// The Namespace, or an object in it.
pub struct Stored {
    pub kv: KeyValue,
    /// As in the key, such as `pods` or `example.com/widgets`.
    pub resource: String,
    pub name: String,
    /// Null if the value cannot be decoded. Unless the resource is [`EXAMINED`], it has only `apiVersion`, `kind`
    /// and `metadata`, because a decoded object takes many times its size in memory.
    pub json: Value,
    /// See [`encryption_of`].
    pub encryption: Option<String>,
}

impl Stored {
    /// The objects of the namespace among these keys.
    pub fn all(layout: &Layout, keys: Vec<KeyValue>) -> Vec<Stored> {
        let decode = |kv: KeyValue| {
            let (resource, name) = layout.locate(&kv.key)?;
            let (resource, name, decoded) = (resource.to_owned(), name.to_owned(), k8s::decode(&kv.value));
            let (encryption, mut json) = (encryption_of(&decoded), json_of(&decoded));
            remove(json.get_mut("metadata"), &["managedFields"]);
            if let Some(object) = json.as_object_mut()
                && !EXAMINED.contains(&resource.as_str())
            {
                object.retain(|name, _| matches!(name.as_str(), "apiVersion" | "kind" | "metadata"));
            }
            // Another cluster may have its prefix below this one.
            let belongs =
                json.is_null() || resource == NAMESPACES || json["metadata"]["namespace"] == *layout.namespace;
            belongs.then_some(Stored { kv, resource, name, json, encryption })
        };
        keys.into_iter().filter_map(decode).collect()
    }

    /// The resource as kubectl accepts it.
    pub fn kubectl_resource(&self) -> String {
        match (self.resource.as_str(), self.resource.split_once('/')) {
            (SERVICES, _) => "services".to_owned(),
            (ENDPOINTS, _) => "endpoints".to_owned(),
            ("controllers", _) => "replicationcontrollers".to_owned(),
            (_, Some((group, plural))) => format!("{plural}.{group}"),
            (resource, None) => resource.to_owned(),
        }
    }

    /// Such as `deployments/web`.
    pub fn label(&self) -> String {
        format!("{}/{}", self.kubectl_resource(), self.name)
    }

    pub fn uid(&self) -> Option<&str> {
        self.json["metadata"]["uid"].as_str()
    }

    /// Whether both are versions of one object. A deleted object that is created again is another one.
    pub fn is_version_of(&self, other: &Stored) -> bool {
        match (self.uid(), other.uid()) {
            (Some(own), Some(other)) => own == other,
            _ => self.kv.value == other.kv.value || self.kv.create_revision == other.kv.create_revision,
        }
    }

    /// Whether both are equal, except for their status and for what the API server sets.
    pub fn has_content_of(&self, other: &Stored) -> bool {
        let content = |object: &Stored| {
            let mut json = json_of(&k8s::decode(&object.kv.value));
            remove(Some(&mut json), &["status"]);
            remove(json.get_mut("metadata"), &GENERATED);
            json
        };
        self.kv.value == other.kv.value || (!self.json.is_null() && content(self) == content(other))
    }
}

/// See [`Plan::blockers`](crate::namespace::Plan::blockers).
pub fn blockers(objects: &[Stored]) -> Vec<(String, String)> {
    let mut all: Vec<(String, String)> = Vec::new();
    for object in objects {
        let finalizers = ["metadata", "spec"].into_iter().flat_map(|part| items(&object.json[part]["finalizers"]));
        all.extend(finalizers.map(|finalizer| (object.label(), text(finalizer).to_owned())));
    }
    // Every Namespace has this one until it is empty, so any other is the likelier cause.
    if all.len() > 1 {
        all.retain(|(_, finalizer)| finalizer != "kubernetes");
    }
    all
}

/// The object, or null.
pub fn json_of(decoded: &Decoded) -> Value {
    match decoded {
        Decoded::Object(object) => object.json().clone(),
        _ => Value::Null,
    }
}

/// The provider and the name of its key, if the value is encrypted.
pub fn encryption_of(decoded: &Decoded) -> Option<String> {
    match decoded {
        Decoded::Encrypted { provider, key_name } => Some(format!("{provider}:{key_name}")),
        _ => None,
    }
}

pub fn is_terminating(object: &Value) -> bool {
    !object["metadata"]["deletionTimestamp"].is_null()
}

/// A missing list is empty.
pub fn items(list: &Value) -> &[Value] {
    list.as_array().map_or(&[], Vec::as_slice)
}

/// A missing string is empty.
pub fn text(string: &Value) -> &str {
    string.as_str().unwrap_or_default()
}

fn remove(object: Option<&mut Value>, fields: &[&str]) {
    if let Some(Value::Object(object)) = object {
        object.retain(|name, _| !fields.contains(&name.as_str()));
    }
}
