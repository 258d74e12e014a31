//! Quorate takes over the data directories and backups of etcd, and restores a cluster from its surviving members.

mod survivors;

mod with_etcd {
    mod pending;
    mod restored;
    mod taken_over;
}

use offline::Restore;
use std::path::Path;
use testkit::{Cluster, TIMEOUT, command};

/// Restores the backup for one member of an unstarted cluster, with etcd's or Quorate's etcdutl.
fn restore(cluster: &Cluster, number: usize, token: &str, backup: &Path, by: Option<&Path>, bump: u64) {
    let member = &cluster.members[number];
    let pairs: Vec<String> = cluster.members.iter().map(|member| member.pair()).collect();
    let (data, peer, pairs) = (member.data.display().to_string(), member.peer_url(), pairs.join(","));
    let Some(etcdutl) = by else {
        let restored = offline::restore(&Restore {
            snapshot: backup.to_owned(),
            data_dir: member.data.clone(),
            wal_dir: None,
            name: member.name.clone(),
            initial_cluster: pairs,
            initial_cluster_token: token.to_owned(),
            initial_advertise_peer_urls: peer,
            skip_hash_check: false,
            bump_revision: bump,
            lock_timeout: Some(TIMEOUT),
        });
        restored.expect("the backup is valid");
        return;
    };
    let (backup, bump) = (backup.display().to_string(), bump.to_string());
    let mut arguments = vec!["snapshot", "restore", &backup, "--data-dir", &data, "--name", &member.name];
    arguments.extend([
        "--initial-cluster",
        &pairs,
        "--initial-cluster-token",
        token,
        "--initial-advertise-peer-urls",
        &peer,
    ]);
    if bump != "0" {
        arguments.extend(["--bump-revision", &bump, "--mark-compacted"]);
    }
    command::succeed(command::new(etcdutl).args(arguments), b"");
}
