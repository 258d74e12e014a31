//! The image under runc, alone and as the files in `deploy` configure it.
//!
//! No container engine or kubelet runs. The tests translate each file into a runtime configuration as those would,
//! without seccomp profiles and resource limits. Nothing here may change or use the host's network namespace.

mod cluster;
mod control_plane;
mod dns;
mod json;
mod kubelet;
mod members;
mod pod;
mod runtime;

mod archive;
mod changes;
mod chart;
mod compose;
mod decoding;
mod default_command;
mod kubeadm;
mod namespaces;
mod statefulset;
