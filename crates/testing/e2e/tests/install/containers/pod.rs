//! A running pod, with its network namespace and its volumes.

use super::control_plane::NAMESPACE;
use super::dns::{DOMAIN, resolv_conf};
use super::json::{items, text};
use super::kubelet;
use super::runtime::{Container, Image};
use crate::network::Host;
use serde_json::Value;
use std::fs::{self, Permissions};
use std::os::unix::fs::{PermissionsExt, chown};
use std::path::{Path, PathBuf};
use testkit::poll;

pub struct Pod<'a> {
    pub definition: &'a Value,
    pub container: Container<'a>,
    pub host: Host,
}

impl<'a> Pod<'a> {
    /// Starts a pod and waits for its startup probe, if it has one.
    ///
    /// `number` is the last byte of the address. The container has no /etc/hosts, so only DNS resolves names.
    pub fn start(image: &'a Image, definition: &'a Value, node: &Host, number: u8) -> Pod<'a> {
        let pod = Pod::launch(image, definition, node, number);
        pod.await_startup(node);
        pod
    }

    /// Like [`Pod::start`], but does not wait.
    pub fn launch(image: &'a Image, definition: &'a Value, node: &Host, number: u8) -> Pod<'a> {
        let host = node.attach(number);
        let resolver = image.path(&format!("resolv-{number}.conf"));
        fs::write(&resolver, resolv_conf(node, NAMESPACE)).unwrap();
        fs::set_permissions(&resolver, Permissions::from_mode(0o644)).unwrap();
        let group = definition["spec"]["securityContext"]["fsGroup"].as_u64().map(|id| u32::try_from(id).unwrap());
        let claim = |volume: &Value| provision(&directory(image, volume), group);
        let mut options = kubelet::options(definition, claim);
        options.mounts.push((resolver, "/etc/resolv.conf".to_owned()));
        let container = image.start(&options, &host);
        Pod { definition, container, host }
    }

    pub fn await_startup(&self, node: &Host) {
        if kubelet::container(self.definition)["startupProbe"].is_object() {
            poll(|| kubelet::probe(self.definition, "startupProbe", node, &self.host), |status| *status == 200);
        }
    }

    /// Kills the container, and deletes its volumes.
    pub fn destroy(self, image: &Image) {
        drop(self.container);
        for volume in items(&self.definition["spec"]["volumes"]) {
            fs::remove_dir_all(directory(image, volume)).unwrap();
        }
    }

    pub fn short_name(&self) -> String {
        let spec = &self.definition["spec"];
        format!("{}.{}", text(&spec["hostname"]), text(&spec["subdomain"]))
    }

    pub fn full_name(&self) -> String {
        format!("{}.{NAMESPACE}.svc.{DOMAIN}", self.short_name())
    }
}

fn directory(image: &Image, volume: &Value) -> PathBuf {
    let name =
        if volume["emptyDir"].is_object() { &volume["name"] } else { &volume["persistentVolumeClaim"]["claimName"] };
    image.path(text(name))
}

/// Creates a volume unless it exists. It looks like a new ext4 file system to which a kubelet has applied `fsGroup`.
fn provision(volume: &Path, group: Option<u32>) -> PathBuf {
    if !volume.exists() {
        for (directory, mode) in [(volume.to_owned(), 0o2775), (volume.join("lost+found"), 0o2770)] {
            fs::create_dir(&directory).unwrap();
            chown(&directory, Some(0), group).unwrap();
            fs::set_permissions(&directory, Permissions::from_mode(mode)).unwrap();
        }
    }
    volume.to_owned()
}
