//! Changes of users, and a cluster with TLS.

use super::support::*;
use crate::inspect::support::enable_auth;
use testkit::certificates::{Certificates, client_tls};
use testkit::{Cluster, Member, Ports, new_directory, our_program};

#[tokio::test]
async fn a_change_of_users_is_archived_over_tls() {
    let (directory, ports, archive) = (new_directory("archive-users"), Ports::reserve(), Archive::new());
    let files = Certificates::make(&directory);
    let tls = client_tls(&files.authority, &files.good);
    let mut members = Member::initial_members(vec![our_program()], &directory, &ports, Some(&tls));
    members[0].add_mutual_tls_flags(&files.authority, &files.member);
    members[0].flags(&["--bcrypt-cost=4", "--unsafe-no-fsync"]);
    let mut cluster = Cluster { directory, members, ports };
    cluster.start_all();
    cluster.leader().await;
    // The client's certificate has the name `friend`.
    let client = cluster.client();
    for user in ["root", "friend"] {
        client.user_add(user, "secret").await.expect("a user");
        client.user_grant_role(user, "root").await.expect("a grant");
    }
    client.user_add("guest", "secret").await.expect("a user");
    client.auth_enable().await.expect("authentication");

    let (url, pair) = (cluster.members[0].client_url(), &files.not_allowed);
    let [authority, certificate, key] = [&files.authority, &pair.certificate, &pair.key].map(|file| file.display());
    let flags = format!("--cacert {authority} --cert {certificate} --key {key}");
    let etcdctl = async |line: &str| archive.shell(&format!("etcdctl --endpoints {url} {flags} {line}")).await;
    etcdctl("--user guest:secret archive run \"$ARCHIVE\"").await.expect(1, &["root"]);
    etcdctl("--user root:wrong archive run \"$ARCHIVE\"").await.expect(1, &["password"]);
    let mut archiver = archive.start(&url, &format!("{FAST} {flags} --user root:secret")).await;
    let before = put_stored(&client, &archiver, "k", "before").await;
    put_stored(&client, &archiver, "k", "between").await;
    client.user_change_password("guest", "changed").await.expect("a change");
    archiver.reaches("snapshots_total", 2.0).await;
    let after = put_stored(&client, &archiver, "k", "after").await;
    assert!(!archiver.stop().await.log.contains("secret"));
    assert!(archive.verify().await > 0);

    for (revision, password) in [(before, "secret"), (after, "changed")] {
        let expected = archive.restore(&format!("--rev {revision}")).await.keys;
        archive.replace(&mut cluster, &archive.next_command(&format!("--rev {revision}")).await).await;
        let client = cluster.client();
        client.authenticate("guest", password).await.expect("the password of that time");
        assert!(expected[0].mod_revision == revision && keys_at(&client, 0).await == expected);
    }
}

#[tokio::test]
async fn a_stop_stores_changed_users() {
    let ((cluster, client), archive) = (single(our_program()).await, Archive::new());
    let mut archiver = archive.start(&endpoints(&cluster), "--interval 1h").await;
    client.user_add("new", "password").await.expect("a user");
    archiver.stop().await;
    assert!(archive.restore("").await.metadata.auth.user("new").is_some());

    // Without the second snapshot, the archive is that of an archiver that was killed before it.
    for kind in ["-snapshot-", "-part-"] {
        std::fs::remove_file(archive.objects(kind).pop().expect("an object")).expect("the file exists");
    }
    let restored = archive.restore("").await;
    assert!(restored.metadata.auth.user("new").is_none());
    assert!(restored.report["warnings"].to_string().contains("users and roles"), "{}", restored.report);
}

#[tokio::test]
async fn a_write_never_returns_with_a_user_that_was_deleted_before_it_without_a_warning() {
    let ((cluster, client), archive) = (single(our_program()).await, Archive::new());
    client.user_add("gone", "password").await.expect("a user");
    let mut archiver = archive.start(&endpoints(&cluster), "--interval 1s").await;
    client.user_delete("gone").await.expect("a deletion");
    let revision = put_stored(&client, &archiver, "k", "v").await;
    archiver.process.crash();
    let Restored { metadata, report, .. } = archive.expect("", &client, revision).await;
    assert_eq!(
        metadata.auth.user("gone").is_some(),
        report["warnings"].to_string().contains("users and roles"),
        "{report}"
    );
}

#[tokio::test]
async fn the_archiver_follows_a_change_of_its_password_file() {
    let (cluster, mut archive) = (Cluster::start("archive-password", 1, &["--bcrypt-cost=4"]).await, Archive::new());
    let (member, file) = (&cluster.members[0], archive.directory.join("password"));
    enable_auth(member).await;
    std::fs::write(&file, "r").unwrap();
    archive.environment.push(("ETCDCTL_PASSWORD_FILE".into(), file.display().to_string()));
    let archiver = archive.start(&member.endpoint(), &format!("{FAST} --user root")).await;
    let etcdctl = format!("etcdctl --endpoints {} --user root", member.endpoint());

    let change = format!("echo new | {etcdctl} user passwd root --interactive=false");
    archive.shell(&change).await.expect(0, &[]);
    archiver.process.logged("authentication failed").await;
    std::fs::write(&file, "new").unwrap();
    archive.shell(&format!("{etcdctl} put key value")).await.expect(0, &[]);
    archiver.reaches("snapshots_total", 2.0).await;
    archiver.stored(2).await;
}
