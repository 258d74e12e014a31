//! Waits for the files that a member writes in the background.
//!
//! A response proves only that a quorum has the entry in its write-ahead logs. A follower may still lack it, and the
//! revision log, `member/progress` and `member/reserve` follow later. The page cache outlasts SIGKILL, so no sync is
//! awaited.

use crate::damage::{self, Log};
use crate::wait::until;
use proto::etcdserverpb::MemberListRequest;
use quorate_client::Client;
use std::path::Path;

const SEGMENT_HEADER_BYTES: usize = 32;
const FRAME_HEADER_BYTES: usize = 24;
/// The kinds of frames after which no batch is incomplete: changes, and a checkpoint.
const BATCH_ENDS: [u8; 2] = [1, 2];

/// How far a revision log has come.
struct Position {
    index: u64,
    revision: u64,
}

/// Waits until the files of a voter have all that its cluster has committed. This needs a quorum.
pub(crate) async fn wait(name: &str, data: &Path, client: &Client) {
    let status = until(&format!("{name} has applied the committed entries"), async || {
        client.member_list(MemberListRequest { linearizable: true }).await.ok()?;
        client.status().await.ok()
    })
    .await;

    // etcd has none of these files.
    if data.join("member/snap/db").exists() && !data.join("member/store").exists() {
        return;
    }

    let revision = status.header.expect("a header").revision.unsigned_abs();
    let stored = until(&format!("the revision log of {name} has entry {}", status.raft_index), async || {
        stored(data).filter(|stored| stored.index >= status.raft_index && stored.revision >= revision)
    })
    .await;
    until(&format!("{name} has recorded its progress"), async || recorded(data).filter(|index| *index >= stored.index))
        .await;
    until(&format!("{name} has its reserve"), async || data.join("member/reserve").exists().then_some(())).await;
}

/// The position after the last complete batch of the revision log.
fn stored(data: &Path) -> Option<Position> {
    let segment = std::fs::read(damage::segments(data, Log::Revisions).pop()?).ok()?;
    let mut rest = segment.get(SEGMENT_HEADER_BYTES..)?;
    let mut position = None;
    while let Some((kind, body, next)) = split_frame(rest) {
        if BATCH_ENDS.contains(&kind) {
            // A body begins with its length in four bytes, the index, the term and the revision.
            position = Some(Position { index: number_at(body, 4)?, revision: number_at(body, 20)? });
        }
        rest = next;
    }
    position
}

/// The kind and the body of the first frame, and the bytes after it. Preallocated zeros are no frame.
fn split_frame(bytes: &[u8]) -> Option<(u8, &[u8], &[u8])> {
    let (header, rest) = bytes.split_at_checked(FRAME_HEADER_BYTES).filter(|(header, _)| header[0] != 0)?;
    let (body, rest) = rest.split_at_checked(u32::from_le_bytes(*header[4..].first_chunk()?) as usize)?;
    Some((header[1], body, rest))
}

/// The index in `member/progress`. It follows the ids of the member and the cluster.
fn recorded(data: &Path) -> Option<u64> {
    number_at(&std::fs::read(data.join("member/progress")).ok()?, 16)
}

fn number_at(bytes: &[u8], offset: usize) -> Option<u64> {
    Some(u64::from_le_bytes(*bytes.get(offset..)?.first_chunk()?))
}
