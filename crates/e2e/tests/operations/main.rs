//! What operators do: repairs, backups, and the migration from etcd. Also the lease checkpoints that they can enable.

mod guide;
mod import;

mod timed {
    mod checkpoints;
}

mod with_etcd {
    mod peer_protocol;
}
