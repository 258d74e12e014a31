//! Finds the changes after which Kubernetes may delete objects that the preview does not show as deleted.
//!
//! Its garbage collector deletes an object as soon as it finds none of its owners, and it remembers deleted ones. A plan
//! writes in the order of its keys, and does not know where an owner is stored. It is therefore safe only if no object
//! gets a new owner, and no owner is replaced.

use bytes::Bytes;
use k8s::{Decoded, Object};

use crate::change::{Change, name};

/// Why Kubernetes may delete objects. The caller adds the remedy.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Risk {
    /// An object is created with an owner, or gets one that it does not have now.
    #[error("{} gets the owner {}, and Kubernetes deletes it if it does not find that owner", name(key), name(owner.as_bytes()))]
    NewOwner {
        /// The key of the object.
        key: Bytes,
        /// The kind and the name of the owner.
        owner: String,
    },
    /// An object is replaced by one with the same name.
    #[error("{} gets another UID, so Kubernetes deletes the objects that it owns now", name(.0))]
    Replaced(Bytes),
    /// An unreadable object may precede its owner.
    #[error(
        "the owners of {} cannot be read, and Kubernetes deletes it if it is written before them",
        name(.0)
    )]
    UnknownOwners(Bytes),
}

/// Examines the changes of one plan.
#[derive(Default)]
pub struct Ownership {
    certain: Option<Risk>,
    /// The first object that is encrypted or in CBOR.
    unreadable: Option<Bytes>,
    objects: usize,
}

impl Ownership {
    /// The change must have both of its values.
    pub fn add(&mut self, change: &Change) {
        let (None, Some(after)) = (&self.certain, &change.after) else { return };

        match k8s::decode(&after.value) {
            Decoded::Other => return,
            Decoded::Object(object) => self.certain = risk(change, &object),
            Decoded::Encrypted { .. } | Decoded::Cbor | Decoded::UnreadableSecret => {
                self.unreadable.get_or_insert_with(|| Bytes::copy_from_slice(&after.key));
            }
        }
        self.objects += 1;
    }

    /// The first risk of the changes that were added.
    pub fn check(&self) -> Result<(), Risk> {
        match (&self.certain, &self.unreadable) {
            (Some(risk), _) => Err(risk.clone()),
            (None, Some(key)) if self.objects > 1 => Err(Risk::UnknownOwners(key.clone())),
            (None, _) => Ok(()),
        }
    }

    /// The first risk of these changes.
    pub fn check_all(changes: &[Change]) -> Result<(), Risk> {
        let mut ownership = Ownership::default();
        changes.iter().for_each(|change| ownership.add(change));
        ownership.check()
    }
}

fn risk(change: &Change, new: &Object) -> Option<Risk> {
    let key = Bytes::copy_from_slice(change.key());
    let current = match change.before.as_ref().map(|kv| k8s::decode(&kv.value)) {
        Some(Decoded::Object(object)) => Some(object),
        _ => None,
    };

    if current.as_ref().is_some_and(|it| it.json()["metadata"]["uid"] != new.json()["metadata"]["uid"]) {
        return Some(Risk::Replaced(key));
    }

    let known = current.as_ref().map_or_else(Vec::new, |it| k8s::owners(it.json()));
    let owner = k8s::owners(new.json()).into_iter().find(|owner| known.iter().all(|it| it.uid != owner.uid))?;
    Some(Risk::NewOwner { key, owner: format!("{} {}", owner.kind, owner.name) })
}

#[cfg(test)]
mod tests {
    use super::*;
    use proto::mvccpb::KeyValue;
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
        Ownership::check_all(&changes.iter().map(change).collect::<Vec<_>>())
    }

    #[test]
    fn an_object_may_keep_or_lose_its_owners() {
        let (free, owned, shared) = (pod("1", &[]), pod("1", &["a"]), pod("1", &["b", "a"]));
        let changes = [["", &free], [&owned, &owned], [&shared, &owned], [&owned, &free], [&owned, ""], ["", "text"]];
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
    fn an_unreadable_object_is_written_only_alone() {
        assert_eq!(check(&[["", ENCRYPTED], ["", "text"], [&pod("1", &[]), ""]]), Ok(()));
        for other in [ENCRYPTED, &pod("1", &[])] {
            assert_eq!(check(&[["", ENCRYPTED], ["", other]]), Err(Risk::UnknownOwners("k".into())));
        }
    }
}
