//! Backups and imported data directories keep users, roles and passwords, and authentication stays enabled.

use super::fixture::Fixture;
use super::secrets::{self, key};
use super::session::{Refusal, range};
use proto::etcdserverpb::{Compare, LeaseLeasesRequest, RangeRequest, RangeStreamResponse, StatusRequest, TxnRequest};
use proto::methods::path;
use proto::v3electionpb::{CampaignRequest, LeaderRequest};
use proto::v3lockpb::LockRequest;
use std::path::{Path, PathBuf};
use testkit::{command, in_time};

async fn save(fixture: &Fixture, file: &Path) {
    let mut snapshot = fixture.client(0, "root").snapshot().await.expect("a snapshot");
    let mut bytes = Vec::new();
    while let Some(part) = in_time("a snapshot", snapshot.recv()).await.expect("the snapshot continues") {
        bytes.extend_from_slice(&part.blob);
    }
    std::fs::write(file, bytes).expect("the directory can be written");
}

/// Restores with the `etcdutl` that belongs to the member's program.
fn restore(fixture: &Fixture, file: &Path) {
    let member = &fixture.cluster.members[0];
    let mut etcdutl = command::new(member.program.with_file_name("etcdutl"));
    etcdutl.args(["snapshot", "restore"]).arg(file).arg("--data-dir").arg(&member.data);
    etcdutl.args(["--name", &member.name, "--initial-cluster", &member.pair()]);
    etcdutl.args(["--initial-advertise-peer-urls", &member.peer_url()]);
    let output = command::run(&mut etcdutl, b"");
    assert!(output.status.success(), "{output:?}");
    fixture.audit.add_text("etcdutl", &String::from_utf8_lossy(&[output.stdout, output.stderr].concat()));
}

/// Each program restores the backup of the previous one, and adds a user.
async fn restore_in_turn(title: &str, programs: &[PathBuf]) {
    let mut source = Fixture::start(title, programs[..1].to_vec(), &[]).await;
    for (round, program) in programs[1..].iter().enumerate() {
        let user = format!("user{round}");
        source.log_in(0, "root").await.add_account(&user).await;
        source.expect_account(0, &user).await;
        let file = source.cluster.directory.join("backup.db");
        save(&source, &file).await;
        secrets::expect_no_password(&file);

        let mut target = Fixture::plan(title, vec![program.clone()], &[]);
        restore(&target, &file);
        target.start_all().await;
        assert_eq!(target.common_state().await, source.common_state().await);
        target.expect_account(0, "alice").await;
        target.expect_account(0, &user).await;
        std::mem::replace(&mut source, target).finish().await;
    }
    source.finish().await;
}

#[tokio::test]
async fn a_backup_contains_users() {
    restore_in_turn("backup", &[testkit::our_program(), testkit::our_program()]).await;
}

/// A JWT that was issued after the backup has an auth revision that the restored cluster has not reached.
async fn use_a_later_jwt_after_a_restore(title: &str, program: PathBuf) {
    let mut fixture = Fixture::plan(title, vec![program], &[]);
    fixture.use_jwt("1h");
    fixture.start_all().await;
    fixture.set_up().await;
    let file = fixture.cluster.directory.join("backup.db");
    save(&fixture, &file).await;
    fixture.log_in(0, "root").await.add_user("bob").await;
    let token = fixture.log_in(0, "alice").await.token().to_owned();
    fixture.kill(0).await;
    std::fs::remove_dir_all(&fixture.cluster.members[0].data).expect("the directory exists");
    restore(&fixture, &file);
    fixture.start_all().await;

    let alice = fixture.with_token(0, &token);
    assert_eq!(alice.put("alice/key").await, Ok(()));
    assert_eq!(alice.call(path::STATUS, StatusRequest {}).await, Ok(()));
    assert_eq!(alice.call(path::LEASE_LEASES, LeaseLeasesRequest {}).await, Ok(()));
    assert_eq!(alice.has("other/key").await, Err(Refusal::Denied));
    assert_eq!(alice.has("alice/key").await, Err(Refusal::OldRevision));
    let local = RangeRequest { serializable: true, ..range("alice/key") };
    assert_eq!(alice.call::<()>(path::RANGE, local).await, Err(Refusal::OldRevision));
    let streamed = alice.call::<RangeStreamResponse>(path::RANGE_STREAM, range("alice/key")).await;
    assert_eq!(streamed.err(), Some(Refusal::OldRevision));
    let compare = vec![Compare { key: key("alice/key").into(), ..Compare::default() }];
    let txn = TxnRequest { compare, ..TxnRequest::default() };
    assert_eq!(alice.call::<()>(path::TXN, txn).await, Err(Refusal::OldRevision));

    let (name, leases) = (|| key("alice/queue").into(), [alice.grant_lease(600).await, alice.grant_lease(600).await]);
    assert_eq!(alice.call(path::LOCK, LockRequest { name: name(), lease: leases[0] }).await, Ok(()));
    let campaign = CampaignRequest { name: name(), lease: leases[1], ..CampaignRequest::default() };
    for result in [
        in_time("the held lock", alice.send::<()>(path::LOCK, LockRequest { name: name(), lease: leases[1] })).await,
        in_time("the campaign", alice.send(path::ELECTION_CAMPAIGN, campaign)).await,
        alice.send(path::ELECTION_LEADER, LeaderRequest { name: name() }).await,
    ] {
        let status = result.expect_err("the call reads its queue");
        assert_eq!(
            (status.code(), status.message()),
            (tonic::Code::Unknown, "etcdserver: revision of auth store is old")
        );
    }
    fixture.expect_account(0, "alice").await;
    fixture.finish().await;
}

#[tokio::test]
async fn a_jwt_from_after_the_backup_reads_no_range() {
    use_a_later_jwt_after_a_restore("later-jwt", testkit::our_program()).await;
}

#[cfg(feature = "all")]
mod with_etcd {
    use super::*;

    #[tokio::test]
    async fn etcd_treats_a_jwt_from_after_the_backup_alike() {
        use_a_later_jwt_after_a_restore("later-jwt-etcd", testkit::etcd_3_7("etcd")).await;
    }

    #[tokio::test]
    async fn backups_are_exchanged_with_etcd() {
        let real = testkit::etcd_3_7("etcd");
        restore_in_turn("backup-etcd", &[testkit::our_program(), real, testkit::our_program()]).await;
    }

    #[tokio::test]
    async fn an_etcd_data_directory_with_users_is_imported() {
        let real = testkit::etcd_3_7("etcd");
        let mut fixture = Fixture::start("import", vec![real], &[]).await;
        fixture.log_in(0, "root").await.add_account("bob").await;
        // The last writes, of which one is refused, are usually only in etcd's log when it is killed.
        fixture.expect_account(0, "bob").await;
        let before = fixture.common_state().await;
        fixture.kill(0).await;
        let member = &mut fixture.cluster.members[0];
        member.program = testkit::our_program();
        // etcd's log contains keys.
        member.clear_log();
        for _ in 0..2 {
            fixture.restart().await;
            assert_eq!(fixture.common_state().await, before);
        }
        fixture.expect_account(0, "bob").await;
        fixture.finish().await;
    }
}
