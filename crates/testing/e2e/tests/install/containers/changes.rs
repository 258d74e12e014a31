//! A real API server reads the objects that `etcdctl` has loaded or reverted.

use super::control_plane::Node;
use super::runtime::Image;
use testkit::command::{run, succeed};
use testkit::poll;

const PREFIX: &str = "/registry/configmaps/shop/";

#[test]
fn loaded_and_reverted_objects_are_served_and_an_edit_is_refused() {
    let image = Image::unpack();
    let node = Node::init(&image);
    let _etcd = node.start_etcd();
    let _api_server = node.start_api_server();
    let kubectl = |line: &str| node.kubectl(&format!("--namespace=shop {line}").split(' ').collect::<Vec<_>>());
    let etcdctl = |line: &str, input: &str| succeed(node.etcdctl().args(line.split(' ')), input.as_bytes());
    // A list with the version 0 comes from the API server's cache, which follows a watch.
    let expect = |images: &[&str]| {
        let list = || node.kubectl(&["get", "--raw=/api/v1/namespaces/shop/configmaps?resourceVersion=0"]);
        let has_all = |list: &String| images.iter().all(|image| list.contains(&format!(r#"{{"image":"{image}"}}"#)));
        poll(list, |list| has_all(list) && list.matches(r#"{"image":"#).count() == images.len());
    };

    node.create_namespace("shop");
    for name in ["postgres", "nginx"] {
        kubectl(&format!("create configmap {name} --from-literal=image={name}"));
    }
    let dump = etcdctl(&format!("dump {PREFIX}"), "");
    kubectl(r#"patch configmap postgres --patch={"data":{"image":"postgres:17"}}"#);
    kubectl("delete configmap nginx");
    expect(&["postgres:17"]);

    let loaded = etcdctl("load - --yes", &dump);
    expect(&["postgres", "nginx"]);
    let undo = loaded.split('`').nth(1).and_then(|command| command.strip_prefix("etcdctl ")).expect("an undo");
    etcdctl(&format!("{undo} --yes --ignore-controllers"), "");
    expect(&["postgres:17"]);

    etcdctl(&format!("revert {PREFIX}nginx --yes"), "");
    expect(&["postgres:17", "nginx"]);
    kubectl("label configmap nginx is=writable");

    let mut edit = node.etcdctl();
    edit.args(["edit", &format!("{PREFIX}nginx")]).env("VISUAL", "sed -i s/nginx/nginx:1/");
    assert!(String::from_utf8_lossy(&run(&mut edit, b"").stderr).contains("kubectl edit"));
    expect(&["postgres:17", "nginx"]);
}
