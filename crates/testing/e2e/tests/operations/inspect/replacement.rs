//! Changes of the membership that `doctor` advises.

use super::operator::{HASTY, Operator, Style, add_users, plan, prepare, raise, secured};
use proto::etcdserverpb::AlarmType;
use std::path::PathBuf;
use testkit::manual::advised;
use testkit::{Cluster, our_program, until};

/// The user is a certificate, and the endpoint a follower.
async fn replacing_a_lost_member(program: PathBuf, flags: &[&str]) -> Cluster {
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
    cluster
}

#[tokio::test]
async fn a_lost_member_is_replaced_with_a_certificate_as_the_user() {
    let cluster = replacing_a_lost_member(our_program(), &[HASTY]).await;
    let survey = cluster.members[0].client().survey(Default::default()).await.expect("a survey");
    let own = survey.members[0].observation.as_ref().expect("its own observation");
    assert!(own.comparisons.is_empty(), "no key is inherited");
}

/// The user is a certificate, and the leader advertises a client URL without a listener.
async fn missing_the_leader(program: PathBuf) {
    const ADVICE: &str = "name it with --endpoints";
    let (mut cluster, files) = plan("advice-no-leader", vec![program; 3], &[HASTY]);
    let nowhere = format!("https://127.0.0.1:{}", cluster.ports.port(9));
    cluster.members[0].flags(&["--advertise-client-urls", &nowhere]);
    cluster.start_all();
    add_users(&cluster).await;
    cluster.make_leader(0).await;
    let [leader, follower] = [0, 1].map(|number| Operator::at(&cluster.members[number], &files, Style::Certificate));
    let replace = format!("member replace {:x} {}", cluster.id(2).await, cluster.members[2].peer_url());
    for arguments in ["member promote 123456789abcdef0", &replace] {
        let line = follower.line(arguments) + " --command-timeout=1s";
        until("it fails with advice", async || follower.paste(&line).await.stderr.contains(ADVICE).then_some(())).await;
    }
    let resumed = leader.begin_replacement(&(leader.line(&replace) + " --command-timeout=2s"), &mut cluster, 2).await;
    cluster.members[2].start();
    resumed.printed("the replacement is complete").await;
}

mod with_tools {
    use super::*;

    #[tokio::test]
    async fn a_replacement_that_cannot_reach_the_leader_ends_and_resumes() {
        missing_the_leader(our_program()).await;
    }

    #[tokio::test]
    async fn a_member_with_a_wrong_member_list_is_replaced() {
        // The third member refuses the second learner, which the others accept.
        let (mut cluster, files) = plan("advice-lists", vec![our_program(); 3], &[HASTY, "--max-learners=3"]);
        cluster.members[2].flags(&["--max-learners=1"]);
        cluster.start_all();
        add_users(&cluster).await;
        cluster.make_leader(0).await;
        let operator = Operator::at(&cluster.members[0], &files, Style::Variables);
        let mut learners = Vec::new();
        for port in [8, 9].map(|number| cluster.ports.port(number)) {
            let added =
                cluster.members[0].client().member_add_as_learner(vec![format!("https://127.0.0.1:{port}")]).await;
            learners.extend(added.expect("a learner").member);
        }
        // A new member can join beside only one that has no name.
        operator.etcdctl(&format!("member remove {:x}", learners[0].id)).await.expect(0, &[]);
        let warning =
            async || cluster.members[0].output().lines().find(|it| it.contains("all lists")).map(String::from);
        let warning = until("the difference is logged", warning).await;
        let status = advised(&warning, "migration status");
        operator.paste(status).await.expect(1, &["the member list of m3 differs"]);

        cluster.members[2].flags(&["--max-learners=3"]);
        let replace = format!("`etcdctl member replace {:x} {}`", cluster.id(2).await, cluster.members[2].peer_url());
        operator.replace(&replace, &mut cluster, 2).await;
        assert!(!operator.paste(status).await.expect(1, &["m3"]).stdout.contains("differs"));
    }

    #[tokio::test]
    async fn an_interrupted_replacement_ends_with_the_promotion() {
        let (mut cluster, files) = secured("advice-interrupted", vec![our_program(); 3], &[]).await;
        cluster.make_leader(0).await;
        let operator = Operator::at(&cluster.members[1], &files, Style::Certificate);
        cluster.members[2].kill();
        let lost = operator.finding("unreachable", "member replace").await;
        let line = advised(&lost, "member replace");
        let unnamed = line.replace(" --name=m3", "");
        for (line, words) in [(line, "NAME=\"m3\""), (line, "NAME=\"m3\""), (&unnamed, "name is unknown")] {
            operator.begin_replacement(line, &mut cluster, 2).await.printed(words).await;
        }
        let start = operator.finding("not-started", "empty data directory").await;
        assert!(!start.contains("member remove"), "{start}");
        let settings = start.replace("=NAME ", "=new ").replace("NAME=https", "new=https");
        prepare(&mut cluster, 2, &settings.replace(' ', "\n")).await;
        cluster.members[2].start();
        operator
            .follow(&operator.finding("even-size", "If a replacement was interrupted").await, "member promote")
            .await;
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
        operator.follow(&operator.finding("even-size", "meant to stay a learner").await, "member promote").await;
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
    async fn a_replacement_that_cannot_reach_the_leader_of_etcd_ends_and_resumes() {
        super::missing_the_leader(testkit::etcd_3_7("etcd")).await;
    }

    #[tokio::test]
    async fn a_lost_member_of_etcd_is_replaced_with_a_certificate_as_the_user() {
        super::replacing_a_lost_member(testkit::etcd_3_7("etcd"), &[]).await;
    }
}
