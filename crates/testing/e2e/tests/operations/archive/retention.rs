//! What `--retain` removes and keeps.

use super::support::*;
use quorate_client::Client;
use std::path::PathBuf;
use testkit::archiver::Archiver;
use testkit::{Cluster, our_program, put, until};

#[tokio::test]
async fn retention_keeps_the_last_state_other_clusters_and_foreign_files() {
    let ((other, other_client), archive) = (single(our_program()).await, Archive::new());
    let mut archiver = archive.start(&endpoints(&other), FAST).await;
    put_stored(&other_client, &archiver, "k", "other").await;
    archiver.stop().await;
    let mut kept = archive.objects("");

    let (cluster, client) = single(our_program()).await;
    let mut archiver = archive.start(&endpoints(&cluster), &format!("{FAST} --retain 1s")).await;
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
    cluster.crash_all();
    testkit::damage::wipe(&cluster.members[0].data);
    cluster.start_all();
    archiver.reaches("snapshots_total", 2.0).await;
    // The removal of a later timeline shows that retention has passed the first one.
    let log = archiver.stop().await.log;
    let last = log.lines().rfind(|line| line.contains("began a timeline")).expect("a timeline");
    let later = serde_json::from_str::<serde_json::Value>(last).expect("a record")["timeline"].clone();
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
    match archiver.process.ended().await.status.code() {
        // Retention may have noticed it in time for a new snapshot.
        Some(0) => drop(archive.expect("", &client, revision).await),
        code => assert_eq!(code, Some(1)),
    }
}

pub(super) const SHORT: &str = "--interval 20ms --snapshot-interval 50ms --retain 300ms";

/// Writes a value, and waits for a snapshot that has it.
pub(super) async fn put_in_snapshot(client: &Client, archiver: &Archiver, value: impl AsRef<[u8]>) -> i64 {
    let (snapshots, revision) = (archiver.metric("snapshots_total").await, put(client, "k", value).await);
    archiver.reaches("snapshots_total", snapshots + 1.0).await;
    revision
}

/// Archives three snapshots. Returns the objects with data.
async fn fill(archive: &Archive, cluster: &Cluster, flags: &str) -> Vec<PathBuf> {
    let mut archiver = archive.start(&endpoints(cluster), &format!("{FAST} --snapshot-interval 50ms {flags}")).await;
    for value in ["a", "b"] {
        put_in_snapshot(&cluster.client(), &archiver, value).await;
    }
    archiver.stop().await;
    archive.objects("0000000")
}

async fn twin(program: PathBuf) {
    let ((mut cluster, _), archive) = (single(program).await, Archive::new());
    let kept = fill(&archive, &cluster, "--retain forever").await;
    cluster.crash_all();
    testkit::damage::wipe(&cluster.members[0].data);
    cluster.start_all();
    cluster.leader().await;
    // The twin has the same change at the last revision of the first cluster, and passes it.
    let client = cluster.client();
    for value in ["other", "b", "c"] {
        put(&client, "k", value).await;
    }
    let mut archiver = archive.start(&endpoints(&cluster), SHORT).await;
    archiver.logged("removed expired objects").await;
    archiver.stop().await;
    archive.etcdutl("prune --yes").await.expect(0, &["forever"]);
    let chosen = format!("prune --retain 100ms --timeline {}", text(&archive.ranges().await[0]["timeline"]));
    archive.etcdutl("prune --yes --retain 100ms").await.expect(128, &["--timeline"]);
    archive.etcdutl(&chosen).await.expect(1, &["EVERYTHING", "--yes"]);
    archive.etcdutl(&format!("{chosen} --yes --dry-run")).await.expect(0, &[]);
    assert!(kept.iter().all(|file| file.exists()));

    archive.etcdutl(&format!("{chosen} --yes")).await.expect(0, &["Removed"]);
    assert!(!kept[0].parent().expect("a timeline").exists());
    archive.expect("", &client, 4).await;
}

#[tokio::test]
async fn a_cluster_with_the_same_id_keeps_its_backup_until_that_is_pruned() {
    twin(our_program()).await;
}

#[tokio::test]
async fn a_copy_of_the_data_directory_does_not_shorten_the_backup_of_its_original() {
    let ((mut cluster, _), archive) = (single(our_program()).await, Archive::new());
    let kept = fill(&archive, &cluster, "--retain forever").await;
    cluster.kill_all_when_durable().await;
    let mut copy = Cluster::plan("archive-copy", 1, &[]);
    std::fs::create_dir_all(&copy.members[0].data).expect("a directory");
    testkit::command::copy(&cluster.members[0].data.join("member"), &copy.members[0].data);
    copy.start_all();
    copy.leader().await;
    archive.start(&endpoints(&copy), SHORT).await.logged("removed expired objects").await;
    assert!(kept.iter().all(|file| file.exists()));
}

/// `recorded` is `unknown` for the archive of a release that wrote no records.
async fn forgotten_flag(program: PathBuf, recorded: &str) {
    let ((mut cluster, _), archive) = (single(program).await, Archive::new());
    let old = fill(&archive, &cluster, "--retain 90d").await;
    for record in archive.objects("record-").into_iter().filter(|_| recorded == "unknown") {
        std::fs::remove_file(record).expect("the file exists");
    }
    cluster.crash_all();
    cluster.start_all();
    cluster.leader().await;
    let mut archiver = archive.start(&endpoints(&cluster), FAST).await;
    assert_eq!(archiver.logged("applying the retention").await["retain"], recorded);
    archiver.stop().await;
    assert!(old.iter().all(|file| file.exists()));

    let mut archiver = archive.start(&endpoints(&cluster), SHORT).await;
    archiver.logged("removed expired objects").await;
    assert!(old.iter().all(|file| file.exists()));

    archive.etcdutl("prune --yes --retain 300ms").await.expect(0, &[]);
    until("the pruned retention applies", async || (!old.iter().any(|file| file.exists())).then_some(())).await;
    archiver.stop().await;
    archive.expect("", &cluster.client(), 3).await;
}

#[tokio::test]
async fn only_a_prune_shortens_the_retention() {
    tokio::join!(forgotten_flag(our_program(), "90d"), forgotten_flag(our_program(), "unknown"));
}

#[tokio::test]
async fn after_a_restore_the_old_history_expires_except_for_its_newest_state() {
    let ((cluster, client), archive) = (single(our_program()).await, Archive::new());
    fill(&archive, &cluster, "--retain 5s").await;
    let old = text(&archive.ranges().await[0]["cluster"]).to_owned();
    let line = archive.next_command("").await;
    let token = &format!("restored-from-{old}-3-0");

    let mut restored = Cluster::plan("archive-successor", 1, &["--initial-cluster-token", token]);
    archive.replace(&mut restored, &line).await;
    let _archiver = archive.start(&endpoints(&restored), SHORT).await;
    let has_one =
        async || archive.ranges().await.iter().any(|it| it["cluster"] == old && it["snapshots"] == 1).then_some(());
    until("one snapshot of the old history is left", has_one).await;
    archive.expect(&format!("--timeline {old}"), &client, 3).await;
}

#[tokio::test]
async fn a_wiped_cluster_does_not_hide_its_lost_data_in_the_choice_of_histories() {
    let ((mut cluster, _), archive) = (single(our_program()).await, Archive::new());
    fill(&archive, &cluster, "").await;
    let line = archive.next_command("").await;
    cluster.crash_all();
    testkit::damage::wipe(&cluster.members[0].data);
    cluster.start_all();
    archive.start(&endpoints(&cluster), FAST).await.stop().await;

    let mut restored = Cluster::plan("archive-own-token", 1, &["--initial-cluster-token", "own"]);
    archive.replace(&mut restored, &line).await;
    archive.start(&endpoints(&restored), FAST).await.stop().await;

    let ranges = archive.ranges().await;
    assert_eq!(ranges.len(), 3);
    archive.refusal("", &Vec::from_iter(ranges.iter().map(|range| text(&range["timeline"])))).await;
}

#[cfg(feature = "all")]
mod with_etcd {
    use super::*;
    use crate::archive::encryption::KEYS;
    use testkit::{etcd_3_5, etcd_3_7};

    #[tokio::test]
    async fn an_encrypted_timeline_of_a_busy_etcd_expires_after_a_restart() {
        let ((cluster, client), archive) = (single(etcd_3_7("etcd")).await, Archive::new());
        let flags = format!("{SHORT} --recipient {}", KEYS[0].0);
        let mut archiver = archive.start(&endpoints(&cluster), &flags).await;
        let write = async {
            for _ in 0..200 {
                put(&client, "k", "v").await;
            }
        };
        tokio::join!(write, async {
            archiver.stored(10).await;
            archiver.stop().await;
        });

        let old = archive.objects("");
        let _second = archive.start(&endpoints(&cluster), &flags).await;
        until("the first timeline is removed", async || (!old.iter().any(|file| file.exists())).then_some(())).await;
    }

    /// Neither a lineage nor a hash shows that the second archiver continues the first.
    async fn killed(program: PathBuf, encryption: &str, reading: &str) {
        let (cluster, client) = single(program).await;
        let archive = Archive::new();
        std::fs::write(archive.directory.join("key"), KEYS[0].1).expect("a file");
        for key in ["kept", "deleted", "changed"] {
            put(&client, key, "before").await;
        }

        let mut first = archive.start(&endpoints(&cluster), &format!("{FAST} --retain 300ms {encryption}")).await;
        client.kv().delete("deleted").await.expect("a deletion");
        let last = put_stored(&client, &first, "changed", "after").await;
        first.process.crash();
        let old = archive.objects("");
        compact(&client, last).await;
        let newest = put(&client, "later", "v").await;

        let flags = format!("{FAST} --snapshot-interval 50ms {encryption}");
        let mut second = archive.start(&endpoints(&cluster), &flags).await;
        assert_eq!(second.logged("applying the retention").await["retain"], "300ms");
        until("the first timeline is removed", async || (!old.iter().any(|file| file.exists())).then_some(())).await;
        second.stop().await;
        archive.expect(reading, &client, newest).await;
    }

    #[tokio::test]
    async fn the_timeline_of_a_killed_archiver_expires() {
        let encryption = format!("--recipient {}", KEYS[0].0);
        for program in [etcd_3_5("etcd"), etcd_3_7("etcd")] {
            tokio::join!(killed(program.clone(), "", ""), killed(program, &encryption, "--identity key"));
        }
    }

    async fn wipe(cluster: &mut Cluster) -> Client {
        cluster.crash_all();
        testkit::damage::wipe(&cluster.members[0].data);
        cluster.start_all();
        cluster.leader().await;
        cluster.client()
    }

    /// Archives the cluster until a timeline that begins now has expired. Retention has then passed all earlier ones.
    async fn outlast_a_timeline(cluster: &Cluster, archive: &Archive, flags: &str) {
        let mut archiver = archive.start(&endpoints(cluster), flags).await;
        let later = archiver.logged("began a timeline").await["timeline"].clone();
        put_stored(&cluster.client(), &archiver, "c", "v").await;
        archiver.stop().await;

        archiver.process.start();
        let is_removed = async || archive.ranges().await.iter().all(|range| range["timeline"] != later).then_some(());
        until("the later timeline is removed", is_removed).await;
        archiver.stop().await;
    }

    /// A wiped cluster repeats the last change. It has another `value` before it, or else lacks a role.
    async fn repeated(program: PathBuf, encryption: &str, value: &str) {
        let (mut cluster, client) = single(program).await;
        let archive = Archive::new();
        let flags = format!("{SHORT} {encryption}");
        std::fs::write(archive.directory.join("key"), KEYS[0].1).expect("a file");

        let mut archiver = archive.start(&endpoints(&cluster), &flags).await;
        put(&client, "a", "valuable").await;
        let expected = keys_at(&client, put_stored(&client, &archiver, "b", "same").await).await;
        if value == "valuable" {
            client.role_add("lost").await.expect("a role");
        }
        let timeline = archiver.logged("began a timeline").await["timeline"].clone();
        archiver.stop().await;

        let client = wipe(&mut cluster).await;
        put(&client, "a", value).await;
        put(&client, "b", "same").await;
        outlast_a_timeline(&cluster, &archive, &flags).await;

        assert_eq!(archive.restore(&format!("--identity key --timeline {}", text(&timeline))).await.keys, expected);
    }

    #[tokio::test]
    async fn the_last_state_stays_if_the_cluster_has_other_keys_or_lacks_its_roles() {
        let encryption = format!("--recipient {}", KEYS[0].0);
        for (release, encryption) in [(etcd_3_5("etcd"), &*encryption), (etcd_3_7("etcd"), "")] {
            tokio::join!(repeated(release.clone(), encryption, "other"), repeated(release, encryption, "valuable"));
        }
    }

    #[tokio::test]
    async fn an_equal_last_state_does_not_make_a_restore_take_two_histories_for_one() {
        let (mut cluster, _) = single(etcd_3_5("etcd")).await;
        let archive = Archive::new();
        for (value, snapshots) in [("valuable", 0), ("junk", 3)] {
            let client = wipe(&mut cluster).await;
            let mut archiver = archive.start(&endpoints(&cluster), &format!("{FAST} --snapshot-interval 50ms")).await;
            put(&client, "a", value).await;
            put(&client, "b", "same").await;
            client.kv().delete("a").await.expect("a deletion");

            // After each snapshot, the second archiver compares its cluster with the first timeline.
            for _ in 0..snapshots {
                put_in_snapshot(&client, &archiver, "later").await;
            }
            archiver.stop().await;
        }

        archive.refusal("--rev 2", &["several histories"]).await;
    }

    #[tokio::test]
    async fn histories_of_etcd_are_told_apart_by_their_hash() {
        tokio::join!(twin(etcd_3_7("etcd")), forgotten_flag(etcd_3_7("etcd"), "90d"));
    }
}

#[cfg(feature = "all")]
mod with_tools {
    use super::*;
    use testkit::clock;

    #[tokio::test]
    async fn a_clock_that_jumps_a_year_ahead_deletes_nothing() {
        let ((cluster, client), archive) = (single(our_program()).await, Archive::new());
        let (kept, file) = (fill(&archive, &cluster, "--retain 1h").await, archive.directory.join("clock"));
        let mut archiver = archive.plan(&endpoints(&cluster), &format!("{FAST} --snapshot-interval 50ms"));
        clock::attach(&mut archiver.process, &file);
        let mut points = Vec::new();
        // The second archiver starts during the jump.
        for [at_start, later] in [[0, 365 * 86_400], [365 * 86_400, 0], [0, 0]] {
            clock::set(&file, at_start).expect("the clock is set");
            archiver.process.start();
            archiver.stored(1).await;
            clock::set(&file, later).expect("the clock is set");
            points.push((put_in_snapshot(&client, &archiver, "v").await, moment().await));
            let last = put_in_snapshot(&client, &archiver, "w").await;
            archiver.stop().await;
            archive.expect("", &client, last).await;
        }
        assert!(kept.iter().all(|file| file.exists()));
        for (revision, time) in [&points[0], &points[2]] {
            archive.expect(&format!("--time {time}"), &client, *revision).await;
        }
        archive.expect(&format!("--rev {}", points[1].0), &client, points[1].0).await;
    }
}

#[cfg(feature = "all")]
mod privileged {
    use super::*;
    use testkit::small_disk::SmallDisk;

    #[tokio::test]
    async fn a_prune_frees_a_full_location_beside_the_archiver() {
        let ((cluster, client), mut archive) = (single(our_program()).await, Archive::new());
        let disk = SmallDisk::mount(archive.location.as_ref(), "size=32m");
        archive.prefix = disk.entry().join(" ");
        let mut first = archive.plan(&endpoints(&cluster), "--interval 500ms --snapshot-interval 50ms");
        disk.attach_to(&mut first.process);
        put(&client, "large", noise(100_000)).await;
        first.process.start();
        first.stored(1).await;
        for value in ["a", "b"] {
            put_in_snapshot(&client, &first, value).await;
        }
        disk.fill();
        let last = put(&client, "k", "last").await;
        first.logged("the store has failed").await;

        // Nothing has expired yet, so no deletion makes space for the new period.
        archive.etcdutl("prune --yes --retain 1d").await.expect(0, &["Removed 0 objects, and shortened"]);
        archive.etcdutl("prune --yes --retain 1ms").await.expect(0, &["older states"]);
        first.stored(last).await;
        first.process.crash();
        archive.expect("", &client, last).await;
    }
}
