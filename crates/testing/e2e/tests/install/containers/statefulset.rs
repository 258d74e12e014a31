//! `deploy/kubernetes/statefulset.yaml`.

use super::control_plane::Node;
use super::dns::Dns;
use super::json::{items, named, selects, text};
use super::kubelet::{self, await_ready, probe};
use super::members::{get, leader, put};
use super::pod::Pod;
use super::runtime::Image;
use crate::network::Host;
use crate::release;
use serde_json::Value;
use testkit::poll;

#[test]
fn three_pods_keep_a_put_and_the_leader_returns_at_another_address() {
    let (image, node) = (Image::unpack(), Host::bridge());
    let definitions = admitted_pods(&image);
    let mut dns = Dns::start(&node, &image.path("records"));

    // Records appear only after the pods have started. Until then the members are alive, but not ready.
    let mut pods = start(&image, &definitions, &node);
    for pod in &pods {
        assert_eq!(probe(pod.definition, "livenessProbe", &node, &pod.host), 200);
        dns.await_miss(&pod.full_name());
    }
    assert_eq!(probe(pods[0].definition, "readinessProbe", &node, &pods[0].host), 503);
    pods.iter().for_each(|pod| dns.publish(&pod.full_name(), pod.host.address));
    pods.iter().for_each(|pod| await_ready(pod.definition, &node, &pod.host));
    let endpoints = format!("--endpoints=http://{}:2379", pods[1].short_name());
    assert_eq!(pods[0].container.retry(&["etcdctl", &endpoints, "put", "before", "1"]), "OK\n");

    // The leader's node fails, so its connections are not closed.
    let lost = pods.remove(leader(pods.iter().map(|pod| &pod.container)));
    let definition = lost.definition;
    lost.host.disconnect();
    drop(lost);
    assert_eq!(get(&pods[0].container, "before"), "1");
    put(&pods[1].container, "during", "2");

    let returned = Pod::start(&image, definition, &node, 20);
    dns.publish(&returned.full_name(), returned.host.address);
    await_ready(definition, &node, &returned.host);
    assert_eq!(get(&returned.container, "before"), "1");
    assert_eq!(get(&returned.container, "during"), "2");
    pods[0].container.retry(&["etcdctl", "endpoint", "health", "--cluster"]);

    // Another pod stops, as in a rolling update. The quorum now depends on the member that has returned.
    assert_eq!(pods.remove(1).container.stop().code(), Some(0));
    put(&pods[0].container, "after", "3");
    assert_eq!(get(&returned.container, "after"), "3");
}

pub fn start<'a>(image: &'a Image, definitions: &'a [Value], node: &Host) -> Vec<Pod<'a>> {
    definitions.iter().zip(10..).map(|(definition, number)| Pod::start(image, definition, node, number)).collect()
}

/// Applies the file to a control plane, and returns the pods that its controller creates.
fn admitted_pods(image: &Image) -> Vec<Value> {
    let node = Node::init(image);
    let _etcd = node.start_etcd();
    let _api_server = node.start_api_server();
    let _controllers = node.start_controllers();
    node.apply_statefulset();
    // No pod becomes ready here, so three exist only if they are created in parallel.
    let pods = poll(|| items(&node.get("pods")["items"]).to_vec(), |pods| pods.len() == 3);
    let budget = || node.get("poddisruptionbudget/etcd")["status"].clone();
    poll(budget, |status| status["expectedPods"] == 3 && status["desiredHealthy"] == 2);

    let clients = node.get("service/etcd");
    let peers = node.get(&format!("service/{}", text(&pods[0]["spec"]["subdomain"])));
    assert_eq!(peers["spec"]["clusterIP"], "None");
    assert_eq!(peers["spec"]["publishNotReadyAddresses"], true);
    for pod in &pods {
        assert_selects(&clients, pod);
        assert_selects(&peers, pod);
        assert_eq!(pod["spec"]["enableServiceLinks"], false);
        assert_eq!(kubelet::container(pod)["image"], format!("localhost/quorate:{}", release::VERSION));
    }
    pods
}

fn assert_selects(service: &Value, pod: &Value) {
    assert!(selects(service, pod), "{service} does not select {pod}");
    for port in items(&service["spec"]["ports"]) {
        assert_eq!(named(&kubelet::container(pod)["ports"], &port["targetPort"])["containerPort"], port["port"]);
    }
}
