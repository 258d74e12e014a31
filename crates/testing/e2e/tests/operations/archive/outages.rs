//! Members that are cut off, and stores that are down or full.

use super::support::*;
use crate::inspect::relays::{Fault, behind_relays, sender};
use quorate_client::Client;
use std::path::Path;
use testkit::archiver::{Archiver, toggle_outage};
use testkit::{Cluster, our_program, put};

#[tokio::test]
async fn a_member_that_is_cut_off_is_not_current() {
    let (cluster, rule) = behind_relays(Cluster::plan("archive-cut-off", 3, &[])).await;
    let (of_all, of_one) = (Archive::new(), Archive::new());
    let moving = of_all.start(&endpoints(&cluster), FAST).await;
    let followed = moving.logged("following a member").await;
    let victim = cluster.members.iter().position(|it| text(&followed["endpoint"]).ends_with(&it.endpoint()));
    let victim = victim.expect("a member");
    cluster.make_leader((victim + 1) % 3).await;
    let client = cluster.client_of(&cluster.others(victim));
    let staying = of_one.start(&cluster.members[victim].endpoint(), FAST).await;
    let before = put_stored(&client, &staying, "k", "before").await;

    let header = sender(&cluster, victim).await;
    let _ =
        rule.send_replace(Box::new(
            move |to, head| if to == victim || head.contains(&header) { Fault::Reset } else { Fault::None },
        ));
    // The relays may still deliver the first write.
    put(&client, "k", "first").await;
    let (missed, time) = (put(&client, "k", "missed").await, now());
    moving.stored(missed).await;
    of_all.expect("", &client, missed).await;
    moving.logged("cannot follow a member").await;
    assert!(staying.metric("restorable_timestamp_seconds").await < time);
    let error = of_one.refusal(&format!("--time {}", rfc_3339(time)), &[]).await;
    assert!(matches!(of_one.follow(&error).await[..], [nearest] if (before..missed).contains(&nearest)), "{error}");

    let _ = rule.send_replace(Box::new(|_, _| Fault::None));
    staying.reaches("restorable_timestamp_seconds", time).await;
    of_one.expect("", &client, missed).await;
    assert_eq!([moving.metric("timelines_total").await, staying.metric("timelines_total").await], [1.0, 1.0]);
}

/// Writes more than the archiver keeps in memory while the store fails, compacts it, and ends the outage.
async fn survive(archive: &Archive, archiver: &mut Archiver, client: &Client, end_outage: impl FnOnce()) {
    let first = put(client, "k", noise(10_000)).await;
    let expected = keys_at(client, first).await;
    archiver.logged("the store has failed").await;
    for _ in 0..10 {
        put(client, "k", noise(1 << 20)).await;
    }
    archiver.reaches("pending_bytes", f64::from(10 << 20)).await;
    let last = put(client, "k", "last").await;
    compact(client, last - 1).await;
    assert!(archiver.metric("restorable_revision").await < first as f64);
    assert!(archiver.metric("failures_total{source=\"store\"}").await > 0.0);

    end_outage();
    archiver.stored(last).await;
    archiver.logged("the store works again").await;
    archiver.stop().await;
    assert_eq!(archive.ranges().await.len(), 1);
    assert_eq!(archive.restore(&format!("--rev {first}")).await.keys, expected);
    archive.expect("", client, last).await;
    assert!(archive.verify().await > 0);
}

#[tokio::test]
async fn changes_wait_while_the_store_is_down() {
    let ((cluster, client), archive) = (single(our_program()).await, Archive::new());
    let mut archiver = archive.start(&endpoints(&cluster), FAST).await;
    toggle_outage(Path::new(&archive.location));
    survive(&archive, &mut archiver, &client, || toggle_outage(Path::new(&archive.location))).await;
}

#[tokio::test]
async fn a_stop_fails_if_no_snapshot_could_be_taken() {
    let ((cluster, client), archive) = (single(our_program()).await, Archive::new());
    put(&client, "large", noise(1 << 20)).await;
    let mut archiver = archive.plan(&endpoints(&cluster), FAST);
    let process = &mut archiver.process;
    let etcdctl = std::mem::replace(&mut process.program, "sh".into()).display().to_string();
    process.arguments.splice(..0, ["-c".into(), "trap '' XFSZ; ulimit -f 500; exec \"$0\" \"$@\"".into(), etcdctl]);
    process.start();
    archiver.logged("cannot take a snapshot").await;
    put(&client, "lost", "").await;
    assert_eq!(archiver.metric("restorable_revision").await, 0.0);
    archiver.process.signal(rustix::process::Signal::TERM);
    assert_eq!(archiver.process.ended().await.status.code(), Some(1));
}

#[tokio::test]
async fn mistakes_in_a_command_are_refused_at_its_start() {
    let ((cluster, _), archive) = (single(our_program()).await, Archive::new());
    let line = format!("etcdctl --endpoints {} archive run unmounted/store", endpoints(&cluster));
    archive.shell(&line).await.expect(1, &["unmounted"]);
    archive.shell(&format!("{line} --interval 1ms")).await.expect(128, &["--interval"]);
    archive.shell("etcdctl archive verify store").await.expect(128, &["etcdutl"]);
    archive.etcdutl("run").await.expect(128, &["etcdctl"]);
    archive.etcdutl("list").await.expect(1, &[&archive.location]);
}

#[cfg(feature = "all")]
mod privileged {
    use super::*;
    use testkit::small_disk::SmallDisk;

    #[tokio::test]
    async fn changes_wait_while_the_store_is_full() {
        let ((cluster, client), mut archive) = (single(our_program()).await, Archive::new());
        let disk = SmallDisk::mount(Path::new(&archive.location), "size=32m");
        let mut archiver = archive.plan(&endpoints(&cluster), FAST);
        disk.attach_to(&mut archiver.process);
        archiver.process.start();
        archiver.stored(1).await;
        disk.fill();
        archive.prefix = disk.entry().join(" ");
        survive(&archive, &mut archiver, &client, || disk.free()).await;
    }

    #[tokio::test]
    async fn a_mount_point_without_its_mount_is_refused() {
        let ((cluster, _), mut archive) = (single(our_program()).await, Archive::new());
        archive.prefix = "unshare --mount".to_owned();
        let prepare = "mkdir -p real/in; ln -sfT real link; mount -t tmpfs none /etc; mkdir -p /etc/systemd/system";
        let run = format!("etcdctl --endpoints {} archive run link/in/etcd", endpoints(&cluster));
        for table in ["echo nfs $PWD/link/in >/etc/fstab", "echo Where=$PWD/real >/etc/systemd/system/backup.mount"] {
            archive.shell(&format!("sh -ec '{prepare}; {table}; exec {run}'")).await.expect(1, &["is not mounted"]);
            let mounted = format!("sh -ec '{prepare}; {table}; mount -t tmpfs -o ro none real/in; exec {run}'");
            archive.shell(&mounted).await.expect(1, &["cannot create the directory"]);
        }
    }

    #[tokio::test]
    async fn a_full_buffer_ends_the_timeline() {
        let ((cluster, client), archive) = (single(our_program()).await, Archive::new());
        let buffer = archive.directory.join("buffer");
        let disk = SmallDisk::mount(&buffer, "size=8m");
        let mut archiver = archive.plan(&endpoints(&cluster), &format!("{FAST} --temp-dir {}", buffer.display()));
        disk.attach_to(&mut archiver.process);
        archiver.process.start();
        let first = put_stored(&client, &archiver, "k", "first").await;
        let expected = keys_at(&client, first).await;
        toggle_outage(Path::new(&archive.location));
        for _ in 0..40 {
            put(&client, "k", noise(1 << 20)).await;
        }
        let last = put(&client, "k", "last").await;
        compact(&client, last).await;
        archiver.logged("the store has failed").await;

        toggle_outage(Path::new(&archive.location));
        archiver.stored(last).await;
        archiver.stop().await;
        assert!(archive.ranges().await.len() > 1);
        assert_eq!(archive.restore(&format!("--rev {first}")).await.keys, expected);
        archive.expect("", &client, last).await;
        archive.verify().await;
    }
}
