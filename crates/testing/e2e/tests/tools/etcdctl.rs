//! Compares our etcdctl with etcd's, against the real etcd 3.7.
//!
//! Each etcdctl runs the same commands against one of two identical members, which even share their ids. Output and
//! exit codes must match byte for byte. Tests explain intentional differences.

mod pair;

mod changes;
mod failures;
mod keys;
mod leases;
mod locks;
mod logins;
mod members;
mod misuse;
mod replacing;
mod secure;
mod snapshots;
mod users;
mod utilities;
mod watches;
