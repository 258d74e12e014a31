//! Members with TLS on all ports: which connections each port refuses, and the errors on both sides.

mod refusals;
mod targets;
mod with_etcd;
