//! `etcdctl restore-namespace` under an API server and all controllers of a default cluster. No kubelet runs the pods.

use super::control_plane::Node;
use super::json::{items, parse, text};
use super::runtime::Image;
use crate::tools::Daemon;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::fs;
use std::process::Output;
use testkit::command::{run, succeed};
use testkit::poll;

const REPLICAS: usize = 3;
/// All that must return.
const RESOURCES: &str = "deployments,replicasets,services,secrets,configmaps,serviceaccounts,widgets,pvc";

const DEFINITION: &str = "
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: widgets.example.com}
spec:
  group: example.com
  scope: Namespaced
  names: {plural: widgets, kind: Widget}
  versions:
    - name: v1
      served: true
      storage: true
      schema: {openAPIV3Schema: {type: object, x-kubernetes-preserve-unknown-fields: true}}
";

/// The objects that `kubectl create` has no command for. Each namespace has its own volume.
const OBJECTS: &str = "
apiVersion: example.com/v1
kind: Widget
metadata: {name: first}
spec: {size: 3}
---
apiVersion: v1
kind: PersistentVolume
metadata: {name: NAMESPACE}
spec: {capacity: {storage: 1Gi}, accessModes: [ReadWriteOnce], hostPath: {path: /absent}}
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: data}
spec: {volumeName: NAMESPACE, accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}
";

/// AES-GCM authenticates the key of a value as well.
const ENCRYPTION: &str = "
apiVersion: apiserver.config.k8s.io/v1
kind: EncryptionConfiguration
resources:
  - resources: [secrets]
    providers: [{aesgcm: {keys: [{name: key1, secret: MDEyMzQ1Njc4OWFiY2RlZg==}]}}]
";

#[test]
fn a_deleted_namespace_returns_stays_and_has_its_number_of_pods() {
    let image = Image::unpack();
    let node = Node::init(&image);
    let (encryption, archive) = (image.path("encryption.yaml"), image.path("archive").display().to_string());
    fs::write(&encryption, ENCRYPTION).unwrap();
    let _etcd = node.start_etcd();
    let _api_server = node.start_api_server_with(&["--encryption-provider-config", encryption.to_str().unwrap()]);
    let _archiver = Daemon::start(
        node.etcdctl().args(["archive", "run", &archive, "--interval=100ms"]),
        &image.path("archiver.log"),
    );
    // The garbage collector looks for new resources only every 30 s.
    kubectl(&node, "default", "create --filename=-", DEFINITION);
    kubectl(&node, "default", "wait --for=condition=Established crd/widgets.example.com", "");
    let _controllers = node.start_controller_manager("*");
    ["shop", "shop-2"].into_iter().for_each(|namespace| create(&node, namespace));
    let (before, bystander) = (objects(&node, "shop"), revisions(&node, "shop-2"));
    poll(
        || etcdctl(&node, &format!("history /registry/namespaces/shop --archive {archive}")),
        |it| it.status.success(),
    );

    kubectl(&node, "default", "delete namespace shop", "");
    await_volume(&node, "shop", "Released");
    restore(&node, "", &before);

    kubectl(&node, "default", "delete namespace shop", "");
    await_volume(&node, "shop", "Released");
    let deleted = revision(&node);
    assert!(etcdctl(&node, &format!("compaction {deleted} --physical")).status.success());
    let refused = etcdctl(&node, "restore-namespace shop --yes");
    assert!(String::from_utf8_lossy(&refused.stderr).contains("--archive reads it from a backup"), "{refused:?}");
    let archived = format!("history /registry/namespaces/shop --archive {archive} --to {deleted}");
    poll(|| etcdctl(&node, &archived), |output| output.status.success());
    restore(&node, &format!("--archive {archive}"), &before);

    assert_eq!(revisions(&node, "shop-2"), bystander);
}

#[test]
fn a_revert_that_would_make_the_garbage_collector_delete_an_object_is_refused() {
    let image = Image::unpack();
    let node = Node::init(&image);
    let _etcd = node.start_etcd();
    let _api_server = node.start_api_server();
    let _controllers = node.start_controller_manager("*");
    let kubectl = |line: &str| kubectl(&node, "default", line, "");

    let before = revision(&node);
    kubectl("create configmap owner");
    kubectl("create secret generic kept");
    let uid = get(&node, "default", "configmap/owner")["metadata"]["uid"].clone();
    let reference = json!({"apiVersion": "v1", "kind": "ConfigMap", "name": "owner", "uid": uid});
    kubectl(&format!("patch secret/kept --patch={}", json!({"metadata": {"ownerReferences": [reference]}})));
    let refused =
        etcdctl(&node, &format!("revert /registry/configmaps/default/owner --yes --delete-new --rev {before}"));
    assert!(String::from_utf8_lossy(&refused.stderr).contains("would delete any dependents"), "{refused:?}");

    let revert = format!("revert /registry/secrets/default/kept --yes --rev {}", revision(&node));
    kubectl(r#"patch secret/kept --patch={"metadata":{"ownerReferences":null}}"#);
    kubectl("delete configmap owner");

    let refused = etcdctl(&node, &revert);
    assert!(String::from_utf8_lossy(&refused.stderr).contains("gets the owner ConfigMap owner"), "{refused:?}");
    assert!(kubectl("get secrets").contains("kept"));

    assert!(etcdctl(&node, &format!("{revert} --ignore-controllers")).status.success());
    poll(|| kubectl("get secrets"), |list| !list.contains("kept"));
}

/// Creates a namespace with an application. Its Widget owns a ConfigMap, which owns the Secret.
fn create(node: &Node<'_>, namespace: &str) {
    let kubectl = |line: &str, input: &str| kubectl(node, namespace, line, input);
    kubectl(&format!("create namespace {namespace}"), "");
    kubectl(&format!("create deployment web --image=web --replicas={REPLICAS}"), "");
    kubectl("expose deployment web --port=80 --type=NodePort", "");
    kubectl("create secret generic password --from-literal=password=hunter2", "");
    kubectl("create configmap settings", "");
    kubectl("create --filename=-", &OBJECTS.replace("NAMESPACE", namespace));
    for (dependent, owner) in [("configmap/settings", "widget/first"), ("secret/password", "configmap/settings")] {
        let owner = get(node, namespace, owner);
        let (name, uid) = (&owner["metadata"]["name"], &owner["metadata"]["uid"]);
        let reference = json!({"apiVersion": owner["apiVersion"], "kind": owner["kind"], "name": name, "uid": uid});
        kubectl(&format!("patch {dependent} --patch={}", json!({"metadata": {"ownerReferences": [reference]}})), "");
    }
    settle(node, namespace);
}

/// Restores `shop`, and checks it when the controllers have reacted.
fn restore(node: &Node<'_>, flags: &str, expected: &BTreeMap<String, Value>) {
    let start = revision(node);
    let output = etcdctl(node, &format!("restore-namespace shop --yes {flags}"));
    let preview = String::from_utf8_lossy(&output.stdout);
    assert!(output.status.success() && preview.contains("encrypted with aesgcm:key1"), "{output:?}");
    assert!(!preview.contains("Not restored") && !preview.contains("but check"), "{preview}");
    settle(node, "shop");

    assert_eq!(get(node, "shop", "namespace/shop")["status"]["phase"], "Active");
    assert_eq!(objects(node, "shop"), *expected);
    let address = get(node, "shop", "service/web")["spec"]["clusterIP"].clone();
    poll(|| kubectl(node, "shop", "get ipaddresses", ""), |list| list.contains(&format!("{} ", text(&address))));
    // No further pod has existed at any time.
    let history = parse(&succeed(node.etcdctl().args(["history", "/registry/pods/shop/", "--prefix", "-w=json"]), b""));
    let is_new = |kv: &&Value| kv["version"] == 1 && kv["mod_revision"].as_i64() > Some(start);
    assert_eq!(items(&history["versions"]).iter().map(|it| &it["kv"]).filter(is_new).count(), REPLICAS, "{history}");
}

/// Waits until the controllers have seen the application, and the garbage collector has processed later events.
fn settle(node: &Node<'_>, namespace: &str) {
    let count = |resource: &str| items(&get(node, namespace, resource)["items"]).len();
    poll(|| ["pods", "endpointslices"].map(count), |counts| *counts == [REPLICAS, 1]);
    poll(|| get(node, namespace, "deployment/web"), |it| it["status"]["replicas"] == REPLICAS);
    poll(|| kubectl(node, namespace, "get configmaps", ""), |list| list.contains("kube-root-ca.crt"));
    await_volume(node, namespace, "Bound");
    poll(|| get(node, namespace, "pvc/data"), |claim| claim["status"]["phase"] == "Bound");
    let owner = json!({"apiVersion": "v1", "kind": "ConfigMap", "name": "absent", "uid": "absent"});
    let orphan =
        json!({"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "orphan", "ownerReferences": [owner]}});
    kubectl(node, namespace, "create --filename=-", &orphan.to_string());
    poll(|| kubectl(node, namespace, "get secrets", ""), |list| !list.contains("orphan"));
}

fn await_volume(node: &Node<'_>, name: &str, phase: &str) {
    poll(|| get(node, "default", &format!("pv/{name}")), |volume| volume["status"]["phase"] == phase);
}

/// The identity and the contents of each object.
fn objects(node: &Node<'_>, namespace: &str) -> BTreeMap<String, Value> {
    let contents =
        |it: &Value| json!([it["metadata"]["uid"], it["metadata"]["ownerReferences"], it["spec"], it["data"]]);
    items(&get(node, namespace, RESOURCES)["items"]).iter().map(|it| (label(it), contents(it))).collect()
}

/// The revision of each object, including the Namespace and its pods.
fn revisions(node: &Node<'_>, namespace: &str) -> BTreeMap<String, Value> {
    let (list, itself) =
        (get(node, namespace, &format!("{RESOURCES},pods")), get(node, namespace, &format!("ns/{namespace}")));
    items(&list["items"])
        .iter()
        .chain([&itself])
        .map(|it| (label(it), it["metadata"]["resourceVersion"].clone()))
        .collect()
}

fn label(object: &Value) -> String {
    format!("{}/{}", text(&object["kind"]), text(&object["metadata"]["name"]))
}

fn revision(node: &Node<'_>) -> i64 {
    parse(&succeed(node.etcdctl().args(["get", "any", "-w=json"]), b""))["header"]["revision"].as_i64().unwrap()
}

fn etcdctl(node: &Node<'_>, line: &str) -> Output {
    run(node.etcdctl().args(line.split_whitespace()), b"")
}

#[track_caller]
fn kubectl(node: &Node<'_>, namespace: &str, line: &str, input: &str) -> String {
    let mut kubectl = node.kubectl_command();
    kubectl.args(["--namespace", namespace, "--warnings-as-errors=false"]).args(line.split(' '));
    let output = run(&mut kubectl, input.as_bytes());
    assert!(output.status.success(), "{line}: {output:?}");
    String::from_utf8(output.stdout).unwrap()
}

#[track_caller]
fn get(node: &Node<'_>, namespace: &str, resources: &str) -> Value {
    parse(&kubectl(node, namespace, &format!("get {resources} --output=json"), ""))
}
