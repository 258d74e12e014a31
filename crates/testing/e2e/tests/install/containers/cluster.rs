//! A Kubernetes cluster of one node, with the real kubelet, controllers, scheduler, kube-proxy and CoreDNS.
//!
//! The node lacks the label of its host name, so that members which need a node each can share it.

mod api;
mod services;
mod writes;

use self::api::Api;
use super::control_plane::{NAMESPACE, Node};
use super::json::{parse, text};
use super::kubelet::Kubelet;
use super::runtime::Image;
use crate::tools::{cached, unique_name};
use serde_json::{Value, json};
use std::fs;
use std::path::PathBuf;
use std::process::Output;
use std::sync::mpsc::{self, RecvTimeoutError};
use std::thread;
use std::time::{Duration, Instant};
use testkit::Log;
use testkit::command::{run, run_within, succeed};

/// Each poll starts a process, so the interval is longer than testkit's.
const INTERVAL: Duration = Duration::from_millis(500);
/// This is longer than the timeout of the chart's hook, so that the hook can report its reason.
const STEP_TIMEOUT: Duration = Duration::from_secs(290);
const BACKGROUND_TIMEOUT: Duration = Duration::from_secs(1800);
/// Each claim takes a new volume.
const VOLUMES: usize = 24;

pub struct Cluster<'a> {
    pub image: &'a Image,
    pub node: &'a Node<'a>,
    pub kubelet: &'a Kubelet<'a>,
    /// The namespace in which the methods act.
    namespace: &'a str,
    api: &'a Api<'a>,
}

/// Runs a test in a new cluster, in which [`NAMESPACE`] exists.
pub fn with_cluster(test: impl FnOnce(&Cluster)) {
    with_dns_cache(0, test);
}

/// The same, with a DNS server that caches its answers for this long.
pub fn with_dns_cache(seconds: u32, test: impl FnOnce(&Cluster)) {
    let image = Image::unpack();
    let node = Node::init(&image);
    let _etcd = node.start_etcd();
    let _api_server = node.start_api_server();
    with_node(&image, &node, &Kubelet::start(&image, &node), seconds, test);
}

/// Starts the rest of a cluster beside an API server and a kubelet, and runs a test in it.
pub fn with_node(image: &Image, node: &Node, kubelet: &Kubelet, dns_seconds: u32, test: impl FnOnce(&Cluster)) {
    let mut controllers = node.start_controller_manager("*");
    let mut services = services::start(node, dns_seconds);
    let api = Api::start(node, &image.path("proxy.log"));
    let cluster = Cluster { image, node, kubelet, namespace: NAMESPACE, api: &api };

    node.create_namespace(NAMESPACE);
    cluster.add_volumes();
    await_that("the node takes pods", || api.list("api/v1/nodes").iter().any(|it| it["spec"]["taints"].is_null()));
    node.kubectl(&["label", "node/node", "kubernetes.io/hostname-"]);

    test(&cluster);
    // They exit when they lose their lease.
    services.iter_mut().chain([&mut controllers]).for_each(|daemon| daemon.assert_running());
}

impl Cluster<'_> {
    /// Creates a namespace, and returns this cluster for acting in it.
    pub fn with_namespace(&self, namespace: &'static str) -> Self {
        self.node.create_namespace(namespace);
        Cluster { namespace, ..*self }
    }

    fn add_volumes(&self) {
        let class = json!({
            "apiVersion": "storage.k8s.io/v1",
            "kind": "StorageClass",
            "metadata": {"name": "local", "annotations": {"storageclass.kubernetes.io/is-default-class": "true"}},
            "provisioner": "kubernetes.io/no-provisioner",
        });
        let volumes = (0..VOLUMES).map(|number| format!("volume-{number}"));
        let volumes = volumes.map(|name| self.volume_object(&name, &name, "ReadWriteOnce"));
        self.apply(&json!({"apiVersion": "v1", "kind": "List", "items": volumes.chain([class]).collect::<Vec<_>>()}));
    }

    /// Creates a claim for a directory of that name, which all namespaces share.
    pub fn add_shared_claim(&self, name: &str) {
        let volume = format!("{name}-{}", self.namespace);
        self.apply(&self.volume_object(&volume, name, "ReadWriteMany"));
        self.apply(&json!({
            "apiVersion": "v1",
            "kind": "PersistentVolumeClaim",
            "metadata": {"name": name},
            "spec": {"volumeName": volume, "accessModes": ["ReadWriteMany"], "resources": {"requests": {"storage": "1Gi"}}},
        }));
    }

    /// A new volume looks like an empty ext4 file system.
    fn volume_object(&self, name: &str, directory: &str, mode: &str) -> Value {
        let path = self.image.path(directory);
        fs::create_dir_all(path.join("lost+found")).unwrap();
        let node = json!({"matchExpressions": [{"key": "kubernetes.io/os", "operator": "Exists"}]});
        json!({
            "apiVersion": "v1",
            "kind": "PersistentVolume",
            "metadata": {"name": name},
            "spec": {
                "storageClassName": "local",
                "capacity": {"storage": "100Gi"},
                "accessModes": [mode],
                "local": {"path": path},
                "nodeAffinity": {"required": {"nodeSelectorTerms": [node]}},
            },
        })
    }

    /// The directory of a member's volume.
    pub fn volume(&self, ordinal: usize) -> PathBuf {
        self.image.path(text(&self.get(&format!("persistentvolumeclaim/data-etcd-{ordinal}"))["spec"]["volumeName"]))
    }

    /// Runs kubectl in this namespace.
    pub fn try_kubectl(&self, arguments: &[&str]) -> Output {
        run(self.node.kubectl_command().args(["--namespace", self.namespace]).args(arguments), b"")
    }

    #[track_caller]
    pub fn kubectl(&self, arguments: &[&str]) -> String {
        succeed(self.node.kubectl_command().args(["--namespace", self.namespace]).args(arguments), b"")
    }

    /// One object, or a list of `items`.
    pub fn get(&self, resources: &str) -> Value {
        parse(&self.kubectl(&["get", resources, "--output=json"]))
    }

    /// Deletes objects, without waiting until they are gone.
    pub fn delete(&self, objects: &[&str]) {
        self.kubectl(&[&["delete", "--wait=false"], objects].concat());
    }

    /// Runs Helm, and returns whether it has succeeded. Its output is printed.
    pub fn helm(&self, arguments: &[&str]) -> bool {
        self.helm_output(arguments).is_ok()
    }

    /// Like [`Cluster::helm`], and returns the output.
    pub fn helm_output(&self, arguments: &[&str]) -> Result<String, String> {
        let mut helm = self.node.client("helm");
        let output = self.image.path(&unique_name());
        helm.args(["--namespace", self.namespace]).args(arguments);
        let log = Log::new(output).with_timeout(STEP_TIMEOUT);
        let stopped = log.wait_for_exit(&mut log.spawn(&mut helm).unwrap());
        eprintln!("--- helm {}\n{}", arguments.join(" "), stopped.tail(25));
        if stopped.status.success() { Ok(stopped.log) } else { Err(stopped.log) }
    }

    /// Runs commands of a guide in this namespace, in the directory of the test.
    #[track_caller]
    pub fn script(&self, commands: &str) {
        let wrap = |name| format!("{name}() {{ {} --namespace {} \"$@\"; }}\n", cached(name).display(), self.namespace);
        let mut shell = self.node.host.command("sh");
        shell.args(["-ec", &format!("{}{}{commands}", wrap("helm"), wrap("kubectl"))]).current_dir(self.image.path(""));
        shell.env("HOME", self.node.path("/")).env("KUBECONFIG", self.node.kubeconfig());

        let output = run_within(&mut shell, b"", STEP_TIMEOUT);
        assert!(output.status.success(), "{commands}\n{}", String::from_utf8_lossy(&output.stderr));
    }

    /// Creates or changes an object.
    pub fn apply(&self, object: &Value) {
        let mut kubectl = self.node.kubectl_command();
        succeed(kubectl.args(["apply", "--namespace", self.namespace, "--filename=-"]), object.to_string().as_bytes());
    }

    /// The pods whose label `app.kubernetes.io/name` has this value, in the order of their names.
    pub fn pods(&self, application: &str) -> Vec<Value> {
        let selector = format!("app.kubernetes.io/name={application}");
        self.api.list(&format!("api/v1/namespaces/{}/pods?labelSelector={selector}", self.namespace))
    }

    /// Waits until a pod whose name begins with this has logged a text.
    #[track_caller]
    pub fn await_log(&self, pod: &str, text: &str) {
        let logs = || self.kubelet.logs(&format!("{}_{pod}", self.namespace));
        await_that(&format!("{pod} has logged {text:?}"), || logs().iter().any(|(_, log)| log.contains(text)));
    }

    /// Waits until the only StatefulSet has `size` pods, all of which are ready and up to date, and none of which stops.
    #[track_caller]
    pub fn await_rollout(&self, size: usize) {
        await_that(&format!("{size} pods are ready and up to date"), || {
            let sets = self.api.list(&format!("apis/apps/v1/namespaces/{}/statefulsets", self.namespace));
            let Some(set) = sets.first() else { return false };
            let status = &set["status"];
            let pods = self.pods("etcd");
            status["observedGeneration"] == set["metadata"]["generation"]
                && ["replicas", "readyReplicas", "updatedReplicas"].iter().all(|&count| status[count] == size)
                && pods.len() == size
                && pods.iter().all(|pod| is_ready(pod) && !is_deleted(pod))
        });
    }

    /// Runs a command in a pod.
    pub fn exec(&self, pod: &Value, command: &[&str]) -> Output {
        self.try_kubectl(&[&["exec", text(&pod["metadata"]["name"]), "--"], command].concat())
    }
}

impl Drop for Cluster<'_> {
    fn drop(&mut self) {
        if thread::panicking() {
            let mut kubectl = self.node.kubectl_command();
            let listed = kubectl.args(["get", "pods,events", "--namespace", self.namespace]).output();
            eprintln!("{}", String::from_utf8_lossy(&listed.map(|it| it.stdout).unwrap_or_default()));
        }
    }
}

pub fn container_status(pod: &Value) -> &Value {
    &pod["status"]["containerStatuses"][0]
}

pub fn is_ready(pod: &Value) -> bool {
    container_status(pod)["ready"] == true
}

pub fn is_deleted(object: &Value) -> bool {
    object["metadata"]["deletionTimestamp"].is_string()
}

#[track_caller]
pub fn await_that(what: &str, mut holds: impl FnMut() -> bool) {
    let start = Instant::now();
    while !holds() {
        assert!(start.elapsed() < STEP_TIMEOUT, "timed out after {STEP_TIMEOUT:?} waiting until {what}");
        thread::sleep(INTERVAL);
    }
    eprintln!("--- after {:.1?}, {what}", start.elapsed());
}

/// Repeats `background` on another thread until `foreground` returns or panics.
pub fn repeat_during(pause: Duration, mut background: impl FnMut() + Send, foreground: impl FnOnce()) {
    thread::scope(|scope| {
        let (_running, stopped) = mpsc::channel::<()>();
        let start = Instant::now();
        scope.spawn(move || {
            while stopped.recv_timeout(pause) == Err(RecvTimeoutError::Timeout) {
                assert!(start.elapsed() < BACKGROUND_TIMEOUT, "the test has not ended after {BACKGROUND_TIMEOUT:?}");
                background();
            }
        });
        foreground();
    });
}
