//! The steps that restart members, or change the membership or the leader of a running cluster.

use super::check::check;
use super::cluster::Cluster;
use super::node::WRITES_FOR_SNAPSHOT;
use super::plan::VOTERS;
use anyhow::{Context, Result, ensure};
use fastrand::Rng;
use proto::etcdserverpb::MemberListRequest;
use quorate_client::Client;

/// The error for the promotion of a voter.
const NO_LEARNER: &str = "can only promote a learner member";

/// Adds members until there are [`VOTERS`].
pub async fn grow(cluster: &mut Cluster, rng: &mut Rng) -> Result<()> {
    for _ in cluster.nodes.len()..VOTERS {
        // A second voter is needed for a quorum before it runs.
        let is_learner = cluster.nodes.len() == 1 || rng.u8(..4) > 0;
        add(cluster, is_learner).await?;
    }
    Ok(())
}

/// Adds and starts a member, and promotes it if it is a learner. It is then the last of [`Cluster::nodes`].
pub async fn add(cluster: &mut Cluster, is_learner: bool) -> Result<()> {
    let index = cluster.new_node();
    let urls = vec![cluster.nodes[index].member.peer_url()];
    let add = async |client: &Client| match is_learner {
        true => client.member_add_as_learner(urls.clone()).await,
        false => client.member_add(urls.clone()).await,
    };
    cluster.change("a new member", Some("Peer URLs already exists"), add).await?;
    let list = async |cluster: &Cluster| {
        Ok(cluster.leader().await?.1.member_list(MemberListRequest { linearizable: true }).await?.members)
    };
    let members = cluster.retry("the member list", list).await?;
    let id = members.iter().find(|member| member.peer_urls == urls).context("the new member is not listed")?.id;
    let flags = vec![cluster.initial_cluster_flag(), "--initial-cluster-state=existing".to_owned()];
    let node = &mut cluster.nodes[index];
    (node.id, node.is_learner, node.initial_flags) = (id, is_learner, flags);
    // The new member compares its flags with the member list of any other member, which must be current.
    check(cluster).await?;

    cluster.nodes[index].start(cluster.program, &[])?;
    if is_learner {
        let promote = async |client: &Client| client.member_promote(id).await;
        cluster.change("a promotion", Some(NO_LEARNER), promote).await?;
        cluster.nodes[index].is_learner = false;
    }
    cluster.tally.count(if is_learner { "members: learner added and promoted" } else { "members: voter added" });
    cluster.wait_until_serving(index).await
}

/// Stops or kills a member, and removes it.
pub async fn remove(cluster: &mut Cluster, index: usize, rng: &mut Rng) -> Result<()> {
    cluster.stop_or_kill(index, rng).await?;
    let id = cluster.nodes.remove(index).id;
    cluster.tally.count("members: removed");
    cluster.change("a removal", Some("member not found"), async |client| client.member_remove(id).await).await
}

/// Replaces a member by a new one, which is added before or after the removal.
pub async fn replace(cluster: &mut Cluster, rng: &mut Rng) -> Result<()> {
    let index = rng.usize(..VOTERS);
    if rng.bool() {
        add(cluster, true).await?;
    }
    remove(cluster, index, rng).await?;
    grow(cluster, rng).await
}

/// Gives a member a new peer URL, and restarts it there.
pub async fn update_peer_url(cluster: &mut Cluster, rng: &mut Rng) -> Result<()> {
    let (index, port) = (rng.usize(..VOTERS), cluster.new_port());
    cluster.stop_or_kill(index, rng).await?;
    let node = &mut cluster.nodes[index];
    node.member.peer_port = port;
    let (id, url, program) = (node.id, node.member.peer_url(), node.program.context("the member has run")?);
    cluster.change("an update", None, async |client| client.member_update(id, vec![url.clone()]).await).await?;
    cluster.start(index, program).await
}

/// Restarts a member after it has missed some writes.
pub async fn restart(cluster: &mut Cluster, rng: &mut Rng) -> Result<()> {
    let index = rng.usize(..VOTERS);
    cluster.stop_or_kill(index, rng).await?;
    miss_writes(cluster, rng).await?;
    cluster.start(index, cluster.nodes[index].program.context("the member has run")?).await
}

/// Waits while a member is down: for few writes, or for so many that it may need a snapshot.
pub async fn miss_writes(cluster: &mut Cluster, rng: &mut Rng) -> Result<()> {
    cluster.wait_for_writes(if rng.bool() { WRITES_FOR_SNAPSHOT } else { rng.usize(..5) }).await
}

/// Transfers leadership to another member.
pub async fn change_leader(cluster: &mut Cluster, rng: &mut Rng) -> Result<()> {
    let (old, _) = cluster.retry("a leader", async |cluster| cluster.leader().await).await?;
    let target = cluster.nodes[(old + rng.usize(1..VOTERS)) % VOTERS].id;
    let has_moved = async |cluster: &Cluster| {
        let (leader, client) = cluster.leader().await?;
        if leader == old {
            client.move_leader(target).await?;
        }
        ensure!(leader != old, "the leader is unchanged");
        Ok(())
    };
    cluster.retry("another leader", has_moved).await
}
