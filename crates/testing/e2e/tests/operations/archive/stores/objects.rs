//! The trouble of one object stops nothing that does not need it.

use super::mock::{Mock, Quirk};
use crate::archive::retention::{SHORT, put_in_snapshot};
use crate::archive::support::*;
use testkit::archiver::Archiver;
use testkit::{Cluster, our_program, until};

/// A bucket with a timeline of at least three snapshots, up to revision 3.
async fn filled(scheme: &str) -> (Cluster, Mock, Archive) {
    let ((cluster, client), (mock, archive)) = (single(our_program()).await, Mock::start(scheme).await);
    let mut archiver = archive.start(&endpoints(&cluster), &format!("{FAST} --snapshot-interval 50ms")).await;
    for value in ["a", "b"] {
        put_in_snapshot(&client, &archiver, value).await;
    }
    archiver.stop().await;
    (cluster, mock, archive)
}

/// Shortens the retention, and starts an archiver. It removes what `prune` has left, which fails at a locked object.
async fn expire(archive: &Archive, cluster: &Cluster) -> Archiver {
    archive.etcdutl("prune --yes --retain 300ms").await;
    archive.start(&endpoints(cluster), SHORT).await
}

async fn expect_removed(mock: &Mock, keys: &[String]) {
    until("the objects are removed", async || keys.iter().all(|key| mock.count(key) == 0).then_some(())).await;
}

#[tokio::test]
async fn an_upload_whose_response_was_lost_counts_although_it_cannot_be_repeated() {
    let ((cluster, client), (mock, archive)) = (single(our_program()).await, Mock::start("s3").await);
    mock.state().quirk = Quirk::LosesResponses;
    archive.round_trip(&cluster, &client).await;
}

#[tokio::test]
async fn objects_expire_without_bulk_delete() {
    for scheme in ["s3", "gs"] {
        let (cluster, mock, archive) = filled(scheme).await;
        mock.state().quirk = Quirk::LacksBulkDelete;

        let old = mock.keys("");
        let _archiver = expire(&archive, &cluster).await;
        expect_removed(&mock, &old).await;
    }
}

#[tokio::test]
async fn a_locked_snapshot_stops_neither_a_restore_nor_the_expiry_of_others() {
    let (cluster, mock, archive) = filled("s3").await;
    let (manifests, parts) = (mock.keys("-snapshot-"), mock.keys("-part-"));
    mock.state().locked = manifests.last().cloned();
    archive.expect("", &cluster.client(), 3).await;

    mock.state().locked = manifests.first().cloned();
    let _archiver = expire(&archive, &cluster).await;
    expect_removed(&mock, &parts[1..]).await;
    assert_eq!(mock.count(&parts[0]), 1);
}

#[tokio::test]
async fn verify_skips_what_expires_meanwhile_but_reports_a_lost_newest_state() {
    let (_cluster, mock, archive) = filled("s3").await;
    let oldest = ["-snapshot-", "-part-"].map(|kind| mock.keys(kind).remove(0));
    mock.state().expiring = oldest.to_vec();
    archive.verify().await;

    let all = mock.keys("");
    mock.state().expiring = all;
    archive.etcdutl("verify").await.expect(1, &["is missing"]);
}

#[tokio::test]
async fn a_timeline_whose_removal_is_in_progress_is_no_problem() {
    let (cluster, mock, archive) = filled("s3").await;
    let (parts, chunk) = (mock.keys("-part-"), mock.keys("-changes-").pop());
    mock.state().locked = chunk;

    let _archiver = expire(&archive, &cluster).await;
    expect_removed(&mock, &parts).await;
    archive.verify().await;
}
