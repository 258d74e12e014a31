//! `deploy/kubernetes/kubeadm.yaml`.

use super::control_plane::Node;
use super::json::items;
use super::kubelet;
use super::runtime::Image;
use crate::release;

#[test]
fn the_api_server_keeps_its_objects_over_a_restart_of_etcd() {
    let image = Image::unpack();
    let node = Node::init(&image);
    let etcd = node.start_etcd();

    let version = etcd.retry(&["etcd", "--version"]);
    let version = version.lines().find_map(|line| line.strip_prefix("etcd Version: ")).unwrap();
    let name = format!("localhost/quorate/etcd:{version}-quorate.{}", release::VERSION);
    assert_eq!(kubelet::container(&node.static_pod("etcd"))["image"], name);

    let api_server = node.start_api_server();
    node.apply_statefulset();
    let objects = || node.get("services,statefulsets,poddisruptionbudgets");
    let before = objects();
    assert_eq!(items(&before["items"]).len(), 4);

    // The running API server reconnects.
    drop(etcd);
    let _etcd = node.start_etcd();
    node.kubectl(&["create", "configmap", "later", "--from-literal=name=joe"]);

    // A new one has no cache.
    drop(api_server);
    let _api_server = node.start_api_server();
    assert_eq!(objects(), before);
    assert_eq!(node.get("configmap/later")["data"]["name"], "joe");
}
