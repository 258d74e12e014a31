//! A new release is closed, and a running one stays open until its user chooses. The same holds under Argo CD.

use super::{apply_secret, assert_fails, await_members, deploy, deploy_chart, hook_states, released_chart};
use crate::containers::cluster::{Cluster, await_that, with_cluster};
use crate::containers::json::{items, parse};
use crate::release;
use serde_json::{Deserializer, Value, json};
use std::fs;

const ONE: &str = "--set=replicaCount=1";
const REFUSED: &str = "Connection refused";
const CHOOSE: &str = "Set networkPolicy.allowExternal";

#[test]
fn a_running_release_keeps_its_clients_and_its_backup_until_its_user_chooses() {
    with_cluster(|cluster| {
        cluster.add_shared_claim("backup");
        let values = json!({
            "replicaCount": 1,
            "backup": {"location": "/backup/a"},
            "extraVolumes": [{"name": "backup", "persistentVolumeClaim": {"claimName": "backup"}}],
            "extraVolumeMounts": [{"name": "backup", "mountPath": "/backup"}],
        });
        fs::write(cluster.image.path("values.json"), values.to_string()).unwrap();
        let values = format!("--values={}", cluster.image.path("values.json").display());
        deploy_chart(cluster, "install", &released_chart(cluster), &[&values]).unwrap();
        await_members(cluster, 1);

        assert_fails(cluster, "upgrade", &[&values], CHOOSE);
        assert!(sync(cluster, &[ONE]).unwrap_err().contains(CHOOSE));
        assert_eq!(admitted(cluster), Value::Null);

        let closed = "--set=networkPolicy.allowExternal=namespace";
        assert_fails(cluster, "upgrade", &[&values, closed, "--set=backup.location=/backup/b"], "backup.recipient");
        assert!(deploy(cluster, "upgrade", &[&values, closed]));
        assert!(deploy(cluster, "upgrade", &[&values]));
        assert_eq!(admitted(cluster), json!([{"podSelector": {}}]));
    });
}

#[test]
fn a_new_release_is_closed_and_equals_what_the_api_server_stores() {
    with_cluster(|cluster| {
        for _ in 0..2 {
            sync(cluster, &[ONE]).unwrap();
            await_members(cluster, 1);
        }
        assert_eq!(admitted(cluster), json!([{"podSelector": {}}]));

        let features = "--set=auth.rbac.rootPassword=sesame,auth.token.type=jwt,serviceAccount.create=true,\
            service.type=NodePort,networkPolicy.allowExternal=false,networkPolicy.allowExternalEgress=false,\
            backup.location=s3://bucket,backup.recipient=none,volumePermissions.enabled=false,persistence.labels.a=b";
        let other = cluster.with_namespace("other");
        for (cluster, values) in [(cluster, ONE), (&other, features)] {
            for object in render(cluster, &[values]).iter().filter(|it| hook_of(it).is_none()) {
                let stored = apply_on_server(cluster, object, &["--dry-run=server", "--show-managed-fields"]);
                let owners = items(&stored["metadata"]["managedFields"]);
                let own = owners.iter().find(|it| it["manager"] == "kubectl" && it["operation"] == "Apply").unwrap();
                compare(&own["fieldsV1"], object, &stored, &object["kind"].to_string());
            }
        }
    });
}

#[test]
fn another_namespace_reaches_a_release_only_when_its_pods_have_a_password() {
    with_cluster(|cluster| {
        let _router = cluster.enforce_policies();
        let other = cluster.with_namespace("other");
        assert!(deploy(cluster, "install", &["--wait"]));
        // The only member of another release stands for a client.
        for each in [cluster, &other] {
            assert!(each.helm(&["install", "app", release::chart().to_str().unwrap(), ONE, "--wait"]));
        }
        let try_port = |from: &Cluster, endpoint: &str| {
            let output =
                from.try_kubectl(&["exec", "app-etcd-0", "--", "etcdctl", "--endpoints", endpoint, "get", "a"]);
            if output.status.success() {
                "served".to_owned()
            } else {
                String::from_utf8_lossy(&output.stderr).into_owned()
            }
        };
        let service = "etcd.storage.svc:2379";
        let peer = "etcd-0.etcd-peers.storage.svc:2380";

        await_that("the namespace is served", || try_port(cluster, service) == "served");
        await_that("another is refused", || try_port(&other, service).contains(REFUSED));
        await_that("the peer port is closed", || try_port(cluster, peer).contains(REFUSED));

        // The first new pod cannot start, so the others still serve without a password.
        assert!(deploy(cluster, "upgrade", &["--set=auth.rbac.existingSecret=root"]));
        await_that("the new pod waits", || cluster.get("pods")["items"].to_string().contains("ContainerCreating"));
        assert!(try_port(&other, service).contains(REFUSED));

        apply_secret(cluster, "root", &json!({"etcd-root-password": "sesame"}));
        await_that("another is asked for its user", || try_port(&other, service).contains("user name is empty"));
    });
}

/// The sources that the policy admits to the client port. Null stands for all.
fn admitted(cluster: &Cluster) -> Value {
    cluster.get("networkpolicy/etcd")["spec"]["ingress"][1]["from"].clone()
}

/// Does what Argo CD documents for a sync: it renders without the cluster, runs the early hooks, and applies the rest.
/// The error is the output of the hooks.
pub(super) fn sync(cluster: &Cluster, flags: &[&str]) -> Result<(), String> {
    let objects = render(cluster, flags);
    let mut hooks: Vec<_> =
        objects.iter().filter(|it| hook_of(it).is_some_and(|it| it.contains("pre-install"))).collect();
    hooks.sort_by_key(|it| it["metadata"]["annotations"]["helm.sh/hook-weight"].as_str()?.parse::<i32>().ok());

    for hook in hooks {
        let job = format!("job/{}", hook["metadata"]["name"].as_str().unwrap());
        cluster.kubectl(&["delete", &job, "--ignore-not-found"]);
        apply_on_server(cluster, hook, &[]);

        let mut status = Value::Null;
        await_that(&format!("{job} has ended"), || {
            status = cluster.get(&job)["status"].take();
            status["succeeded"] == 1 || status["failed"] == 1
        });
        if status["failed"] == 1 {
            return Err(hook_states(cluster));
        }
    }
    objects.iter().filter(|it| hook_of(it).is_none()).for_each(|object| drop(apply_on_server(cluster, object, &[])));
    Ok(())
}

fn render(cluster: &Cluster, flags: &[&str]) -> Vec<Value> {
    let file = cluster.image.path("rendered.yaml");
    fs::write(&file, deploy_chart(cluster, "template", &release::chart(), flags).unwrap()).unwrap();
    let convert =
        ["patch", "--local", "--type=merge", "--patch={}", "--output=json", "--filename", file.to_str().unwrap()];
    Deserializer::from_str(&cluster.kubectl(&convert)).into_iter().map(Result::unwrap).collect()
}

fn hook_of(object: &Value) -> Option<&str> {
    object["metadata"]["annotations"]["helm.sh/hook"].as_str()
}

fn apply_on_server(cluster: &Cluster, object: &Value, flags: &[&str]) -> Value {
    let file = cluster.image.path("object.json");
    fs::write(&file, object.to_string()).unwrap();
    parse(
        &cluster.kubectl(
            &[&["apply", "--server-side", "--output=json", "--filename", file.to_str().unwrap()], flags].concat(),
        ),
    )
}

/// Asserts that each field that an apply replaces as a whole is stored as it was rendered. `owned` is a tree of
/// `managedFields`.
fn compare(owned: &Value, rendered: &Value, stored: &Value, path: &str) {
    let fields = owned.as_object().unwrap();
    if fields.is_empty() {
        assert_eq!(rendered, stored, "{path}");
    }

    for (field, owned) in fields {
        // A key of a list may have a default, such as the protocol of a port.
        let select = |parent: &Value| match field.split_once(':') {
            Some(("f", name)) => parent[name].clone(),
            Some(("k", key)) => {
                let key = parse(key);
                let has_key = |item: &&Value| {
                    key.as_object().unwrap().iter().all(|(name, value)| item.get(name).is_none_or(|it| it == value))
                };
                items(parent).iter().find(has_key).unwrap().clone()
            }
            _ => Value::Null,
        };
        compare(owned, &select(rendered), &select(stored), &format!("{path}/{field}"));
    }
}
