//! `ETCDCTL_API=2 etcdctl`, and `etcdctl copy-v2`. Only `with_etcd` uses the real etcd.

mod shell;

mod commands;
mod copy;
mod fallback;
mod with_etcd;
