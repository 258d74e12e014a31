//! Histories that begin with older data of the same cluster.

use super::*;

/// The members before `away` are a majority. The first of them is rolled back, and the others have missed its writes.
async fn a_rollback_forks(title: &str, size: u16) {
    let mut cluster = start(title, size, &[]).await;
    let away = usize::from(size) / 2 + 1;
    write(&cluster.members[0], "shared", 5).await;
    stop_all(&mut cluster).await;
    let image = cluster.directory.join("image");
    damage::copy(&cluster.members[0].data, &image);

    cluster.members[0].start();
    cluster.members[away..].iter_mut().for_each(Member::start);
    write(&cluster.members[0], "lost", 10).await;
    stop_all(&mut cluster).await;

    damage::copy(&image, &cluster.members[0].data);
    // An export and an import must not hide the fork.
    cluster.members[away + 1..].iter().for_each(export);
    cluster.members[..away].iter_mut().for_each(Member::start);
    write(&cluster.members[0], "later", SNAPSHOT_WRITES).await;
    cluster.start_all();

    for keeper in &cluster.members[away..] {
        keeper.logged("\"last-shared-revision\":6").await;
        assert_eq!((stored(keeper, "lost").await, stored(keeper, "later").await), (10, 0));
        assert_eq!(http1::get(keeper.client_port, "/readyz").await.status, 503);
    }
    for member in &cluster.members[..away] {
        reports(member, usize::from(size) - away).await;
        write(member, "last", 1).await;
    }
}

#[tokio::test]
async fn the_last_copy_outlasts_a_rollback_of_three() {
    a_rollback_forks("histories-fork-3", 3).await;
}

#[tokio::test]
async fn the_last_copies_outlast_a_rollback_of_five() {
    a_rollback_forks("histories-fork-5", 5).await;
}

fn save(cluster: &Cluster) -> std::path::PathBuf {
    let (backup, mut save) = (cluster.directory.join("backup.db"), command::new(ours("etcdctl")));
    command::succeed(save.args(["--endpoints", &cluster.members[0].endpoint(), "snapshot", "save"]).arg(&backup), b"");
    backup
}

fn pairs(cluster: &Cluster) -> String {
    cluster.members.iter().map(Member::pair).collect::<Vec<_>>().join(",")
}

fn restore(member: &Member, pairs: &str, token: &str, backup: &std::path::Path) {
    let mut restore = command::new(ours("etcdutl"));
    restore.args(["snapshot", "restore", "--initial-cluster", pairs, "--initial-cluster-token", token]);
    restore.args(["--name", &member.name, "--initial-advertise-peer-urls", &member.peer_url()]);
    command::succeed(restore.arg("--data-dir").arg(&member.data).arg(backup), b"");
}

#[tokio::test]
async fn an_empty_member_does_not_follow_a_backup_that_has_only_users() {
    const TITLE: &str = "histories-users";
    let mut cluster = start(TITLE, 3, &[]).await;
    let (backup, endpoint) = (cluster.directory.join("backup.db"), cluster.members[0].endpoint());
    for words in [["user", "add", "root:secret"], ["snapshot", "save", backup.to_str().expect("it is UTF-8")]] {
        command::succeed(command::new(ours("etcdctl")).args(["--endpoints", &endpoint]).args(words), b"");
    }
    cluster.members.iter_mut().for_each(wipe);
    let pairs = pairs(&cluster);
    cluster.members[..2].iter().for_each(|member| restore(member, &pairs, TITLE, &backup));
    cluster.start_all();
    write(&cluster.members[0], "new", 1).await;
    cluster.members[2].logged(APART).await;
    reports(&cluster.members[0], 1).await;
}

#[tokio::test]
async fn a_restore_of_one_member_after_the_other_takes_effect() {
    const TITLE: &str = "histories-restore";
    let mut cluster = start(TITLE, 3, &crate::rejoin::REJOIN).await;
    write(&cluster.members[0], "saved", 5).await;
    let backup = save(&cluster);
    write(&cluster.members[0], "unsaved", 5).await;
    cluster.wait_until_consistent().await;

    let pairs = pairs(&cluster);
    // In the second round, the running cluster has begun with the same backup.
    for _ in 0..2 {
        for (number, member) in cluster.members.iter_mut().enumerate() {
            wipe(member);
            restore(member, &pairs, TITLE, &backup);
            member.clear_log();
            member.start();
            // The last one has no peer with the old data.
            member.logged(if number < 2 { APART } else { "serving peer traffic" }).await;
        }
        for member in &cluster.members {
            reports(member, 0).await;
            assert_eq!((stored(member, "saved").await, stored(member, "unsaved").await), (5, 0));
        }
        for member in &cluster.members {
            write(member, "unsaved", 1).await;
        }
        cluster.wait_until_consistent().await;
    }
}

#[tokio::test]
async fn a_restore_of_an_empty_backup_is_not_undone() {
    const TITLE: &str = "histories-empty-backup";
    let mut cluster = start(TITLE, 3, &crate::rejoin::REJOIN).await;
    let (backup, pairs) = (save(&cluster), pairs(&cluster));
    write(&cluster.members[0], "unsaved", 5).await;
    cluster.wait_until_consistent().await;
    for (number, member) in cluster.members.iter_mut().enumerate() {
        wipe(member);
        restore(member, &pairs, TITLE, &backup);
        member.clear_log();
        member.start();
        member.logged(if number < 2 { APART } else { "serving peer traffic" }).await;
    }
    for member in &cluster.members {
        write(member, "new", 1).await;
        assert_eq!(stored(member, "unsaved").await, 0);
    }
}

#[tokio::test]
async fn no_empty_cluster_begins_beside_a_restored_member() {
    const TITLE: &str = "histories-one-restored";
    let mut cluster = start(TITLE, 3, &[]).await;
    write(&cluster.members[0], "saved", 5).await;
    let (backup, pairs) = (save(&cluster), pairs(&cluster));
    cluster.members.iter_mut().for_each(wipe);
    restore(&cluster.members[0], &pairs, TITLE, &backup);
    cluster.members[0].clear_log();
    cluster.members[0].start();
    cluster.members[0].logged("serving peer traffic").await;
    cluster.start_all();
    for member in &cluster.members[1..] {
        member.logged("holds a restored backup and this member is empty").await;
    }
    for member in &mut cluster.members[1..] {
        wipe(member);
        restore(member, &pairs, TITLE, &backup);
    }
    cluster.start_all();
    write(&cluster.members[2], "new", 1).await;
    assert_eq!(stored(&cluster.members[2], "saved").await, 5);
}

#[tokio::test]
async fn a_leftover_forced_start_is_refused() {
    // The flag has no effect on a member without data.
    let mut cluster = start("histories-leftover", 3, &["--force-new-cluster"]).await;
    write(&cluster.members[0], "first", 1).await;
    let member = &mut cluster.members[0];
    member.terminate().await;
    member.start();
    assert!(member.ended().await.log.contains("--force-new-cluster is still set from the last start"));
    member.flags(&["--force-new-cluster=false"]);
    member.start();
    write(member, "together", 1).await;
    assert_eq!(stored(member, "together").await, 1);

    // A start without the flag allows the next one with it. The flag is then harmless while the member is alone.
    cluster.crash_all();
    let member = &mut cluster.members[0];
    member.flags(&["--force-new-cluster"]);
    for count in [1, 2] {
        member.start();
        write(member, "alone", count).await;
        member.crash();
    }
}

#[tokio::test]
async fn backups_with_one_revision_and_different_keys_form_no_cluster() {
    const TITLE: &str = "histories-backups";
    let mut cluster = Cluster::plan(TITLE, 3, &ELECTIONS);
    let pairs = pairs(&cluster);
    for (prefix, members) in [("one", 0..2), ("two", 2..3)] {
        let source = Cluster::start(&format!("{TITLE}-{prefix}"), 1, &[]).await;
        write(&source.members[0], prefix, 3).await;
        let backup = save(&source);
        cluster.members[members].iter().for_each(|member| restore(member, &pairs, TITLE, &backup));
    }
    cluster.start_all();
    let first = &cluster.members[0];
    write(first, "new", 1).await;
    cluster.members[2].logged(APART).await;
    first.logged(APART).await;
    assert_eq!((stored(first, "one").await, stored(first, "two").await), (3, 0));
    let doctor = command::run(command::new(ours("etcdctl")).args(["doctor", "--endpoints", &first.endpoint()]), b"");
    let findings = String::from_utf8_lossy(&doctor.stdout).split_whitespace().collect::<Vec<_>>().join(" ");
    assert!(findings.contains("m3 has a history"), "neither backup is known to be older: {findings}");

    // Its stream is refused even if the request does not show why.
    let list = first.client().member_list(Default::default()).await.unwrap();
    let (header, apart) = (list.header.unwrap(), list.members.iter().find(|it| it.name == "m3").unwrap().id);
    let (line, to) = (format!("GET /raft/stream/message/{apart:x}"), format!("{:x}", header.member_id));
    let request = testkit::peer_port::request(&line, (header.cluster_id, apart), &[("x-raft-to", &to)], b"");
    assert_eq!(http1::ask(first.peer_port, request).await.text().trim(), "history mismatch");
}

#[cfg(feature = "all")]
mod with_etcd {
    use super::*;

    /// Two members continue as Quorate, from a backup or empty. The third returns as etcd, with more writes and terms.
    async fn with_forgotten_etcd(title: &str, is_restored: bool) -> Cluster {
        let mut cluster = Cluster::plan_of(title, vec![testkit::etcd_3_7("etcd"); 3], &ELECTIONS);
        cluster.start_all();
        cluster.wait_for_membership().await;
        write(&cluster.members[0], "saved", 5).await;
        let (backup, pairs) = (save(&cluster), pairs(&cluster));
        for leader in [0, 1, 2] {
            cluster.make_leader(leader).await;
        }
        write(&cluster.members[2], "unsaved", 30).await;
        cluster.members[2].terminate().await;
        for member in &mut cluster.members[..2] {
            wipe(member);
            if is_restored {
                restore(member, &pairs, title, &backup);
            }
            member.program = testkit::our_program();
        }
        cluster.members[..2].iter_mut().for_each(Member::start);
        for member in &cluster.members[..2] {
            write(member, "new", 3).await;
        }
        cluster.members[2].start();
        cluster
    }

    #[tokio::test]
    async fn a_forgotten_member_of_etcd_stays_out_of_a_restored_cluster() {
        let mut cluster = with_forgotten_etcd("histories-forgotten", true).await;
        for member in &cluster.members[..2] {
            reports(member, 1).await;
        }
        // Each of them in turn could form a quorum with it.
        for [down, up] in [[0, 1], [1, 0]] {
            cluster.members[down].crash();
            cluster.members[up].terminate().await;
            cluster.members[up].start();
            reports(&cluster.members[up], 1).await;
            cluster.members[down].start();
            write(&cluster.members[up], "later", 1).await;
            let member = &cluster.members[up];
            assert_eq!((stored(member, "new").await, stored(member, "unsaved").await), (3, 0));
        }
    }

    #[tokio::test]
    async fn a_forgotten_member_of_etcd_stops_a_cluster_that_began_empty() {
        let cluster = with_forgotten_etcd("histories-forgotten-empty", false).await;
        stops_serving(&cluster.members[0]).await;
    }

    #[tokio::test]
    async fn a_forgotten_member_of_etcd_with_another_id_is_not_heard() {
        const TITLE: &str = "histories-forgotten-added";
        let mut programs = vec![testkit::etcd_3_7("etcd"); 2];
        programs[0] = testkit::our_program();
        let mut cluster = Cluster::plan_of(TITLE, programs, &ELECTIONS);
        cluster.start_first(1).await;
        cluster.members[0].client().member_add(vec![cluster.members[1].peer_url()]).await.expect("it is added");
        cluster.members[1].start();
        write(&cluster.members[1], "old", 3).await;
        cluster.members[1].terminate().await;

        // It begins anew with another second member. A single voter would refuse every stranger anyway.
        let mut anew = Cluster::plan(TITLE, 1, &ELECTIONS);
        wipe(&mut cluster.members[0]);
        cluster.members[0].start();
        write(&cluster.members[0], "new", 1).await;
        let pairs = format!("{},m3={}", cluster.members[0].pair(), anew.members[0].peer_url());
        cluster.members[0].client().member_add(vec![anew.members[0].peer_url()]).await.expect("it is added");
        anew.members[0].flags(&["--name=m3", "--initial-cluster", &pairs, "--initial-cluster-state=existing"]);
        anew.members[0].start();
        write(&anew.members[0], "new", 2).await;

        cluster.members[1].start();
        reports(&cluster.members[0], 1).await;
        write(&cluster.members[0], "later", 1).await;
    }

    #[tokio::test]
    async fn a_restored_member_that_etcd_has_caught_up_is_not_apart() {
        const TITLE: &str = "histories-caught-up";
        let source = start(TITLE, 1, &[]).await;
        write(&source.members[0], "saved", 3).await;
        let flags = [&ELECTIONS[..], &["--snapshot-count=20", "--snapshot-catchup-entries=5"]].concat();
        let mut cluster = Cluster::plan(TITLE, 3, &flags);
        let (backup, pairs) = (save(&source), pairs(&cluster));
        cluster.members.iter().for_each(|member| restore(member, &pairs, TITLE, &backup));
        for member in &mut cluster.members[..2] {
            export(member);
            member.program = testkit::etcd_3_7("etcd");
            member.start();
        }
        write(&cluster.members[0], "missed", SNAPSHOT_WRITES).await;
        cluster.members[2].start();
        write(&cluster.members[2], "joined", 1).await;

        cluster.members[0].terminate().await;
        cluster.members[0].program = testkit::our_program();
        cluster.members[0].start();
        cluster.members[1].crash();
        write(&cluster.members[2], "upgraded", 1).await;
        assert!(!cluster.members[2].terminate().await.log.contains(APART));
    }

    #[tokio::test]
    async fn a_member_follows_the_member_of_etcd_that_has_replaced_its_witness() {
        let mut programs = vec![testkit::our_program(); 3];
        programs.push(testkit::etcd_3_7("etcd"));
        let flags = [&ELECTIONS[..], &["--strict-reconfig-check=false"]].concat();
        let mut cluster = Cluster::plan_of("histories-no-witness", programs, &flags);
        cluster.start_first(3).await;
        for member in [0, 1, 2] {
            write(&cluster.members[member], "early", 1).await;
        }
        cluster.make_leader(0).await;
        cluster.members[2].terminate().await;
        let (client, replaced) = (cluster.members[0].client(), cluster.id(1).await);
        client.member_add(vec![cluster.members[3].peer_url()]).await.expect("it is added");
        cluster.members[3].start();
        write(&cluster.members[3], "late", 1).await;
        until("it is removed", async || client.member_remove(replaced).await.ok()).await;
        write(&cluster.members[3], "late", 2).await;
        cluster.members[..2].iter_mut().for_each(Member::crash);

        cluster.members[2].start();
        write(&cluster.members[2], "last", 1).await;
        assert_eq!(stored(&cluster.members[2], "late").await, 2);
    }

    /// The leader is the only source of the entry that shows its first start.
    #[tokio::test]
    async fn a_member_follows_a_leader_whose_first_start_on_etcd_it_has_missed() {
        for is_upgraded in [false, true] {
            let programs = vec![testkit::our_program(), testkit::our_program(), testkit::etcd_3_7("etcd")];
            let mut cluster = Cluster::plan_of("histories-missed", programs, &[]);
            cluster.members[..2].iter_mut().for_each(Member::start);
            for member in [0, 1, 0] {
                write(&cluster.members[member], "early", 1).await;
            }
            cluster.make_leader(1).await;
            cluster.members[0].terminate().await;
            cluster.members[2].start();
            write(&cluster.members[2], "late", 1).await;
            if is_upgraded {
                cluster.members[2].terminate().await;
                cluster.members[2].program = testkit::our_program();
                cluster.members[2].start();
            }
            cluster.make_leader(2).await;
            cluster.members[0].start();
            write(&cluster.members[0], "last", 1).await;
            reports(&cluster.members[0], 0).await;
            assert_eq!(cluster.leader().await, 2);
        }
    }

    #[tokio::test]
    async fn a_restore_is_refused_while_etcd_runs_the_old_cluster() {
        const TITLE: &str = "histories-restore-etcd";
        let programs = vec![testkit::our_program(), testkit::our_program(), testkit::etcd_3_5("etcd")];
        let mut cluster = Cluster::plan_of(TITLE, programs, &ELECTIONS);
        cluster.start_all();
        cluster.wait_for_membership().await;
        write(&cluster.members[0], "saved", 5).await;
        let backup = save(&cluster);
        write(&cluster.members[0], "unsaved", 5).await;

        let pairs = pairs(&cluster);
        let (restored, etcd) = cluster.members.split_at_mut(2);
        for member in restored {
            wipe(member);
            restore(member, &pairs, TITLE, &backup);
            member.clear_log();
            etcd[0].pause();
            member.start();
            member.logged("serving peer traffic").await;
            etcd[0].signal(rustix::process::Signal::CONT);
            assert!(member.ended().await.log.contains("still runs the old cluster"));
        }
        cluster.members[2].crash();
        cluster.members[..2].iter_mut().for_each(Member::start);
        write(&cluster.members[0], "new", 1).await;
        assert_eq!((stored(&cluster.members[0], "saved").await, stored(&cluster.members[0], "unsaved").await), (5, 0));
    }
}
