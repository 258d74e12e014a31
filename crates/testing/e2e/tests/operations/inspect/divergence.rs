//! Keys that differed before an import are found, and equal ones cause no finding.

use super::operator::{HASTY, Operator, Style, add_users, plan};
use super::support::{PATIENT, etcdctl, put};
use crate::import::{expect_etcdutl, restore, stop};
use std::path::PathBuf;
use testkit::certificates::Certificates;
use testkit::{Cluster, Member, our_program, until};

const EQUAL: &str = "the keys of a peer equal";
const DIFFER: &str = "the keys of a peer differ";

/// Starts each program on a data directory of etcd, in which one key has had these values.
async fn imported(title: &str, members: &[(PathBuf, &[&str])]) -> (Cluster, Certificates) {
    let programs = members.iter().map(|(program, _)| program.clone()).collect();
    let (mut cluster, files) = plan(title, programs, &[&testkit::ELECTIONS[..], &[HASTY]].concat());
    for (number, (_, values)) in members.iter().enumerate() {
        let (source, file) = (Cluster::start(title, 1, &[]).await, cluster.directory.join("backup.db"));
        for value in *values {
            put(&source.client(), "a", value).await;
        }
        etcdctl(&source.members[0], &format!("snapshot save {}", file.display())).await.expect(0, &[]);
        restore(&cluster, number, title, &file, None, 0);
    }
    let programs: Vec<_> =
        cluster.members.iter_mut().map(|it| std::mem::replace(&mut it.program, our_program())).collect();
    cluster.start_all();
    add_users(&cluster).await;
    cluster.kill_all();
    for (member, program) in cluster.members.iter_mut().zip(programs) {
        expect_etcdutl(member, &["export"], 0, "Start etcd");
        std::fs::remove_file(&member.log).expect("it can be removed");
        member.program = program;
    }
    cluster.start_all();
    cluster.leader().await;
    (cluster, files)
}

async fn await_agreements(member: &Member, count: usize) {
    until("the peers agree", async || (member.output().matches(EQUAL).count() == count).then_some(())).await;
    assert!(!member.output().contains(DIFFER));
}

/// The first member compares once after each start: during writes and compactions, and at the compacted revision.
async fn staying_equal(mut cluster: Cluster) {
    let client = cluster.members[1].client();
    let compact =
        async |member: &Member, revision: i64| etcdctl(member, &format!("compaction {revision} {PATIENT}")).await;
    let write = proto::etcdserverpb::PutRequest { key: "b".into(), ..Default::default() };
    await_agreements(&cluster.members[0], 2).await;
    stop(&mut cluster.members[0]).await;
    cluster.members[0].start();
    let load = until("the comparison has ended", async || {
        compact(&cluster.members[1], client.put(write.clone()).await.ok()?.header?.revision - 1).await;
        None::<()>
    });
    tokio::select! {
        () = await_agreements(&cluster.members[0], 4) => {}
        () = load => {}
    }
    compact(&cluster.members[0], put(&client, "b", "last").await).await.expect(0, &[]);
    stop(&mut cluster.members[0]).await;
    cluster.members[0].start();
    await_agreements(&cluster.members[0], 6).await;
    assert!(cluster.members.iter().all(|it| !it.output().contains(DIFFER)));
}

mod with_tools {
    use super::*;

    #[tokio::test]
    async fn a_member_that_had_diverged_is_found_and_replaced() {
        let members = [&["good"][..], &["good"], &["bad"]].map(|values| (our_program(), values));
        let (mut cluster, files) = imported("diverged", &members).await;
        let operator = Operator::at(&cluster.members[0], &files, Style::Password);
        let summary = "the keys of m3 differ from those of m1 and m2";
        operator.finding("diverged", summary).await;

        // Writes continue. A later start finds the difference again, although the chains have one base by then.
        operator.etcdctl("put b value").await.expect(0, &[]);
        cluster.kill_all();
        cluster.start_all();
        operator.replace(&operator.finding("diverged", summary).await, &mut cluster, 2).await;
        operator.ended("diverged").await;
        assert_eq!(testkit::appears(&cluster.members[2].client(), "a").await.value, "good");
    }

    #[tokio::test]
    async fn without_a_majority_no_member_is_blamed() {
        let members = [&["one"][..], &["one", "lost"]].map(|values| (our_program(), values));
        let (cluster, files) = imported("diverged-two", &members).await;
        let operator = Operator::at(&cluster.members[0], &files, Style::Variables);
        operator.follow(&operator.finding("diverged", "No majority").await, "endpoint hashkv").await;
        until("both log it", async || cluster.members.iter().all(|it| it.output().contains(DIFFER)).then_some(()))
            .await;
    }

    #[tokio::test]
    async fn equal_members_are_compared_once() {
        staying_equal(imported("equal", &vec![(our_program(), &["one", "two"][..]); 3]).await.0).await;
    }
}

mod with_etcd {
    use super::*;
    use testkit::{etcd_3_5, etcd_3_7};

    #[tokio::test]
    async fn the_first_imported_member_is_compared_with_etcd() {
        let etcd = (etcd_3_7("etcd"), &["good"][..]);
        for values in [&["bad"][..], &["good", "more"]] {
            let (cluster, files) =
                imported("diverged-mixed", &[(our_program(), values), etcd.clone(), etcd.clone()]).await;
            let operator = Operator::at(&cluster.members[1], &files, Style::Certificate);
            operator.finding("diverged", "the keys of m1 differ from those of m2 and m3").await;
        }
    }

    #[tokio::test]
    async fn an_imported_member_equals_etcd() {
        for etcd in [etcd_3_5("etcd"), etcd_3_7("etcd")] {
            let mut cluster = crate::inspect::support::start("equal-mixed", vec![etcd; 3], &[]).await;
            put(&cluster.members[0].client(), "a", "value").await;
            stop(&mut cluster.members[0]).await;
            cluster.members[0].program = our_program();
            cluster.members[0].start();
            staying_equal(cluster).await;
        }
    }
}
