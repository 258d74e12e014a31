//! Kubernetes on Quorate, with the files that kubeadm writes for `deploy/kubernetes/kubeadm.yaml`.

use super::cluster::{Cluster, await_that, is_deleted, is_ready, with_node};
use super::control_plane::{NAMESPACE, Node};
use super::json::{items, parse, text};
use super::kubelet::Kubelet;
use super::runtime::Image;
use crate::release;
use crate::tools::Daemon;
use serde_json::json;
use testkit::command::{run, succeed};
use testkit::{manual, poll};

const MANIFEST: &str = "/etc/kubernetes/manifests/etcd.yaml";
const ETCD_IMAGE: &str = "localhost/etcd:3.6";

#[test]
fn the_static_pod_switches_from_etcd_and_back() {
    let image = Image::unpack();
    let node = Node::init(&image);
    let ours = text(&node.static_pod("etcd")["spec"]["containers"][0]["image"]).to_owned();
    assert_eq!(ours, format!("localhost/quorate/etcd:3.7.5-quorate.{}", release::VERSION));

    let kubelet = Kubelet::start(&image, &node);
    kubelet.build_image(ETCD_IMAGE, &[(&testkit::etcd_3_6("etcd"), "/usr/local/bin/etcd")]);
    kubelet.run(&format!("sed 's|{ours}|{ETCD_IMAGE}|' /etc/kubernetes/generated/etcd.yaml >/run/etcd.yaml"));
    kubelet.run(&format!("cp /run/etcd.yaml {MANIFEST}"));
    await_program(&node, "etcd");
    let api_server = node.start_api_server();

    // With one member, the controllers lose their leases at each switch. A kubelet would restart them.
    let deploy = |replicas| with_node(&image, &node, &kubelet, 0, |cluster| roll_out(cluster, replicas));
    deploy(1);

    kubelet.run(&manual::commands("install.md", "kubeadm")[0]);
    kubelet.run(&format!("sed 's|{ETCD_IMAGE}|{ours}|' /run/etcd.yaml >{MANIFEST}"));
    await_program(&node, "Quorate");
    deploy(2);
    let mirror = || node.kubectl(&["get", "pod/etcd-node", "--namespace=kube-system", "--output=json"]);
    await_that("the static pod passes its probes", || is_ready(&parse(&mirror())));

    kubelet.run(&format!("rm {MANIFEST}"));
    await_that("the container is gone", || !kubelet.try_run("pgrep -x etcd").status.success());
    kubelet.run(&manual::commands("migration.md", "Switch back to etcd")[0]);
    kubelet.run(&format!("cp /run/etcd.yaml {MANIFEST}"));
    await_program(&node, "etcd");

    // A new API server has no cache.
    drop(api_server);
    let _api_server = node.start_api_server();
    assert_eq!(node.get("deployment/web")["spec"]["replicas"], 2);
    deploy(3);
}

#[test]
fn deployments_go_on_through_the_loss_of_the_leader() {
    let image = Image::unpack();
    let node = Node::init(&image);
    let endpoints = (0..3).map(client_url).collect::<Vec<_>>().join(",");

    let start = |number: usize| Some(start_member(&image, &node, number, 3, "new"));
    let leader = || {
        let mut status = node.etcdctl();
        status.env("ETCDCTL_ENDPOINTS", &endpoints).args(["endpoint", "status", "--write-out=json"]);
        let statuses = parse(&succeed(&mut status, b""));
        items(&statuses).iter().position(|it| it["Status"]["leader"] == it["Status"]["header"]["member_id"]).unwrap()
    };

    let mut members = [0, 1, 2].map(start);
    let _api_server = node.start_api_server_with(&[&format!("--etcd-servers={endpoints}")]);
    with_node(&image, &node, &Kubelet::start(&image, &node), 0, |cluster| {
        roll_out(cluster, 2);
        for replicas in [4, 3] {
            let lost = leader();
            cluster.apply(&deployment(replicas));
            members[lost] = None;
            await_deployment(cluster, replicas);

            members[lost] = start(lost);
            let health = || run(node.etcdctl().args(["endpoint", "health", "--cluster"]), b"");
            await_that("all members are healthy", || health().status.success());
        }
    });
}

#[test]
fn an_api_server_needs_no_other_endpoint_than_a_replica() {
    let image = Image::unpack();
    let node = Node::init(&image);
    let _voter = start_member(&image, &node, 0, 1, "new");
    let add = || run(node.etcdctl().args(["member", "add", "m1", "--replica", "--peer-urls", &peer_url(1)]), b"");
    poll(add, |output| output.status.success());

    let _replica = start_member(&image, &node, 1, 2, "existing");
    let _api_server = node.start_api_server_with(&[&format!("--etcd-servers={}", client_url(1))]);
    node.create_namespace(NAMESPACE);

    // A consistent list needs a progress notification of the watch, and an event needs a lease.
    for name in ["a", "b", "c"] {
        node.kubectl(&["create", "configmap", name]);
        assert!(node.kubectl(&["get", "configmaps", "--output=name"]).contains(&format!("configmap/{name}")));
    }
    let event = json!({"apiVersion": "v1", "kind": "Event", "metadata": {"name": "a"}, "involvedObject": {"namespace": NAMESPACE}});
    succeed(node.kubectl_command().args(["create", "-n", NAMESPACE, "-f-"]), event.to_string().as_bytes());

    assert!(!succeed(node.etcdctl().args(["lease", "list"]), b"").contains("found 0 leases"));
    assert!(succeed(node.etcdctl().args(["member", "list"]), b"").contains(", true"), "it is still a learner");
}

fn peer_url(number: usize) -> String {
    format!("https://127.0.0.1:{}", 2380 + 100 * number)
}

fn client_url(number: usize) -> String {
    format!("https://127.0.0.1:{}", 2379 + 100 * number)
}

/// Starts one of `count` members, with the other flags of the static pod.
fn start_member(image: &Image, node: &Node, number: usize, count: usize, state: &str) -> Daemon {
    let list = (0..count).map(|number| format!("m{number}={}", peer_url(number))).collect::<Vec<_>>().join(",");
    let peers = peer_url(number);
    let clients = client_url(number);
    let data = image.path(&format!("m{number}"));

    let flags = format!(
        "--name=m{number} --data-dir={} --initial-cluster={list} --initial-cluster-state={state} \
         --listen-peer-urls={peers} --initial-advertise-peer-urls={peers} --listen-client-urls={clients} \
         --advertise-client-urls={clients} --listen-metrics-urls=",
        data.display()
    );
    node.start_etcd_with(&format!("m{number}"), &flags.split(' ').map(str::to_owned).collect::<Vec<_>>())
}

/// Waits until the member at kubeadm's port is healthy, and runs this program.
#[track_caller]
fn await_program(node: &Node, name: &str) {
    await_that(&format!("the member runs {name}"), || {
        let status = run(node.etcdctl().env("ETCDCTL_COMMAND_TIMEOUT", "5s").args(["migration", "status"]), b"");
        String::from_utf8_lossy(&status.stdout).contains(&format!("leader, {name},"))
    });
    await_that("it is healthy", || run(node.etcdctl().args(["endpoint", "health"]), b"").status.success());
}

/// Each size has another template, so a change replaces all pods.
fn deployment(replicas: usize) -> serde_json::Value {
    let labels = json!({"app.kubernetes.io/name": "web"});
    let context = json!({
        "runAsNonRoot": true, "runAsUser": 1000, "allowPrivilegeEscalation": false,
        "capabilities": {"drop": ["ALL"]}, "seccompProfile": {"type": "RuntimeDefault"},
    });
    let container =
        json!({"name": format!("web-{replicas}"), "image": "localhost/pause:1", "securityContext": context});
    let pod = json!({"metadata": {"labels": labels}, "spec": {"terminationGracePeriodSeconds": 1, "containers": [container]}});
    json!({
        "apiVersion": "apps/v1",
        "kind": "Deployment",
        "metadata": {"name": "web"},
        "spec": {"replicas": replicas, "selector": {"matchLabels": labels}, "template": pod},
    })
}

#[track_caller]
fn roll_out(cluster: &Cluster, replicas: usize) {
    cluster.apply(&deployment(replicas));
    await_deployment(cluster, replicas);
}

#[track_caller]
fn await_deployment(cluster: &Cluster, replicas: usize) {
    await_that(&format!("{replicas} new pods run"), || {
        let pods = cluster.pods("web");
        let is_new = |pod: &serde_json::Value| pod["spec"]["containers"][0]["name"] == format!("web-{replicas}");
        pods.len() == replicas && pods.iter().all(|pod| is_new(pod) && is_ready(pod) && !is_deleted(pod))
    });
}
