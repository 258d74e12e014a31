//! The budget of long responses, and their delivery at the speed of the client.
//!
//! A buffered response costs its length. A *download* is held back at the member, and costs one flow-control window.
//! Downloads, buffered reads and buffered writes have separate memory. The response of a write holds memory of its
//! member, so it must never wait for a read, which may need that memory.

use crate::upstream::status;
use bytes::Bytes;
use fair::{Flow, Grant, Limits, Scheduler};
use grpc::{Answer, LongMessage, Piece};
use quorate_client::internal::relay::{Kind, Reply};
use std::sync::{Arc, LazyLock};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// A shorter response is covered by the limits of the edge.
pub(crate) const SHORT_BYTES_MAX: usize = 64 << 10;
/// The cost of a download.
pub(crate) const DOWNLOAD_BYTES: usize = Kind::Download.window_bytes();

static DOWNLOADS: LazyLock<Memory> = LazyLock::new(|| Memory {
    bytes: scheduler("proxy_downloads", 32 << 20, 64 << 20, DOWNLOAD_BYTES),
    overflow: None,
    quota_bytes: 8 * DOWNLOAD_BYTES,
});
static READS: LazyLock<Memory> = LazyLock::new(|| Memory::buffers("proxy_read_buffers", "proxy_read_overflow"));
static WRITES: LazyLock<Memory> = LazyLock::new(|| Memory::buffers("proxy_write_buffers", "proxy_write_overflow"));

/// The memory for one kind of response.
struct Memory {
    bytes: Scheduler,
    /// Slots for responses of any length, so that a few slow clients block no other.
    overflow: Option<Scheduler>,
    /// The limit of a connection, unless it has only one response.
    quota_bytes: usize,
}

impl Memory {
    fn buffers(name: &'static str, overflow: &'static str) -> Memory {
        let (bytes, overflow) = (scheduler(name, 64 << 20, 16 << 20, 1 << 20), scheduler(overflow, 1, 7, 1));
        Memory { bytes, overflow: Some(overflow), quota_bytes: 32 << 20 }
    }
}

fn scheduler(name: &'static str, shared: usize, reserve: usize, guarantee: usize) -> Scheduler {
    Scheduler::new(name, Limits { shared, reserve, guarantee, cheap: guarantee, ..Limits::default() })
}

/// The quotas of one connection.
pub(crate) struct Budget {
    pub downloads: Quota,
    pub reads: Quota,
    pub writes: Quota,
}

impl Budget {
    pub fn new() -> Budget {
        let quota = |memory: &'static Memory| Quota { memory, free: Arc::new(Semaphore::new(memory.quota_bytes)) };
        Budget { downloads: quota(&DOWNLOADS), reads: quota(&READS), writes: quota(&WRITES) }
    }
}

/// The access of one connection to one kind of memory.
pub(crate) struct Quota {
    memory: &'static Memory,
    free: Arc<Semaphore>,
}

/// The memory of one response.
pub(crate) struct Reservation {
    pub bytes: usize,
    pub grant: Grant,
    pub quota: OwnedSemaphorePermit,
}

impl Quota {
    pub fn try_reserve(&self, flow: &Flow, bytes: usize) -> Option<Reservation> {
        let quota = self.free.clone().try_acquire_many_owned(self.permits(bytes)).ok()?;
        Some(Reservation { bytes, grant: self.memory.bytes.try_acquire(flow, bytes)?, quota })
    }

    pub async fn reserve(&self, flow: &Flow, bytes: usize) -> Reservation {
        let quota = self.free.clone().acquire_many_owned(self.permits(bytes)).await;
        let grant = tokio::select! {
            biased;
            grant = self.memory.bytes.acquire(flow, bytes) => grant,
            Some(slot) = async { Some(self.memory.overflow.as_ref()?.acquire(flow, 1).await) } => slot,
        };
        Reservation { bytes, grant, quota: quota.expect("the semaphore is never closed") }
    }

    fn permits(&self, bytes: usize) -> u32 {
        bytes.min(self.memory.quota_bytes) as u32
    }
}

/// Sends a response, and keeps `grant` and `guard` until the client has read it.
pub(crate) fn deliver(reply: Reply, is_read: bool, mut grant: Grant, guard: impl Send + 'static) -> Answer {
    let size_bytes = match reply {
        Reply::Whole(response) if response.len() <= SHORT_BYTES_MAX => return Answer::Whole(response),
        Reply::Whole(ref response) => response.len(),
        Reply::Unread(ref unread) => {
            unread.isolate();
            unread.size_bytes()
        }
    };
    grant.shrink(size_bytes);
    Answer::Long(Box::new(Forwarded { size_bytes, reply, is_read, grant, _guard: guard }))
}

struct Forwarded<G> {
    size_bytes: usize,
    reply: Reply,
    is_read: bool,
    grant: Grant,
    _guard: G,
}

impl<G: Send + 'static> LongMessage for Forwarded<G> {
    fn size_bytes(&self) -> usize {
        self.size_bytes
    }

    fn next(&mut self) -> Piece<'_> {
        Box::pin(async {
            match &mut self.reply {
                Reply::Whole(rest) if rest.is_empty() => Ok(None),
                // A slice would keep the whole response in memory.
                Reply::Whole(rest) => Ok(Some(Bytes::copy_from_slice(&rest.split_to(rest.len().min(SHORT_BYTES_MAX))))),
                Reply::Unread(unread) => unread.next().await.map_err(status),
            }
        })
    }

    fn delays_others(&self) -> bool {
        self.grant.delays_others()
    }

    fn is_repeatable(&self) -> bool {
        self.is_read
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures_util::FutureExt;

    #[test]
    fn forty_slow_connections_leave_a_download_for_another() {
        let downloads = |_| {
            let (budget, flow) = (Budget::new(), Flow::default());
            (0..100).filter_map(|_| budget.downloads.try_reserve(&flow, DOWNLOAD_BYTES)).collect::<Vec<_>>()
        };
        let all: Vec<_> = (0..=40).map(downloads).collect();
        assert_eq!((all[0].len(), all[40].len()), (8, 1));
    }

    #[test]
    fn a_few_slow_readers_block_no_read_and_many_block_no_write() {
        let (budget, flow) = (Budget::new(), Flow::default());
        let Reservation { grant, quota, .. } = budget.reads.try_reserve(&flow, 30 << 20).unwrap();
        assert!(budget.reads.reserve(&flow, 30 << 20).now_or_never().is_none());
        let read = async || Budget::new().reads.reserve(&Flow::default(), 100 << 20).await;
        let slow: Vec<_> = (0..20).filter_map(|_| read().now_or_never()).collect();
        assert!((7..=8).contains(&slow.len()));
        assert!(budget.writes.try_reserve(&flow, 30 << 20).is_some());

        let reply = Reply::Whole(vec![0; 1 << 20].into());
        let Answer::Long(message) = deliver(reply, true, grant, quota) else { panic!("short") };
        assert!(!message.delays_others());
        let mut waiting = Box::pin(read());
        assert!((&mut waiting).now_or_never().is_none());
        assert!(message.delays_others());
        drop(message);
        assert!(waiting.now_or_never().is_some());
    }
}
