//! `du`, `history`, `diff` and `revert`. Each test runs against etcd too.

use super::support::{PATIENT, enable_auth, etcdctl, run, start};
use proto::etcdserverpb::{LeaseGrantRequest, PutRequest};
use std::path::PathBuf;
use testkit::{command, keys_below, our_program, ours, put, put_request, v2};

async fn sizes(program: PathBuf) {
    let is_ours = program == our_program();
    let cluster = start("du", vec![program], &[]).await;
    let (member, client) = (&cluster.members[0], cluster.client());
    // More than one page of a server that does not add them up.
    for number in 0..40 {
        put(&client, format!("/pods/a/{number:02}"), [7; 100]).await;
    }
    put(&client, "/pods/b/1", [7; 9000]).await;
    put(&client, b"/\x1b\xff/1", "v").await;
    put(&client, "gone", [7; 20_000]).await;
    etcdctl(member, "del gone").await.expect(0, &[]);
    let expected = "  SIZE  KEYS  VERSIONS  PREFIX OR KEY
 14 kB    41        41  /pods/
9.0 kB     1         1  /pods/b/
4.8 kB    40        40  /pods/a/
  16 B     1         1  /\\x1b\\xff/
  16 B     1         1  /\\x1b\\xff/1
 14 kB    42        42  (total)
";
    let history = "
Overwritten and deleted versions take this space until a compaction:
HISTORY  KEYS  VERSIONS  PREFIX OR KEY
  20 kB     1         1  gone
  20 kB     1         1  (total)
";
    assert_eq!(etcdctl(member, "du --depth 2").await.stdout, [expected, if is_ours { history } else { "" }].concat());
    assert_eq!(etcdctl(member, "du").await.stderr, "");
    let report = etcdctl(member, "du /pods/a/ --limit 1 --consistency s -w json").await.json();
    assert_eq!((&report["total"]["bytes"], &report["omitted"]), (&4800.into(), &39.into()));
    assert_eq!(report["history"].is_null(), !is_ours);

    let backup = cluster.directory.join("backup.db");
    etcdctl(member, &format!("snapshot save {}", backup.display())).await.expect(0, &[]);
    let mut cluster = cluster;
    cluster.members[0].signal(rustix::process::Signal::TERM);
    cluster.members[0].wait();
    for path in [&backup, &cluster.members[0].data] {
        let mut etcdutl = command::new(ours("etcdutl"));
        etcdutl.args(["du", "--depth", "2"]).arg(path);
        assert_eq!(run(etcdutl).await.expect(0, &[]).stdout, [expected, history].concat());
    }
}

#[tokio::test]
async fn du_adds_up_a_cluster_a_backup_and_a_directory_alike() {
    sizes(our_program()).await;
}

#[tokio::test]
async fn du_shows_the_history_that_fills_the_quota_until_it_is_compacted() {
    let cluster = start("du-history", vec![our_program()], &["--quota-backend-bytes=1000000"]).await;
    let (member, client) = (&cluster.members[0], cluster.client());
    for key in ["/jobs/a", "/jobs/a", "/jobs/b"] {
        put(&client, key, vec![7; 300_000]).await;
        etcdctl(member, "del /jobs/ --prefix").await.expect(0, &[]);
    }
    let excess = put_request("k", vec![7; 300_000]);
    client.put(excess).await.expect_err("the quota is reached");
    etcdctl(member, "du").await.expect(0, &["900 kB     2         3  /jobs/\n"]);
    assert!(!etcdctl(member, "du /other/").await.stdout.contains("HISTORY"));
    for (revision, versions) in [(2, 3), (3, 2), (4, 2), (6, 1), (7, 0)] {
        etcdctl(member, &format!("compaction {revision}")).await.expect(0, &[]);
        assert_eq!(etcdctl(member, "du -w json").await.json()["history"]["total"]["versions"], versions);
    }
}

async fn compacted(program: PathBuf) {
    let cluster = start("revert-compacted", vec![program], &[]).await;
    let (member, client) = (&cluster.members[0], cluster.client());
    let etcdctl = async |line: &str| etcdctl(member, &format!("{line} {PATIENT}")).await;
    for (key, value) in [("/a", "good"), ("/b", "lost"), ("/b", "kept"), ("/a", "bad")] {
        put(&client, key, value).await;
    }
    etcdctl("compaction 4").await.expect(0, &[]);
    for (line, usable) in [
        ("diff / --from 2 -w json", "--from 4;"),
        ("diff /a --from 4 --to 2", "--to 4;"),
        ("revert /a --prefix --rev 2 -y", "--rev 4;"),
        ("revert /b --rev 3 -y", "--rev 4;"),
        ("revert /b --rev 2 --delete-new -y", "--rev 4;"),
        ("revert /a --rev 1 --delete-new -y", "--rev 2;"),
    ] {
        assert_eq!(etcdctl(line).await.expect(1, &["has been compacted", usable]).stdout, "");
    }
    etcdctl("revert / --prefix --rev 4 --dry-run").await.expect(0, &["+ good"]);
    assert_eq!(etcdctl("revert /a --rev 2 -y").await.expect(0, &["Reverted 1 key to revision 2."]).stderr, "");
    assert_eq!(testkit::appears(&client, "/a").await.value, "good");
}

#[tokio::test]
async fn a_compacted_revision_is_usable_only_for_the_key_that_it_wrote() {
    compacted(our_program()).await;
}

#[tokio::test]
async fn the_revisions_that_a_restore_skips_are_refused() {
    for bump in [2, 1_000_000] {
        let mut cluster = start("skipped", vec![our_program()], &[v2::ENABLE]).await;
        let (backup, member) = (cluster.directory.join("backup.db"), &mut cluster.members[0]);
        v2::succeed(member.client_port, "PUT /cfg value=old").await;
        etcdctl(member, &format!("snapshot save {}", backup.display())).await.expect(0, &[]);
        v2::succeed(member.client_port, "PUT /cfg value=new").await;
        member.crash();
        std::fs::remove_dir_all(&member.data).expect("the data is removed");
        let mut etcdutl = command::new(ours("etcdutl"));
        etcdutl.args(["snapshot", "restore", "--mark-compacted", &format!("--bump-revision={bump}")]).arg(backup);
        etcdutl.args(["--name", &member.name, "--initial-cluster", &member.pair()]);
        etcdutl.args(["--initial-advertise-peer-urls", &member.peer_url(), "--data-dir"]).arg(&member.data);
        run(etcdutl).await.expect(0, &[]);
        member.start();
        cluster.leader().await;
        let member = &cluster.members[0];
        v2::succeed(member.client_port, "PUT /cfg value=later").await;
        assert_eq!(v2::ask(member.client_port, "GET /cfg?wait=true&waitIndex=4").await.json()["errorCode"], 401);
        etcdctl(member, "revert /quorate/v2/keys/cfg --rev 3 -y").await.expect(1, &["compacted", "--rev 2;"]);
    }
}

#[tokio::test]
async fn a_revert_writes_no_ended_ttl_of_a_v2_node() {
    // Without --enable-v2, no node expires.
    let cluster = start("revert-ttl", vec![our_program()], &[]).await;
    let (member, client) = (&cluster.members[0], cluster.client());
    let key = |path: &str| format!("/quorate/v2/keys{path}");
    let (ended, renewed) = ("dir 0 0 set 1\n", "dir 0 0 update 9000000000000000000\n");
    for (path, value) in
        [("/d", ended), ("/d/a", "old"), ("/gone", ended), ("/gone/a", "old"), ("/d", renewed), ("/d/a", "new")]
    {
        put(&client, &key(path), value).await;
    }
    etcdctl(member, &format!("del {} --prefix", key("/gone"))).await.expect(0, &[]);
    let revert = async |rest: &str| etcdctl(member, &format!("revert --rev 5 -y {}", key(rest))).await;
    let value = async |path: &str| testkit::appears(&client, &key(path)).await.value;
    revert("/ --prefix").await.expect(0, &["Skipped: 3 v2 nodes that would have expired.", "Reverted 1 key"]);
    assert_eq!([value("/d").await, value("/d/a").await], [renewed, "old"]);
    for (path, end) in [("/d", " set 9000000000000000000\n"), ("/gone", " set 0\n")] {
        revert(path).await.expect(0, &["Its old TTL has ended."]);
        assert!(value(path).await.ends_with(end.as_bytes()));
        revert(path).await.expect(0, &["Nothing to revert"]);
    }
}

async fn one_key(program: PathBuf) {
    let cluster = start("history", vec![program], &[]).await;
    let (member, client) = (&cluster.members[0], cluster.client());
    let etcdctl = async |line: &str| etcdctl(member, &format!("{line} {PATIENT}")).await;
    etcdctl("history k").await.expect(0, &["The key has no history. For all"]);
    put(&client, "k", "one").await;
    etcdctl("revert k --yes").await.expect(1, &["the key was created after revision 1. Add --delete-new"]);
    put(&client, "k", b"\xff\0").await;
    etcdctl("del k").await.expect(0, &[]);
    put(&client, "k", "a\n\x1b[2J").await;
    etcdctl("del k").await.expect(0, &[]);
    put(&client, "other", "").await;
    let expected = "REVISION  VERSION  SIZE  VALUE
       6  deleted     -
       5        1   6 B  a\\n\\x1b[2J
       4  deleted     -
       3        2   2 B  (binary, 2 bytes) \\xff\\x00
       2        1   3 B  one
";
    assert_eq!(etcdctl("history k").await.stdout, expected);

    etcdctl("revert k").await.expect(1, &["created k\n  + a\n  + \\x1b[2J\n", "add --yes"]);
    etcdctl("revert k --yes").await.expect(0, &["Reverted 1 key to revision 5."]);
    assert_eq!(testkit::appears(&client, "k").await.value, "a\n\x1b[2J");
    let report = etcdctl("history k --limit 2 -w json").await.json();
    assert_eq!((&report["versions"][1]["type"], &report["omitted"]), (&"DELETE".into(), &4.into()));

    etcdctl("revert k --delete-new --dry-run").await.expect(0, &["deleted k\n"]);
    put(&client, "k", "last").await;
    put(&client, "other", "").await;
    etcdctl("compaction 10").await.expect(0, &[]);
    etcdctl("history k")
        .await
        .expect(0, &["9        2   4 B  last\nThe history before revision 10 has been compacted."]);
    etcdctl("revert k --rev 2 --yes").await.expect(1, &["revision 2 has been compacted"]);
    etcdctl("revert k --rev 99 --yes").await.expect(1, &["revision 99 does not exist yet"]);
    // The value is older than the compaction.
    etcdctl("del k").await.expect(0, &[]);
    etcdctl("revert k -y").await.expect(0, &["+ last", "Reverted 1 key"]);
}

#[tokio::test]
async fn a_deleted_key_has_a_history_and_is_put_back() {
    one_key(our_program()).await;
}

async fn prefix(program: PathBuf) {
    let cluster = start("revert", vec![program], &["--max-txn-ops=50"]).await;
    let (member, client) = (&cluster.members[0], cluster.client());
    let etcdctl = async |line: &str| etcdctl(member, &format!("{line} {PATIENT}")).await;
    for id in [1, 2] {
        client.lease_grant(LeaseGrantRequest { id, ttl: 600 }).await.expect("a lease");
        let leased = PutRequest { key: format!("/p/lease{id}").into(), lease: id, ..PutRequest::default() };
        client.put(leased).await.expect("a put");
    }
    let mut revision = 0;
    for number in 0..150 {
        revision = put(&client, format!("/p/{number:03}"), format!("a\nb{number}\nc")).await;
    }
    etcdctl("del /p/ --prefix").await.expect(0, &[]);
    client.lease_revoke(2).await.expect("a revocation");
    put(&client, "/p/000", "a\nb0\nc").await;
    put(&client, "/p/001", "a\nx\nc").await;
    put(&client, "/p/new", "n").await;
    let texts = [
        "changed /p/001\n  - b1\n  + x\ndeleted /p/002\n",
        "created /p/new\n  + n\n152 changes from revision 153 to 157.",
    ];
    let diff = etcdctl(&format!("diff /p/ --from {revision}")).await;
    assert!(diff.expect(0, &texts).stdout.starts_with(texts[0]), "an equal value is no change");
    let report = etcdctl("diff /p/ --from 156 --to 157 -w json").await.json();
    assert_eq!((&report["changes"][0]["after"]["value"], report["changes"].get(1)), (&"bg==".into(), None));

    etcdctl("history /p/ --prefix --limit 4").await.expect(0, &["  /p/new\n", "154  deleted     -  /p/lease2\n"]);
    etcdctl("revert /p/ --rev 153 --yes").await.expect(1, &["add --prefix"]);
    etcdctl("revert /p/ --prefix --rev 154 --yes").await.expect(1, &["give the revision before it"]);
    let revert = format!("revert /p/ --prefix --rev {revision}");
    etcdctl(&format!("{revert} --dry-run"))
        .await
        .expect(0, &["Reverting 150 keys", "/p/149", "Kept: 1 key", "Skipped: 1 key"]);
    assert_eq!(etcdctl(&format!("{revert} --yes -w json")).await.json()["applied"], 150);
    let keys = keys_below(&client, "/p/", 152).await;
    assert_eq!((&keys[149].value[..], keys[150].lease, &keys[151].key[..]), (&b"a\nb149\nc"[..], 1, &b"/p/new"[..]));
    etcdctl(&format!("{revert} --yes --delete-new")).await.expect(0, &["deleted /p/new", "Reverted 1 key"]);
    etcdctl(&revert).await.expect(0, &["Nothing to revert"]);
    etcdctl("revert /p/lease2 --yes").await.expect(0, &["Its old lease has ended", "Reverted 1 key"]);
    client
        .put(PutRequest { key: "/p/lease2".into(), value: "new".into(), lease: 1, ..Default::default() })
        .await
        .expect("a put");
    etcdctl("revert /p/lease2 --rev 3 --yes").await.expect(0, &["Reverted 1 key"]);
    assert_eq!(testkit::appears(&client, "/p/lease2").await.lease, 1);
    etcdctl("revert /p/lease2 --rev 3").await.expect(0, &["Nothing to revert"]);
}

#[tokio::test]
async fn a_deleted_prefix_is_compared_and_put_back() {
    prefix(our_program()).await;
}

#[tokio::test]
async fn the_commands_need_the_permission_for_their_keys() {
    let cluster = start("keys-denied", vec![our_program()], &[]).await;
    let member = &cluster.members[0];
    for key in ["/own/a", "/own/a", "/secret", "/secret"] {
        put(&cluster.client(), key, key).await;
    }
    enable_auth(member).await;
    for line in ["du KEY", "history KEY", "diff KEY --from 1", "revert KEY --yes"] {
        let line = format!("{line} --user=friend:f {PATIENT}");
        etcdctl(member, &line.replace("KEY", "/own/a")).await.expect(0, &[]);
        assert!(
            etcdctl(member, &line.replace("KEY", "/secret")).await.expect(1, &["permission denied"]).stdout.is_empty()
        );
    }
}

#[cfg(feature = "all")]
mod with_etcd {
    use super::*;

    #[tokio::test]
    async fn etcd_gives_the_same_results() {
        for etcd in [testkit::etcd_3_7("etcd"), testkit::etcd_3_5("etcd")] {
            sizes(etcd.clone()).await;
            one_key(etcd.clone()).await;
            compacted(etcd.clone()).await;
            prefix(etcd).await;
        }
    }
}
