//! What `etcdctl` decodes, compared with what kubectl gets from a real API server.

use super::control_plane::Node;
use super::json::{items, parse, text};
use super::runtime::Image;
use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use k8s::{Decoded, Object};
use serde_json::{Deserializer, Value, json};
use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use testkit::command::succeed;
use testkit::poll;

const CONTROLLERS: &str = "serviceaccount,deployment,replicaset,statefulset,daemonset,job,endpoint,endpointslice,\
                           disruption,persistentvolume-binder,clusterrole-aggregation";
/// The kinds that must be among the compared objects.
const KINDS: &str = "APIService ClusterRole ClusterRoleBinding ConfigMap ControllerRevision CronJob \
                     CustomResourceDefinition DaemonSet Deployment EndpointSlice Endpoints Event \
                     HorizontalPodAutoscaler Ingress Job Lease Namespace NetworkPolicy Node PersistentVolume \
                     PersistentVolumeClaim Pod PodDisruptionBudget ReplicaSet Role RoleBinding Secret Service \
                     ServiceAccount StatefulSet StorageClass Widget";
const SECRET: &str = "/registry/secrets/shop/database";
const DEPLOYMENT: &str = "/registry/deployments/shop/web";
const ENCRYPTED: &str = "/registry/podtemplates/shop/encrypted";

#[test]
fn decoded_objects_agree_with_kubectl() {
    let image = Image::unpack();
    let node = Node::init(&image);
    let _etcd = node.start_etcd();
    let provider = json!({"aescbc": {"keys": [{"name": "first", "secret": BASE64_STANDARD.encode([7; 32])}]}});
    let encryption = json!({
        "apiVersion": "apiserver.config.k8s.io/v1", "kind": "EncryptionConfiguration",
        "resources": [{"resources": ["podtemplates"], "providers": [provider]}],
    });
    let file = image.path("encryption.json");
    fs::write(&file, encryption.to_string()).unwrap();
    let _api_server = node.start_api_server_with(&["--encryption-provider-config", file.to_str().unwrap()]);
    create_objects(&node);

    let stored = parse(&etcdctl(&node, "get /registry/ --prefix --write-out=json"));
    let revision = &stored["header"]["revision"];
    let objects: Vec<_> = items(&stored["kvs"]).iter().filter_map(Stored::new).collect();
    assert_eq!(objects.len(), items(&stored["kvs"]).len() - 1, "only one value is encrypted");
    compare_with_kubectl(&node, &objects);

    // kubectl's parser reads the same objects from the YAML.
    let flags = "--decode --show-secrets --show-managed-fields --print-value-only";
    let yaml = etcdctl(&node, &format!("get /registry/ --prefix --rev={revision} {flags}"));
    let convert = "patch --local --type=merge --patch={} --output=json --show-managed-fields --filename=-";
    let converted = kubectl(&node, convert, &yaml);
    let converted: Vec<Value> = Deserializer::from_str(&converted).into_iter().map(Result::unwrap).collect();
    assert_eq!(converted.len(), objects.len());
    for (converted, stored) in converted.iter().zip(&objects) {
        assert_eq!(converted, stored.object.json(), "{}", stored.key);
    }

    let named = "# encrypted by Kubernetes with the provider aescbc and the key first";
    assert_eq!(etcdctl(&node, &format!("get {ENCRYPTED} --decode")), format!("{ENCRYPTED}\n{named}\n"));

    kubectl(&node, "--namespace=shop set image deployment/web web=nginx:1.28", "");
    kubectl(&node, r#"--namespace=shop patch secret database --patch={"stringData":{"password":"hunter3"}}"#, "");
    let changed =
        "  @ .spec.template.spec.containers[0]\n  -         image: nginx:1.27\n  +         image: nginx:1.28\n";
    for command in [format!("diff {DEPLOYMENT} --from={revision}"), format!("history {DEPLOYMENT}")] {
        let output = etcdctl(&node, &command);
        assert!(output.contains(changed) && !output.contains("managedFields"), "{output}");
    }
    let output = etcdctl(&node, &format!("diff {SECRET} --from={revision}"));
    assert!(output.contains("  -   password: (masked)\n  +   password: (masked, changed)\n1 change"), "{output}");
    // `kubectl apply` has also left the plain password in an annotation.
    for command in [format!("get {SECRET} --decode"), format!("history {SECRET}")] {
        let has_password = |output: String| ["hunter", "aHVudGVy"].map(|password| output.contains(password));
        assert_eq!(has_password(etcdctl(&node, &command)), [false, false]);
        assert_eq!(has_password(etcdctl(&node, &format!("{command} --show-secrets"))), [true, true]);
    }
}

/// Applies the objects, and runs the controllers until they have added theirs.
fn create_objects(node: &Node) {
    kubectl(node, "apply --filename=-", include_str!("decoding/objects.yaml"));
    kubectl(node, "wait --for=condition=Established crd/widgets.example.com", "");
    let widget = json!({
        "apiVersion": "example.com/v1", "kind": "Widget", "metadata": {"name": "one"},
        "spec": {"ratio": 0.25, "large": i64::MAX, "nested": [[1, []], [{}]], "k".repeat(2000): {"on": true}},
    });
    kubectl(node, "--namespace=shop apply --filename=-", &widget.to_string());
    let _controllers = node.start_controller_manager(CONTROLLERS);
    let list = "--namespace=shop get pods,endpoints,endpointslices,controllerrevisions,events --output=name";
    let expected = ["pod/web-", "pod/database-0", "pod/import-", "endpoints/", "endpointslice.", "revision.", "event/"];
    poll(|| kubectl(node, list, ""), |names| expected.iter().all(|name| names.contains(name)));
}

struct Stored {
    key: String,
    revision: String,
    object: Object,
}

impl Stored {
    fn new(kv: &Value) -> Option<Stored> {
        let [key, value] = ["key", "value"].map(|field| BASE64_STANDARD.decode(text(&kv[field])).unwrap());
        let Decoded::Object(object) = k8s::decode(&value) else { return None };
        Some(Stored { key: String::from_utf8(key).unwrap(), revision: kv["mod_revision"].to_string(), object })
    }

    /// Its resource for kubectl, such as `Deployment.v1.apps`.
    fn resource(&self) -> String {
        let json = self.served();
        let version = text(&json["apiVersion"]);
        let (group, version) = version.split_once('/').unwrap_or(("", version));
        format!("{}.{version}.{group}", self.object.kind())
    }

    /// The object after the conversions of the API server. CustomResourceDefinitions are stored in a version that is
    /// not served, and claim templates without their type.
    fn served(&self) -> Value {
        let mut json = self.object.json().clone();
        if self.object.api_version() == "apiextensions.k8s.io/v1beta1" {
            json["apiVersion"] = json!("apiextensions.k8s.io/v1");
            let spec = json["spec"].as_object_mut().unwrap();
            let [schema, ..] = ["validation", "version", "preserveUnknownFields"].map(|field| spec.remove(field));
            spec["versions"][0]["schema"] = schema.unwrap();
        }
        if let Some(claim) = json.pointer_mut("/spec/volumeClaimTemplates/0") {
            (claim["apiVersion"], claim["kind"]) = (json!("v1"), json!("PersistentVolumeClaim"));
        }
        json
    }
}

fn compare_with_kubectl(node: &Node, objects: &[Stored]) {
    // The API server has no API for its own records.
    let is_served =
        |it: &&Stored| !["/registry/ranges/", "/registry/masterleases/"].iter().any(|p| it.key.starts_with(p));
    let objects: Vec<_> = objects.iter().filter(is_served).collect();
    let kinds: BTreeSet<_> = objects.iter().map(|stored| stored.object.kind()).collect();
    assert_eq!(KINDS.split(' ').find(|kind| !kinds.contains(kind)), None);

    let resources: BTreeSet<_> = objects.iter().map(|stored| stored.resource()).collect();
    let resources = Vec::from_iter(resources).join(",");
    let list =
        parse(&kubectl(node, &format!("get {resources} --all-namespaces --output=json --show-managed-fields"), ""));
    let served: BTreeMap<_, _> = items(&list["items"]).iter().map(|it| (text(&it["metadata"]["uid"]), it)).collect();
    for stored in &objects {
        let mut served = served[text(&stored.object.json()["metadata"]["uid"])].clone();
        let revision = served["metadata"].as_object_mut().unwrap().remove("resourceVersion").unwrap();
        // The API server renews its lease meanwhile.
        let newer = (revision != stored.revision).then(|| {
            let command = format!("get {} --rev={} --write-out=json", stored.key, text(&revision));
            Stored::new(&parse(&etcdctl(node, &command))["kvs"][0]).unwrap()
        });
        assert_eq!(newer.as_ref().unwrap_or(stored).served(), served, "{}", stored.key);
    }
    println!("{} objects of {} kinds agree", objects.len(), kinds.len());
}

#[track_caller]
fn etcdctl(node: &Node, line: &str) -> String {
    succeed(node.etcdctl().args(line.split(' ')), b"")
}

/// Endpoints are deprecated, so a warning is no error here.
#[track_caller]
fn kubectl(node: &Node, line: &str, input: &str) -> String {
    succeed(node.kubectl_command().arg("--warnings-as-errors=false").args(line.split(' ')), input.as_bytes())
}
