//! Compares our etcdutl with that of etcd 3.7, and etcdctl's offline commands with those of 3.5.

#![cfg(feature = "real-etcd")]

#[path = "../support/mod.rs"]
#[allow(dead_code, reason = "shared with the etcdctl tests")]
mod support;

mod files;
mod legacy;
mod lines;
mod restored;
