//! Compares our etcdutl with that of etcd 3.7, and etcdctl's offline commands with those of 3.5.

mod files;
mod legacy;
mod lines;
mod restored;
