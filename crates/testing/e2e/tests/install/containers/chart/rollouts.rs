//! No write fails while Kubernetes replaces pods, whatever else is wrong.

use super::{await_members, containers, deploy, deploy_chart, exec, follow, uninstall, upgrade};
use crate::containers::cluster::{Cluster, await_that, is_deleted, with_cluster, with_dns_cache};
use crate::release;
use std::fs;

const NEEDED: &str = "no quorum would remain without";

#[test]
fn a_rollout_waits_for_a_dns_cache() {
    with_dns_cache(30, |cluster| {
        assert!(deploy(cluster, "install", &["--wait"]));
        let ids = await_members(cluster, 3);
        let before = containers(cluster);

        cluster.under_writes(|| {
            assert!(upgrade(cluster, "autoCompactionRetention=2h"));
            assert_eq!(await_members(cluster, 3), ids);
        });
        assert!(containers(cluster).iter().all(|id| !before.contains(id)));

        // No member waits for another when all stop.
        uninstall(cluster);
    });
}

#[test]
fn a_mistyped_value_reaches_only_the_member_that_is_down() {
    with_cluster(|cluster| {
        assert!(deploy(cluster, "install", &["--wait"]));
        let ids = await_members(cluster, 3);

        cluster.under_writes(|| {
            let release_volume = hold_volume(cluster, 0);
            cluster.delete(&["pod/etcd-0"]);
            await_pending(cluster, 0);

            let mistake = r#"--set-json=extraEnvVars=[{"name":"ETCD_ELECTION_TIMEOUT","value":"soon"}]"#;
            let notes = deploy_chart(cluster, "upgrade", &release::chart(), &[mistake]).unwrap();
            cluster.await_log("etcd-2", &format!("{NEEDED} etcd-0"));
            let doctor = cluster.exec(&cluster.pods("etcd")[1], &["etcdctl", "doctor"]);
            assert!(String::from_utf8_lossy(&doctor.stdout).contains("etcd-2 was asked to stop"), "{doctor:?}");

            release_volume();
            let replace_pod = notes.lines().find(|line| line.contains("delete pods")).unwrap();
            follow(cluster, replace_pod);
            cluster.await_log("etcd-0", r#"invalid value "soon""#);

            assert!(cluster.helm(&["rollback", "etcd"]));
            follow(cluster, replace_pod);
            assert_eq!(await_members(cluster, 3), ids);
        });
    });
}

#[test]
fn a_rollback_in_the_middle_waits_for_a_slow_volume_and_a_drain_for_its_first_pod() {
    with_cluster(|cluster| {
        assert!(deploy(cluster, "install", &["--wait"]));
        let ids = await_members(cluster, 3);

        cluster.under_writes(|| {
            let release_volume = hold_volume(cluster, 1);
            assert!(upgrade(cluster, "autoCompactionRetention=2h"));
            await_pending(cluster, 1);
            assert!(cluster.helm(&["rollback", "etcd"]));
            cluster.await_log("etcd-2", &format!("{NEEDED} etcd-1"));
            release_volume();
            assert_eq!(await_members(cluster, 3), ids);

            // There is no other node, so the first evicted pod stays down.
            let selector = "--pod-selector=app.kubernetes.io/name=etcd";
            let drain = cluster.try_kubectl(&["drain", "node", selector, "--timeout=20s"]);
            assert!(String::from_utf8_lossy(&drain.stderr).contains("disruption budget"), "{drain:?}");
            cluster.kubectl(&["uncordon", "node"]);
            assert_eq!(await_members(cluster, 3), ids);

            // A deletion ignores the budget.
            cluster.delete(&["pod/etcd-0", "pod/etcd-1"]);
            assert_eq!(await_members(cluster, 3), ids);
        });
        exec(cluster, "etcdctl endpoint health --cluster");
    });
}

/// Keeps the next pod from mounting a volume, until the returned function is called.
fn hold_volume(cluster: &Cluster, ordinal: usize) -> impl FnOnce() {
    let volume = cluster.volume(ordinal);
    let elsewhere = volume.with_extension("held");
    fs::rename(&volume, &elsewhere).unwrap();
    move || fs::rename(elsewhere, volume).unwrap()
}

#[track_caller]
fn await_pending(cluster: &Cluster, ordinal: usize) {
    await_that(&format!("etcd-{ordinal} is pending"), || {
        let pods = cluster.pods("etcd");
        pods.len() == 3 && pods[ordinal]["status"]["phase"] == "Pending" && !is_deleted(&pods[ordinal])
    });
}
