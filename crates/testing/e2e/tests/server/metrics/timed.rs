//! Without a majority, proposals are counted as failed even if their clients time out first.

use super::page::Page;
use quorate_client::Error;
use std::time::Duration;
use testkit::{Cluster, ELECTIONS, get_request, put_request, until};

const FAILED: &str = "etcd_server_proposals_failed_total";

/// Shorter than the member's request timeout. A request must reach the member within this time.
const TIMEOUT: Duration = Duration::from_millis(300);

#[tokio::test]
async fn proposals_whose_clients_time_out_count_as_failed() {
    let mut cluster = Cluster::start("metrics-given-up", 3, &ELECTIONS).await;
    let left = cluster.leader().await;
    for other in cluster.others(left) {
        cluster.members[other].crash();
    }
    let member = &cluster.members[left];
    let before = Page::of(member).await.expect("the process is running").value(FAILED).expect("the metric exists");
    let client = member.client().with_timeout(Some(TIMEOUT));
    // Once before the leader steps down, and once after.
    for time in 1..=2 {
        for _ in 0..3 {
            let put = put_request("k", "");
            let error = client.put(put).await.expect_err("there is no majority");
            assert!(matches!(error, Error::Deadline { .. }), "{error:?}");
        }
        until("all are counted", async || {
            (Page::of(member).await?.value(FAILED)? >= before + 3.0 * f64::from(time)).then_some(())
        })
        .await;
        until("the leader steps down", async || (member.status().await?.leader == 0).then_some(())).await;
    }
    let range = get_request("k");
    let error = client.range(range).await.expect_err("there is no majority");
    assert!(matches!(error, Error::Deadline { .. }), "{error:?}");
    until("no proposal is pending and the read is counted", async || {
        let page = Page::of(member).await?;
        let failed = page.value(r#"etcd_server_request_duration_seconds_count{success="false",type="Range"}"#)?;
        let is_slow = page.value("etcd_server_slow_read_indexes_total")? > 0.0;
        (failed == 1.0 && is_slow && page.value("etcd_server_proposals_pending")? == 0.0).then_some(())
    })
    .await;
    let page = Page::of(member).await.expect("the process is running");
    assert_eq!(page.value(FAILED), Some(before + 6.0), "each counts once");
}
