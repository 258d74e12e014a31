//! The steps that found a cluster of etcd members: from nothing, from a snapshot, or from one old member.

use super::check::check;
use super::cluster::Cluster;
use super::membership::grow;
use super::node::Program;
use super::plan::VOTERS;
use super::state::cluster_version;
use anyhow::{Result, ensure};
use fastrand::Rng;
use testkit::command;

/// Starts one or three members without data, and grows the cluster.
pub async fn bootstrap(cluster: &mut Cluster, rng: &mut Rng) -> Result<()> {
    create_founders(cluster, rng);
    cluster.tally.count(format!("members: bootstrapped with {}", cluster.nodes.len()));
    start_founders(cluster, &[]).await?;
    grow(cluster, rng).await
}

/// Saves a snapshot, restores it into a new cluster of one or three members, and grows that.
pub async fn restore(cluster: &mut Cluster, rng: &mut Rng) -> Result<()> {
    // Writes after the snapshot would be lost.
    let paused = cluster.load.pause().await;
    check(cluster).await?;
    let (release, file) = (cluster.settings.release, cluster.directory.join("snapshot.db"));
    let mut save = command::new(release.program("etcdctl"));
    save.arg("--endpoints").arg(cluster.nodes[rng.usize(..VOTERS)].member.endpoint()).args(cluster.user_flag());
    command::succeed(save.args(["snapshot", "save"]).arg(&file), b"");
    (0..VOTERS).for_each(|index| cluster.kill(index));
    cluster.nodes.clear();

    create_founders(cluster, rng);
    for node in &cluster.nodes {
        let mut restore = command::new(release.program("etcdutl"));
        restore.args(["snapshot", "restore"]).arg(&file).args(["--name", node.name()]).args(&node.initial_flags);
        restore.arg("--initial-advertise-peer-urls").arg(node.member.peer_url());
        command::succeed(restore.arg("--data-dir").arg(&node.member.data).args(node.wal_dir_flag()), b"");
    }
    start_founders(cluster, &[]).await?;
    drop(paused);
    grow(cluster, rng).await
}

/// Kills all members, starts one of them with `--force-new-cluster`, and grows the cluster again.
pub async fn force_new_cluster(cluster: &mut Cluster, rng: &mut Rng) -> Result<()> {
    // etcd drops the entries that the survivor does not know to be committed. Those of the check change no key.
    let paused = cluster.load.pause().await;
    check(cluster).await?;
    (0..VOTERS).for_each(|index| cluster.kill(index));
    let survivor = cluster.nodes.swap_remove(rng.usize(..VOTERS));
    cluster.nodes = vec![survivor];
    start_founders(cluster, &["--force-new-cluster"]).await?;
    drop(paused);
    grow(cluster, rng).await
}

fn create_founders(cluster: &mut Cluster, rng: &mut Rng) {
    for _ in 0..if rng.bool() { 1 } else { VOTERS } {
        cluster.new_node();
    }
    let flags = vec![cluster.initial_cluster_flag(), format!("--initial-cluster-token={}", rng.u64(..))];
    cluster.nodes.iter_mut().for_each(|node| node.initial_flags = flags.clone());
}

/// Starts all members, and waits until they serve and have decided the cluster version.
async fn start_founders(cluster: &mut Cluster, flags: &[&str]) -> Result<()> {
    cluster.nodes.iter_mut().try_for_each(|node| node.start(Program::Etcd, flags))?;
    for index in 0..cluster.nodes.len() {
        cluster.wait_until_serving(index).await?;
    }
    let is_decided = async |cluster: &Cluster| {
        let version = cluster_version(cluster.nodes[0].member.client_port).await?;
        ensure!(version == cluster.settings.release.cluster_version(), "it is {version}");
        Ok(())
    };
    cluster.retry("the cluster version", is_decided).await
}
