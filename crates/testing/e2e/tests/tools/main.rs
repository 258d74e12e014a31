//! Compares `etcdctl`, `etcdutl` and the database files that Quorate reads and writes with those of the real etcd.

mod bolt_files;
mod etcdctl;
mod etcdutl;
mod store_files;
mod support;
