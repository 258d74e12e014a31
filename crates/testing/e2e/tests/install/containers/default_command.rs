//! The image without any configuration.

use super::runtime::{Image, Options};
use crate::network::Host;
use std::os::unix::fs::MetadataExt;

#[test]
fn runs_as_root() {
    serves_with_a_read_only_root(None);
}

#[test]
fn runs_as_a_user_without_a_passwd_entry() {
    serves_with_a_read_only_root(Some((123_456, 654_321)));
}

fn serves_with_a_read_only_root(user: Option<(u32, u32)>) {
    let (image, host) = (Image::unpack(), Host::isolated());
    assert!(!image.file("/etc/hosts").exists());
    assert!(!image.file("/etc/resolv.conf").exists());
    let volume = image.volume("data", "/var/lib/etcd");
    let mounts = vec![(volume.clone(), "/var/lib/etcd".to_owned())];
    let options = Options { user, is_read_only: true, drops_capabilities: true, mounts, ..Options::default() };

    let member = image.start(&options, &host);
    for name in ["127.0.0.1", "localhost"] {
        let endpoints = format!("--endpoints=http://{name}:2379");
        assert_eq!(member.retry(&["etcdctl", &endpoints, "put", "name", name]), "OK\n");
        assert_eq!(member.retry(&["etcdctl", &endpoints, "get", "name"]), format!("name\n{name}\n"));
    }
    assert_eq!(volume.join("default.etcd").metadata().unwrap().uid(), user.map_or(0, |(uid, _)| uid));

    // Process 1 cannot terminate itself with a signal, so it has to exit.
    assert_eq!(member.stop().code(), Some(0));
    let member = image.start(&options, &host);
    assert_eq!(member.retry(&["etcdctl", "get", "name"]), "name\nlocalhost\n");
}
