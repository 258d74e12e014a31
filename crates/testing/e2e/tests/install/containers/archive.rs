//! `deploy/kubernetes/archive.yaml`, beside the members of `statefulset.yaml`. A volume replaces the bucket.

use super::control_plane::Node;
use super::dns::Dns;
use super::json::{items, parse, selects};
use super::kubelet::{self, await_ready, probe};
use super::members::put;
use super::pod::Pod;
use super::runtime::Image;
use super::statefulset;
use crate::network::Host;
use crate::release;
use serde_json::{Value, json};
use testkit::poll;

const LOCATION: &str = "/backup/etcd";

#[test]
fn the_archiver_outlives_a_member_and_its_own_pod() {
    let (image, node) = (Image::unpack(), Host::bridge());
    let (definitions, archiver) = admitted_pods(&image);
    let container = kubelet::container(&archiver);
    assert_eq!(container["image"], format!("localhost/quorate:{}", release::VERSION));
    assert_eq!(container["envFrom"], json!([{"secretRef": {"name": "etcd-archive"}}]));
    assert!(container["livenessProbe"].is_null(), "a restart during an outage would lose changes");
    let archiver = with_location(archiver);

    let mut dns = Dns::start(&node, &image.path("records"));
    let mut members = statefulset::start(&image, &definitions, &node);
    members.iter().for_each(|pod| dns.publish(&pod.full_name(), pod.host.address));
    members.iter().for_each(|pod| await_ready(pod.definition, &node, &pod.host));
    let old = Pod::start(&image, &archiver, &node, 20);
    poll(|| probe(&archiver, "readinessProbe", &node, &old.host), |status| *status == 200);
    put(&members[0].container, "name", "joe");
    await_archived(&old, "joe");

    // The first of its endpoints stops.
    assert_eq!(members.remove(0).container.stop().code(), Some(0));
    put(&members[0].container, "name", "kim");
    await_archived(&old, "kim");

    // A rolling update.
    let new = Pod::start(&image, &archiver, &node, 21);
    poll(|| probe(&archiver, "readinessProbe", &node, &new.host), |status| *status == 200);
    assert_eq!(old.container.stop().code(), Some(0));
    put(&members[0].container, "name", "zoe");
    await_archived(&new, "zoe");
    new.container.retry(&["etcdutl", "archive", "verify", LOCATION, "--temp-dir=/tmp"]);
    let restore = ["etcdutl", "archive", "restore", LOCATION, "--temp-dir=/tmp", "--output=/tmp/new.db", "-w=json"];
    assert_eq!(parse(&new.container.retry(&restore))["keys"], 1);
}

/// Waits until the archive has this value of the key `name`.
#[track_caller]
fn await_archived(archiver: &Pod, value: &str) {
    let history = ["etcdctl", "history", "name", "--archive", LOCATION, "--temp-dir=/tmp"];
    poll(|| archiver.container.exec(&history), |output| String::from_utf8_lossy(&output.stdout).contains(value));
}

/// Applies both files to a control plane. Returns the pods of the members, and that of the archiver.
fn admitted_pods(image: &Image) -> (Vec<Value>, Value) {
    let node = Node::init(image);
    let _etcd = node.start_etcd();
    let _api_server = node.start_api_server();
    let _controllers = node.start_controllers();
    node.apply_statefulset();
    node.apply("archive.yaml");
    let pods = poll(|| items(&node.get("pods")["items"]).to_vec(), |pods| pods.len() == 4);

    let service = node.get("service/etcd");
    let (members, mut others): (Vec<Value>, Vec<Value>) = pods.into_iter().partition(|pod| selects(&service, pod));
    assert_eq!(members.len(), 3, "clients must not be sent to the archiver");
    (members, others.remove(0))
}

/// Adds the variable of the Secret, and a volume for the archive.
fn with_location(mut pod: Value) -> Value {
    let volume = json!({"name": "backup", "persistentVolumeClaim": {"claimName": "backup"}});
    pod["spec"]["volumes"].as_array_mut().unwrap().push(volume);
    let container = &mut pod["spec"]["containers"][0];
    container["volumeMounts"].as_array_mut().unwrap().push(json!({"name": "backup", "mountPath": "/backup"}));
    assert!(container["env"].is_null());
    container["env"] = json!([{"name": "ARCHIVE_LOCATION", "value": LOCATION}]);
    pod
}
