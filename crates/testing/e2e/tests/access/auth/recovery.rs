//! Users and roles survive restarts, and reach a member that catches up by snapshot.

use super::fixture::{Fixture, ours};
use super::session::Refusal;
use rustix::process::Signal;
use std::path::PathBuf;

#[tokio::test]
async fn users_survive_a_crash_and_a_shutdown() {
    let mut fixture = Fixture::start("restart", ours(1), &[]).await;
    let root = fixture.log_in(0, "root").await;
    root.add_account("bob").await;
    let bob = fixture.log_in(0, "bob").await;
    bob.put("bob/key").await.expect("a put");
    root.delete_user("bob").await;
    assert_eq!(fixture.log_in(0, "alice").await.put("bob/refused").await, Err(Refusal::Denied));

    // Replaying the log must accept and refuse the same writes.
    let before = fixture.common_state().await;
    fixture.restart().await;
    assert_eq!(fixture.common_state().await, before);
    fixture.expect_access(bob.token(), "bob/key", Err(Refusal::InvalidToken)).await;

    fixture.cluster.members[0].signal(Signal::TERM);
    fixture.cluster.members[0].ended().await;
    fixture.start_all().await;
    assert_eq!(fixture.common_state().await, before);
    fixture.expect_account(0, "alice").await;
    fixture.finish().await;
}

/// The last member misses changes of users, and receives them in a snapshot.
async fn catch_up(title: &str, sender: PathBuf, receiver: PathBuf) {
    let flags = ["--snapshot-count=20", "--snapshot-catchup-entries=5"];
    let mut fixture = Fixture::plan(title, vec![sender.clone(), sender, receiver], &flags);
    // With logs this short, any member that stalls gets a snapshot, and would lose its simple tokens.
    fixture.use_jwt("1h");
    fixture.start_all().await;
    fixture.set_up().await;
    // Members truncate their logs in the background, so one round may not be enough.
    for round in 1.. {
        assert!(round <= 8, "the member received no snapshot");
        let (added, revoked) = (format!("added{round}"), format!("revoked{round}"));
        fixture.elect(1).await;
        fixture.log_in(0, "root").await.add_account(&revoked).await;
        fixture.expect_account(2, &revoked).await;
        fixture.kill(2).await;
        // A new leader retains no entries for a member that is down.
        fixture.elect(0).await;
        let log = fixture.cluster.members[2].log.rest();
        let root = fixture.log_in(0, "root").await;
        root.add_account(&added).await;
        root.revoke_role(&revoked, &revoked).await;
        let root = fixture.log_in(0, "root").await;
        for _ in 0..100 * round {
            root.put("filler").await.expect("a put");
        }
        fixture.start_all().await;
        fixture.expect_account(2, &added).await;
        let session = fixture.log_in(2, &revoked).await;
        fixture.expect_access(session.token(), &format!("{revoked}/key"), Err(Refusal::Denied)).await;
        // A late line only costs another round.
        if tokio::time::timeout(std::time::Duration::from_secs(1), log.line("applied snapshot")).await.is_ok() {
            break;
        }
    }
    let before = fixture.common_state().await;
    fixture.kill(2).await;
    fixture.start_all().await;
    assert_eq!(fixture.common_state().await, before);
    fixture.finish().await;
}

#[tokio::test]
async fn a_snapshot_contains_users() {
    catch_up("snapshot", testkit::our_program(), testkit::our_program()).await;
}

#[cfg(feature = "all")]
mod with_etcd {
    use super::*;

    #[tokio::test]
    async fn a_snapshot_from_etcd_contains_users() {
        let real = testkit::etcd_3_7("etcd");
        catch_up("snapshot-from-etcd", real, testkit::our_program()).await;
    }

    #[tokio::test]
    async fn a_snapshot_for_etcd_contains_users() {
        let real = testkit::etcd_3_7("etcd");
        catch_up("snapshot-for-etcd", testkit::our_program(), real).await;
    }
}
