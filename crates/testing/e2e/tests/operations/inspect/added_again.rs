//! A member that an operator has removed and added again is not reported as repaired.

use super::operator::HASTY;
use super::support::{PATIENT, diagnosed, etcdctl};
use testkit::{Cluster, put, until};

#[tokio::test]
async fn out_of_date_files_are_set_aside_without_a_repair() {
    let mut cluster = Cluster::start("doctor-added-again", 3, &["--auto-rejoin", HASTY]).await;
    cluster.make_leader(0).await;
    cluster.wait_for_membership().await;
    let (old, url) = (cluster.id(2).await, cluster.members[2].peer_url());
    let marker = cluster.members[2].data.join("member/first-start");
    until("its first start is complete", async || (!marker.exists()).then_some(())).await;
    cluster.members[2].terminate().await;
    for line in [format!("member remove {old:x}"), format!("member add m3 --peer-urls={url}")] {
        etcdctl(&cluster.members[0], &format!("{line} {PATIENT}")).await.expect(0, &[]);
    }
    put(&cluster.members[0].client(), "key", "").await;

    let member = &mut cluster.members[2];
    member.flags(&["--initial-cluster-state=existing"]);
    member.start();
    until("it has joined", async || member.client().kv().get("key").await.ok()).await.expect("the key");
    member.logged("are out of date").await;
    assert!(member.data.join("member/damaged").is_dir() && !member.data.join("member/repairs").exists());
    diagnosed(&cluster.members[0], "", &[]).await;

    let output = cluster.members[2].terminate().await.log;
    assert!(!output.contains("repaired the data"), "{output}");
}
