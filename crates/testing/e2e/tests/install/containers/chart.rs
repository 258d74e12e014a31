//! The packaged Helm chart, as the release `etcd`. This file has the steps that the tests share.

mod access;
mod bitnami;
mod mistakes;
mod parent;
mod plain;
mod restore;
mod rollouts;
mod secure;

use super::cluster::{Cluster, await_that, container_status, is_ready};
use super::json::{items, parse, text};
use crate::release;
use crate::tools::command;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use testkit::command::succeed;
use testkit::project_root;

/// The commit of the released chart.
const RELEASED: &str = "f1e07505";
/// On a busy machine, a login takes longer than etcdctl waits by default.
const PATIENT: [&str; 2] = ["--dial-timeout=30s", "--command-timeout=30s"];

/// Runs `helm install` or `helm upgrade`, and returns whether it has succeeded.
fn deploy(cluster: &Cluster, verb: &str, flags: &[&str]) -> bool {
    deploy_chart(cluster, verb, &release::chart(), flags).is_ok()
}

/// The same with any chart. Returns Helm's output.
fn deploy_chart(cluster: &Cluster, verb: &str, chart: &Path, flags: &[&str]) -> Result<String, String> {
    cluster.helm_output(&[&[verb, "etcd", chart.to_str().unwrap()][..], flags].concat())
}

/// Checks that Helm fails with this reason, and that no container of a member has changed. Returns its output.
#[track_caller]
fn assert_fails(cluster: &Cluster, verb: &str, flags: &[&str], reason: &str) -> String {
    let before = containers(cluster);
    let output = deploy_chart(cluster, verb, &release::chart(), flags).unwrap_err();
    assert!(output.contains(reason), "{output}");
    assert_eq!(containers(cluster), before);
    output
}

#[track_caller]
fn uninstall(cluster: &Cluster) {
    assert!(cluster.helm(&["uninstall", "etcd"]));
    await_that("the pods are gone", || cluster.pods("etcd").is_empty());
}

/// The states of the containers of all hooks. Those that have ended include the end of their log.
fn hook_states(cluster: &Cluster) -> String {
    cluster.pods("etcdctl").iter().map(|pod| container_status(pod)["state"].to_string()).collect()
}

#[track_caller]
fn scale(cluster: &Cluster, size: usize) {
    cluster.kubectl(&["scale", "statefulset/etcd", &format!("--replicas={size}")]);
    await_that(&format!("{size} pods exist"), || cluster.pods("etcd").len() == size);
}

/// Installs with these values, and with a directory `/backup` that all namespaces share.
fn install_with_volume(cluster: &Cluster, mut values: Value) {
    cluster.add_shared_claim("backup");
    values["extraVolumes"] = json!([{"name": "backup", "persistentVolumeClaim": {"claimName": "backup"}}]);
    values["extraVolumeMounts"] = json!([{"name": "backup", "mountPath": "/backup"}]);
    let file = cluster.image.path("values.json");
    std::fs::write(&file, values.to_string()).unwrap();
    assert!(deploy(cluster, "install", &["--values", file.to_str().unwrap()]));
}

fn apply_secret(cluster: &Cluster, name: &str, data: &Value) {
    cluster.apply(&json!({"apiVersion": "v1", "kind": "Secret", "metadata": {"name": name}, "stringData": data}));
}

/// Runs a command of kubectl that the chart has printed. Its arguments have no spaces.
#[track_caller]
fn follow(cluster: &Cluster, line: &str) {
    let line = line.replace('\'', "");
    let words: Vec<&str> = line.split_whitespace().collect();
    assert_eq!(words[0], "kubectl");
    cluster.node.kubectl(&words[1..]);
}

/// Unpacks the chart of the released commit, and returns its directory.
fn released_chart(cluster: &Cluster) -> PathBuf {
    let mut extract = command("sh");
    extract.args(["-ec", r#"git archive "$0" deploy/helm | tar -xC "$1""#, RELEASED]).arg(cluster.image.path(""));
    succeed(extract.current_dir(project_root()), b"");
    cluster.image.path("deploy/helm/quorate")
}

/// Changes one value, and keeps the others.
fn upgrade(cluster: &Cluster, setting: &str) -> bool {
    deploy(cluster, "upgrade", &["--reuse-values", "--set", setting])
}

/// Runs a command in the first pod, and returns its stdout. It must succeed at the first attempt.
#[track_caller]
fn exec(cluster: &Cluster, line: &str) -> String {
    exec_in(cluster, &cluster.pods("etcd")[0], line)
}

#[track_caller]
fn exec_in(cluster: &Cluster, pod: &Value, line: &str) -> String {
    let mut words: Vec<&str> = line.split(' ').collect();
    if line.starts_with("etcdctl") {
        words.extend(PATIENT);
    }
    let output = cluster.exec(pod, &words);
    assert!(output.status.success(), "`{line}` in {}: {output:?}", pod["metadata"]["name"]);
    String::from_utf8(output.stdout).unwrap()
}

/// Waits until there are `size` ready pods, and as many members, all of which vote. Returns their ids by ordinal.
#[track_caller]
fn await_members(cluster: &Cluster, size: usize) -> Vec<u64> {
    cluster.await_rollout(size);
    let mut members = Vec::new();
    await_that(&format!("the members are {size} voters"), || {
        let output =
            cluster.exec(&cluster.pods("etcd")[0], &[&["etcdctl", "member", "list", "-w=json"][..], &PATIENT].concat());
        if !output.status.success() {
            eprintln!("--- cannot list the members: {output:?}");
            return false;
        }
        members = items(&parse(&String::from_utf8_lossy(&output.stdout))["members"]).to_vec();
        members.len() == size && members.iter().all(|member| member["isLearner"] != true && member["name"].is_string())
    });
    let ids: BTreeMap<_, _> = members.iter().map(|it| (text(&it["name"]), it["ID"].as_u64().unwrap())).collect();
    ids.into_values().collect()
}

/// Like [`await_members`], and checks that each member has this value of the key `name`.
#[track_caller]
fn await_name(cluster: &Cluster, size: usize, value: &str) -> Vec<u64> {
    let ids = await_members(cluster, size);
    for pod in cluster.pods("etcd") {
        assert_eq!(exec_in(cluster, &pod, "etcdctl get name"), format!("name\n{value}\n"));
    }
    ids
}

/// The ids of the members' containers. A restart changes one.
fn containers(cluster: &Cluster) -> Vec<String> {
    cluster.pods("etcd").iter().map(|pod| container_status(pod)["containerID"].to_string()).collect()
}

/// Deletes the first of three pods with its volume, and checks that only its member is replaced.
fn lose_volume(cluster: &Cluster) {
    let (ids, pod) = (await_members(cluster, 3), cluster.pods("etcd").remove(0));
    cluster.delete(&["persistentvolumeclaim/data-etcd-0", "pod/etcd-0"]);
    await_that("the pod without a volume is ready", || {
        let pods = cluster.pods("etcd");
        let is_new = pods.len() == 3 && pods[0]["metadata"]["uid"] != pod["metadata"]["uid"];
        is_new && is_ready(&pods[0])
    });
    let after = await_members(cluster, 3);
    assert_ne!(after[0], ids[0]);
    assert_eq!(after[1..], ids[1..]);
}
