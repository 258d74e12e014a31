//! Members with TLS on all ports: which connections each port refuses, and the errors on both sides.

mod certificates;
mod connections;
#[cfg(feature = "real-etcd")]
mod mixed;
mod refusals;
mod targets;
