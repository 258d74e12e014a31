//! The kernel accepts connections for a paused process, which never responds. Clients with other endpoints skip it.

use proto::etcdserverpb::{LeaseGrantRequest, WatchCreateRequest};
use quorate_client::{Client, Config};
use rustix::process::Signal;
use std::time::Duration;
use testkit::{Cluster, get_request, put_request};

/// Longer than any test runs.
const FOR_EVER: Duration = Duration::from_secs(100_000);

#[tokio::test]
async fn clients_skip_a_paused_member() {
    let cluster = Cluster::start("stopped", 3, &[]).await;
    let leader = cluster.leader().await;
    let [stopped, other] = cluster.others(leader)[..] else { panic!("two followers") };
    cluster.members[stopped].pause();
    // With one or both other members, and at different positions in the list.
    for which in [vec![stopped, other], vec![other, stopped], vec![stopped, leader, other]] {
        let endpoints = which.iter().map(|&number| cluster.members[number].endpoint());
        let mut config = Config::to(endpoints);
        config.connect_timeout = FOR_EVER;
        let client = Client::new(config).expect("the endpoints are well-formed");
        let asked = async {
            let put = put_request("k", "");
            let written = client.put(put).await?.header.expect("a header").revision;
            client.range(get_request("k")).await?;
            client.range_stream(get_request("k")).await?;
            let create =
                WatchCreateRequest { key: "k".into(), start_revision: written, ..WatchCreateRequest::default() };
            let response = client.watch(create).recv().await?.expect("the watch is open");
            assert_eq!(response.events.len(), 1);
            let lease = client.lease_grant(LeaseGrantRequest { ttl: 60, id: 0 }).await?.id;
            client.lease_keep_alive(lease).recv().await?.expect("the lease is there");
            Ok::<_, quorate_client::Error>(())
        };
        testkit::in_time(&format!("members {which:?}, of which {stopped} is paused"), asked).await.expect("answers");
    }
    cluster.members[stopped].signal(Signal::CONT);
}
