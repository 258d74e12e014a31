//! Finds the writes after which the controllers of Kubernetes may delete objects.
//!
//! The garbage collector deletes an object as soon as it finds none of its owners, and it remembers deleted ones. A plan
//! writes in the order of its keys, and does not know where an owner is stored. No object may therefore get a new owner,
//! and none may be replaced or deleted. A preview would not show the dependents, and an undo would not restore them.

use bytes::Bytes;
use k8s::{Decoded, Object};
use proto::mvccpb::KeyValue;
use serde_json::Value;

use crate::change::{Change, name};

/// Why Kubernetes may delete objects. The caller adds the remedy.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Risk {
    /// An object is created with an owner, or gets one that it does not have now.
    #[error("{} gets the owner {owner}, and Kubernetes deletes it if it does not find that owner", name(key))]
    NewOwner {
        /// The key of the object.
        key: Bytes,
        /// The kind and the name of the owner.
        owner: String,
    },
    /// An object gets another UID.
    #[error("{} is now another object with the same name, and Kubernetes would delete any dependents of it", name(.0))]
    Replaced(Bytes),
    /// An object is deleted.
    #[error("{} would be deleted, and Kubernetes would delete any dependents of it", name(.0))]
    Deleted(Bytes),
    /// An object gets a `deletionTimestamp`.
    #[error("the new value of {} is marked for deletion, which Kubernetes would carry out", name(.0))]
    Terminating(Bytes),
    /// An unreadable object may precede its owner, or replace another object.
    #[error("{} is encrypted or in CBOR, so it is unknown whether Kubernetes would delete it or others", name(.0))]
    Unreadable(Bytes),
}

/// Examines the changes of one plan.
#[derive(Default)]
pub struct ObjectCheck {
    risk: Option<Risk>,
    /// The first object that cannot be decoded.
    unreadable: Option<Bytes>,
    objects: usize,
}

impl ObjectCheck {
    /// The change must have both of its values.
    pub fn add(&mut self, change: &Change) {
        if self.risk.is_some() {
            return;
        }
        let key = || Bytes::copy_from_slice(change.key());

        let Some(after) = &change.after else {
            if change.before.as_ref().is_some_and(may_have_dependents) {
                self.risk = Some(Risk::Deleted(key()));
            }
            return;
        };
        match k8s::decode(&after.value) {
            Decoded::Other => return,
            Decoded::Object(object) => self.risk = risk(key(), change.before.as_ref(), &object),
            Decoded::Encrypted { .. } | Decoded::Cbor | Decoded::UnreadableSecret => {
                if change.before.as_ref().is_some_and(|current| !is_version_of(current, after)) {
                    self.risk = Some(Risk::Unreadable(key()));
                }
                self.unreadable.get_or_insert_with(key);
            }
        }
        self.objects += 1;
    }

    /// The first risk of the changes that were added.
    pub fn check(&self) -> Result<(), Risk> {
        match (&self.risk, &self.unreadable) {
            (Some(risk), _) => Err(risk.clone()),
            (None, Some(key)) if self.objects > 1 => Err(Risk::Unreadable(key.clone())),
            (None, _) => Ok(()),
        }
    }

    /// The first risk of these changes.
    pub fn check_all(changes: &[Change]) -> Result<(), Risk> {
        let mut objects = ObjectCheck::default();
        changes.iter().for_each(|change| objects.add(change));
        objects.check()
    }
}

/// A dependent names its owner by the UID. A manifest that an application keeps as a value has none.
fn may_have_dependents(kv: &KeyValue) -> bool {
    match k8s::decode(&kv.value) {
        Decoded::Other => false,
        Decoded::Object(object) => !object.json()["metadata"]["uid"].is_null(),
        Decoded::Encrypted { .. } | Decoded::Cbor | Decoded::UnreadableSecret => true,
    }
}

/// Whether the key was not deleted between the two. A value from a file has no revision.
fn is_version_of(current: &KeyValue, old: &KeyValue) -> bool {
    old.create_revision != 0 && old.create_revision == current.create_revision
}

fn risk(key: Bytes, current: Option<&KeyValue>, new: &Object) -> Option<Risk> {
    let decoded = current.map(|kv| k8s::decode(&kv.value));
    let current = match &decoded {
        Some(Decoded::Object(object)) => object.json(),
        _ => &Value::Null,
    };
    let new = new.json();

    if !current.is_null() && current["metadata"]["uid"] != new["metadata"]["uid"] {
        return Some(Risk::Replaced(key));
    }
    if current["metadata"]["deletionTimestamp"].is_null() && !new["metadata"]["deletionTimestamp"].is_null() {
        return Some(Risk::Terminating(key));
    }

    let known = k8s::owners(current);
    let owner = k8s::owners(new).into_iter().find(|owner| known.iter().all(|it| it.uid != owner.uid))?;
    Some(Risk::NewOwner { key, owner: name(format!("{} {}", owner.kind, owner.name).as_bytes()) })
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    const ENCRYPTED: &str = "k8s:enc:aescbc:v1:key1:x";

    fn pod(uid: &str, owners: &[&str]) -> String {
        let owners: Vec<_> = owners.iter().map(|uid| json!({ "kind": "Job", "name": "\x1b", "uid": uid })).collect();
        json!({ "apiVersion": "v1", "kind": "Pod", "metadata": { "uid": uid, "ownerReferences": owners } }).to_string()
    }

    /// An empty value stands for a missing key.
    fn check(changes: &[[&str; 2]]) -> Result<(), Risk> {
        let version = |value: &str| {
            (!value.is_empty()).then(|| KeyValue {
                key: "k".into(),
                value: value.to_owned().into(),
                ..Default::default()
            })
        };
        let change = |[before, after]: &[&str; 2]| Change { before: version(before), after: version(after) };
        ObjectCheck::check_all(&changes.iter().map(change).collect::<Vec<_>>())
    }

    #[test]
    fn an_object_may_keep_or_lose_its_owners() {
        let free = pod("1", &[]);
        let owned = pod("1", &["a"]);
        let shared = pod("1", &["b", "a"]);
        let changes = [["", &free], [&owned, &owned], [&shared, &owned], [&owned, &free], ["", "text"]];
        assert_eq!(check(&changes), Ok(()));
    }

    #[test]
    fn a_new_owner_is_a_risk() {
        for before in ["", "text", ENCRYPTED, &pod("1", &[]), &pod("1", &["b"])] {
            let risk = check(&[[before, &pod("1", &["a"])], ["", &pod("2", &[])]]).unwrap_err();
            assert!(risk.to_string().starts_with(r"k gets the owner Job \x1b, "), "{risk}");
        }

        let annotations = json!({ "kubernetes.io/service-account.uid": "a" });
        let token = json!({ "apiVersion": "v1", "kind": "Secret", "metadata": { "annotations": annotations } });
        assert!(matches!(check(&[["", &token.to_string()]]), Err(Risk::NewOwner { .. })));
    }

    #[test]
    fn another_object_with_the_same_name_is_a_risk() {
        assert_eq!(check(&[[&pod("2", &[]), &pod("1", &[])]]), Err(Risk::Replaced("k".into())));
    }

    #[test]
    fn the_deletion_of_a_possible_owner_is_a_risk() {
        for before in [ENCRYPTED, &pod("1", &[]), &pod("1", &["a"])] {
            assert_eq!(check(&[["", "text"], [before, ""]]), Err(Risk::Deleted("k".into())));
        }

        let manifest = json!({ "apiVersion": "v1", "kind": "Pod", "metadata": { "name": "web" } }).to_string();
        assert_eq!(check(&[[&manifest, ""], ["text", ""]]), Ok(()));
    }

    #[test]
    fn a_mark_for_deletion_is_a_risk_unless_the_object_has_it() {
        let metadata = json!({ "uid": "1", "deletionTimestamp": "2027-01-08T10:00:00Z" });
        let marked = json!({ "apiVersion": "v1", "kind": "Namespace", "metadata": metadata }).to_string();
        for before in ["", &pod("1", &[])] {
            assert_eq!(check(&[[before, &marked]]), Err(Risk::Terminating("k".into())));
        }
        assert_eq!(check(&[[&marked, &marked], [&marked, &pod("1", &[])]]), Ok(()));
    }

    #[test]
    fn an_unreadable_object_replaces_only_a_later_version_of_itself() {
        let version =
            |create_revision| Some(KeyValue { create_revision, value: ENCRYPTED.into(), ..Default::default() });
        let is_safe = |[now, then]: [i64; 2]| {
            ObjectCheck::check_all(&[Change { before: version(now), after: version(then) }]).is_ok()
        };
        assert_eq!([[5, 5], [7, 5], [5, 0], [0, 0]].map(is_safe), [true, false, false, false]);
    }

    #[test]
    fn an_unreadable_object_is_written_only_alone() {
        assert_eq!(check(&[["", ENCRYPTED], ["", "text"]]), Ok(()));
        for other in [ENCRYPTED, &pod("1", &[])] {
            assert_eq!(check(&[["", ENCRYPTED], ["", other]]), Err(Risk::Unreadable("k".into())));
        }
    }
}
