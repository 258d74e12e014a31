//! Certificates for one test, and the flags that name them.

use std::path::Path;
use tls::{Authority, Pair};

/// A certificate authority whose files are in this directory.
pub fn authority(directory: &Path) -> Authority {
    Authority::new(directory, "test").expect("the directory can be written")
}

/// A certificate for these hosts, given as names or addresses.
pub fn sign(authority: &Authority, name: &str, hosts: &[&str]) -> Pair {
    let hosts: Vec<String> = hosts.iter().map(|host| (*host).to_owned()).collect();
    authority.sign(name, &hosts).expect("the directory can be written")
}

/// The flags that configure a certificate. `prefix` is empty or `peer-`.
pub fn flags(prefix: &str, pair: &Pair) -> [String; 2] {
    let flag = |name: &str, file: &Path| format!("--{prefix}{name}={}", file.display());
    [flag("cert-file", &pair.certificate), flag("key-file", &pair.key)]
}
