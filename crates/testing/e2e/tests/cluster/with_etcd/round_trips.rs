//! A member of etcd also reads in one round trip while Quorate leads.

use crate::round_trips::{expect_reads_without_a_round, start};
use testkit::Cluster;

#[tokio::test]
async fn a_follower_that_runs_etcd_reads_without_a_round() {
    for (title, etcd) in [("no-round-3.5", testkit::etcd_3_5("etcd")), ("no-round-3.7", testkit::etcd_3_7("etcd"))] {
        let cluster = start(Cluster::plan_of(title, vec![testkit::our_program(), etcd.clone(), etcd], &[])).await;
        expect_reads_without_a_round(&cluster).await;
    }
}
