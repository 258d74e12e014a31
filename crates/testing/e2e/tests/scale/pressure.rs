//! More writes than can be queued while there is no leader.

use crate::memory::{self, MIB};
use crate::slow;
use proto::etcdserverpb::{PutRequest, RangeRequest};
use std::collections::BTreeMap;
use testkit::Cluster;

const PUTS: usize = 80;
const VALUE_BYTES: usize = 1_400_000;
/// The queue limit (`HELD_PROPOSAL_BYTES_MAX`).
const HELD_BYTES: usize = 64 << 20;
/// The memory limit: one copy of the queued writes, plus buffers for reassembling them.
const MEMORY_BYTES: u64 = 64 * MIB + 128 * MIB;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn writes_above_the_queue_limit_are_refused_and_the_rest_time_out() {
    let mut cluster = Cluster::start("scale-pressure", 3, &[]).await;
    cluster.members[1].kill();
    cluster.members[2].kill();
    let member = &cluster.members[0];
    testkit::until("there is no leader", async || (member.status().await?.leader == 0).then_some(())).await;
    memory::reset_peak(member);
    let before = memory::resident(member);
    let mut connection = slow::connect(member, 65_535).await;
    let calls: Vec<_> = (0..PUTS)
        .map(|number| {
            let value = vec![b'v'; VALUE_BYTES].into();
            let put = PutRequest { key: format!("pressed/{number}").into(), value, ..PutRequest::default() };
            slow::ask(&mut connection, "/etcdserverpb.KV/Put", &put)
        })
        .collect();
    let mut outcomes: BTreeMap<(String, String), usize> = BTreeMap::new();
    for call in calls {
        *outcomes.entry(call.answer().await.grpc()).or_default() += 1;
    }
    let of = |code: &str, message: &str| outcomes.get(&(code.to_owned(), message.to_owned())).copied().unwrap_or(0);
    let refused = of("2", "etcdserver: too many requests");
    let late = of("14", "etcdserver: request timed out");
    assert_eq!(late, HELD_BYTES / (VALUE_BYTES + 40), "{outcomes:?}");
    assert_eq!(refused + late, PUTS, "{outcomes:?}");
    let more = memory::peak(member).saturating_sub(before);
    println!("{PUTS} writes that wait: {} MiB more", more / MIB);
    assert!(more <= MEMORY_BYTES, "it took {} MiB", more / MIB);

    // The member recovers when the others return.
    cluster.start_all();
    cluster.leader().await;
    let client = cluster.client();
    client.put(PutRequest { key: "after".into(), ..PutRequest::default() }).await.expect("a put");
    let range = RangeRequest {
        key: "pressed/".into(),
        range_end: client::range::prefix_end(b"pressed/"),
        count_only: true,
        ..RangeRequest::default()
    };
    assert_eq!(client.range(range).await.expect("a count").count, 0, "dropped writes are not applied");
    cluster.wait_until_consistent().await;
}
