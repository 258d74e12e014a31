//! A member that cannot connect because of TLS is reported with the error.

use super::operator::{HASTY, Operator, Style, add_users, plan, secured};
use testkit::{certificates, our_program};

#[cfg(feature = "all")]
mod with_tools {
    use super::*;

    #[tokio::test]
    async fn a_member_with_the_certificate_of_another_host_is_reported() {
        let (mut cluster, files) = plan("tls-host", vec![our_program(); 3], &testkit::ELECTIONS);
        cluster.members[..2].iter_mut().for_each(testkit::Member::start);
        add_users(&cluster).await;
        cluster.members[2].arguments.extend(certificates::flags("peer-", &files.elsewhere));
        cluster.members[2].start();
        let operator = Operator::at(&cluster.members[0], &files, Style::Password);
        operator.finding("tls", "not for 127.0.0.1").await;
        let report = operator.etcdctl("doctor").await.stdout;
        assert!(!report.contains("has not started"), "{report}");
    }

    #[tokio::test]
    async fn a_connection_of_another_program_only_adds_evidence() {
        let (mut cluster, files) = secured("tls-stray", vec![our_program(); 3], &[]).await;
        cluster.make_leader(0).await;
        let operator = Operator::at(&cluster.members[0], &files, Style::Certificate);
        cluster.members[2].crash();
        operator.finding("unreachable", "").await;
        operator.paste(&format!("curl http://127.0.0.1:{}", cluster.members[0].peer_port)).await;
        let finding = operator.finding("unreachable", "may come from member m3").await;
        assert!(finding.contains("Connection refused") && finding.contains("member replace"), "{finding}");
    }

    #[tokio::test]
    async fn a_wrong_certificate_at_a_client_port_is_reported_with_its_flag() {
        let (mut cluster, files) = secured("tls-client", vec![our_program(); 3], &[]).await;
        cluster.make_leader(0).await;
        cluster.members[2].crash();
        cluster.members[2].arguments.extend(certificates::flags("", &files.elsewhere));
        cluster.members[2].start();
        let [other, own] = [0, 2].map(|number| Operator::at(&cluster.members[number], &files, Style::Certificate));
        other.finding("no-answer", "--cert-file").await;
        own.etcdctl("doctor").await.expect(1, &["--cert-file"]);
    }

    /// Such a member exits, because it cannot fetch the member list.
    #[tokio::test]
    async fn a_replacement_names_each_error_of_the_new_member() {
        let (mut cluster, files) = secured("tls-join", vec![our_program(); 3], &[HASTY]).await;
        cluster.make_leader(0).await;
        let operator = Operator::at(&cluster.members[1], &files, Style::Variables);
        let line =
            operator.line(&format!("member replace {:x} {}", cluster.id(2).await, cluster.members[2].peer_url()));
        let replacing = operator.begin_replacement(&line, &mut cluster, 2).await;
        replacing.printed("has not started").await;
        let plain = [0, 1].map(|number| cluster.members[number].pair().replace("https", "http")).join(",");
        let new = &mut cluster.members[2];
        let right = new.arguments.clone();
        for (flags, error) in [
            (certificates::flags("peer-", &files.elsewhere).to_vec(), "does not match"),
            (certificates::flags("peer-", &files.foreign).to_vec(), "signed by unknown authority"),
            (certificates::flags("peer-", &files.expired).to_vec(), "has expired"),
            (vec![format!("--peer-trusted-ca-file={}", files.unknown_authority.display())], "does not trust"),
            (vec![format!("--initial-cluster={plain},{}", new.pair())], "plain text at a port for TLS"),
        ] {
            new.arguments.extend(flags);
            new.start();
            new.ended().await;
            let (finding, _) = tokio::join!(operator.finding("not-started", error), replacing.printed(error));
            assert!(
                finding.contains("first correct its certificate") && !finding.contains("member remove"),
                "{finding}"
            );
            new.arguments.clone_from(&right);
        }
        new.start();
        replacing.finish().await;
        operator.ended("").await;

        // The errors from before its start do not explain a later failure.
        new.crash();
        assert!(!operator.finding("unreachable", "member replace").await.contains("rejected"));
    }

    #[tokio::test]
    async fn a_restarted_member_is_reported_with_its_error() {
        let (mut cluster, files) = secured("tls-restart", vec![our_program(); 3], &[]).await;
        cluster.make_leader(0).await;
        let operator = Operator::at(&cluster.members[0], &files, Style::Certificate);
        let member = &mut cluster.members[2];
        let right = member.arguments.clone();
        for (flags, error) in [
            (certificates::flags("peer-", &files.foreign).to_vec(), "signed by unknown authority"),
            (vec![format!("--peer-trusted-ca-file={}", files.unknown_authority.display())], "does not trust"),
            (
                vec![format!("--listen-peer-urls=http://127.0.0.1:{},https://127.0.0.1:0", member.peer_port)],
                "does not speak TLS",
            ),
        ] {
            member.crash();
            member.arguments = [right.clone(), flags].concat();
            member.start();
            let is_blamed = async || operator.finding("", error).await.contains("Correct --peer").then_some(());
            testkit::until("the error is the diagnosis", is_blamed).await;
        }
    }
}
