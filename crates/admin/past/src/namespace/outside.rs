//! What the objects of a namespace need from outside it: definitions, addresses, volumes and encryption keys.
//! These are only read.

use std::collections::{BTreeMap, BTreeSet};

use crate::{Keys, Scope};
use bytes::Bytes;
use quorate_client::Client;
use serde_json::Value;

use crate::namespace::error::Result;
use crate::namespace::layout::{Layout, SERVICES};
use crate::namespace::stored::{Stored, encryption_of, is_terminating, items, json_of, text};

const DEFINITIONS: &str = "apiextensions.k8s.io/customresourcedefinitions";

/// The current state. An object that cannot be decoded is null.
#[derive(Default)]
pub struct Outside {
    /// The CustomResourceDefinitions of the old objects, by name.
    definitions: BTreeMap<String, Value>,
    /// The PersistentVolumes of the old claims, by name.
    volumes: BTreeMap<String, Value>,
    /// For each of [`allocations`], the key of its Service and `NAMESPACE/NAME`.
    allocated: BTreeMap<String, (Bytes, String)>,
    /// For each resource, the encryption keys of old objects that no current one uses. `None` is no encryption.
    unused_keys: BTreeMap<String, BTreeSet<Option<String>>>,
}

impl Outside {
    pub async fn read(client: &Client, layout: &Layout, old: &[Stored]) -> Result<Outside> {
        let read = async |resource: &str, names: BTreeSet<String>| {
            let mut found = BTreeMap::new();
            for name in names {
                let kv = client.kv().get(layout.key(resource, &name)).await?;
                found.extend(kv.map(|kv| (name, json_of(&k8s::decode(&kv.value)))));
            }
            Result::Ok(found)
        };
        let mut outside = Outside {
            definitions: read(DEFINITIONS, old.iter().filter_map(definition).collect()).await?,
            volumes: read("persistentvolumes", old.iter().filter_map(volume).map(str::to_owned).collect()).await?,
            ..Outside::default()
        };
        // The Services are the authority. The API server repairs IPAddress objects and its bitmaps from them.
        if old.iter().any(|object| object.resource == SERVICES) {
            let mut services = Keys::list(client, &Scope::Prefix.range(&layout.key(SERVICES, "")), 0).await?;
            while let Some(kv) = services.next().await? {
                let name = layout.split(&kv.key).map_or("", |(_, name)| name);
                for allocation in allocations(&json_of(&k8s::decode(&kv.value))) {
                    outside.allocated.insert(allocation, (Bytes::copy_from_slice(&kv.key), name.to_owned()));
                }
            }
        }
        Ok(outside)
    }

    /// Looks for the encryption keys of the old objects among the current objects of all namespaces.
    pub async fn check_encryption(&mut self, client: &Client, layout: &Layout, old: &[Stored]) -> Result<()> {
        let mut without_objects = Vec::new();
        for object in old {
            self.unused_keys.entry(object.resource.clone()).or_default().insert(object.encryption.clone());
        }
        for (resource, unused) in &mut self.unused_keys {
            let mut current = Keys::list(client, &Scope::Prefix.range(&layout.key(resource, "")), 0).await?;
            if current.peek().await?.is_none() {
                unused.clear();
                without_objects.push(resource.clone());
            }
            while !unused.is_empty()
                && let Some(kv) = current.next().await?
            {
                unused.remove(&encryption_of(&k8s::decode(&kv.value)));
            }
        }
        // Resources usually share their keys.
        let retired: BTreeSet<_> = self.unused_keys.values().flatten().filter(|key| key.is_some()).cloned().collect();
        self.unused_keys.extend(without_objects.into_iter().map(|resource| (resource, retired.clone())));
        Ok(())
    }

    /// Why the object must not be written.
    pub fn obstacle(&self, object: &Stored) -> Option<String> {
        // One object that cannot be decrypted fails every list of its resource, in all namespaces.
        if self.unused_keys.get(&object.resource).is_some_and(|unused| unused.contains(&object.encryption)) {
            let state =
                object.encryption.as_ref().map_or("not encrypted".to_owned(), |key| format!("encrypted with {key}"));
            return Some(format!(
                "it is {state}, unlike all current objects of its kind. If the API server can still read that, run the \
                 command again with --rev and --allow-unused-keys"
            ));
        }
        if object.resource == SERVICES {
            return allocations(&object.json).iter().find_map(|allocation| {
                let (_, holder) = self.allocated.get(allocation).filter(|(key, _)| *key != object.kv.key)?;
                Some(format!("its {allocation} now belongs to the Service {holder}. Apply its manifest again"))
            });
        }
        let name = definition(object)?;
        let Some(found) = self.definitions.get(&name).filter(|found| !is_terminating(found)) else {
            let reason = "its CustomResourceDefinition is gone. Install that, and run the command again with --rev";
            return Some(reason.to_owned());
        };
        if found.is_null() || object.json.is_null() {
            return None;
        }
        // One object in an unknown version fails every list of its resource, in all namespaces.
        let version = text(&object.json["apiVersion"]).rsplit('/').next().unwrap_or_default();
        let is_defined = items(&found["spec"]["versions"]).iter().any(|defined| defined["name"] == version);
        (!is_defined || found["spec"]["scope"] != "Namespaced")
            .then(|| format!("its CustomResourceDefinition no longer has a namespaced version {version}"))
    }

    /// Why a claim will not get its volume back.
    pub fn lost_volume(&self, claim: &Stored) -> Option<String> {
        let name = volume(claim)?;
        let state = match self.volumes.get(name).map(|volume| (volume, &volume["spec"])) {
            None => "has been deleted",
            Some((_, spec)) if spec["claimRef"]["uid"].as_str().is_some_and(|uid| Some(uid) != claim.uid()) => {
                "now belongs to another claim"
            }
            Some((volume, spec))
                if is_terminating(volume)
                    || (spec["persistentVolumeReclaimPolicy"] != "Retain"
                        && volume["status"]["phase"] == "Released") =>
            {
                "is being deleted"
            }
            Some(_) => return None,
        };
        Some(format!("its volume {name} {state}. The claim returns without its data"))
    }
}

/// The name of the CustomResourceDefinition, for a custom resource.
fn definition(object: &Stored) -> Option<String> {
    object.resource.contains('.').then(|| object.kubectl_resource())
}

/// The name of the PersistentVolume, for a bound claim.
fn volume(object: &Stored) -> Option<&str> {
    object.json["spec"]["volumeName"]
        .as_str()
        .filter(|name| object.resource == "persistentvolumeclaims" && !name.is_empty())
}

/// What a Service has for itself in the whole cluster, such as `node port 30080`.
fn allocations(service: &Value) -> Vec<String> {
    let spec = &service["spec"];
    let addresses = items(&spec["clusterIPs"]).iter().chain([&spec["clusterIP"]]).map(text);
    let addresses = addresses.filter(|address| !matches!(*address, "" | "None"));
    let ports = items(&spec["ports"]).iter().map(|port| &port["nodePort"]).chain([&spec["healthCheckNodePort"]]);
    let ports = ports.filter_map(Value::as_u64).filter(|port| *port > 0);
    let addresses = addresses.map(|address| format!("cluster IP {address}"));
    addresses.chain(ports.map(|port| format!("node port {port}"))).collect()
}
