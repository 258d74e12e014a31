//! `history`, `diff` and `revert` with `--archive`.

use super::support::*;
use testkit::{our_program, put};

async fn values(client: &quorate_client::Client) -> Vec<String> {
    let pair = |kv: &quorate_client::KeyValue| format!("{}={}", kv.key.escape_ascii(), kv.value.escape_ascii());
    keys_at(client, 0).await.iter().map(pair).collect()
}

#[tokio::test]
async fn keys_come_back_from_an_archive_after_a_compaction() {
    let ((mut cluster, client), archive) = (single(our_program()).await, Archive::new());
    let endpoint = endpoints(&cluster);
    let etcdctl = async |line: &str| archive.shell(&format!("etcdctl --endpoints {endpoint} {line}")).await;
    let archived = async |line: &str| etcdctl(&format!("{line} --archive \"$ARCHIVE\"")).await;
    put(&client, "/app/a", "first").await;
    let mut archiver = archive.start(&endpoint, FAST).await;
    put(&client, "/app/a", "good").await;
    put_stored(&client, &archiver, "/app/b", "kept").await;
    let time = moment().await;
    client.kv().delete_prefix("/app/").await.expect("a deletion");
    put(&client, "/app/a", "bad").await;
    let last = put_stored(&client, &archiver, "/other", "new").await;
    archiver.stop().await;
    compact(&client, last).await;
    // The snapshot of this timeline has no history. The earlier timeline continues it.
    archive.start(&endpoint, FAST).await.stop().await;

    etcdctl("diff /app/ --from 4").await.expect(1, &["compacted"]);
    assert_ne!(etcdctl("diff /app/ --from '1m ago'").await.stderr.find("--archive"), None);
    archived(&format!("diff /app/ --from {time}")).await.expect(0, &["- good", "+ bad", "deleted /app/b"]);
    archived(&format!("revert /app/ --prefix --time {time} --dry-run")).await.expect(0, &["+ good", "+ kept"]);
    assert_eq!(values(&client).await, ["/app/a=bad", "/other=new"]);
    archived(&format!("revert /app/ --prefix --time {time} --yes")).await.expect(0, &["Reverted 2 keys"]);
    assert_eq!(values(&client).await, ["/app/a=good", "/app/b=kept", "/other=new"]);
    archived("revert /app/a --rev 2 --yes").await.expect(0, &["Reverted 1 key"]);
    assert_eq!(values(&client).await[0], "/app/a=first");

    cluster.crash_all();
    archived("history /app/a")
        .await
        .expect(0, &["TIME", "first", "good", "deleted", "bad", "The archive ends at revision 7"]);
    archived("diff /app/ --from 2 --to 4").await.expect(0, &["- first", "+ good", "created /app/b"]);
    let report = archived(&format!("history /app/a --to {time} -w json")).await.json();
    let versions = report["versions"].as_array().expect("a list");
    assert_eq!(versions.iter().map(|it| it["time"].is_string()).collect::<Vec<_>>(), [true, false], "{report}");

    let (other, other_client) = single(our_program()).await;
    let line = format!("etcdctl --endpoints {} revert /app/b --rev 4 --yes --archive \"$ARCHIVE\"", endpoints(&other));
    archive.shell(&line).await.expect(0, &["Warning: the archive is of the cluster"]);
    assert_eq!(values(&other_client).await, ["/app/b=kept"]);
}

#[tokio::test]
async fn keys_come_back_from_a_snapshot_file() {
    let ((cluster, client), archive) = (single(our_program()).await, Archive::new());
    let etcdctl =
        async |line: &str| archive.shell(&format!("etcdctl --endpoints {} {line}", endpoints(&cluster))).await;
    put(&client, "k", "first").await;
    put(&client, "k", "good").await;
    etcdctl("snapshot save saved.db").await.expect(0, &[]);
    compact(&client, put(&client, "k", "bad").await).await;

    etcdctl("history k --archive saved.db").await.expect(0, &["first", "good"]);
    etcdctl("diff k --archive saved.db").await.expect(0, &["- good", "+ bad"]);
    assert_ne!(etcdctl("revert k --archive saved.db --time '1m ago' --yes").await.code, 0);
    for (flags, expected) in [("", "k=good"), ("--rev 2", "k=first")] {
        etcdctl(&format!("revert k --archive saved.db --yes {flags}")).await.expect(0, &["Reverted 1 key"]);
        assert_eq!(values(&client).await, [expected]);
    }
}
