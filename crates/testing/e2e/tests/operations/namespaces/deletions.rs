//! Deletions that began before that of the namespace, and those that a finalizer holds.

use super::{NAMESPACE, NOW, Registry, line, objects, owned_by};
use crate::archive::support::{Archive, FAST, compact, endpoints, revision};
use serde_json::{Value, json};
use testkit::our_program;

const WEB: &str = "deployments/shop/web";
const CLAIM: &str = "persistentvolumeclaims/shop/data";

fn held_by(finalizer: &str) -> Value {
    json!({"metadata": {"deletionTimestamp": NOW, "finalizers": [finalizer]}})
}

#[tokio::test]
async fn workloads_that_were_deleted_first_are_named_from_every_source() {
    let (registry, archive) = (Registry::start(our_program(), &[]).await, Archive::new());
    let endpoint = endpoints(&registry.cluster);
    let etcdctl = async |line: &str| archive.shell(&format!("etcdctl --endpoints {endpoint} {line}")).await;
    let mut archiver = archive.start(&endpoint, FAST).await;
    let obsolete = registry.store("configmaps/shop/obsolete", json!({})).await;
    archiver.stored(obsolete).await;
    registry.remove("configmaps/shop/obsolete").await;
    registry.store(WEB, json!({})).await;
    registry.store("replicasets/shop/web-1", owned_by("Deployment", WEB)).await;
    let whole = registry.store(CLAIM, json!({})).await;
    registry.store(CLAIM, held_by("kubernetes.io/pvc-protection")).await;
    registry.remove(WEB).await;
    registry.remove("replicasets/shop/web-1").await;
    let good = registry.delete_namespace().await;
    etcdctl("snapshot save history.db").await.expect(0, &[]);
    archiver.stored(revision(&registry.client).await).await;
    archiver.stop().await;

    let expected = json!([
        {"object": "deployments/web", "revision": whole + 1},
        {"object": "persistentvolumeclaims/data", "revision": whole},
        {"object": "configmaps/obsolete", "revision": obsolete},
    ]);
    let given = format!("--rev {good}");
    for flags in ["", given.as_str(), "--archive history.db", "--archive \"$ARCHIVE\""] {
        let report = etcdctl(&line(&format!("--dry-run -w json {flags}"))).await.json();
        assert_eq!(objects(&report, "changes"), [NAMESPACE], "{flags}");
        assert_eq!(report["deleted_earlier"], expected, "{flags}");
        assert_eq!(report["earlier_revision"], whole, "{flags}");
    }
    let named = format!("  deployments/web: --rev {}\n", whole + 1);
    registry.restore("--yes").await.expect(1, &[&named, &format!("--rev {whole} has 2 of them")]);
    registry.restore(&format!("--rev {whole} --yes")).await.expect(0, &["Restored 3 objects"]);
    assert_eq!(registry.values(0).await, registry.values(whole).await);
}

#[tokio::test]
async fn routine_deletions_and_those_of_other_namespaces_are_not_named() {
    let registry = Registry::start(our_program(), &[]).await;
    registry.store("secrets/shop/of-former-namespace", json!({})).await;
    registry.delete_namespace().await;
    registry.store(NAMESPACE, json!({})).await;
    registry.store(WEB, json!({})).await;
    for (path, object) in [
        ("events/shop/e", json!({})),
        ("leases/shop/leader", json!({})),
        ("replicasets/shop/web-1", owned_by("Deployment", WEB)),
        ("pods/shop/web-0-a", owned_by("ReplicaSet", "replicasets/shop/web-0")),
        ("jobs/shop/done", json!({"status": {"conditions": [{"type": "Complete", "status": "True"}]}})),
        ("secrets/shop/replaced", json!({})),
        ("deployments/shop-2/web", json!({})),
    ] {
        registry.store(path, object).await;
        registry.remove(path).await;
    }
    registry.store("secrets/shop/replaced", json!({})).await;
    registry.delete_namespace().await;

    let report = registry.restore("--dry-run -w json").await.json();
    assert_eq!(report["deleted_earlier"], json!([]));
    assert!(!report["notes"].to_string().contains("not named"), "{report}");
}

#[tokio::test]
async fn the_preview_says_where_a_compaction_ends_the_search() {
    let registry = Registry::start(our_program(), &[]).await;
    registry.store("secrets/shop/a", json!({})).await;
    registry.remove("secrets/shop/a").await;
    let whole = registry.store(WEB, json!({})).await;
    registry.remove(WEB).await;
    registry.delete_namespace().await;
    compact(&registry.client, whole).await;

    let limit = format!("deleted up to revision {whole} are not named");
    registry.restore("--dry-run").await.expect(0, &[&format!("deployments/web: --rev {whole}\n"), &limit]);
}

#[tokio::test]
async fn a_terminating_namespace_gets_a_preview_with_its_finalizers_and_no_write() {
    let (registry, archive) = (Registry::start(our_program(), &[]).await, Archive::new());
    let endpoint = endpoints(&registry.cluster);
    let etcdctl = async |line: &str| archive.shell(&format!("etcdctl --endpoints {endpoint} {line}")).await;
    registry.store(WEB, json!({})).await;
    let good = registry.store(CLAIM, json!({})).await;
    etcdctl("snapshot save early.db").await.expect(0, &[]);
    let mut namespace = json!({"metadata": {"deletionTimestamp": NOW}, "spec": {"finalizers": ["kubernetes"]}});
    registry.store(NAMESPACE, namespace.clone()).await;
    registry.restore("--dry-run").await.expect(1, &["writes 3 objects", "  namespaces/shop: kubernetes\n"]);

    namespace["metadata"]["finalizers"] = json!(["example.com/a"]);
    namespace["spec"]["finalizers"] = json!(["kubernetes", "example.com/b"]);
    registry.store(NAMESPACE, namespace).await;
    registry.remove(WEB).await;
    let held = registry.store(CLAIM, held_by("example.com/c")).await;
    let expected = json!([
        {"object": NAMESPACE, "finalizer": "example.com/a"},
        {"object": NAMESPACE, "finalizer": "example.com/b"},
        {"object": "persistentvolumeclaims/data", "finalizer": "example.com/c"},
    ]);
    let given = format!("--rev {good}");
    for flags in ["", given.as_str(), "--archive early.db"] {
        let ran = etcdctl(&line(&format!("--yes -w json {flags}"))).await;
        let report: Value = serde_json::from_str(&ran.expect(1, &["is Terminating"]).stdout).expect("JSON");
        assert_eq!(objects(&report, "changes"), ["deployments/web", NAMESPACE, "persistentvolumeclaims/data"]);
        assert_eq!(report["blockers"], expected, "{flags}");
        assert_eq!(report["terminating"], true, "{flags}");
    }

    compact(&registry.client, held).await;
    let blocker = "example.com/c of persistentvolumeclaims/data";
    registry.restore("--yes").await.expect(1, &["is Terminating", blocker, "no preview", "--archive reads it"]);
    assert_eq!(revision(&registry.client).await, held);
}
