//! Upgrades from the released chart, and the steps with which users get stuck.

use super::{assert_fails, await_name, deploy, deploy_chart, exec, scale, uninstall, upgrade};
use crate::containers::cluster::{Cluster, await_that, container_status, with_cluster};
use crate::release;
use crate::tools::command;
use testkit::command::succeed;
use testkit::project_root;

/// The commit of the released chart.
const RELEASED: &str = "f1e07505";

#[test]
fn a_release_of_the_released_chart_is_upgraded_and_changes_fail_before_the_hook() {
    with_cluster(|cluster| {
        let mut extract = command("sh");
        extract.args(["-ec", r#"git archive "$0" deploy/helm | tar -xC "$1""#, RELEASED]).arg(cluster.image.path(""));
        succeed(extract.current_dir(project_root()), b"");
        deploy_chart(cluster, "install", &cluster.image.path("deploy/helm/quorate"), &[]).unwrap();
        cluster.await_rollout(3);
        exec(cluster, "etcdctl put name joe");
        let ids = await_name(cluster, 3, "joe");

        // With this flag, the new chart sees the defaults of the old one.
        assert!(deploy(cluster, "upgrade", &["--reuse-values"]));
        assert_eq!(await_name(cluster, 3, "joe"), ids);
        assert!(deploy(cluster, "upgrade", &["--set=resources.limits.memory=512Mi,persistence.size=8192Mi"]));
        assert_eq!(await_name(cluster, 3, "joe"), ids);
        assert!(cluster.helm(&["test", "etcd"]));

        scale(cluster, 2);
        scale(cluster, 3);
        assert_eq!(await_name(cluster, 3, "joe"), ids);
        let shrink = ["--set=replicaCount=1,persistence.size=16Gi"];
        let advice = assert_fails(cluster, "upgrade", &shrink[..], "First run");
        follow(cluster, advice.split('`').nth(1).unwrap());
        let advice = assert_fails(cluster, "upgrade", &shrink[..], "persistence.size");
        assert_eq!(await_name(cluster, 3, "joe"), ids);

        follow(cluster, advice.split('`').nth(1).unwrap());
        assert!(deploy(cluster, "upgrade", &shrink));
        assert_eq!(await_name(cluster, 1, "joe"), ids[..1]);
    });
}

#[test]
fn a_trial_is_corrected_and_then_replaced_by_a_smaller_one() {
    with_cluster(|cluster| {
        let wrong = r#"--set-json=extraEnvVars=[{"name":"ETCD_ELECTION_TIMEOUT","value":"soon"}]"#;
        assert!(deploy(cluster, "install", &[wrong]));
        await_that("all members have failed", || {
            let pods = cluster.pods("etcd");
            pods.len() == 3 && pods.iter().all(|pod| container_status(pod)["state"]["terminated"].is_object())
        });

        let notes = deploy_chart(cluster, "upgrade", &release::chart(), &["--reset-values"]).unwrap();
        follow(cluster, notes.lines().find(|line| line.contains("delete pods")).unwrap());
        cluster.await_rollout(3);
        exec(cluster, "etcdctl put name joe");

        uninstall(cluster);
        cluster.control_plane.kubectl(&["delete", "persistentvolumeclaims", "--all"]);
        assert!(deploy(cluster, "install", &["--set=replicaCount=1,auth.rbac.rootPassword=sesame"]));
        cluster.await_rollout(1);
        assert_eq!(exec(cluster, "etcdctl get name"), "");
        assert!(exec(cluster, "etcdctl auth status").contains("Status: true"));

        exec(cluster, "etcdctl put name kim");
        assert!(upgrade(cluster, "replicaCount=3"));
        await_name(cluster, 3, "kim");
        assert!(cluster.helm(&["rollback", "etcd"]));
        await_name(cluster, 1, "kim");
    });
}

/// Runs a command of kubectl that the chart has printed. Its arguments have no spaces.
#[track_caller]
fn follow(cluster: &Cluster, line: &str) {
    let line = line.replace('\'', "");
    let words: Vec<&str> = line.split_whitespace().collect();
    assert_eq!(words[0], "kubectl");
    cluster.control_plane.kubectl(&words[1..]);
}
