//! Translates pods with one container, and probes them, as a kubelet does.

use super::json::{items, named, text, texts};
use super::runtime::Options;
use crate::network::Host;
use serde_json::Value;
use std::path::PathBuf;
use testkit::poll;

pub fn container(pod: &Value) -> &Value {
    let [container] = items(&pod["spec"]["containers"]) else { panic!("the pod needs one container: {pod}") };
    container
}

/// `source` returns the directory for one of the pod's volumes.
pub fn options(pod: &Value, source: impl Fn(&Value) -> PathBuf) -> Options {
    let container = container(pod);
    let environment = environment(pod);
    let command = [texts(&container["command"]), texts(&container["args"])].concat();
    let (own, shared) = (&container["securityContext"], &pod["spec"]["securityContext"]);
    let id = |name: &str| own[name].as_u64().or(shared[name].as_u64()).map(|id| u32::try_from(id).unwrap());
    let mount =
        |mount: &Value| (source(named(&pod["spec"]["volumes"], &mount["name"])), text(&mount["mountPath"]).to_owned());
    Options {
        command: command.iter().map(|word| expand(word, &environment)).collect(),
        environment,
        user: id("runAsUser").map(|uid| (uid, id("runAsGroup").unwrap_or(0))),
        groups: id("fsGroup").into_iter().collect(),
        is_read_only: own["readOnlyRootFilesystem"] == true,
        drops_capabilities: texts(&own["capabilities"]["drop"]) == ["ALL"],
        mounts: items(&container["volumeMounts"]).iter().map(mount).collect(),
    }
}

fn environment(pod: &Value) -> Vec<(String, String)> {
    let mut environment = Vec::new();
    for variable in items(&container(pod)["env"]) {
        let value = match variable["valueFrom"]["fieldRef"]["fieldPath"].as_str() {
            Some(path) => text(path.split('.').fold(pod, |object, field| &object[field])).to_owned(),
            None => expand(text(&variable["value"]), &environment),
        };
        environment.push((text(&variable["name"]).to_owned(), value));
    }
    environment
}

/// Replaces each `$(NAME)`.
fn expand(word: &str, environment: &[(String, String)]) -> String {
    environment.iter().fold(word.to_owned(), |word, (name, value)| word.replace(&format!("$({name})"), value))
}

/// Sends the probe `kind` from `node` to the pod on `host`, and returns the status.
pub fn probe(pod: &Value, kind: &str, node: &Host, host: &Host) -> u16 {
    node.status(&probe_url(pod, kind, host), container(pod)[kind]["timeoutSeconds"].as_u64().unwrap())
}

pub fn probe_url(pod: &Value, kind: &str, host: &Host) -> String {
    let container = container(pod);
    let request = &container[kind]["httpGet"];
    assert_eq!(request["scheme"], "HTTP", "{kind}");
    let address = request["host"].as_str().map_or_else(|| host.address.to_string(), str::to_owned);
    let port = &named(&container["ports"], &request["port"])["containerPort"];
    format!("http://{address}:{port}{}", text(&request["path"]))
}

/// Waits until each of the three probes has succeeded.
#[track_caller]
pub fn await_ready(pod: &Value, node: &Host, host: &Host) {
    for kind in ["startupProbe", "livenessProbe", "readinessProbe"] {
        poll(|| (kind, probe(pod, kind, node, host)), |(_, status)| *status == 200);
    }
}
