//! A new cluster is restored from the data directory of a surviving member.

use super::restore;
use std::path::PathBuf;
use testkit::load::{Load, expect_all};
use testkit::{Cluster, TIMEOUT};

/// All members are killed under load, and one is lost. The more recent of the other two has all acknowledged writes.
async fn from_survivors(title: &str, program: PathBuf) {
    let mut lost = Cluster::plan_of(title, vec![program; 3], &[]);
    lost.start_all();
    lost.leader().await;
    let load = Load::start(&lost, "load", 8, &[0, 1, 2]);
    load.wait_for_writes(500).await;
    lost.crash_all();
    let acknowledged = load.stop().await;
    let left = [lost.members[1].data.clone(), lost.members[2].data.clone()];
    let found = offline::freshest(&left, Some(TIMEOUT)).expect("both can be read");
    let title = format!("{title}-anew");
    let mut cluster = Cluster::plan(&title, 1, &[]);
    restore(&cluster, 0, &title, &found[0].dir, None, 0);
    cluster.start_all();
    cluster.leader().await;
    expect_all(&cluster.members[0].client(), "load", &acknowledged).await;
}

#[tokio::test]
async fn from_surviving_quorate_members() {
    from_survivors("survivors-ours", testkit::our_program()).await;
}

#[cfg(feature = "all")]
mod with_etcd {
    use super::*;

    #[tokio::test]
    async fn from_surviving_etcd_members() {
        let real = testkit::etcd_3_7("etcd");
        from_survivors("survivors-etcd", real).await;
    }
}
