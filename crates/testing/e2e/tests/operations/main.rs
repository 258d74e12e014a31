//! What operators do: inspection, repairs, backups, and the migration from etcd. Also lease checkpoints and etcd's peer protocol.

mod archive;
mod guide;
mod import;
mod inspect;
mod namespaces;
mod partitions;
mod setup;

mod timed {
    mod checkpoints;
}

mod with_etcd {
    mod peer_protocol;
}
