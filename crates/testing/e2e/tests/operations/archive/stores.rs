//! Buckets that are slow, strict or broken, and their variables.

mod listings;
mod mock;
mod objects;

use self::mock::{Mock, Quirk};
use super::support::*;
use crate::inspect::support::{PATIENT, etcdctl};
use quorate_client::Client;
use std::time::Duration;
use testkit::{Cluster, our_program, put, until};

impl Archive {
    /// An archive whose commands inherit no proxy and no keys from the machine. An empty variable counts as absent.
    pub(super) fn in_bucket(location: &str) -> Archive {
        let mut archive = Archive { location: location.to_owned(), ..Archive::new() };
        for name in std::env::vars_os().filter_map(|(name, _)| name.into_string().ok()) {
            if name.starts_with("GOOGLE_") || name.starts_with("AZURE_") || name.to_uppercase().ends_with("_PROXY") {
                archive.set(&[&name], "");
            }
        }
        let home = archive.directory.display().to_string();
        archive.set(&["HOME"], &home);
        archive
    }

    /// Sets variables for later commands.
    pub(super) fn set(&mut self, names: &[&str], value: &str) {
        self.environment.extend(names.iter().map(|name| ((*name).to_owned(), value.to_owned())));
    }

    /// Archives a write and restores it. Returns its revision.
    pub(super) async fn round_trip(&self, cluster: &Cluster, client: &Client) -> i64 {
        let mut archiver = self.start(&endpoints(cluster), FAST).await;
        let revision = put_stored(client, &archiver, "k", "v").await;
        archiver.stop().await;
        self.expect("", client, revision).await;
        revision
    }
}

/// MinIO checks the value of the checksum.
#[tokio::test]
async fn a_bucket_that_demands_a_signed_checksum_works_by_default() {
    let ((cluster, client), (mock, archive)) = (single(our_program()).await, Mock::start("s3").await);
    mock.state().quirk = Quirk::DemandsChecksum;
    archive.round_trip(&cluster, &client).await;
}

#[tokio::test]
async fn google_cloud_storage_works_with_a_token() {
    let ((cluster, client), (mock, archive)) = (single(our_program()).await, Mock::start("gs").await);
    mock.state().page_size = 2;
    archive.round_trip(&cluster, &client).await;
    archive.verify().await;
    assert!(mock.state().requests.iter().all(|it| it.headers["authorization"] == "Bearer test"));
}

#[tokio::test]
async fn a_restore_outlasts_an_overloaded_store_and_warns() {
    let ((cluster, client), (mock, archive)) = (single(our_program()).await, Mock::start("s3").await);
    let revision = archive.round_trip(&cluster, &client).await;
    // `object_store` alone gives up at the sixth failure.
    mock.state().quirk = Quirk::SlowDown(6);
    let ran = archive.etcdutl("restore --output slow.db -w json").await;
    assert_eq!(ran.expect(0, &["the store fails (503", "trying again"]).json()["revision"], revision);
    assert_eq!(mock.state().quirk, Quirk::SlowDown(0));
}

#[tokio::test]
async fn the_timeout_of_requests_is_obeyed() {
    let (mock, archive) = Mock::start("s3").await;
    mock.state().held.send_replace(Some("GET"));
    let ran = archive.shell("AWS_TIMEOUT=50ms AWS_READ_TIMEOUT=1h etcdutl archive list $ARCHIVE").await;
    ran.expect(1, &["timed out after 50ms"]);
}

#[tokio::test]
async fn missing_keys_and_wrong_settings_are_refused_before_any_request() {
    let (mock, archive) = Mock::start("s3").await;
    for (scheme, settings, cause) in [
        ("s3", "AWS_ALLOW_HTTP=false", "AWS_ALLOW_HTTP is false"),
        ("s3", "AWS_TIMEOUT=soon", "AWS_TIMEOUT must be a period"),
        ("s3", "HTTPS_PROXY=htp://127.0.0.1:1", "HTTPS_PROXY must be a URL"),
        ("gs", "GOOGLE_PROXY_URL=http://", "GOOGLE_PROXY_URL or HTTPS_PROXY must be a URL"),
        ("gs", "GOOGLE_ALLOW_HTTP=false", "GOOGLE_ALLOW_HTTP is false"),
        ("gs", "-u GOOGLE_BEARER_TOKEN", "Google Cloud Storage needs keys"),
        ("az", "AZURE_ALLOW_HTTP=false", "AZURE_ALLOW_HTTP is false"),
        ("az", "-u AZURE_STORAGE_ACCOUNT_KEY", "Azure needs keys"),
    ] {
        archive.shell(&format!("{settings} etcdutl archive list {scheme}://bucket")).await.expect(128, &[cause]);
    }
    assert!(mock.state().requests.is_empty());
}

#[tokio::test]
async fn the_writes_during_a_slow_upload_share_a_chunk() {
    let ((cluster, client), (mock, archive)) = (single(our_program()).await, Mock::start("s3").await);
    let mut archiver = archive.start(&endpoints(&cluster), FAST).await;
    mock.state().held.send_replace(Some("PUT"));
    let before = mock.count("-changes-");
    for _ in 0..30 {
        put(&client, "k", "v").await;
        // Each write has an interval of its own.
        tokio::time::sleep(Duration::from_millis(25)).await;
    }
    mock.state().held.send_replace(None);
    archiver.stop().await;

    let chunks = mock.count("-changes-") - before;
    assert!(chunks <= 8, "{chunks} chunks");
    archive.expect("", &client, revision(&client).await).await;
}

/// A failure counts as lasting after 10 s.
#[tokio::test]
async fn retention_that_may_not_delete_is_reported_until_it_may() {
    let ((cluster, client), (mock, archive)) = (single(our_program()).await, Mock::start("s3").await);
    let member_reports = async |value: u8| {
        let line = format!("\nquorate_archiver_failing {value}");
        client.metrics().await.expect("metrics").contains(&line).then_some(())
    };
    mock.state().quirk = Quirk::DeniesDeletes;
    let archiver = archive.start(&endpoints(&cluster), &format!("{FAST} --retain 1s --snapshot-interval 50ms")).await;
    archiver.reaches("failing{source=\"retention\"}", 1.0).await;
    until("the member reports the failure", async || member_reports(1).await).await;
    let doctor = etcdctl(&cluster.members[0], &format!("doctor -w json {PATIENT}")).await;
    assert!(doctor.stdout.contains("archiver-fails") && doctor.stdout.contains("AccessDenied"), "{doctor:?}");
    archive.expect("", &client, put_stored(&client, &archiver, "k", "v").await).await;

    mock.state().quirk = Quirk::None;
    archiver.logged("removed expired objects").await;
    until("the failure has ended", async || member_reports(0).await).await;
}
