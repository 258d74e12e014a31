//! What operators do: repairs, backups, and the migration from etcd. Also lease checkpoints and etcd's peer protocol.

mod guide;
mod import;

mod timed {
    mod checkpoints;
}

mod with_etcd {
    mod peer_protocol;
}
