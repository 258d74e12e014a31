//! Several archivers, other clusters and restored clusters at one location, and gaps between timelines.

use super::support::*;
use rustix::process::Signal;
use testkit::{our_program, put};

#[tokio::test]
async fn two_archivers_share_a_location() {
    let ((cluster, client), archive) = (single(our_program()).await, Archive::new());
    let flags = format!("{FAST} --snapshot-interval 50ms");
    let mut first = archive.start(&endpoints(&cluster), &flags).await;
    let mut second = archive.start(&endpoints(&cluster), &flags).await;
    for number in 0..12 {
        if number == 6 {
            // The first timeline must reach into the second.
            first.stored(put_stored(&client, &second, "k0", "v").await).await;
            let overlaps = async || (archive.list().await["gaps"] == serde_json::json!([])).then_some(());
            testkit::until("the timelines overlap", overlaps).await;
            first.process.crash();
            continue;
        }
        put_stored(&client, &second, &format!("k{}", number % 5), "v").await;
    }
    second.stop().await;
    assert_eq!(archive.ranges().await.len(), 2);
    assert_eq!(archive.list().await["gaps"], serde_json::json!([]));
    assert!(archive.verify().await > 0);
    archive.expect("", &client, 13).await;
    for revision in [2, 5, 7, 8, 12] {
        archive.expect(&format!("--rev {revision}"), &client, revision).await;
    }
}

#[tokio::test]
async fn the_user_chooses_between_two_clusters() {
    let (archive, mut clusters) = (Archive::new(), Vec::new());
    for value in ["one", "two"] {
        let (cluster, client) = single(our_program()).await;
        let archiver = archive.start(&endpoints(&cluster), FAST).await;
        put_stored(&client, &archiver, "k", value).await;
        let id = client.status().await.expect("a status").header.expect("a header").cluster_id;
        clusters.push((format!("{id:x}"), client, cluster, archiver));
    }
    for flags in ["", "--rev 2"] {
        archive.refusal(flags, &["--timeline", &clusters[0].0, &clusters[1].0]).await;
    }
    for ((id, client, ..), range) in clusters.iter().zip(archive.ranges().await) {
        archive.expect(&format!("--timeline {}", text(&range["cluster"])), client, 2).await;
        archive.expect(&format!("--timeline {}", text(&range["timeline"])), client, 2).await;
        assert!(text(&range["cluster"]).ends_with(id));
    }
    archive.verify().await;
}

#[tokio::test]
async fn history_names_the_timeline_of_an_earlier_cluster() {
    let archive = Archive::new();
    for writes in [1, 3] {
        let (cluster, client) = single(our_program()).await;
        for _ in 0..writes {
            put(&client, "k", "v").await;
        }
        archive.start(&endpoints(&cluster), FAST).await.stop().await;
    }
    let ranges = archive.ranges().await;
    let [earlier, later] = [0, 1].map(|at| text(&ranges[at]["timeline"]));
    let error = archive.refusal("", &[earlier, later]).await;
    assert!(error.find(later) < error.find(earlier), "{error}");
    archive.shell("etcdctl history k --to 4 --archive \"$ARCHIVE\"").await.expect(0, &["is not shown", earlier]);
}

/// Restores a cluster from revision 5 to 3 while its archiver is stopped, and writes `writes` revisions.
async fn restored_cluster(is_bumped: bool, writes: usize) {
    let ((mut cluster, client), archive) = (single(our_program()).await, Archive::new());
    let mut archiver = archive.start(&endpoints(&cluster), FAST).await;
    for key in ["a", "b", "c"] {
        put_stored(&client, &archiver, key, "old").await;
    }
    let time = moment().await;
    put_stored(&client, &archiver, "d", "old").await;
    let (earlier, old) = (keys_at(&client, 4).await, keys_at(&client, 5).await);
    let line = archive.next_command("--rev 3").await;
    archiver.process.pause();
    archive.replace(&mut cluster, if is_bumped { &line } else { line.split(" --bump").next().expect("text") }).await;
    let client = cluster.client();
    for key in ["c", "d", "e"].into_iter().take(writes) {
        put(&client, key, "new").await;
    }
    archiver.process.signal(Signal::CONT);
    archiver.reaches("snapshots_total", 2.0).await;
    archiver.stop().await;

    let (ranges, last) = (archive.ranges().await, revision(&client).await);
    assert!(ranges.len() == 2 && ranges[0]["cluster"] == ranges[1]["cluster"], "{ranges:#?}");
    let [before, after] = [0, 1].map(|at| format!("--timeline {}", text(&ranges[at]["timeline"])));
    assert_eq!(archive.restore(&before).await.keys, old);
    assert_eq!(archive.restore(&format!("--time {time}")).await.keys, earlier);
    archive.expect(&after, &client, last).await;
    archive.verify().await;
    if last > 5 {
        archive.expect("", &client, last).await;
        let history = archive.shell("etcdctl history d --archive \"$ARCHIVE\"").await;
        assert!(!history.expect(0, &["an earlier timeline is not shown", &before]).stdout.contains("old"));
    } else {
        archive.refusal("", &[&before, &after]).await;
    }
    if is_bumped {
        let restored = archive.restore("--rev 5").await;
        assert_eq!((restored.keys, number(&restored.report["bumpRevision"])), (old, last + 1_000_000_000 - 5));
    } else {
        archive.refusal("--rev 4", &[&before, &after]).await;
    }
    std::fs::remove_file(archive.objects("-part-").pop().expect("a part")).expect("the file exists");
    archive.refusal("", &["the newest state cannot be restored", "missing"]).await;
    assert!(archive.restore("--rev 2").await.report["warnings"].to_string().contains("missing"));
}

#[tokio::test]
async fn a_cluster_restored_with_the_printed_command_continues_the_archive() {
    restored_cluster(true, 1).await;
}

#[tokio::test]
async fn a_cluster_restored_to_a_lower_revision_makes_restores_ambiguous() {
    restored_cluster(false, 1).await;
}

#[tokio::test]
async fn a_restored_cluster_that_has_passed_the_archived_revision_is_recognised() {
    restored_cluster(false, 3).await;
}

#[tokio::test]
async fn an_equal_change_does_not_hide_that_two_histories_differ() {
    let ((mut cluster, _), archive) = (single(our_program()).await, Archive::new());
    for value in ["old", "new"] {
        let (mut archiver, client) = (archive.start(&endpoints(&cluster), FAST).await, cluster.client());
        put(&client, "k", value).await;
        assert_eq!(put_stored(&client, &archiver, "heartbeat", "equal").await, 3);
        if value == "old" {
            // The clocks of two archivers may differ by a second, and the id of a timeline has whole seconds.
            archiver.reaches("restorable_timestamp_seconds", now() + 2.1).await;
        }
        archiver.stop().await;
        cluster.crash_all();
        testkit::damage::wipe(&cluster.members[0].data);
        cluster.start_all();
        cluster.leader().await;
    }
    archive.refusal("--rev 3", &["--timeline"]).await;
}

#[tokio::test]
async fn a_compaction_past_the_archiver_leaves_a_reported_gap() {
    let ((cluster, client), archive) = (single(our_program()).await, Archive::new());
    let (mut gateway, archiver) = Gateway::start(&cluster, &archive).await;
    let before = put_stored(&client, &archiver, "k", "before").await;
    let write = async {
        put(&client, "k", "lost").await;
        let time = moment().await;
        let after = put(&client, "k", "after").await;
        compact(&client, after).await;
        (time, after)
    };
    let (time, after) = gateway.interrupt(&archiver, write).await;
    archiver.stored(after).await;
    let second = archiver.process.log.lines("began a timeline", 2).await.remove(1);
    assert!(text(&serde_json::from_str::<serde_json::Value>(&second).expect("a record")["reason"]).contains("compact"));
    assert_eq!(archive.list().await["gaps"].as_array().expect("a list").len(), 1);
    archive.etcdutl("list").await.expect(0, &["Gap: "]);
    for target in [format!("--time {time}"), format!("--rev {}", before + 1)] {
        assert_eq!(archive.follow(&archive.refusal(&target, &[]).await).await, [before, after]);
    }
    archive.expect("", &client, after).await;
}
