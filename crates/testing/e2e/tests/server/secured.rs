//! Members with TLS on all ports: which connections each port refuses, and the errors on both sides.

mod refusals;
mod targets;
#[cfg(feature = "all")]
mod with_etcd;
