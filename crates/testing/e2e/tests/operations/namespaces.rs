//! `etcdctl restore-namespace` without Kubernetes. The objects are JSON, as with `--storage-media-type=application/json`.

mod deletions;

use crate::archive::support::{Archive, FAST, compact, endpoints, keys_at, moment, revision, text};
use crate::inspect::support::{PATIENT, ROOT, Ran, command, enable_auth, etcdctl, start};
use proto::etcdserverpb::{LeaseGrantRequest, PutRequest};
use quorate_client::Client;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::path::PathBuf;
use testkit::terminal::Terminal;
use testkit::{Cluster, our_program, put};

const NAMESPACE: &str = "namespaces/shop";
const DEFINITION: &str = "apiextensions.k8s.io/customresourcedefinitions/widgets.example.com";
const NOW: &str = "2026-01-01T00:00:00Z";

/// The keys of an API server. Paths are below `/registry/`.
struct Registry {
    cluster: Cluster,
    client: Client,
}

impl Registry {
    /// Has the namespace `shop`.
    async fn start(program: PathBuf, flags: &[&str]) -> Registry {
        let cluster = start("namespaces", vec![program], flags).await;
        let registry = Registry { client: cluster.client(), cluster };
        registry.store(NAMESPACE, json!({})).await;
        registry
    }

    /// Completes an object and stores it. Its UID defaults to its path.
    async fn store(&self, path: &str, mut object: Value) -> i64 {
        let mut segments = path.rsplit('/');
        let kind = if path.starts_with("secrets/") { "Secret" } else { "Example" };
        (object["kind"], object["apiVersion"]) = (json!(kind), json!("example.com/v1"));
        let metadata = &mut object["metadata"];
        (metadata["name"], metadata["namespace"]) = (json!(segments.next()), json!(segments.next()));
        if metadata["uid"].is_null() {
            metadata["uid"] = json!(path);
        }
        self.put(path, object.to_string()).await
    }

    async fn put(&self, path: &str, value: impl AsRef<[u8]>) -> i64 {
        put(&self.client, &format!("/registry/{path}"), value).await
    }

    async fn remove(&self, path: &str) {
        self.client.kv().delete(format!("/registry/{path}")).await.expect("a deletion");
    }

    /// Writes what Kubernetes writes for `kubectl delete namespace shop`. Returns the revision before it.
    async fn delete_namespace(&self) -> i64 {
        let began = self.store(NAMESPACE, json!({"metadata": {"deletionTimestamp": NOW}})).await;
        for path in self.values(0).await.keys().filter(|path| path.rsplit('/').nth(1) == Some("shop")) {
            self.remove(path).await;
        }
        self.remove(NAMESPACE).await;
        began - 1
    }

    async fn values(&self, revision: i64) -> BTreeMap<String, Vec<u8>> {
        keys_at(&self.client, revision).await.iter().map(|kv| (path(kv), kv.value.to_vec())).collect()
    }

    /// The paths that were last written after a revision, grouped by txn.
    async fn txns_after(&self, revision: i64) -> Vec<Vec<String>> {
        let mut txns = BTreeMap::<i64, Vec<String>>::new();
        for kv in keys_at(&self.client, 0).await.iter().filter(|kv| kv.mod_revision > revision) {
            txns.entry(kv.mod_revision).or_default().push(path(kv));
        }
        txns.into_values().collect()
    }

    async fn restore(&self, flags: &str) -> Ran {
        etcdctl(&self.cluster.members[0], &line(&format!("{PATIENT} {flags}"))).await
    }
}

fn line(flags: &str) -> String {
    format!("restore-namespace shop --pause=0s {flags}").trim_end().to_owned()
}

fn path(kv: &quorate_client::KeyValue) -> String {
    String::from_utf8_lossy(&kv.key).trim_start_matches("/registry/").to_owned()
}

/// An object whose controller is stored at `path`.
fn owned_by(kind: &str, path: &str) -> Value {
    let owner = json!({"kind": kind, "name": path.rsplit('/').next(), "uid": path, "controller": true});
    json!({"metadata": {"ownerReferences": [owner]}})
}

fn definition(version: &str) -> Value {
    json!({"spec": {"scope": "Namespaced", "versions": [{"name": version}]}})
}

/// The objects of a list in the JSON output.
fn objects<'a>(report: &'a Value, list: &str) -> Vec<&'a str> {
    report[list].as_array().expect("a list").iter().map(|entry| text(&entry["object"])).collect()
}

async fn owners_return_first_and_the_namespace_last(program: PathBuf) {
    let registry = Registry::start(program, &[]).await;
    let bystanders = ["namespaces/shop-2", "pods/shop-2/shop", "minions/shop", "example.com/gadgets/shop"];
    let token =
        json!({"metadata": {"annotations": {"kubernetes.io/service-account.uid": "serviceaccounts/shop/robot"}}});
    for (path, object) in [
        (DEFINITION, definition("v1")),
        ("example.com/widgets/shop/w", json!({})),
        ("deployments/shop/web", owned_by("Widget", "example.com/widgets/shop/w")),
        ("replicasets/shop/web-1", owned_by("Deployment", "deployments/shop/web")),
        ("pods/shop/web-1-a", owned_by("ReplicaSet", "replicasets/shop/web-1")),
        ("persistentvolumeclaims/shop/scratch", owned_by("Pod", "pods/shop/web-1-a")),
        ("pods/shop/bare", json!({})),
        ("secrets/shop/password", json!({"data": {"a": "hunter2"}})),
        ("secrets/shop/token", token),
        ("serviceaccounts/shop/robot", json!({})),
        ("services/specs/shop/web", json!({"spec": {"selector": {"app": "web"}}})),
        ("services/endpoints/shop/web", json!({})),
        ("services/endpoints/shop/manual", json!({})),
        ("configmaps/shop/tenant", owned_by("Namespace", NAMESPACE)),
    ] {
        registry.store(path, object).await;
    }
    let lease = registry.client.lease_grant(LeaseGrantRequest { ttl: 600, id: 0 }).await.expect("a lease").id;
    let event = PutRequest { key: "/registry/events/shop/e".into(), lease, ..PutRequest::default() };
    registry.client.put(event).await.expect("a put");
    for path in bystanders {
        registry.store(path, json!({})).await;
    }
    let good = registry.delete_namespace().await;
    for path in bystanders {
        registry.remove(path).await;
    }
    let deleted = revision(&registry.client).await;

    let title = format!("namespace shop to revision {good} writes 11 objects");
    let preview = registry.restore("").await;
    preview.expect(1, &[&title, "  created secrets/password\n", "  pods: 1\n", "pods/bare: it returns", "add --yes"]);
    let report = registry.restore("--dry-run -w json").await.json();
    assert_eq!(report["skipped"], json!({"endpoints": 1, "events": 1, "pods": 1}));
    assert_eq!(objects(&report, "not_restored"), ["persistentvolumeclaims/scratch"]);
    assert!(!format!("{preview:?}{report}").contains("hunter2"));
    assert_eq!(revision(&registry.client).await, deleted);

    registry.restore("--yes").await.expect(1, &["not restored: 1 object", "Restored 11 objects"]);
    let expected = "example.com/widgets/shop/w pods/shop/bare secrets/shop/password serviceaccounts/shop/robot \
                    services/endpoints/shop/manual services/specs/shop/web deployments/shop/web secrets/shop/token \
                    replicasets/shop/web-1 namespaces/shop configmaps/shop/tenant";
    assert_eq!(registry.txns_after(deleted).await, expected.split(' ').map(|path| [path]).collect::<Vec<_>>());
    let old = registry.values(good).await;
    assert!(registry.values(0).await.iter().all(|(path, value)| old[path] == *value));

    registry.restore("--yes").await.expect(1, &["shop exists", &format!("--rev {good}")]);
    registry.restore(&format!("--rev {good} --yes")).await.expect(1, &["Nothing to restore"]);
}

#[tokio::test]
async fn a_deleted_namespace_returns_in_order_and_alone() {
    owners_return_first_and_the_namespace_last(our_program()).await;
}

#[tokio::test]
async fn a_state_that_would_vanish_again_is_refused_with_a_better_one() {
    let registry = Registry::start(our_program(), &[]).await;
    let good = registry.store("secrets/shop/a", json!({})).await;
    let advice = format!("The last revision before its deletion is --rev {good}");
    let began = registry.store(NAMESPACE, json!({"metadata": {"deletionTimestamp": NOW}})).await;
    registry.restore(&format!("--rev {good} -y")).await.expect(1, &["is Terminating", "snapshot save", &advice]);
    registry.delete_namespace().await;
    let gone = revision(&registry.client).await;

    registry.restore(&format!("--rev {began} -y")).await.expect(1, &["was already Terminating", &advice]);
    registry.restore(&format!("--rev {gone} -y")).await.expect(1, &["did not exist", &advice]);
    registry.restore("--rev 1000 -y").await.expect(1, &["does not exist yet"]);
    registry.restore("--etcd-prefix other -y").await.expect(1, &["/other/namespaces/shop was not found"]);
    registry.restore("--rev 0").await.expect(128, &["1 or more"]);
    registry.restore("--time 2026-01-01T00:00:00Z").await.expect(128, &["--time needs --archive"]);
    registry.restore("other").await.expect(128, &["needs 1 argument"]);
    etcdctl(&registry.cluster.members[0], "restore-namespace a/b").await.expect(128, &["not the name of a namespace"]);
    compact(&registry.client, began).await;
    registry.restore("-y").await.expect(1, &["--archive reads it from a backup"]);
    registry.restore(&format!("--rev {good} -y")).await.expect(1, &["has been compacted", "--archive"]);
    assert_eq!(revision(&registry.client).await, gone);
}

#[tokio::test]
async fn the_preview_names_what_cannot_return() {
    // An owner and its dependent do not fit into one txn.
    let registry = Registry::start(our_program(), &["--max-txn-ops=2"]).await;
    let service = |address: &str, port: u16| json!({"spec": {"clusterIPs": [address], "ports": [{"nodePort": port}]}});
    let claim = |volume: &str| json!({"spec": {"volumeName": volume}});
    let released = |uid: &str, policy: &str| {
        let spec = json!({"claimRef": {"uid": uid}, "persistentVolumeReclaimPolicy": policy});
        json!({"spec": spec, "status": {"phase": "Released"}})
    };
    for (path, object) in [
        ("example.com/widgets/shop/w", json!({})),
        ("secrets/shop/of-w", owned_by("Widget", "example.com/widgets/shop/w")),
        ("secrets/shop/of-tenant", owned_by("Tenant", "example.com/tenants/t")),
        ("configmaps/shop/leaving", json!({"metadata": {"deletionTimestamp": NOW}})),
        ("services/specs/shop/address", service("192.0.2.1", 30001)),
        ("services/specs/shop/port", service("192.0.2.2", 30002)),
        ("services/specs/shop/headless", service("None", 0)),
        ("persistentvolumeclaims/shop/deleted", claim("a")),
        ("persistentvolumeclaims/shop/deleting", claim("b")),
        ("persistentvolumeclaims/shop/retained", claim("c")),
        ("persistentvolumeclaims/shop/taken", claim("d")),
    ] {
        registry.store(path, object).await;
    }
    let good = registry.delete_namespace().await;
    for (path, object) in [
        ("services/specs/other/new", service("192.0.2.1", 30002)),
        ("services/specs/other/headless", service("None", 0)),
        ("persistentvolumes/b", released("persistentvolumeclaims/shop/deleting", "Delete")),
        ("persistentvolumes/c", released("persistentvolumeclaims/shop/retained", "Retain")),
        ("persistentvolumes/d", released("another", "Retain")),
    ] {
        registry.store(path, object).await;
    }

    let ran = registry.restore("--yes").await;
    ran.expect(
        1,
        &[
            "example.com/w: its CustomResourceDefinition is gone. Install that, and run the command again with --rev",
            "secrets/of-w: its owner Widget w does not return",
            "secrets/of-tenant: its owner Tenant t is not in the namespace",
            "configmaps/leaving: it was being deleted",
            "services/address: its cluster IP 192.0.2.1 now belongs to the Service other/new",
            "services/port: its node port 30002 now belongs",
            "deleted: its volume a has been deleted",
            "deleting: its volume b is being deleted",
            "taken: its volume d now belongs to another claim",
            &format!("run it again soon with --rev {good}.\nRestored 7 objects"),
            "not restored: 5 objects",
        ],
    );
    assert!(!ran.stdout.contains("retained:"), "{ran:?}");

    let again = format!("--rev {good} --yes");
    registry.store(DEFINITION, definition("v2")).await;
    registry.restore(&again).await.expect(1, &["Nothing to restore", "no longer has a namespaced version v1"]);
    let defined = registry.store(DEFINITION, definition("v1")).await;
    registry.restore(&again).await.expect(1, &["Restored 2 objects"]);
    assert_eq!(registry.txns_after(defined).await, [["example.com/widgets/shop/w"], ["secrets/shop/of-w"]]);
}

#[tokio::test]
async fn an_existing_namespace_keeps_its_newer_objects() {
    let registry = Registry::start(our_program(), &[]).await;
    for path in ["deployments/shop/changed", "deployments/shop/busy", "deployments/shop/replaced"] {
        registry.store(path, json!({})).await;
    }
    registry.store("replicasets/shop/of-replaced", owned_by("Deployment", "deployments/shop/replaced")).await;
    registry.store("persistentvolumeclaims/shop/grown", json!({})).await;
    registry.store("persistentvolumeclaims/shop/replaced", json!({})).await;
    let good = registry.store("secrets/shop/leaving", json!({})).await;
    registry.remove("replicasets/shop/of-replaced").await;
    for (path, object) in [
        (NAMESPACE, json!({"metadata": {"uid": "new", "labels": {"a": "b"}}})),
        ("deployments/shop/changed", json!({"spec": 2})),
        ("deployments/shop/busy", json!({"status": 2})),
        ("deployments/shop/replaced", json!({"metadata": {"uid": "new"}, "spec": 2})),
        ("persistentvolumeclaims/shop/grown", json!({"spec": 2})),
        ("persistentvolumeclaims/shop/replaced", json!({"metadata": {"uid": "new"}, "spec": 2})),
        ("secrets/shop/leaving", json!({"metadata": {"deletionTimestamp": NOW}})),
        ("secrets/shop/new", json!({})),
    ] {
        registry.store(path, object).await;
    }
    let mut expected = registry.values(0).await;

    let report = registry.restore(&format!("--rev {good} --yes -w json")).await.json_of(1);
    assert_eq!(report["changes"], json!([{"object": "deployments/changed", "change": "changed"}]));
    assert_eq!(report["kept"], json!(["secrets/new"]));
    assert_eq!(
        objects(&report, "not_restored"),
        [
            "deployments/replaced",
            "replicasets/of-replaced",
            "persistentvolumeclaims/grown",
            "persistentvolumeclaims/replaced",
            "secrets/leaving",
            NAMESPACE
        ]
    );
    assert_eq!(report["not_restored"][3]["reason"], "an existing claim is not overwritten");
    expected.extend(registry.values(good).await.remove_entry("deployments/shop/changed"));
    assert_eq!(registry.values(0).await, expected);
}

#[tokio::test]
async fn jobs_that_run_again_and_owners_that_were_created_again_are_named() {
    let registry = Registry::start(our_program(), &[]).await;
    let owner = "deployments/shop/web";
    for path in ["jobs/shop/once", "cronjobs/shop/nightly", owner] {
        registry.store(path, json!({})).await;
    }
    let good = registry.store("secrets/shop/owned", owned_by("Deployment", owner)).await;
    registry.remove("cronjobs/shop/nightly").await;
    registry.store("jobs/shop/once", json!({"spec": 2})).await;
    for path in [owner, "secrets/shop/owned"] {
        registry.store(path, json!({"metadata": {"uid": "new"}})).await;
    }

    let report = registry.restore(&format!("--rev {good} --dry-run -w json")).await.json();
    assert_eq!(objects(&report, "cautions"), ["cronjobs/nightly", "jobs/once"]);
    let reason = "its owner Deployment web was created again, and is another object now";
    assert_eq!(report["not_restored"], json!([{"object": "secrets/owned", "reason": reason}]));
}

#[tokio::test]
async fn an_object_under_a_retired_encryption_key_returns_only_on_request() {
    let registry = Registry::start(our_program(), &[]).await;
    let encrypted = |key: &str| format!("k8s:enc:aescbc:v1:{key}:data");
    registry.put("secrets/shop/deleted", encrypted("old")).await;
    registry.put("secrets/shop/recent", encrypted("new")).await;
    registry.put("configmaps/shop/last", encrypted("old")).await;
    registry.store("secrets/shop/plain", json!({})).await;
    let good = registry.put("secrets/shop/rotated", encrypted("old")).await;
    for path in ["secrets/shop/deleted", "secrets/shop/recent", "secrets/shop/plain", "configmaps/shop/last"] {
        registry.remove(path).await;
    }
    registry.put("secrets/shop/rotated", encrypted("new")).await;

    let report = registry.restore(&format!("--rev {good} --yes -w json")).await.json_of(1);
    assert_eq!(objects(&report, "changes"), ["secrets/recent"]);
    assert_eq!(
        objects(&report, "not_restored"),
        ["secrets/plain", "configmaps/last", "secrets/deleted", "secrets/rotated"]
    );
    registry.restore(&format!("--rev {good} --yes --allow-unused-keys")).await.expect(0, &["Restored 4 objects"]);
    assert_eq!(registry.values(0).await, registry.values(good).await);

    let good = registry.delete_namespace().await;
    registry.put("namespaces/other", encrypted("new")).await;
    registry.restore(&format!("--rev {good} --yes")).await.expect(1, &["nothing is written: it is not encrypted"]);
}

#[tokio::test]
async fn a_deployment_shares_a_txn_with_its_newest_replica_set_in_an_existing_namespace() {
    let registry = Registry::start(our_program(), &[]).await;
    let web = "deployments/shop/web";
    registry.store(web, json!({})).await;
    for (name, rollout) in [("a", "9"), ("b", "10")] {
        let mut object = owned_by("Deployment", web);
        object["metadata"]["annotations"] = json!({"deployment.kubernetes.io/revision": rollout});
        registry.store(&format!("replicasets/shop/{name}"), object).await;
    }
    registry.store("secrets/shop/of-b", owned_by("ReplicaSet", "replicasets/shop/b")).await;
    let good = registry.delete_namespace().await;
    let created = registry.store(NAMESPACE, json!({"metadata": {"uid": "new"}})).await;

    registry.restore(&format!("--rev {good} --yes")).await.expect(0, &["Restored 4 objects"]);
    let expected = [vec![web, "replicasets/shop/b"], vec!["replicasets/shop/a"], vec!["secrets/shop/of-b"]];
    assert_eq!(registry.txns_after(created).await, expected);
}

#[tokio::test]
async fn a_concurrent_change_stops_it_and_the_next_run_does_the_rest() {
    let registry = Registry::start(our_program(), &[]).await;
    for number in 10..50 {
        registry.store(&format!("configmaps/shop/{number}"), json!({"data": number})).await;
    }
    let good = registry.delete_namespace().await;
    let asked = || {
        let mut terminal =
            Terminal::run(&mut command(&registry.cluster.members[0], &line(&format!("{PATIENT} --rev {good}"))), 200);
        terminal.wait_for(&["Not shown: 21 more", "Change 41 keys? [y/N]"]);
        terminal
    };

    let mut terminal = asked();
    registry.store(NAMESPACE, json!({"metadata": {"uid": "new"}})).await;
    terminal.type_keys(b"y\n");
    terminal.wait_for(&["a key has changed since the preview; 0 of 41 keys were restored"]);
    registry.remove(NAMESPACE).await;

    let mut terminal = asked();
    registry.store("configmaps/shop/40", json!({})).await;
    terminal.type_keys(b"y\n");
    terminal.wait_for(&["a key has changed since the preview", &format!("again with --rev {good}")]);
    let partial = registry.values(0).await;
    assert!(partial.contains_key("configmaps/shop/10") && !partial.contains_key(NAMESPACE), "{:?}", partial.keys());

    registry.restore(&format!("--rev {good} --yes")).await.expect(0, &["changed configmaps/40"]);
    assert_eq!(registry.values(0).await, registry.values(good).await);
}

#[tokio::test]
async fn encrypted_objects_and_cycles_of_owners_return_with_users() {
    let registry = Registry::start(our_program(), &[]).await;
    registry.put("secrets/shop/a", b"k8s:enc:aescbc:v1:key1:\xff\x00a").await;
    registry.put("deployments/shop/web", b"k8s:enc:aescbc:v1:key1:\xff\x00b").await;
    registry.store("configmaps/shop/of-a", owned_by("Secret", "secrets/shop/a")).await;
    registry.store("configmaps/shop/x", owned_by("ConfigMap", "configmaps/shop/y")).await;
    registry.store("configmaps/shop/y", owned_by("ConfigMap", "configmaps/shop/x")).await;
    registry.store(NAMESPACE, owned_by("ConfigMap", "configmaps/shop/x")).await;
    let good = registry.delete_namespace().await;
    let (member, deleted) = (&registry.cluster.members[0], revision(&registry.client).await);

    enable_auth(member).await;
    registry.restore(&format!("--rev {good} --yes --user=friend:f")).await.expect(1, &["permission denied"]);
    let notes = ["encrypted with aescbc:key1", "Objects of deployments cannot be decoded"];
    registry.restore(&format!("--yes {ROOT}")).await.expect(0, &notes);
    etcdctl(member, &format!("auth disable {ROOT} {PATIENT}")).await.expect(0, &[]);

    assert_eq!(registry.values(0).await, registry.values(good).await);
    let expected = [
        "configmaps/shop/x",
        "configmaps/shop/y",
        "deployments/shop/web",
        "secrets/shop/a",
        "configmaps/shop/of-a",
        NAMESPACE,
    ];
    assert_eq!(registry.txns_after(deleted).await.concat(), expected);
}

#[tokio::test]
async fn a_compacted_namespace_returns_from_an_archive_or_a_snapshot_file() {
    let (registry, archive) = (Registry::start(our_program(), &[]).await, Archive::new());
    let endpoint = endpoints(&registry.cluster);
    let etcdctl = async |line: &str| archive.shell(&format!("etcdctl --endpoints {endpoint} {line}")).await;
    let mut archiver = archive.start(&endpoint, FAST).await;
    registry.store("secrets/other/a", json!({})).await;
    archiver.stored(registry.store("secrets/shop/a", json!({})).await).await;
    let time = moment().await;
    etcdctl("snapshot save early.db").await.expect(0, &[]);
    registry.store("secrets/shop/b", json!({})).await;
    let good = registry.delete_namespace().await;
    registry.remove("secrets/other/a").await;
    etcdctl("snapshot save late.db").await.expect(0, &[]);
    let deleted = revision(&registry.client).await;
    archiver.stored(deleted).await;
    archiver.stop().await;
    compact(&registry.client, deleted).await;

    let at_time = format!("\"$ARCHIVE\" --time {time}");
    for (source, expected) in [("early.db", 2), ("late.db", 3), (&at_time, 2), ("\"$ARCHIVE\"", 3)] {
        let report = etcdctl(&line(&format!("--dry-run -w json --archive {source}"))).await.json();
        assert_eq!(objects(&report, "changes"), [NAMESPACE, "secrets/a", "secrets/b"][..expected], "{source}");
    }
    let refused = etcdctl(&line(&format!("--archive \"$ARCHIVE\" --rev {}", good + 2))).await;
    refused.expect(1, &["was already Terminating", &format!("--rev {good}")]);
    etcdctl(&line("--archive \"$ARCHIVE\" --yes")).await.expect(0, &[&format!("3 objects to revision {good}.")]);
    assert_eq!(registry.txns_after(deleted).await.concat(), ["secrets/shop/a", "secrets/shop/b", NAMESPACE]);
    etcdctl(&line("--archive late.db --yes")).await.expect(1, &["shop exists", &format!("--rev {good}")]);
}

#[cfg(feature = "all")]
mod with_etcd {
    use testkit::{etcd_3_5, etcd_3_7};

    #[tokio::test]
    async fn a_deleted_namespace_returns_in_order_and_alone() {
        for program in [etcd_3_5("etcd"), etcd_3_7("etcd")] {
            super::owners_return_first_and_the_namespace_last(program).await;
        }
    }
}
