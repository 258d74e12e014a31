//! What operators do: inspection, repairs, backups, and the migration from etcd. Also lease checkpoints and etcd's peer protocol.

#![cfg_attr(not(feature = "all"), allow(dead_code, unused_imports, reason = "clippy checks with the feature"))]

mod archive;
mod dump;
mod guide;
mod import;
mod inspect;
mod namespaces;
mod partitions;
mod setup;

#[cfg(feature = "all")]
mod timed {
    mod checkpoints;
}

#[cfg(feature = "all")]
mod with_etcd {
    mod peer_protocol;
}
