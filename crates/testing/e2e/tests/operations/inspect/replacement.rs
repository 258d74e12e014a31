//! Changes of the membership that `doctor` advises.

use super::operator::{HASTY, Operator, Style, add_users, plan, prepare, raise, secured};
use proto::etcdserverpb::AlarmType;
use std::path::PathBuf;
use testkit::certificates::Certificates;
use testkit::manual::advised;
use testkit::{Cluster, Member, changes, http1, our_program, until};

/// The user is a certificate, and the endpoint a follower.
async fn replacing_a_lost_member(program: PathBuf, flags: &[&str]) -> Cluster {
    let (mut cluster, files) = secured("advice-replace", vec![program; 3], flags).await;
    cluster.make_leader(0).await;
    let operator = Operator::at(&cluster.members[1], &files, Style::Certificate);
    cluster.members[2].crash();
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

/// Forwards a change of the membership to the leader, in the name of the member `from`.
async fn forward(leader: &Member, files: &Certificates, from: u64, change: Vec<u8>) {
    let settings = tls::ClientSettings { pair: Some(files.member.clone()), ..Default::default() };
    let client = tls::Client::new(settings).expect("the files are good");
    let socket = socket::Socket::Tcp(http1::connect(leader.peer_port).await.expect("it listens"));
    let stream = client.connect(socket, "localhost", testkit::TIMEOUT).await.expect("a handshake");
    changes::forward_over(stream, leader, from, change).await;
}

#[cfg(feature = "all")]
mod with_tools {
    use super::*;

    #[tokio::test]
    async fn successors_that_will_not_start_are_removed() {
        // The lower half is the checksum that marks the successor of a voter.
        const ADDED: u64 = 0x5acc_e550_b5fe_0ac8;
        let (mut cluster, files) = secured("advice-successors", vec![our_program(); 4], &[HASTY]).await;
        cluster.make_leader(0).await;
        let operator = Operator::at(&cluster.members[0], &files, Style::Certificate);
        let url = format!("https://127.0.0.1:{}", cluster.ports.port(8));
        forward(&cluster.members[0], &files, cluster.id(1).await, changes::learner(ADDED, &url)).await;
        let unstarted = operator.finding("not-started", "its old settings").await;

        // That learner keeps other successors from being added.
        for number in [3, 2] {
            let (old, url) = (cluster.id(number).await, cluster.members[number].peer_url());
            cluster.members[number].crash();
            forward(&cluster.members[0], &files, ADDED, changes::removal(old, ADDED + number as u64, &url)).await;
            let mut advice = operator.finding("pending-successor", "cancel the addition").await;
            if number == 2 {
                operator.finding("even-size", "The leader promotes").await;
                advice = operator.etcdctl("member list").await.stderr;
            }
            operator.follow(&advice, "member remove").await;
            operator.ended("pending-successor").await;
        }
        operator.follow(&unstarted, "member remove").await;
        operator.ended("not-started").await;
    }

    #[tokio::test]
    async fn a_replacement_that_cannot_reach_the_leader_ends_and_resumes() {
        missing_the_leader(our_program()).await;
    }

    #[tokio::test]
    async fn a_member_with_a_wrong_member_list_is_replaced() {
        // The third member refuses the second learner, which the others accept. Its entry is as etcd writes it.
        let (mut cluster, files) = plan("advice-lists", vec![our_program(); 3], &[HASTY, "--max-learners=3"]);
        cluster.members[2].flags(&["--max-learners=1"]);
        cluster.start_all();
        add_users(&cluster).await;
        cluster.make_leader(0).await;
        let operator = Operator::at(&cluster.members[0], &files, Style::Variables);
        let leader = &cluster.members[0];
        let [first, second] = [8, 9].map(|number| format!("https://127.0.0.1:{}", cluster.ports.port(number)));
        let learner = leader.client().member_add_as_learner(vec![first]).await.expect("a learner").member;
        forward(leader, &files, cluster.id(1).await, changes::learner(0xabc, &second)).await;
        // A new member can join beside only one that has no name.
        operator.etcdctl(&format!("member remove {:x}", learner.expect("its id").id)).await.expect(0, &[]);
        let warning = cluster.members[0].logged("all lists").await;
        let status = advised(&warning, "migration status");
        operator.paste(status).await.expect(1, &["the member list of m3 differs"]);

        cluster.members[2].flags(&["--max-learners=3"]);
        let replace = format!("`etcdctl member replace {:x} {}`", cluster.id(2).await, cluster.members[2].peer_url());
        operator.replace(&replace, &mut cluster, 2).await;
        // A member can be promoted before it has published its name.
        until("it has its name", async || operator.etcdctl("member list").await.stdout.contains("m3").then_some(()))
            .await;
        assert!(!operator.paste(status).await.expect(1, &["m3"]).stdout.contains("differs"));
    }

    #[tokio::test]
    async fn an_interrupted_replacement_ends_with_the_promotion() {
        let (mut cluster, files) = secured("advice-interrupted", vec![our_program(); 3], &[]).await;
        cluster.make_leader(0).await;
        let operator = Operator::at(&cluster.members[1], &files, Style::Certificate);
        cluster.members[2].crash();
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

#[cfg(feature = "all")]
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
