//! Sends a piece of a long watch response, which has at least one whole event.
//!
//! One large event for many slow streams would otherwise take its size for each of them. While clients have much unread,
//! a stream therefore queues only a slice. Equal pieces share their memory, and one that gets none is read again for each
//! slice. No stream waits for another.

use super::budget::has_much_unread;
use super::streams::Responses;
use bytes::Bytes;
use fair::memory::LONG_EVENTS;
use fair::{Flow, Holding};
use grpc::Status;
use parking_lot::Mutex;
use std::collections::VecDeque;
use std::sync::{Arc, Weak};
use std::time::Duration;

const SLICE_BYTES: usize = 32 << 10;
/// A stream whose client takes no slice for this long gives its piece up.
const KEPT_FOR: Duration = Duration::from_secs(1);
/// So many recent pieces are compared with a new one.
const RECENT_MAX: usize = 16;

static RECENT: Mutex<VecDeque<Weak<Kept>>> = Mutex::new(VecDeque::new());

struct Kept {
    piece: Box<[u8]>,
    _memory: Holding,
}

/// Sends `piece` from the offset `sent` on, and returns the new offset. The stream must be ready.
pub(super) async fn send(
    outbound: &Responses<'_>,
    flow: &Flow,
    piece: Box<[u8]>,
    mut sent: usize,
) -> Result<usize, Status> {
    let length = piece.len();
    if sent == 0 && !has_much_unread() {
        return outbound.send_piece(None, piece.into()).map(|()| length);
    }
    let send_slice = |piece: &[u8], from: usize| {
        let end = if has_much_unread() { length.min(from + SLICE_BYTES) } else { length };
        outbound.send_piece(None, Bytes::copy_from_slice(&piece[from..end])).map(|()| end)
    };
    sent = send_slice(&piece, sent)?;
    let Some(kept) = (sent < length).then(|| keep(flow, piece)).flatten() else { return Ok(sent) };
    while sent < length
        && let Ok(ready) = tokio::time::timeout(KEPT_FOR, outbound.ready()).await
    {
        ready?;
        sent = send_slice(&kept.piece, sent)?;
    }
    Ok(sent)
}

/// Returns `None` if no other stream has this piece, and there is no memory for it.
fn keep(flow: &Flow, piece: Box<[u8]>) -> Option<Arc<Kept>> {
    let recent: Vec<_> = RECENT.lock().iter().filter_map(Weak::upgrade).collect();
    recent.into_iter().find(|kept| kept.piece == piece).or_else(|| {
        let mut memory = LONG_EVENTS.scheduler().holding(flow.clone());
        let kept = memory.try_set(piece.len()).then(|| Arc::new(Kept { piece, _memory: memory }))?;
        let mut recent = RECENT.lock();
        recent.retain(|kept| kept.strong_count() > 0);
        recent.push_front(Arc::downgrade(&kept));
        recent.truncate(RECENT_MAX);
        Some(kept)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn equal_pieces_are_kept_once_and_none_without_memory() {
        let kept = |byte| keep(&Flow::default(), vec![byte; 1_000].into());
        let (first, limits) = (kept(1).unwrap(), LONG_EVENTS.limits());
        let mut others = [(); 2].map(|()| LONG_EVENTS.holding());
        assert!(others[0].try_set(limits.shared - 1_000) && others[1].try_set(limits.reserve));
        assert!(Arc::ptr_eq(&first, &kept(1).unwrap()) && kept(2).is_none());
        drop(first);
        assert!(kept(2).is_some());
    }
}
