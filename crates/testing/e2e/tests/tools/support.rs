//! Blocking wrappers of `testkit`: members of the real etcd, and runs of the etcdctls to compare.

mod etcd;
mod etcdctl;

pub use etcd::{Etcd, block_on, closed, closed_port};
pub use etcdctl::{
    Outcome, Running, both, log_of, on_same_state, ours, output, run, run_until, run_with, succeed, theirs, until_keys,
};
