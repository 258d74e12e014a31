//! Makes the running pods and the DNS records match the API server. A round never waits for a container or a probe.

use super::Cluster;
use super::sources::Sources;
use super::worker::Worker;
use crate::containers::dns::{Dns, Records, full_name};
use crate::containers::json::{namespace, selects, text};
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::ops::Range;

pub struct Reconciler<'a> {
    cluster: &'a Cluster<'a>,
    dns: Dns,
    /// The key is the uid of the pod.
    workers: BTreeMap<String, Worker<'a>>,
    /// The last bytes of the addresses that no pod has had.
    numbers: Range<u8>,
}

impl<'a> Reconciler<'a> {
    pub fn new(cluster: &'a Cluster<'a>) -> Reconciler<'a> {
        let dns = Dns::start(cluster.network, &cluster.image.path("records"));
        Reconciler { cluster, dns, workers: BTreeMap::new(), numbers: 10..255 }
    }

    pub fn reconcile(&mut self) {
        let api = &self.cluster.api;
        // Pods come first, so that no pod starts with a configuration that is older than the pod.
        let resources = [
            "pods",
            "services?labelSelector=component!=apiserver",
            "configmaps",
            "secrets?labelSelector=owner!=helm",
            "persistentvolumeclaims",
        ];
        let [pods, services, config_maps, secrets, claims] = api.list(resources.map(|name| ("api/v1", name)));
        self.workers.retain(|known, _| pods.iter().any(|pod| uid(pod) == known));

        let mut statuses = Vec::new();
        for pod in &pods {
            let own = |all: &[Value]| all.iter().filter(|it| namespace(it) == namespace(pod)).cloned().collect();
            let sources = Sources { config_maps: own(&config_maps), secrets: own(&secrets), claims: own(&claims) };
            if is_deleted(pod) {
                // The StatefulSet creates the successor only when the object is gone.
                if self.workers.get_mut(uid(pod)).is_none_or(|worker| worker.stop(pod)) {
                    let options = json!({"gracePeriodSeconds": 0, "preconditions": {"uid": uid(pod)}});
                    api.change("DELETE", pod, "", &options);
                }
            } else if pod["spec"]["nodeName"].is_string() {
                let create = || Worker::new(self.cluster, pod, self.numbers.next().expect("an address is free"));
                let worker = self.workers.entry(uid(pod).to_owned()).or_insert_with(create);
                statuses.extend(worker.run(pod, &sources).map(|status| (pod, status)));
            } else if sources.has_claims(pod) {
                // Only a pod that has a node is deleted gracefully.
                let metadata = json!({"name": pod["metadata"]["name"], "uid": uid(pod)});
                api.change("POST", pod, "/binding", &json!({"metadata": metadata, "target": {"name": "node"}}));
            }
        }
        // A test that sees a ready pod can reach it.
        let records = services.iter().flat_map(|service| self.records(service, &pods)).collect();
        self.dns.replace(records);
        for (pod, status) in statuses {
            api.change("PATCH", pod, "/status", &json!({"status": status}));
        }
    }

    /// There are no virtual addresses, so the name of a Service has those of its pods.
    fn records(&self, service: &Value, pods: &[Value]) -> Records {
        let name = text(&service["metadata"]["name"]);
        let full_name = |name: &str| full_name(name, namespace(service));
        let mut records = Records::new();
        for pod in pods.iter().filter(|pod| namespace(pod) == namespace(service) && selects(service, pod)) {
            let Some(worker) = self.workers.get(uid(pod)) else { continue };
            if service["spec"]["publishNotReadyAddresses"] == true || (worker.is_ready() && !is_deleted(pod)) {
                records.insert((full_name(name), worker.host.address));
                if pod["spec"]["subdomain"] == name {
                    let hostname = text(&pod["spec"]["hostname"]);
                    records.insert((full_name(&format!("{hostname}.{name}")), worker.host.address));
                }
            }
        }
        // The bridge refuses connections, as kube-proxy does for a Service without endpoints.
        if records.is_empty() && service["spec"]["clusterIP"] != "None" {
            records.insert((full_name(name), self.cluster.network.address));
        }
        records
    }
}

fn uid(pod: &Value) -> &str {
    text(&pod["metadata"]["uid"])
}

pub fn is_deleted(object: &Value) -> bool {
    object["metadata"]["deletionTimestamp"].is_string()
}
