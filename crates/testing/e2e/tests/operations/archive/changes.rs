//! Changes that are easy to lose: keys with leases, deletions at a compaction, large revisions, and the last writes.

use super::support::*;
use quorate_client::Op;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use testkit::{http1, our_program, put};

#[tokio::test]
async fn keys_keep_leases_that_ended_before_the_restore() {
    let ((cluster, client), archive) = (single(our_program()).await, Archive::new());
    let (old, unused) = (grant(&client, 1_000).await, grant(&client, 2_000).await);
    let (mut gateway, archiver) = Gateway::start(&cluster, &archive).await;
    let (new, kv) = (grant(&client, 3_000).await, client.kv());
    kv.put_with_lease("old", "", old).await.expect("a put");
    archiver.stored(kv.put_with_lease("new", "", new).await.expect("a put")).await;
    let has_ttl = async || (archive.restore("").await.ttl(new) == Some(3_000)).then_some(());
    testkit::until("the TTL is archived", has_ttl).await;
    let expire = async {
        let brief = client.session(std::time::Duration::from_secs(2)).await.expect("a lease");
        let txn = kv.txn().then(Op::put_with_lease("brief", "", brief.lease())).then(Op::put("plain", ""));
        let revision = txn.commit().await.expect("a txn").revision();
        brief.stop_renewing();
        testkit::disappears(&client, "brief").await;
        (brief.lease(), revision)
    };
    let (brief, revision) = gateway.interrupt(&archiver, expire).await;
    for lease in [old, new] {
        client.lease_revoke(lease).await.expect("a revocation");
    }
    let last = put_stored(&client, &archiver, "last", "").await;

    for (flags, fallback) in [("", FALLBACK_TTL), ("--fallback-ttl 1h", 3_600)] {
        let restored = archive.expect(&format!("--rev {revision} {flags}"), &client, revision).await;
        assert_eq!([old, unused, new, brief].map(|id| restored.ttl(id)), [1_000, 2_000, 3_000, fallback].map(Some));
    }
    let restored = archive.expect("", &client, last).await;
    assert_eq!([old, unused, new, brief].map(|id| restored.ttl(id)), [None, Some(2_000), None, None]);
}

async fn deletion_at_a_compaction(program: PathBuf) {
    let ((cluster, client), archive) = (single(program).await, Archive::new());
    let (mut gateway, mut archiver) = Gateway::start(&cluster, &archive).await;
    for is_archived_before in [false, true] {
        let deleted = put_stored(&client, &archiver, "deleted", "").await + 1;
        if is_archived_before {
            client.kv().delete("deleted").await.expect("a deletion");
            archiver.stored(deleted).await;
        }
        let delete = async {
            client.kv().delete("deleted").await.expect("a deletion");
            compact(&client, deleted).await;
        };
        gateway.interrupt(&archiver, delete).await;
        let last = put_stored(&client, &archiver, "other", "").await;
        archive.expect("", &client, last).await;
        archive.expect(&format!("--rev {deleted}"), &client, deleted).await;
    }
    archiver.stop().await;
    archive.verify().await;
}

#[tokio::test]
async fn a_deletion_at_the_compacted_revision_is_kept() {
    deletion_at_a_compaction(our_program()).await;
}

async fn large_revision(program: PathBuf) {
    let ((cluster, client), archive) = (single(program).await, Archive::new());
    let mut archiver = archive.start(&endpoints(&cluster), FAST).await;
    // A deletion has only its key. These keys take 6 MB.
    for _ in 0..6 {
        let puts = (0..100).map(|_| Op::put([b"large/", &noise(10_000)[..]].concat(), ""));
        puts.fold(client.kv().txn(), quorate_client::Txn::then).commit().await.expect("a txn");
    }
    let txn = client.kv().txn().then(Op::put("first", "")).then(Op::delete_prefix("large/")).then(Op::put("last", ""));
    let revision = txn.commit().await.expect("a txn").revision();
    archiver.stored(revision).await;
    archiver.stop().await;
    archive.expect("", &client, revision).await;
    let before = archive.restore(&format!("--rev {}", revision - 1)).await;
    assert!(before.keys == keys_at(&client, revision - 1).await);
    assert!(archive.verify().await > 0);
    assert_eq!(archive.objects("-snapshot-").len(), 1);
}

#[tokio::test]
async fn a_revision_may_be_larger_than_a_chunk() {
    large_revision(our_program()).await;
}

#[tokio::test]
async fn a_stop_stores_the_changes_that_wait_for_their_interval() {
    let ((cluster, client), archive) = (single(our_program()).await, Archive::new());
    let mut archiver = archive.start(&endpoints(&cluster), "--interval 1h").await;
    assert_eq!(http1::get(archiver.process.client_port, "/health").await.json()["health"], "true");
    let revision = put(&client, "k", "v").await;
    archiver.stop().await;
    assert_eq!(archiver.logged("stopped").await["revision"], revision);
    archive.expect("", &client, revision).await;

    archive.etcdutl("restore --output new.db").await.expect(0, &["--bump-revision 1000000000 --mark-compacted"]);
    archive.etcdutl("restore --output new.db").await.expect(1, &["new.db", "exists"]);
    let mode = |path: &Path| path.metadata().expect("it exists").permissions().mode() & 0o777;
    assert_eq!(mode(&archive.directory.join("new.db")), 0o600);
    assert_eq!(mode(&Path::new(&archive.location).join("etcd-archive")), 0o700);
}

#[tokio::test]
async fn an_idle_cluster_causes_one_upload_in_a_hundred_intervals() {
    let ((cluster, client), archive) = (single(our_program()).await, Archive::new());
    let revision = put(&client, "k", "v").await;
    let archiver = archive.start(&endpoints(&cluster), "--interval 10ms --snapshot-interval 100ms").await;
    let (start, uploads) = (now(), archiver.metric("uploads_total").await);
    // The first upload may be the hash of the snapshot.
    archiver.reaches("uploads_total", uploads + 3.0).await;
    assert!(now() - start > 0.9);
    assert_eq!(archiver.metric("snapshots_total").await, 1.0);
    archive.expect(&format!("--time {}", rfc_3339(start + 0.5)), &client, revision).await;
}

#[cfg(feature = "all")]
mod timed {
    use super::*;
    use std::time::Duration;
    use testkit::load::Load;

    #[tokio::test]
    async fn by_default_every_write_can_be_restored_after_five_seconds() {
        let ((mut cluster, client), archive) = (single(our_program()).await, Archive::new());
        let mut archiver = archive.start(&endpoints(&cluster), "").await;
        let load = Load::paced(quorate_client::Config::to([endpoints(&cluster)]), "load", 2, Duration::from_millis(5));
        // Each write but the first follows an upload, so it waits longest.
        let mut revision = 0;
        for _ in 0..3 {
            let start = std::time::Instant::now();
            revision = put_stored(&client, &archiver, "k", "v").await;
            testkit::assert_in_time("archiving a write", start.elapsed(), Duration::from_secs(5));
        }
        let expected = keys_at(&client, revision).await;
        archiver.process.crash();
        cluster.crash_all();
        load.stop().await;
        assert_eq!(archive.restore(&format!("--rev {revision}")).await.keys, expected);
    }
}

#[cfg(feature = "all")]
mod with_etcd {
    use super::*;
    use testkit::{etcd_3_5, etcd_3_7};

    /// etcd 3.5.1 sends no event for it (etcd#18089).
    #[tokio::test]
    async fn a_deletion_at_the_compacted_revision_is_kept() {
        deletion_at_a_compaction(etcd_3_5("etcd")).await;
        deletion_at_a_compaction(etcd_3_7("etcd")).await;
    }

    #[tokio::test]
    async fn a_revision_may_be_larger_than_a_chunk() {
        large_revision(etcd_3_7("etcd")).await;
    }

    /// With `fragment`, etcd takes quadratic time for this revision.
    #[tokio::test]
    async fn a_deletion_of_120_000_keys_is_archived() {
        let ((_cluster, client), archive) = (single(etcd_3_7("etcd")).await, Archive::new());
        for first in (0..120_000).step_by(120) {
            let puts = (first..first + 120).map(|number| Op::put(format!("/app/k{number:07}"), "v"));
            puts.fold(client.kv().txn(), quorate_client::Txn::then).commit().await.expect("a txn");
        }
        let archiver = archive.start(&client.endpoints()[0], FAST).await;
        // On a busy machine etcd answers with its own timeout, and still applies the deletion.
        testkit::until("the keys are deleted", async || client.kv().delete_prefix("/app/").await.ok()).await;
        let last = put_stored(&client, &archiver, "last", "").await;
        assert_eq!(archiver.metric("timelines_total").await, 1.0);
        archive.expect("", &client, last).await;
    }
}
