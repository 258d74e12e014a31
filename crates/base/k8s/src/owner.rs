//! The objects without which Kubernetes deletes another one.

use serde_json::Value;

/// The token controller deletes a Secret with these annotations if the ServiceAccount is missing.
const ACCOUNT_UID: &str = "kubernetes.io/service-account.uid";
const ACCOUNT_NAME: &str = "kubernetes.io/service-account.name";

/// An object without which another one is deleted. A missing field is empty.
pub struct Owner<'a> {
    /// Such as `ReplicaSet`.
    pub kind: &'a str,
    /// Its name, without the namespace.
    pub name: &'a str,
    /// An object with this name and another UID does not count.
    pub uid: &'a str,
}

/// The owners of an object, of which only `kind` and `metadata` are read.
pub fn owners(object: &Value) -> Vec<Owner<'_>> {
    let references = object["metadata"]["ownerReferences"].as_array().into_iter().flatten();
    let mut owners: Vec<_> = references
        .map(|owner| Owner { kind: text(&owner["kind"]), name: text(&owner["name"]), uid: text(&owner["uid"]) })
        .collect();

    let annotations = &object["metadata"]["annotations"];
    if object["kind"] == "Secret"
        && let Some(uid) = annotations[ACCOUNT_UID].as_str()
    {
        owners.push(Owner { kind: "ServiceAccount", name: text(&annotations[ACCOUNT_NAME]), uid });
    }
    owners
}

fn text(string: &Value) -> &str {
    string.as_str().unwrap_or_default()
}
