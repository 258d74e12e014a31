//! Changes of the membership that `doctor` advises.

use super::operator::{HASTY, Operator, Style, add_users, advised, plan, prepare, raise, secured};
use proto::etcdserverpb::AlarmType;
use std::path::PathBuf;
use testkit::our_program;

/// The user is a certificate, and the endpoint a follower.
async fn replacing_a_lost_member(program: PathBuf, flags: &[&str]) {
    let (mut cluster, files) = secured("advice-replace", vec![program; 3], flags).await;
    cluster.make_leader(0).await;
    let operator = Operator::at(&cluster.members[1], &files, Style::Certificate);
    cluster.members[2].kill();
    operator.replace(&operator.finding("unreachable", "member replace").await, &mut cluster, 2).await;
    operator.ended("").await;

    // A follower forwards these requests too.
    let granted = operator.etcdctl("lease grant 600").await.stdout;
    let lease = granted.split(' ').nth(1).expect("an id");
    operator.etcdctl(&format!("lease keep-alive --once {lease}")).await.expect(0, &["TTL(600)"]);
    operator.etcdctl(&format!("lease timetolive --keys {lease}")).await.expect(0, &["remaining"]);
    assert!(cluster.members.iter().all(|it| !it.output().contains("the keys of a peer")), "no key is inherited");
}

#[tokio::test]
async fn a_lost_member_is_replaced_with_a_certificate_as_the_user() {
    replacing_a_lost_member(our_program(), &[HASTY]).await;
}

mod with_tools {
    use super::*;

    #[tokio::test]
    async fn an_interrupted_replacement_ends_with_the_promotion() {
        let (mut cluster, files) = secured("advice-interrupted", vec![our_program(); 3], &[]).await;
        cluster.make_leader(0).await;
        let operator = Operator::at(&cluster.members[1], &files, Style::Certificate);
        cluster.members[2].kill();
        let lost = operator.finding("unreachable", "member replace").await;
        drop(operator.begin_replacement(advised(&lost, "member replace"), &mut cluster, 2).await);
        cluster.members[2].start();
        operator.follow(&operator.finding("even-size", "").await, "member promote").await;
        operator.ended("").await;
    }

    #[tokio::test]
    async fn a_cluster_grows_to_an_odd_size() {
        let (mut cluster, files) = plan("advice-grow", vec![our_program(); 3], &[HASTY]);
        cluster.start_first(1).await;
        add_users(&cluster).await;
        let operator = Operator::at(&cluster.members[0], &files, Style::Password);
        let added =
            operator.etcdctl(&format!("member add m2 --learner --peer-urls {}", cluster.members[1].peer_url())).await;
        prepare(&mut cluster, 1, &added.stdout).await;
        cluster.members[1].start();
        operator.follow(&operator.finding("learner", "m2").await, "member promote").await;

        let even = operator.finding("even-size", "member add").await;
        let filled = even.replace(" NAME ", " m3 ").replace(" URL ", &format!(" {} ", cluster.members[2].peer_url()));
        prepare(&mut cluster, 2, &operator.follow(&filled, "member add").await.stdout).await;
        cluster.members[2].start();
        operator.follow(&operator.finding("even-size", "").await, "member promote").await;
        operator.ended("").await;
    }

    #[tokio::test]
    async fn a_corrupt_member_is_replaced_and_its_alarm_disarmed() {
        let (mut cluster, files) = secured("advice-corrupt", vec![our_program(); 3], &[HASTY]).await;
        cluster.make_leader(0).await;
        let operator = Operator::at(&cluster.members[1], &files, Style::Password);
        raise(&cluster.members[0], AlarmType::Corrupt, 0).await;
        let unknown = operator.finding("alarm", "the cluster").await;
        operator.follow(&unknown, "endpoint hashkv").await;
        operator.follow(&unknown, "alarm disarm").await;

        raise(&cluster.members[0], AlarmType::Corrupt, cluster.id(2).await).await;
        operator.replace(&operator.finding("alarm", "for m3").await, &mut cluster, 2).await;
        operator.follow(&operator.finding("alarm", "was removed").await, "alarm disarm").await;
        operator.ended("").await;
    }
}

mod with_etcd {
    #[tokio::test]
    async fn a_lost_member_of_etcd_is_replaced_with_a_certificate_as_the_user() {
        super::replacing_a_lost_member(testkit::etcd_3_7("etcd"), &[]).await;
    }
}
