//! Listings that are broken or long. `archive list` reads only names, so the objects are made up.

use super::mock::{Mock, Quirk};
use crate::archive::support::*;
use std::ops::Range;
use testkit::{our_program, until};

const FIRST: &str = "20200101T000000Z-00000001";
const SECOND: &str = "20200101T000000Z-00000002";

/// Adds chunks of one byte, with snapshots before the first and the last. Returns their entry of [`listed`].
fn add(mock: &Mock, cluster: u64, timeline: &str, chunks: Range<i64>) -> [i64; 3] {
    let time = |at: i64| 1_577_836_800_000 + at * 1000;
    let snapshots = [chunks.start, chunks.end - 1].into_iter().flat_map(|at| {
        [format!("{at:010}-part-{}-0", time(at)), format!("{at:010}-snapshot-{}-1-{}-1", time(at), at + 1)]
    });
    let changes = chunks.clone().map(|at| format!("{at:010}-changes-{}-{}-{}", at + 2, time(at + 1), time(at + 1)));
    for label in snapshots.chain(changes) {
        let key = format!("prefix/etcd-archive/v1/{cluster:x}/{timeline}/{label}-{:032x}.zst", 0);
        mock.state().objects.insert(key, "x".into());
    }
    [chunks.start + 1, chunks.end + 1, chunks.end - chunks.start + 4]
}

/// The first revision, the last revision and the size of each range.
async fn listed(archive: &Archive) -> Vec<[i64; 3]> {
    let fields = ["firstRevision", "lastRevision", "bytes"];
    archive.ranges().await.iter().map(|range| fields.map(|field| number(&range[field]))).collect()
}

#[tokio::test]
async fn a_listing_that_cannot_be_completed_is_an_error() {
    for scheme in ["s3", "gs"] {
        let (mock, archive) = Mock::start(scheme).await;
        add(&mock, 1, FIRST, 0..20);
        mock.state().page_size = 10;
        for (quirk, cause) in [
            (Quirk::OmitsToken, "no continuation token"),
            (Quirk::IgnoresToken, "repeats a page"),
            (Quirk::WebPage, "not a listing"),
        ] {
            mock.state().quirk = quirk;
            archive.refusal("", &[cause]).await;
            archive.etcdutl("verify").await.expect(1, &[cause]);
        }
    }
}

#[tokio::test]
async fn long_timelines_are_listed_completely_across_gaps() {
    let (mock, archive) = Mock::start("s3").await;
    // One gap is within a block, and one covers a whole block. The last range ends with its block.
    let ranges = [(FIRST, 700..2100), (FIRST, 2150..2200), (FIRST, 4900..5100), (SECOND, 5800..7000)];
    let expected = ranges.map(|(timeline, chunks)| add(&mock, 1, timeline, chunks));
    for quirk in [Quirk::None, Quirk::IgnoresStartAfter] {
        for page_size in [1000, 70] {
            mock.state().quirk = quirk;
            mock.state().page_size = page_size;
            assert_eq!(listed(&archive).await, expected, "{quirk:?}, pages of {page_size}");
        }
    }
}

#[tokio::test]
async fn with_indexes_a_longer_timeline_needs_no_more_pages() {
    let (cluster, _) = single(our_program()).await;
    let id = cluster.members[0].status().await.expect("a status").header.expect("a header").cluster_id;
    let mut pages = Vec::new();
    for (chunks, indexes) in [(2100, 1), (6100, 5)] {
        let (mock, archive) = Mock::start("s3").await;
        let expected = add(&mock, id, FIRST, 0..chunks);
        let mut archiver = archive.start(&endpoints(&cluster), &format!("{FAST} --retain forever")).await;
        until("the indexes are stored", async || (mock.count("/index-") == indexes).then_some(())).await;
        archiver.stop().await;

        // A late request of the archiver cannot reach the copy.
        let (copy, archive) = Mock::start("s3").await;
        copy.state().objects.clone_from(&mock.state().objects);
        assert_eq!(listed(&archive).await[0], expected);
        pages.push(copy.state().pages);

        copy.state().objects.values_mut().for_each(|object| *object = "x".into());
        assert_eq!(listed(&archive).await[0], expected, "a damaged index is ignored");
    }
    assert_eq!(pages[0], pages[1]);
}
