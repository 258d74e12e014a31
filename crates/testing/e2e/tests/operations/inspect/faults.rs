//! Findings that need a faulty network, disk or clock.

use super::operator::{Operator, Style, add_users, plan, raise, secured};
use super::relays::{Fault, Rule, behind_relays, sender};
use super::support::{diagnosed, enable_auth, etcdctl, start};
use std::process::Command;
use std::time::{Duration, Instant};
use testkit::{Cluster, Process, put};

/// These wait for timeouts and probes of the members.
#[cfg(feature = "all")]
mod timed {
    use super::*;

    #[tokio::test]
    async fn lag_a_broken_link_and_a_partition_are_told_apart() {
        let (cluster, rule) = behind_relays(Cluster::plan("doctor-network", 3, &[])).await;
        let (leader, [m1, m2, m3]) =
            (&cluster.members[0], [sender(&cluster, 0).await, sender(&cluster, 1).await, sender(&cluster, 2).await]);
        let set = |new: Rule| drop(rule.send_replace(new));
        diagnosed(leader, "", &[]).await;

        let from = m3.clone();
        set(Box::new(
            move |_, head| if head.contains("/msgapp") && head.contains(&from) { Fault::Stall } else { Fault::None },
        ));
        put(&leader.client(), "key", "value").await;
        let report = diagnosed(leader, "", &["lag: m3 lags behind"]).await;
        assert_eq!(report["members"][2]["lag"], 1);

        let from = [m2.clone(), m3.clone()];
        set(Box::new(
            move |to, head| if to > 0 && from.iter().any(|it| head.contains(it)) { Fault::Reset } else { Fault::None },
        ));
        diagnosed(leader, "", &["link-down: the link between m2 and m3 is down"]).await;

        let from = m3.clone();
        set(Box::new(move |to, head| if to == 2 || head.contains(&from) { Fault::Reset } else { Fault::None }));
        diagnosed(leader, "", &["cut-off: m3 is cut off from the leader"]).await;

        let all = [m1, m2, m3];
        set(Box::new(move |_, head| if all.iter().any(|it| head.contains(it)) { Fault::Reset } else { Fault::None }));
        diagnosed(leader, "", &["no-leader", "link-down", "link-down", "link-down"]).await;
    }

    #[tokio::test]
    async fn slow_links_are_found() {
        let (cluster, rule) = behind_relays(Cluster::plan("doctor-delay", 3, &[])).await;
        drop(rule.send_replace(Box::new(|to, _| if to == 2 { Fault::Delay } else { Fault::None })));
        let expected = ["slow-link: the link between m", "slow-link: the link between m"];
        let report = diagnosed(&cluster.members[0], "", &expected).await;
        assert!(
            (0..2)
                .all(|at| report["findings"][at]["summary"].as_str().is_some_and(|it| it.ends_with("and m3 is slow")))
        );
    }

    #[tokio::test]
    async fn doctor_ends_within_five_seconds_if_a_majority_hangs() {
        let cluster = start("doctor-hanging", vec![testkit::our_program(); 3], &[]).await;
        enable_auth(&cluster.members[0]).await;
        cluster.members[1..].iter().for_each(testkit::Member::pause);
        let others = format!("--endpoints={},{}", cluster.members[1].endpoint(), cluster.members[2].endpoint());
        let started = Instant::now();
        let ran = etcdctl(&cluster.members[0], &format!("doctor --user=root:r {others}")).await;
        testkit::assert_in_time("doctor", started.elapsed(), Duration::from_secs(5));
        ran.expect(1, &["no leader; m2 and m3 are unreachable"]);
    }

    #[tokio::test]
    async fn a_failed_command_does_not_blame_the_survivor_of_members_that_hang() {
        let cluster = start("doctor-blame", vec![testkit::our_program(); 3], &testkit::ELECTIONS).await;
        cluster.members[1..].iter().for_each(testkit::Member::pause);
        let ran = etcdctl(&cluster.members[0], "put a b").await;
        assert!(!ran.expect(1, &["no leader; m2 and m3 are unreachable"]).stderr.contains("did not answer"), "{ran:?}");
    }
}

#[cfg(feature = "all")]
mod with_tools {
    use super::*;

    /// Delays each sync by this many microseconds, while a client writes.
    async fn with_slow_syncs(title: &str, delay: u32, finding: &str) {
        let cluster = Cluster::start(title, 1, &["--unsafe-no-fsync=false"]).await;
        let (member, client) = (&cluster.members[0], cluster.client());
        let mut strace = Command::new("strace");
        strace.args(["-f", "-e", "trace=fdatasync", "-e", &format!("inject=fdatasync:delay_exit={delay}")]);
        strace.args(["-p", &member.pid().to_string()]);
        let log = cluster.directory.join("strace.log");
        let _delay = Process::spawn_logged(&mut strace, &log).expect("strace is needed: apt-get install strace");
        let write = proto::etcdserverpb::PutRequest { key: "k".into(), ..Default::default() };
        let writing =
            testkit::until("doctor has finished", async || client.put(write.clone()).await.ok().and(None::<()>));
        let expected = [finding];
        tokio::select! {
            _ = diagnosed(member, "", &expected) => {}
            () = writing => {}
        }
    }

    #[tokio::test]
    async fn a_slow_disk_is_found() {
        with_slow_syncs("doctor-disk", 300_000, "slow-disk: the disk of m1 is slow").await;
    }

    #[tokio::test]
    async fn a_disk_that_hangs_is_found() {
        with_slow_syncs("doctor-hung-disk", 100_000_000, "stalled: writes do not complete").await;
    }

    #[tokio::test]
    async fn a_member_that_lags_is_watched() {
        let (mut cluster, files) = plan("advice-lag", vec![testkit::our_program(); 3], &[]);
        let disk = cluster.members[2].slow_disk();
        cluster.start_all();
        add_users(&cluster).await;
        cluster.make_leader(0).await;
        let operator = Operator::at(&cluster.members[0], &files, Style::Certificate);
        disk.hang(&cluster.members[2].data);
        put(&cluster.members[0].client(), "key", "value").await;
        operator.follow(&operator.finding("lag", "m3").await, "top").await.expect(0, &["LAG"]);
        disk.release();
        operator.ended("lag").await;
    }

    #[tokio::test]
    async fn a_member_that_does_not_answer_is_tried_at_its_own_url() {
        let (mut cluster, files) = secured("advice-answer", vec![testkit::our_program(); 3], &[]).await;
        cluster.make_leader(0).await;
        let operators =
            [Style::Password, Style::Variables].map(|style| Operator::at(&cluster.members[0], &files, style));
        let mut restart = |pair| {
            cluster.members[2].crash();
            cluster.members[2].arguments.extend(testkit::certificates::flags("", pair));
            cluster.members[2].start();
        };
        restart(&files.foreign);
        let findings =
            futures_util::future::join_all(operators.iter().map(|it| it.finding("no-answer", "unknown authority")))
                .await;
        restart(&files.member);
        operators[0].ended("").await;
        for (operator, finding) in operators.iter().zip(findings) {
            operator.follow(&finding, "endpoint health").await.expect(0, &[&cluster.members[2].client_url()]);
        }
    }

    #[tokio::test]
    async fn advice_sends_no_credentials_to_a_url_without_tls() {
        let (mut cluster, files) = plan("advice-plain", vec![testkit::our_program(); 3], &[]);
        let plain = format!("http://127.0.0.1:{}", cluster.ports.port(9));
        cluster.members[2].flags(&["--advertise-client-urls", &plain]);
        cluster.start_all();
        add_users(&cluster).await;
        cluster.make_leader(0).await;
        raise(&cluster.members[0], proto::etcdserverpb::AlarmType::Corrupt, 0).await;
        let [flags, variables] =
            [Style::Password, Style::Variables].map(|it| Operator::at(&cluster.members[0], &files, it));
        for operator in [&flags, &variables] {
            // The command would fail at the plain URL, which has no listener.
            let hashes = operator.follow(&operator.finding("alarm", &plain).await, "endpoint hashkv").await;
            hashes.expect(0, &[&cluster.members[1].client_url()]);
        }
        flags.etcdctl("alarm disarm").await.expect(0, &[]);
        let silent = variables.finding("no-answer", &format!("`curl {plain}/health`")).await;

        cluster.members[2].crash();
        flags.finding("unreachable", &format!("Enable TLS at {plain} first")).await;
        cluster.members[2].flags(&["--listen-client-urls", &format!("{plain},https://127.0.0.1:0")]);
        cluster.members[2].start();
        flags.ended("").await;
        variables.follow(&silent, "curl").await.expect(0, &[r#""health":"true""#]);
    }

    #[tokio::test]
    async fn a_wrong_clock_is_found() {
        let mut cluster = Cluster::plan("doctor-clock", 3, &[]);
        let file = cluster.directory.join("offset");
        testkit::clock::attach(&mut cluster.members[1], &file);
        cluster.start_all();
        cluster.leader().await;
        testkit::clock::set(&file, -30).expect("the directory can be written");
        let report = diagnosed(&cluster.members[0], "", &["clock: the clock of m2 differs"]).await;
        assert!(
            report["findings"][0]["evidence"].as_str().is_some_and(|it| it.starts_with("it is 30 s behind")),
            "{report}"
        );
    }
}

#[cfg(feature = "all")]
mod privileged {
    use super::*;

    #[tokio::test]
    async fn a_full_disk_is_found() {
        let mut cluster = Cluster::plan("doctor-full", 1, &[]);
        let disk = testkit::small_disk::SmallDisk::mount(&cluster.members[0].data, "size=4m");
        disk.attach_to(&mut cluster.members[0]);
        cluster.start_all();
        cluster.leader().await;
        disk.fill();
        let client = cluster.client().with_timeout(Some(Duration::from_secs(2)));
        let large =
            proto::etcdserverpb::PutRequest { key: "k".into(), value: vec![7; 100_000].into(), ..Default::default() };
        testkit::until("a put fails", async || client.put(large.clone()).await.err()).await;
        let found = async || {
            Some(etcdctl(&cluster.members[0], "doctor -w json").await)
                .filter(|ran| ran.stdout.contains("the disk of m1 is full"))
        };
        testkit::until("doctor finds the full disk", found).await.expect(1, &["disk-full", "df -h"]);
    }
}
