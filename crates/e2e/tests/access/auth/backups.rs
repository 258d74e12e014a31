//! Backups and imported data directories keep users, roles and passwords, and authentication stays enabled.

use super::fixture::Fixture;
use super::secrets;
use std::path::{Path, PathBuf};
use testkit::{command, in_time};

async fn save(fixture: &Fixture, file: &Path) {
    let mut snapshot = fixture.client(0, "root").snapshot().await.expect("a snapshot");
    let mut bytes = Vec::new();
    while let Some(part) = in_time("a snapshot", snapshot.next()).await.expect("the snapshot continues") {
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

mod with_etcd {
    use super::*;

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
        member.log.set_extension("imported.log");
        for _ in 0..2 {
            fixture.restart().await;
            assert_eq!(fixture.common_state().await, before);
        }
        fixture.expect_account(0, "bob").await;
        fixture.finish().await;
    }
}
