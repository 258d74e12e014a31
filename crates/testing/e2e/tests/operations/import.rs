//! Quorate takes over the data directories and backups of etcd, returns them to etcd, and restores a cluster from its
//! surviving members.

mod copies;
mod histories;
#[cfg(feature = "all")]
mod privileged;
mod round_trip;
mod salvage;
mod stray;
mod survivors;

#[cfg(feature = "all")]
mod with_etcd {
    mod exported;
    mod first_switch;
    mod members_of_3_5;
    mod pending;
    mod restored;
    mod strict;
    mod taken_over;
    mod v2_keys;
}

use offline::Restore;
use std::path::Path;
use testkit::{Cluster, Member, TIMEOUT, command};

/// Restores the backup for one member of an unstarted cluster, with etcd's or Quorate's etcdutl.
pub fn restore(cluster: &Cluster, number: usize, token: &str, backup: &Path, by: Option<&Path>, bump: u64) {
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

/// Runs Quorate's etcdutl on a member's data directory. Returns the exit code and all output.
fn etcdutl(member: &Member, arguments: &[&str]) -> (i32, String) {
    let mut etcdutl = command::new(testkit::ours("etcdutl"));
    let output = command::run(etcdutl.args(arguments).arg("--data-dir").arg(&member.data), b"");
    (
        output.status.code().expect("an exit code"),
        String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned(),
    )
}

/// Asserts the exit code of [`etcdutl`], and a part of its output.
#[track_caller]
pub fn expect_etcdutl(member: &Member, arguments: &[&str], code: i32, part: &str) {
    let (found, output) = etcdutl(member, arguments);
    assert!(found == code && output.contains(part), "{arguments:?} exited with {found}: {output}");
}

/// Starts a member that must exit with an error. Returns its new output.
pub async fn refused(member: &mut Member) -> String {
    member.start();
    let stopped = member.ended().await;
    assert!(!stopped.status.success());
    stopped.last_run
}

/// The paths, sizes and times of change of all files below a directory.
fn files(dir: &Path) -> String {
    command::succeed(command::new("find").arg(dir).args(["-printf", "%p %s %C@\\n"]), b"")
}
