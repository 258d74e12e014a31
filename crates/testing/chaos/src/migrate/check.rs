//! The check after each step: every voter has the expected state, and the watch has delivered every write.

use super::cluster::Cluster;
use super::node::{Node, Program};
use super::state::{self, State};
use anyhow::{Context, Result, ensure};
use proto::etcdserverpb::PutRequest;
use std::collections::BTreeMap;
use testkit::Release;
use testkit::ledger::EMPTY;

/// Checks the cluster while the load continues. Failed requests are repeated; a wrong response fails at once.
pub async fn check(cluster: &mut Cluster) -> Result<()> {
    let acknowledged = cluster.load.shared().acknowledged.len();
    let revision = cluster.put(PutRequest { key: "check".into(), ..PutRequest::default() }).await?;
    let has_delivered = async |cluster: &Cluster| {
        let delivered = cluster.load.shared().ledger.revision();
        ensure!(delivered >= revision, "it is at revision {delivered}, not at {revision}");
        Ok(())
    };
    cluster.retry("the watch", has_delivered).await?;
    let expected = expected(cluster, acknowledged, revision)?;

    let mut hashes = BTreeMap::new();
    for index in 0..cluster.nodes.len() {
        // Learners refuse most requests.
        let Some(client) = cluster.client(index) else { continue };
        let node = &cluster.nodes[index];
        let title = format!("{} ({})", node.name(), node.member.log);
        let port = node.member.client_port;
        // The hash of 3.5.1 depends on the deletions that a compaction has kept: docs/internals/exclusions.md.
        let has_hash = cluster.settings.release != Release::V3_5_1 || node.program == Some(Program::Quorate);
        let read = async |_: &Cluster| {
            Ok((State::read(&client, port, expected.contents.keys()).await?, client.hash_kv(revision).await?))
        };
        let (state, hash) = cluster.retry(&format!("the state of {title}"), read).await?;
        state.compare(&expected).with_context(|| format!("at {title}"))?;
        hashes.extend(has_hash.then_some((title, (hash.hash, hash.compact_revision))));
    }
    cluster.tally.count("checks of all voters");
    state::compare_hashes(&hashes).with_context(|| format!("at revision {revision}"))
}

/// The state at `revision`, and the keys at the oldest revision. Fails if one of the first `acknowledged` writes is
/// lost.
fn expected(cluster: &Cluster, acknowledged: usize, revision: i64) -> Result<State> {
    let shared = cluster.load.shared();
    shared.acknowledged[..acknowledged].iter().try_for_each(|write| shared.ledger.expect(write))?;
    let revisions = [cluster.compacted.unwrap_or(EMPTY), revision];
    let mut members: Vec<_> = cluster.nodes.iter().map(Node::entry).collect();
    members.sort_by_key(|member| member.id);
    Ok(State {
        contents: revisions.map(|revision| (revision, shared.ledger.contents(revision))).into(),
        members,
        objects: cluster.objects.clone(),
        alarms: 0,
        cluster_version: cluster.settings.release.cluster_version().to_owned(),
    })
}
