//! Releases of Bitnami's chart are taken over, and given back. `compat/charts/bitnami` stands in for that chart, and
//! runs etcd 3.5.1, whose data could diverge in a mixed cluster.

use super::access::sync;
use super::{
    apply_secret, assert_fails, await_members, await_name, containers, deploy, deploy_chart, exec, hook_states,
    lose_volume, uninstall, upgrade,
};
use crate::containers::cluster::{Cluster, await_that, with_cluster};
use crate::containers::json::{parse, text};
use crate::release;
use crate::tools::command;
use serde_json::json;
use std::fs;
use std::os::unix::fs::chown;
use std::path::PathBuf;
use testkit::command::succeed;
use testkit::{manual, project_root};

const DOMAIN: &str = "--set=clusterDomain=cluster.test";
const TAKE_OVER: &str = "--set=takeOverBitnami=true";
const NO_AUTH: &str = "--set=auth.rbac.create=false";
const QUOTA: &str = r#"--set-json=extraEnvVars=[{"name":"ETCD_QUOTA_BACKEND_BYTES","value":"4294967296"}]"#;

#[test]
fn three_running_members_with_users_are_taken_over_and_given_back() {
    with_cluster(|cluster| {
        let values = [DOMAIN, QUOTA, "--set=replicaCount=3"];
        install_bitnami(cluster, &values);
        let ids = await_members(cluster, 3);
        for line in ["put name joe", "user add root:sesame", "user add app:secret", "user grant-role app root"] {
            exec(cluster, &format!("etcdctl {line}"));
        }
        exec(cluster, "etcdctl user grant-role root root");
        exec(cluster, "etcdctl auth enable");

        cluster.script("helm get values etcd --output yaml > bitnami.yaml");
        assert_fails(cluster, "upgrade", &values, "set takeOverBitnami=true");
        assert_fails(cluster, "upgrade", &[TAKE_OVER, QUOTA], "Check clusterDomain");
        assert_fails(cluster, "upgrade", &[TAKE_OVER, DOMAIN], "ETCD_QUOTA_BACKEND_BYTES, which extraEnvVars lacks");
        apply_secret(cluster, "wrong", &json!({"etcd-root-password": "wrong"}));
        for (setting, reason) in [
            ("--set=replicaCount=5", "with replicaCount=3"),
            ("--set=auth.rbac.create=false", "with auth.rbac.create=true"),
            ("--set=auth.rbac.rootPassword=other", "differs from the Secret"),
            ("--set=podSecurityContext.runAsUser=7", "belong to the user 1001"),
            ("--set=auth.rbac.existingSecret=etcd", "Helm would delete the Secret etcd"),
            ("--set=auth.token.privateKey.existingSecret=absent", "there is no Secret absent"),
            ("--set=extraVolumeMounts[0].name=absent,extraVolumeMounts[0].mountPath=/a", "\"etcd-check\" is invalid"),
            ("--set=auth.rbac.existingSecret=wrong", "etcd-check-root"),
        ] {
            assert_fails(cluster, "upgrade", &[TAKE_OVER, DOMAIN, QUOTA, setting], reason);
        }
        assert!(hook_states(cluster).contains("authentication failed"));

        assert!(deploy(cluster, "upgrade", &["--reset-then-reuse-values", TAKE_OVER, "--wait"]));
        assert_eq!(await_name(cluster, 3, "joe"), ids);
        assert!(cluster.helm(&["test", "etcd"]));

        // The generated key stays, so a token outlasts a rollout.
        let token = log_in(cluster);
        let before = containers(cluster);
        assert!(upgrade(cluster, "autoCompactionRetention=2h"));
        assert_eq!(await_members(cluster, 3), ids);
        assert!(containers(cluster).iter().all(|id| !before.contains(id)));
        post(cluster, "kv/range", &token, r#"{"key": "bmFtZQ=="}"#);

        assert_fails(cluster, "upgrade", &["--reuse-values", "--set=takeOverBitnami=false"], "keep it at true");
        assert_fails(cluster, "upgrade", &["--reuse-values", "--set=auth.rbac.rootPassword=other"], "user passwd root");
        exec(cluster, "etcdctl put name kim");
        lose_volume(cluster);
        for size in [5, 3] {
            assert!(upgrade(cluster, &format!("replicaCount={size}")));
            await_name(cluster, size, "kim");
        }

        let smaller = ["--reuse-values", "--set=returnToBitnami=true,replicaCount=1"];
        assert_fails(cluster, "upgrade", &smaller, "the cluster has 3 members");
        assert!(upgrade(cluster, "returnToBitnami=true"));
        return_to_bitnami(cluster);
        let read = exec(cluster, "etcdctl --user=app:secret get name");
        assert_eq!(read, "name\nkim\n");
        assert!(exec(cluster, "etcdctl --user=root:sesame endpoint status").contains("3.5.1"));
    });
}

/// Bitnami's scripts give up enabling authentication if the first start is slow (bitnami/charts#20401).
#[test]
fn the_real_state_of_authentication_and_the_real_variables_decide() {
    with_cluster(|cluster| {
        let variables = |data| {
            cluster
                .apply(&json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "more"}, "data": data}));
        };
        variables(json!({"ETCD_AUTO_COMPACTION_RETENTION": "2h"}));
        install_bitnami(cluster, &[DOMAIN, "--set=extraEnvVarsCM=more"]);
        await_members(cluster, 1);
        exec(cluster, "etcdctl put name joe");

        let flags =
            ["--reset-then-reuse-values", TAKE_OVER, "--set=replicaCount=1,autoCompactionRetention=2h", "--wait"];
        assert_fails(cluster, "upgrade", &flags, "etcd-check-settings");
        assert!(hook_states(cluster).contains("ETCD_AUTO_COMPACTION_RETENTION"));
        variables(json!({"ETCD_CFG_MAX_TXN_OPS": "500"}));
        assert_fails(cluster, "upgrade", &flags, "etcd-check-settings");
        assert!(hook_states(cluster).contains("give that setting as ETCD_MAX_TXN_OPS"));

        // Under Argo CD, a hook refuses what would need authentication, from the first sync on.
        variables(json!({"ETCD_MAX_TXN_OPS": "500"}));
        let assert_needs_auth = |setting| {
            let output = sync(cluster, &[TAKE_OVER, DOMAIN, "--set=replicaCount=1", setting]).unwrap_err();
            assert!(output.contains("authentication is off"), "{output}");
        };
        let exposed = "--set=auth.rbac.create=false,service.type=NodePort";
        assert_needs_auth(exposed);

        assert!(deploy(cluster, "upgrade", &flags));
        await_members(cluster, 1);
        assert_fails(cluster, "upgrade", &["--reuse-values", "--set=service.type=NodePort"], "etcdctl auth status");
        for setting in ["logLevel=warn", "auth.rbac.create=false"] {
            await_members(cluster, 1);
            assert!(post(cluster, "kv/range", "", r#"{"key": "bmFtZQ=="}"#).contains("am9l"));
            assert!(upgrade(cluster, setting));
        }

        await_members(cluster, 1);
        assert_needs_auth("--set=auth.rbac.existingSecret=root");
        assert_needs_auth(exposed);

        // A password that comes later is meant.
        assert!(upgrade(cluster, "auth.rbac.create=true"));
        await_members(cluster, 1);
        assert!(exec(cluster, "etcdctl auth status").contains("Status: true"));
    });
}

#[test]
fn the_volume_of_an_uninstalled_member_stays_untouched_until_it_is_taken_over() {
    with_cluster(|cluster| {
        assert_fails(cluster, "install", &[TAKE_OVER, NO_AUTH], "no claim data-etcd-0");
        install_bitnami(cluster, &[DOMAIN, NO_AUTH]);
        let ids = await_members(cluster, 1);
        exec(cluster, "etcdctl put name joe");
        uninstall(cluster);
        let before = files(cluster);

        assert_fails(cluster, "install", &[], "set takeOverBitnami=true");
        assert_fails(cluster, "install", &[TAKE_OVER, DOMAIN, NO_AUTH], "with replicaCount=1");

        // Argo CD renders the chart without access to the cluster.
        let manifest = cluster.image.path("manifest.yaml");
        let rendered = deploy_chart(cluster, "template", &release::chart(), &["--no-hooks", "--set=replicaCount=1"]);
        fs::write(&manifest, rendered.unwrap()).unwrap();
        cluster.kubectl(&["apply", "--filename", manifest.to_str().unwrap()]);
        cluster.await_log("etcd-", "set takeOverBitnami=true and replicaCount=1");
        cluster.delete(&["--filename", manifest.to_str().unwrap()]);
        await_that("the pod is gone", || cluster.pods("etcd").is_empty());
        assert_eq!(files(cluster), before);

        assert!(deploy(cluster, "install", &[TAKE_OVER, DOMAIN, NO_AUTH, "--set=replicaCount=1"]));
        assert_eq!(await_name(cluster, 1, "joe"), ids);
        assert!(upgrade(cluster, "replicaCount=3"));
        assert_eq!(await_name(cluster, 3, "joe")[..1], ids);
        lose_volume(cluster);
    });
}

/// By default, Bitnami's charts before version 11 remove a member when its pod stops.
#[test]
fn a_member_that_was_removed_with_its_pod_joins_again() {
    with_cluster(|cluster| {
        let values = [DOMAIN, NO_AUTH, "--set=replicaCount=3"];
        install_bitnami(cluster, &values);
        let ids = await_members(cluster, 3);
        exec(cluster, "etcdctl put name joe");
        await_that("etcd has removed the last member", || {
            let remove = ["etcdctl", "member", "remove", &format!("{:x}", ids[2])];
            cluster.exec(&cluster.pods("etcd")[0], &remove).status.success()
        });
        await_that("the others take a write", || {
            cluster.exec(&cluster.pods("etcd")[0], &["etcdctl", "put", "name", "kim"]).status.success()
        });
        uninstall(cluster);

        let log = cluster.volume(2).join("member_removal.log");
        let id = cluster.volume(2).join("data/member_id");
        for (file, content) in [(&log, "Member removed".to_owned()), (&id, format!("{:x}\n", ids[2]))] {
            fs::write(file, content).unwrap();
            chown(file, Some(1001), None).unwrap();
        }

        // With too few members, none converts.
        assert!(deploy(cluster, "install", &[DOMAIN, NO_AUTH, TAKE_OVER, "--set=replicaCount=1"]));
        cluster.await_log("etcd-", "Nothing was changed (--strict-import)");
        uninstall(cluster);
        cluster.delete(&["configmap/etcd-members"]);

        assert!(deploy(cluster, "install", &[&values[..], &[TAKE_OVER, "--wait"]].concat()));
        let after = await_name(cluster, 3, "kim");
        assert_eq!(after[..2], ids[..2]);
        assert_ne!(after[2], ids[2]);

        // Bitnami's scripts would otherwise delete the data, or update a member that is gone.
        assert!(upgrade(cluster, "returnToBitnami=true"));
        assert!(!log.exists());
        assert_eq!(fs::read_to_string(id).unwrap(), format!("{:x}\n", after[2]));
    });
}

fn stand_in() -> PathBuf {
    project_root().join("compat/charts/bitnami")
}

/// Its image is Quorate's, with the real etcd beside it.
#[track_caller]
fn install_bitnami(cluster: &Cluster, values: &[&str]) {
    let root = cluster.image.file("");
    let etcd = testkit::etcd_3_5("etcd");
    cluster.kubelet.build_image("localhost/bitnami:3.5.1", &[(&root, "/"), (&etcd, "/opt/etcd")]);
    deploy_chart(cluster, "install", &stand_in(), values).unwrap();
}

/// Runs the last step of the way back as the guide prints it.
#[track_caller]
fn return_to_bitnami(cluster: &Cluster) {
    let steps = manual::commands("bitnami.md", "Go back");
    let script = steps[1].replace("BITNAMI-CHART", stand_in().to_str().unwrap()).replace("COUNT", "3");
    cluster.script(&script);
}

/// The paths, owners, sizes and times of the files on the first volume.
fn files(cluster: &Cluster) -> String {
    succeed(command("find").arg(cluster.volume(0)).args(["-printf", "%p %U %s %T@\\n"]), b"")
}

/// The token of the user `app`.
fn log_in(cluster: &Cluster) -> String {
    let response = post(cluster, "auth/authenticate", "", r#"{"name": "app", "password": "secret"}"#);
    text(&parse(&response)["token"]).to_owned()
}

/// Sends a request to the gateway of the first pod. It must succeed.
#[track_caller]
fn post(cluster: &Cluster, path: &str, token: &str, body: &str) -> String {
    let url = format!("http://{}:2379/v3/{path}", text(&cluster.pods("etcd")[0]["status"]["podIP"]));
    let header = format!("Authorization: {token}");
    succeed(cluster.node.host.curl().args(["--fail-with-body", "--header", &header, "--data", body, &url]), b"")
}
