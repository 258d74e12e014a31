//! Restores to a time.

use super::support::*;
use testkit::{our_program, put};

#[tokio::test]
async fn a_time_gives_the_last_write_before_it() {
    let ((cluster, client), mut archive) = (single(our_program()).await, Archive::new());
    let archiver = archive.start(&endpoints(&cluster), FAST).await;
    let mut points = Vec::new();
    for value in ["a", "b", "c"] {
        points.push((put_stored(&client, &archiver, "k", value).await, moment().await));
    }
    let second = now().ceil();
    archiver.reaches("restorable_timestamp_seconds", second + 0.01).await;
    let last = put_stored(&client, &archiver, "k", "d").await;
    for (revision, time) in points {
        archive.expect(&format!("--time {time}"), &client, revision).await;
    }

    archive.environment.push(("TZ".to_owned(), "IST-5:30".to_owned()));
    let [utc, local] = [0.0, 5.5 * 3_600.0].map(|offset| rfc_3339(second + offset)[..19].replace('T', " "));
    let echo = format!("{local} +05:30");
    for time in [&local, &echo, &format!("{utc} UTC"), &format!("{}+05:30", local.replace(' ', "T"))] {
        archive.expect(&format!("--time '{time}'"), &client, last - 1).await;
    }
    archive.etcdutl(&format!("restore --output echo.db --time '{utc} UTC'")).await.expect(0, &[&echo]);

    for (target, nearest) in [("--time '10m ago'", 1), ("--time 2999-01-01", last), ("--rev 99", last)] {
        assert_eq!(archive.follow(&archive.refusal(target, &["+05:30"]).await).await, [nearest]);
    }
    let line = format!("TZ=Europe/Nowhere etcdutl archive restore \"$ARCHIVE\" --output zone.db --time '{utc}");
    archive.shell(&format!("{line}'")).await.expect(128, &["TZ"]);
    archive.shell(&format!("{line} UTC'")).await.expect(0, &[]);
    archive.etcdutl("restore --output bad.db --time soon").await.expect(128, &["is not a time", "10m ago"]);
    archive.etcdutl("restore --output bad.db --time '1m ago' --rev 2").await.expect(128, &["--time", "--rev"]);
}

#[tokio::test]
async fn changes_that_were_archived_late_cause_a_warning() {
    let ((cluster, client), archive) = (single(our_program()).await, Archive::new());
    let (mut gateway, archiver) = Gateway::start(&cluster, &archive).await;
    let before = put_stored(&client, &archiver, "k", "before").await;
    let write = async {
        put(&client, "k", "late").await;
        // A delay of up to three seconds causes no warning.
        tokio::time::sleep(std::time::Duration::from_millis(3_100)).await;
        let time = moment().await;
        (time, put(&client, "k", "after").await)
    };
    let (time, after) = gateway.interrupt(&archiver, write).await;
    archiver.reaches("restorable_timestamp_seconds", now()).await;
    put_stored(&client, &archiver, "other", "").await;
    let restored = archive.expect(&format!("--time {time}"), &client, before).await;
    assert!(restored.report["warnings"].to_string().contains("late"), "{}", restored.report);
    archive.expect(&format!("--rev {after}"), &client, after).await;
}

#[tokio::test]
async fn a_time_between_two_archivers_is_a_gap_only_if_something_was_written() {
    let ((cluster, client), archive) = (single(our_program()).await, Archive::new());
    let revision = put(&client, "k", "v").await;
    let archive_once = async || {
        archive.start(&endpoints(&cluster), FAST).await.stop().await;
        moment().await
    };
    let (idle, busy) = (archive_once().await, archive_once().await);
    put(&client, "k", "unseen").await;
    archive_once().await;
    archive.expect(&format!("--time {idle}"), &client, revision).await;
    archive.refusal(&format!("--time {busy}"), &["gap"]).await;
    assert_eq!(archive.list().await["gaps"].as_array().expect("a list").len(), 1);
}
