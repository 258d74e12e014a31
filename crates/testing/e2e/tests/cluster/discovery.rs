//! A cluster forms from DNS SRV records or through a discovery service. A failed discovery leaves no data directory.

#[cfg(feature = "all")]
mod privileged;
mod service;
#[cfg(feature = "all")]
mod with_etcd;

use proto::etcdserverpb::MemberListRequest;
use std::path::PathBuf;
use testkit::{Cluster, Member, Stopped, put};

/// Members without `--initial-cluster`.
fn plan(title: &str, programs: Vec<PathBuf>, flags: &[&str]) -> Cluster {
    let mut cluster = Cluster::plan_of(title, programs, flags);
    for member in &mut cluster.members {
        let at = member.arguments.iter().position(|argument| argument == "--initial-cluster").unwrap();
        member.arguments.drain(at..at + 2);
    }
    cluster
}

/// Checks that the members are one cluster, which knows their names and has no alarm.
async fn assert_formed(cluster: &Cluster) {
    cluster.leader().await;
    let expected: Vec<&str> = cluster.members.iter().map(|member| member.name.as_str()).collect();
    for member in &cluster.members {
        put(&member.client(), "key", "value").await;
        let listed = member.client().member_list(MemberListRequest { linearizable: true }).await.unwrap();
        let mut names: Vec<String> = listed.members.into_iter().map(|member| member.name).collect();
        names.sort();
        assert_eq!(names, expected);
    }
    assert_eq!(cluster.members[0].client().alarm_list().await.unwrap().alarms, []);
}

/// Starts three members, and wipes one of them twice. The second time, discovery yields an id that is removed.
async fn assert_rejoins(mut cluster: Cluster) {
    cluster.members.iter_mut().for_each(|member| member.flags(&crate::rejoin::REJOIN));
    cluster.start_all();
    assert_formed(&cluster).await;
    for _ in 0..2 {
        let old = crate::rejoin::wipe(&mut cluster, 2).await;
        cluster.start_all();
        crate::rejoin::expect_voter(&cluster, 2, old).await;
    }
}

/// Starts a member with further flags. It must exit with this cause, and create no data.
async fn assert_refused(member: &mut Member, flags: &[&str], cause: &str) {
    let arguments = member.arguments.len();
    member.flags(flags);
    member.start();
    let Stopped { status, last_run: output, .. } = member.ended().await;
    member.arguments.truncate(arguments);
    let code = status.code();
    assert!(code == Some(1) && output.lines().last().unwrap().contains(cause), "{code:?}, not {cause:?}: {output}");
    if cause == "has already been bootstrapped" {
        std::fs::remove_file(member.data.join("has-run")).expect("the member remembers that");
        std::fs::remove_dir(&member.data).expect("nothing else was written");
    }
    assert!(!member.data.exists(), "{cause}");
}
