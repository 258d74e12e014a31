//! What `--retain` removes and keeps.

use super::support::*;
use testkit::{our_program, until};

#[tokio::test]
async fn retention_keeps_the_last_state_other_clusters_and_foreign_files() {
    let ((other, other_client), archive) = (single(our_program()).await, Archive::new());
    let mut archiver = archive.start(&endpoints(&other), FAST).await;
    put_stored(&other_client, &archiver, "k", "other").await;
    archiver.stop().await;
    let mut kept = archive.objects("");

    let (cluster, client) = single(our_program()).await;
    let mut archiver = archive.start(&endpoints(&cluster), FAST).await;
    put_stored(&client, &archiver, "k", "expired").await;
    archiver.stop().await;
    let expired: Vec<_> = archive.objects("").into_iter().filter(|file| !kept.contains(file)).collect();
    let directories = expired[0].ancestors().skip(1).take(5);
    let foreign = directories.flat_map(|it| [it.join("notes.txt"), it.join("0000000001-changes-mine.zst")]);
    for file in foreign.chain([expired[0].with_extension("zst.copy")]) {
        std::fs::write(&file, "foreign").expect("a file");
        kept.push(file);
    }

    let mut archiver =
        archive.start(&endpoints(&cluster), &format!("{FAST} --retain 1s --snapshot-interval 50ms")).await;
    let last = put(&client, "k", "last").await;
    archiver.stored(last).await;
    archiver.reaches("snapshots_total", 2.0).await;
    let is_expired = async || {
        let range = archive.ranges().await.pop().expect("a range");
        (range["firstRevision"] == last && !expired.iter().any(|file| file.exists())).then_some(())
    };
    until("the snapshots before the last write are removed", is_expired).await;
    archiver.logged("removed expired objects").await;
    archiver.stop().await;

    let (window, ranges) = (rfc_3339(now() - 1.0), archive.ranges().await);
    assert!(ranges.len() == 2 && text(&ranges[1]["from"]).trim_end_matches('Z') <= &*window, "{window}: {ranges:#?}");
    assert!(kept.iter().all(|file| file.exists()), "{kept:#?}");
    archive.expect(&format!("--timeline {}", text(&ranges[0]["cluster"])), &other_client, 2).await;
    archive.expect(&format!("--timeline {}", text(&ranges[1]["cluster"])), &client, last).await;
    archive.verify().await;
}

#[tokio::test]
async fn retention_keeps_the_highest_revision_when_an_empty_cluster_has_the_same_id() {
    let ((mut cluster, client), archive) = (single(our_program()).await, Archive::new());
    let mut archiver = archive.start(&endpoints(&cluster), &format!("{FAST} --retain 1s")).await;
    put(&client, "a", "valuable").await;
    let expected = keys_at(&client, put_stored(&client, &archiver, "b", "valuable").await).await;
    let timeline = archiver.logged("began a timeline").await["timeline"].clone();
    cluster.kill_all();
    testkit::damage::wipe(&cluster.members[0].data);
    cluster.start_all();
    archiver.reaches("snapshots_total", 2.0).await;
    // The removal of a later timeline shows that retention has passed the first one.
    archiver.stop().await;
    let later = archiver.logged("began a timeline").await["timeline"].clone();
    archiver.process.start();
    let is_removed = async || archive.ranges().await.iter().all(|range| range["timeline"] != later).then_some(());
    until("the later timeline is removed", is_removed).await;
    archiver.stop().await;
    assert_eq!(archive.restore(&format!("--timeline {}", text(&timeline))).await.keys, expected);
    archive.refusal("", &["--timeline"]).await;
}

#[tokio::test]
async fn a_new_snapshot_replaces_objects_that_have_vanished() {
    let (cluster, client) = single(our_program()).await;
    for (kind, flags) in [("-part-", "--retain 1s"), ("-snapshot-", "")] {
        let archive = Archive::new();
        let archiver = archive.start(&endpoints(&cluster), &format!("{FAST} {flags}")).await;
        let revision = put_stored(&client, &archiver, "k", "v").await;
        std::fs::remove_file(&archive.objects(kind)[0]).expect("the file exists");
        archiver.reaches("snapshots_total", 2.0).await;
        archive.expect("", &client, revision).await;
    }
}

#[tokio::test]
async fn a_stop_fails_if_the_snapshot_has_vanished() {
    let ((cluster, client), archive) = (single(our_program()).await, Archive::new());
    let mut archiver = archive.start(&endpoints(&cluster), "--interval 1h").await;
    std::fs::remove_file(&archive.objects("-snapshot-")[0]).expect("the file exists");
    let revision = put(&client, "k", "v").await;
    archiver.process.signal(rustix::process::Signal::TERM);
    match archiver.process.ended().await.code() {
        // Retention may have noticed it in time for a new snapshot.
        Some(0) => drop(archive.expect("", &client, revision).await),
        code => assert_eq!(code, Some(1)),
    }
}
