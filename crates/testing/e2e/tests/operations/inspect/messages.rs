//! The commands that the messages of `etcdctl` advise.

#[cfg(feature = "all")]
mod with_tools {
    use crate::inspect::operator::{HASTY, Operator, Style, add_users, plan, prepare, raise, secured};
    use proto::etcdserverpb::AlarmType;
    use testkit::manual::advised;
    use testkit::{our_program, until};

    #[tokio::test]
    async fn the_refusals_of_a_replacement_are_resolved() {
        let (mut cluster, files) = plan("advice-refusals", vec![our_program(); 4], &[HASTY]);
        cluster.start_first(3).await;
        add_users(&cluster).await;
        cluster.make_leader(0).await;
        let operator = Operator::at(&cluster.members[0], &files, Style::Password);
        let [second, third, fourth] = [1, 2, 3].map(|number| cluster.members[number].peer_url());
        let nowhere = format!("https://127.0.0.1:{}", cluster.ports.port(9));
        let refused = async |old: &str, url: &str, words: &str| {
            let ran = operator.etcdctl(&format!("member replace {old} {url}")).await;
            assert!(ran.code != 0 && ran.stderr.contains(words), "{ran:?}");
            ran.stderr
        };
        for (url, words) in [(&fourth, "was added to replace"), (&nowhere, "has another learner")] {
            drop(
                operator
                    .begin_replacement(&operator.line(&format!("member replace m3 {fourth}")), &mut cluster, 3)
                    .await,
            );
            operator.follow(&refused("m2", url, words).await, "member remove").await;
        }
        operator.replace(&refused("m2", &second, "give its id").await, &mut cluster, 1).await;

        let unknown = refused("m9", &fourth, "removed already").await.replace(" NAME ", " m4 ");
        operator.follow(&unknown, "member list").await;
        operator.follow(&unknown, "member add").await;
        let foreign = refused("m3", &fourth, "cannot determine").await;
        operator.follow(foreign.split_once("Otherwise").expect("an alternative").1, "member remove").await;

        // Three messages advise the promotion of a learner that was added manually.
        for (old, words) in [("m9", ""), ("m9", "removed to be replaced"), ("m3", "cannot determine")] {
            prepare(&mut cluster, 3, &operator.follow(&unknown, "member add").await.stdout).await;
            cluster.members[3].start();
            operator.finding("learner", "m4").await;
            let text = if words.is_empty() { unknown.clone() } else { refused(old, &fourth, words).await };
            operator.follow(&text, "member promote").await;
            let text = if old == "m3" { text } else { refused("m4", &third, "belongs to another").await };
            operator.follow(&text, "member remove").await;
        }
        operator.ended("").await;
    }

    #[tokio::test]
    async fn a_replacement_ends_although_the_new_member_is_unreachable_from_here() {
        let (mut cluster, files) = plan("advice-hidden", vec![our_program(); 3], &[HASTY]);
        let nowhere = format!("https://127.0.0.1:{}", cluster.ports.port(9));
        cluster.members[2].flags(&["--advertise-client-urls", &nowhere]);
        cluster.start_first(2).await;
        add_users(&cluster).await;
        cluster.make_leader(0).await;
        let operator = Operator::at(&cluster.members[0], &files, Style::Certificate);
        let line = operator.line(&format!("member replace m2 {}", cluster.members[2].peer_url()));
        drop(operator.begin_replacement(&line, &mut cluster, 2).await);
        cluster.members[2].start();
        operator.follow(&operator.finding("even-size", "m2-2").await, "member promote").await;
        let resume = async || operator.paste(&format!("{line} --command-timeout=1s --timeout=3s")).await.stdout;
        let waiting = until("the command waits", async || Some(resume().await).filter(|it| it.contains('`'))).await;
        // The short timeout is only for the probe.
        operator.follow(&waiting.replace("-timeout=1s", "-timeout=20s"), "member remove").await;
        operator.paste(&line).await.expect(0, &["is complete"]);
    }

    #[tokio::test]
    async fn the_steps_of_a_migration_are_executed() {
        let (mut cluster, files) = secured("advice-migration", vec![our_program()], &[HASTY]).await;
        let operator = Operator::at(&cluster.members[0], &files, Style::Password);
        let status = async |words: &str| {
            until(words, async || {
                Some(operator.etcdctl("migration status").await.stdout).filter(|it| it.contains(words))
            })
            .await
        };
        status("Cluster version: 3.7").await;
        operator.etcdctl("downgrade enable 3.6").await.expect(0, &[]);
        operator.follow(&operator.etcdctl("migration finish").await.stderr, "downgrade cancel").await;
        for words in ["downgrade cancel", "is in progress"] {
            status("Cluster version: 3.7").await;
            operator.etcdctl("downgrade enable 3.6").await.expect(0, &[]);
            operator.follow(&status(words).await, "downgrade cancel").await;
        }

        // A backup with the version 3.6 keeps that version. A learner that never starts holds it until the backup.
        status("Cluster version: 3.7").await;
        operator.etcdctl("downgrade enable 3.6").await.expect(0, &[]);
        status("Cluster version: 3.6").await;
        let backup = cluster.directory.join("backup.db");
        let add = format!("member add m2 --learner --peer-urls https://127.0.0.1:{}", cluster.ports.port(3));
        for line in [&add, "downgrade cancel", &format!("snapshot save {}", backup.display())] {
            operator.etcdctl(line).await.expect(0, &[]);
        }
        cluster.crash_all();
        std::fs::remove_dir_all(&cluster.members[0].data).expect("it can be removed");
        crate::import::restore(&cluster, 0, "token", &backup, None, 0);
        cluster.start_all();
        operator.follow(&status("migration finish").await, "migration finish").await;
        status("the migration is finished").await;

        raise(&cluster.members[0], AlarmType::Nospace, 0).await;
        operator.follow(&status("alarm list").await, "alarm list").await.expect(0, &["NOSPACE"]);
    }

    #[tokio::test]
    async fn a_command_without_a_leader_leads_to_doctor() {
        let (mut cluster, files) = secured("advice-leader", vec![our_program(); 2], &[]).await;
        let operator = Operator::at(&cluster.members[0], &files, Style::Certificate);
        cluster.members[1].crash();
        let put = operator.line("put a b") + " --command-timeout=3s";
        until("doctor has the details", async || {
            let warning = Some(operator.paste(&put).await.stderr).filter(|it| it.contains("has the details"))?;
            assert!(!warning.contains("login"), "{warning}");
            operator.paste(advised(&warning, "doctor")).await.stdout.contains("there is no quorum").then_some(())
        })
        .await;

        let with_password = Operator::at(&cluster.members[0], &files, Style::Password);
        let save = format!("snapshot save {}", cluster.directory.join("saved.db").display());
        for (arguments, code) in [(&*save, 5), ("get a --consistency=s", 2), ("du --consistency=s", 2)] {
            let refused = with_password.paste(&(with_password.line(arguments) + " --dial-timeout=1s")).await;
            refused.expect(code, &["needs a quorum", "a certificate as the user", "Error: context deadline exceeded"]);
            operator.etcdctl(arguments).await.expect(0, &[]);
        }
    }
}
