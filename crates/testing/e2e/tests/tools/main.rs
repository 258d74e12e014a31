//! Compares `etcdctl`, `etcdutl` and the database files that Quorate reads and writes with those of the real etcd.

mod bolt_files;
mod etcdctl;
mod etcdctl_v2;
mod etcdutl;
mod store_files;
mod support;
