//! The objects that come and go by themselves.

use std::collections::BTreeSet;

use crate::namespace::layout::{ENDPOINTS, SERVICES};
use crate::namespace::stored::{Stored, items, text};

/// The kinds that replace a missing pod. The pods of a Node mirror its static pods.
const POD_CONTROLLERS: [&str; 6] = ["ReplicaSet", "StatefulSet", "DaemonSet", "Job", "ReplicationController", "Node"];
/// The values of the label `endpointslice.kubernetes.io/managed-by` for Kubernetes' own controllers.
const SLICE_CONTROLLERS: [&str; 2] = ["endpointslice-controller.k8s.io", "endpointslicemirroring-controller.k8s.io"];

/// The names of the Services whose Endpoints are written by Kubernetes.
pub fn selecting_services(objects: &[Stored]) -> BTreeSet<&str> {
    let selects = |object: &&Stored| object.resource == SERVICES && !object.json["spec"]["selector"].is_null();
    objects.iter().filter(selects).map(|service| service.name.as_str()).collect()
}

/// Whether the object expires, or a controller replaces it. Old pods and endpoints would bring back their nodes and
/// addresses, which other pods may have now.
pub fn is_transient(object: &Stored, selecting_services: &BTreeSet<&str>) -> bool {
    let metadata = &object.json["metadata"];
    match object.resource.as_str() {
        "events" | "leases" => true,
        "pods" => items(&metadata["ownerReferences"]).iter().any(|owner| {
            // Operators define kinds with the same names in their own groups.
            let is_built_in = !text(&owner["apiVersion"]).contains('.');
            owner["controller"] == true && is_built_in && POD_CONTROLLERS.contains(&text(&owner["kind"]))
        }),
        "endpointslices" => {
            SLICE_CONTROLLERS.contains(&text(&metadata["labels"]["endpointslice.kubernetes.io/managed-by"]))
        }
        ENDPOINTS => selecting_services.contains(object.name.as_str()),
        _ => object.kv.lease != 0,
    }
}

pub fn has_finished(job: &Stored) -> bool {
    items(&job.json["status"]["conditions"])
        .iter()
        .any(|condition| matches!(text(&condition["type"]), "Complete" | "Failed") && condition["status"] == "True")
}
