//! Members with the same ids and different histories keep their data, and say so.

mod bootstraps;
mod forks;
mod tokens;

use proto::etcdserverpb::RangeRequest;
use testkit::{Cluster, ELECTIONS, Member, command, damage, http1, ours, put_request, until};

/// A member that has missed this many writes gets a snapshot.
const SNAPSHOT_WRITES: usize = 150;
const APART: &str = "a member has another history";
const CORRUPT: &str = "etcdserver: corrupt cluster";

async fn start(title: &str, size: u16, flags: &[&str]) -> Cluster {
    let snapshots = ["--snapshot-count=20", "--snapshot-catchup-entries=5"];
    let cluster = Cluster::start(title, size, &[&ELECTIONS, &snapshots[..], flags].concat()).await;
    cluster.wait_for_membership().await;
    cluster
}

/// Puts `count` keys below `prefix`.
async fn write(member: &Member, prefix: &str, count: usize) {
    let client = member.client();
    for number in 0..count {
        let put = put_request(format!("{prefix}{number}"), "");
        until("a put succeeds", async || client.put(put.clone()).await.ok()).await;
    }
}

/// The number of keys below `prefix` in the member's own store.
async fn stored(member: &Member, prefix: &'static str) -> usize {
    let range_end = quorate_client::range::prefix_end(prefix.as_bytes());
    let range = RangeRequest { key: prefix.into(), range_end, serializable: true, ..RangeRequest::default() };
    until("a range succeeds", async || member.client().range(range.clone()).await.ok()).await.kvs.len()
}

/// Waits until the member reports this many peers with another history.
async fn reports(member: &Member, count: usize) {
    let line = format!("\nquorate_peer_other_histories {count}\n");
    until(&line, async || {
        http1::try_get(member.client_port, "/metrics").await.ok()?.text().contains(&line).then_some(())
    })
    .await;
}

/// Waits until the member refuses even serializable reads.
async fn stops_serving(member: &Member) {
    let range = RangeRequest { key: "k".into(), serializable: true, ..RangeRequest::default() };
    until(CORRUPT, async || member.client().range(range.clone()).await.err().filter(|it| it.has_message(CORRUPT)))
        .await;
}

fn export(member: &Member) {
    command::succeed(command::new(ours("etcdutl")).args(["export", "--data-dir"]).arg(&member.data), b"");
}

fn wipe(member: &mut Member) {
    member.crash();
    damage::wipe(&member.data);
}

/// Stops all members at once, when they have the same data.
async fn stop_all(cluster: &mut Cluster) {
    cluster.wait_until_consistent().await;
    for member in cluster.members.iter_mut().filter(|member| member.is_running()) {
        member.signal(rustix::process::Signal::TERM);
    }
    for member in cluster.members.iter_mut().filter(|member| member.is_running()) {
        member.ended().await;
    }
}
