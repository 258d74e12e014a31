//! Keys that differed before an import are found and raise the alarm. Equal ones cause no finding.

use super::operator::{HASTY, Operator, Style, add_users, plan};
use super::support::{PATIENT, etcdctl};
use crate::import::restore;
use proto::etcdserverpb::alarm_request::AlarmAction;
use proto::etcdserverpb::{AlarmMember, AlarmRequest, AlarmType};
use std::path::PathBuf;
use testkit::certificates::Certificates;
use testkit::{Cluster, Member, etcd_3_7, our_program, put, until};

const EQUAL: &str = "the keys of a peer equal";
const DIFFER: &str = "the keys of a peer differ";
const GOOD: &[&str] = &["put a good"];
const BAD: &[&str] = &["put a bad"];

/// Starts each program on a data directory of etcd, after these commands. The last of three members leads.
///
/// The real etcd runs first, because Quorate keeps members apart that were restored from different backups.
async fn imported(title: &str, members: &[(PathBuf, &[&str])]) -> (Cluster, Certificates) {
    let (mut cluster, files) = on_etcd(title, members).await;
    switch(&mut cluster, members).await;
    (cluster, files)
}

async fn on_etcd(title: &str, members: &[(PathBuf, &[&str])]) -> (Cluster, Certificates) {
    let programs = members.iter().map(|(program, _)| program.clone()).collect();
    let (mut cluster, files) = plan(title, programs, &[&testkit::ELECTIONS[..], &[HASTY]].concat());
    for (number, (_, lines)) in members.iter().enumerate() {
        let (source, file) = (Cluster::start(title, 1, &[]).await, cluster.directory.join("backup.db"));
        for line in *lines {
            etcdctl(&source.members[0], &format!("{line} {PATIENT}")).await.expect(0, &[]);
        }
        etcdctl(&source.members[0], &format!("snapshot save {}", file.display())).await.expect(0, &[]);
        restore(&cluster, number, title, &file, Some(&etcd_3_7("etcdutl")), 0);
    }
    cluster.members.iter_mut().for_each(|it| it.program = etcd_3_7("etcd"));
    cluster.start_all();
    cluster.make_leader(members.len() - 1).await;
    add_users(&cluster).await;
    (cluster, files)
}

async fn switch(cluster: &mut Cluster, members: &[(PathBuf, &[&str])]) {
    // The leader stops last. An election would leave a member behind, which would then get the leader's keys.
    for (member, (program, _)) in cluster.members.iter_mut().zip(members) {
        if member.is_running() {
            member.terminate().await;
        }
        member.clear_log();
        member.program.clone_from(program);
        member.flags(&testkit::STABLE);
    }
    start_with_the_first_last(cluster).await;
}

/// The first member thus finds the third as the leader.
async fn start_with_the_first_last(cluster: &mut Cluster) {
    cluster.members[1..].iter_mut().for_each(Member::start);
    if cluster.members.len() == 3 {
        cluster.make_leader(2).await;
    }
    cluster.members[0].start();
    cluster.leader().await;
}

/// Waits until the alarm CORRUPT names this member, and returns the number of alarms.
///
/// Two members that differ raise it for member 0 if the third starts late. That one is disarmed.
async fn await_alarm(cluster: &Cluster, corrupt: usize) -> usize {
    let client = cluster.members[0].client();
    let id = cluster.id(corrupt).await;
    let named = AlarmMember { member_id: id, alarm: AlarmType::Corrupt.into() };
    until("the alarm is raised", async || client.alarm_list().await.ok()?.alarms.contains(&named).then_some(())).await;

    let disarm = AlarmRequest { action: AlarmAction::Deactivate.into(), member_id: 0, alarm: named.alarm };
    client.alarm(disarm).await.expect("the alarm is disarmed");
    client.alarm_list().await.expect("the alarms").alarms.len()
}

/// The first member agrees with both others after each start: during writes and a compaction, and at the compacted
/// revision.
async fn staying_equal(mut cluster: Cluster) {
    let agrees = async |member: &Member, starts: usize| member.log.lines(EQUAL, starts * 2).await;
    let compact = async |member: &Member, revision: i64| {
        etcdctl(member, &format!("compaction {revision} {PATIENT}")).await.expect(0, &[]);
    };
    let client = cluster.members[1].client();
    agrees(&cluster.members[0], 1).await;
    cluster.members[0].terminate().await;
    cluster.members[0].start();
    compact(&cluster.members[0], put(&client, "b", "first").await).await;
    for _ in 0..100 {
        put(&client, "b", "more").await;
    }
    agrees(&cluster.members[0], 2).await;
    compact(&cluster.members[0], put(&client, "b", "last").await).await;
    cluster.members[0].terminate().await;
    cluster.members[0].start();
    agrees(&cluster.members[0], 3).await;
    assert!(cluster.terminate_all().await.iter().all(|it| !it.log.contains(DIFFER)));
}

#[cfg(feature = "all")]
mod with_tools {
    use super::*;

    #[tokio::test]
    async fn a_member_that_had_diverged_is_found_and_replaced() {
        let members = [GOOD, GOOD, BAD].map(|lines| (our_program(), lines));
        let (mut cluster, files) = imported("diverged", &members).await;
        let operator = Operator::at(&cluster.members[0], &files, Style::Password);
        let summary = "the keys of m3 differ from those of m1 and m2";
        operator.finding("diverged", summary).await;

        assert_eq!(await_alarm(&cluster, 2).await, 1);
        operator.etcdctl("put b value").await.expect(1, &["corrupt cluster"]);

        // A later start finds the difference again, although the chains have one base by then.
        cluster.crash_all();
        cluster.start_all();
        let finding = operator.finding("diverged", summary).await;
        assert!(finding.contains("aside before you replace it, and keep it"), "{finding}");
        operator.replace(&finding, &mut cluster, 2).await;
        operator.ended("diverged").await;
        assert_eq!(testkit::appears(&cluster.members[2].client(), "a").await.value, "good");
        operator.etcdctl("alarm disarm").await.expect(0, &[]);
        operator.etcdctl("put b value").await.expect(0, &[]);
    }

    /// m1 has the keys of m3 now, and m2 alone has the value `good`.
    async fn expect_a_choice(cluster: &Cluster, files: &Certificates) {
        await_alarm(cluster, 1).await;
        assert_eq!(testkit::appears(&cluster.members[0].client(), "a").await.value, "bad");
        let operator = Operator::at(&cluster.members[1], files, Style::Password);
        let finding = operator.finding("diverged", "m1 reported a possible loss").await;
        assert!(finding.starts_with("diverged: the members have different keys."), "{finding}");
        let report = operator.etcdctl("doctor").await;
        assert!(!report.expect(1, &["You have to choose"]).stdout.contains("member replace"), "{report:?}");

        // The guide finds the member that still has the keys of the copy.
        let mut copies = cluster.members[0].data.join("member/before-snapshot").read_dir().expect("a folder");
        let copy = copies.next().expect("a copy").expect("its name");
        assert!(copy.file_name().to_string_lossy().starts_with("differs-2-"), "{copy:?}");
        let kept = operator.paste(&format!("etcdutl hashkv -w json {}", copy.path().display())).await.json();
        let hashes = operator.etcdctl("endpoint hashkv --cluster --rev 2 -w json").await.json();
        let same = hashes.as_array().expect("a list").iter().filter(|it| it["HashKV"]["hash"] == kept["hash"]);
        assert_eq!(same.map(|it| &it["Endpoint"]).collect::<Vec<_>>(), [&cluster.members[1].client_url()]);
    }

    #[tokio::test]
    async fn a_majority_that_a_snapshot_has_made_at_the_import_blames_nobody() {
        let members = [GOOD, GOOD, BAD].map(|lines| (our_program(), lines));
        let (mut cluster, files) = on_etcd("diverged-lagging", &members).await;
        cluster.wait_for_membership().await;
        cluster.members[0].terminate().await;
        put(&cluster.members[2].client(), "b", "missed").await;
        testkit::appears(&cluster.members[1].client(), "b").await;
        switch(&mut cluster, &members).await;
        expect_a_choice(&cluster, &files).await;
    }

    /// The lineage of m1 is then an ancestor of the leader's.
    #[tokio::test]
    async fn a_later_snapshot_with_other_inherited_keys_leaves_a_copy_too() {
        let members = [GOOD, GOOD, BAD].map(|lines| (our_program(), lines));
        let (mut cluster, files) = on_etcd("diverged-later", &members).await;
        cluster.members[2].flags(&["--snapshot-count=20", "--snapshot-catchup-entries=10"]);
        switch(&mut cluster, &members).await;
        let marker = cluster.members[0].data.join("member/keys-differ");
        until("m1 has compared", async || marker.exists().then_some(())).await;
        cluster.kill_for_snapshot(0).await;
        cluster.make_leader(2).await;
        let client = cluster.members[2].client();
        for number in 0..100 {
            client.role_add(&format!("missed{number}")).await.expect("the alarm allows changes of roles");
        }
        cluster.members[0].start();
        expect_a_choice(&cluster, &files).await;
    }

    #[tokio::test]
    async fn without_a_majority_no_member_is_blamed() {
        let members = [GOOD, &["put a good", "put a lost"]].map(|lines| (our_program(), lines));
        let (cluster, files) = imported("diverged-two", &members).await;
        let operator = Operator::at(&cluster.members[0], &files, Style::Variables);
        let finding = operator.finding("diverged", "").await;
        assert!(finding.starts_with("diverged: the members have different keys."), "{finding}");
        assert!(!finding.contains("member replace"), "{finding}");
        operator.follow(&finding, "endpoint hashkv").await;
        for member in &cluster.members {
            member.logged(DIFFER).await;
        }
    }

    #[tokio::test]
    async fn another_compacted_revision_is_a_difference() {
        let members = [GOOD, GOOD, &["put a bad", "compaction 2"]].map(|lines| (our_program(), lines));
        let (cluster, files) = imported("diverged-compacted", &members).await;
        let operator = Operator::at(&cluster.members[0], &files, Style::Certificate);
        operator.finding("diverged", "the keys of m3 differ from those of m1 and m2").await;
    }

    #[tokio::test]
    async fn equal_members_agree_after_each_start() {
        let (cluster, files) = imported("equal", &vec![(our_program(), GOOD); 3]).await;
        Operator::at(&cluster.members[0], &files, Style::Certificate).ended("not-examined").await;
        staying_equal(cluster).await;
    }
}

#[cfg(feature = "all")]
mod with_etcd {
    use super::*;
    use testkit::etcd_3_5;

    /// Waits for the alarm of a `corrupt` member, and for a finding, beside two members of etcd.
    async fn mixed([first, second, third]: [&[&str]; 3], corrupt: usize, words: &str, command: &str) {
        let members = [(our_program(), first), (etcd_3_7("etcd"), second), (etcd_3_7("etcd"), third)];
        let (cluster, files) = imported("diverged-mixed", &members).await;
        assert_eq!(await_alarm(&cluster, corrupt).await, 1);

        let finding = Operator::at(&cluster.members[1], &files, Style::Certificate).finding("diverged", words).await;
        assert!(finding.contains(command), "{finding}");
    }

    #[tokio::test]
    async fn the_first_imported_member_differs_from_etcd() {
        mixed([BAD, GOOD, GOOD], 0, "the keys of m1 differ from those of m2 and m3", "member replace").await;
    }

    #[tokio::test]
    async fn a_member_of_etcd_differs() {
        mixed([GOOD, BAD, GOOD], 1, "the keys of m2 differ from those of m1 and m3", "member replace").await;
    }

    #[tokio::test]
    async fn a_leader_of_etcd_differs() {
        mixed([GOOD, GOOD, BAD], 2, "the keys of m3 differ from those of m1 and m2", "member replace").await;
    }

    #[tokio::test]
    async fn members_of_etcd_are_no_majority_without_equal_hashes() {
        for lines in [[GOOD, BAD, &["put a worse"]], [&["put a good", "put a more"], GOOD, BAD]] {
            mixed(lines, 0, "m1 and m3 have different", "endpoint hashkv").await;
        }
    }

    #[tokio::test]
    async fn an_imported_member_equals_etcd() {
        for etcd in [etcd_3_5("etcd"), etcd_3_7("etcd")] {
            let mut cluster = crate::inspect::support::start("equal-mixed", vec![etcd; 3], &[]).await;
            cluster.make_leader(2).await;
            put(&cluster.members[0].client(), "a", "value").await;
            cluster.members[0].terminate().await;
            cluster.members[0].program = our_program();
            cluster.members[0].start();
            staying_equal(cluster).await;
        }
    }

    #[tokio::test]
    async fn restored_members_have_the_compacted_revision_of_etcd() {
        let (source, etcdutl) = (Cluster::start("equal-source", 1, &[]).await, etcd_3_7("etcdutl"));
        let file = source.directory.join("backup.db");
        for line in ["put a 1", "put a 2", "compaction 2", &format!("snapshot save {}", file.display())] {
            etcdctl(&source.members[0], line).await.expect(0, &[]);
        }
        for bump in [0, 1000] {
            let programs = vec![our_program(), etcd_3_7("etcd"), our_program()];
            let mut cluster = Cluster::plan_of("equal-restored", programs, &[]);
            (0..3).for_each(|number| restore(&cluster, number, "token", &file, Some(&etcdutl), bump));
            start_with_the_first_last(&mut cluster).await;
            staying_equal(cluster).await;
        }
    }
}
