//! Calls the API server with curl through one `kubectl proxy`, because each start of kubectl is expensive.

use crate::containers::control_plane::Node;
use crate::containers::json::{namespace, text};
use crate::network::Host;
use crate::tools::Daemon;
use serde_json::{Deserializer, Value};
use std::path::Path;
use testkit::command::succeed;

/// The default address of the proxy, in the network namespace of the control plane.
const PROXY: &str = "http://127.0.0.1:8001";

pub struct Api<'a> {
    host: &'a Host,
    _proxy: Daemon,
}

impl<'a> Api<'a> {
    pub fn start(node: &'a Node, log: &Path) -> Api<'a> {
        let proxy = Daemon::start(node.kubectl_command().arg("proxy"), log);
        proxy.log.block_until("Starting to serve");
        Api { host: &node.host, _proxy: proxy }
    }

    /// Lists resources in this order. Each is given as the path of its group or namespace, and its name with an optional query.
    pub fn list<const N: usize>(&self, resources: [(&str, &str); N]) -> [Vec<Value>; N] {
        let urls = resources.map(|(group, resource)| format!("{PROXY}/{group}/{resource}"));
        let output = succeed(self.host.curl().args(urls), b"");
        let mut lists = Deserializer::from_str(&output).into_iter::<Value>();
        std::array::from_fn(|_| match lists.next().unwrap().unwrap()["items"].take() {
            Value::Array(items) => items,
            _ => panic!("cannot list {resources:?}: {output}"),
        })
    }

    /// Changes a pod, or the subresource that `suffix` names. It is no error if the pod has been deleted or replaced.
    pub fn change(&self, method: &str, pod: &Value, suffix: &str, body: &Value) {
        let format = if method == "PATCH" { "merge-patch+json" } else { "json" };
        let mut curl = self.host.curl();
        curl.args(["--request", method, "--header", &format!("Content-Type: application/{format}")]);
        curl.args(["--data-binary", "@-", "--write-out", "%{http_code}"]);
        curl.arg(format!(
            "{PROXY}/api/v1/namespaces/{}/pods/{}{suffix}",
            namespace(pod),
            text(&pod["metadata"]["name"])
        ));
        let output = succeed(&mut curl, body.to_string().as_bytes());
        assert!(["200", "201", "404", "409"].iter().any(|&status| output.ends_with(status)), "{curl:?}: {output}");
    }
}
