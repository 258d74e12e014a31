//! The budget of long responses, and their delivery at the speed of the client.
//!
//! A buffered response costs its length. A *download* is held back at the member, and costs one flow-control window.
//! A client that stalls loses its response if another client waits for the memory.

use crate::upstream::status;
use bytes::Bytes;
use client::relay::{Kind, Reply};
use fair::{Flow, Grant, Limits, Scheduler};
use grpc::{Answer, Code, LongMessage, Piece, Status};
use std::pin::pin;
use std::sync::{Arc, LazyLock};
use std::time::Duration;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc};
use tokio::time::{Instant, timeout};

/// A shorter response is covered by the limits of the edge.
pub(crate) const SHORT_BYTES_MAX: usize = 64 << 10;
/// The quota of a connection, which keeps it from taking the memory that others wait for.
const QUOTA_BYTES: usize = 32 << 20;
/// The downloads that use up a quota.
const DOWNLOADS_MAX: usize = 8;
/// How long a client may read nothing while another waits for its memory.
const CONTENDED_STALL_MAX: Duration = Duration::from_secs(5);

/// 128 MiB. The reserve gives each connection one download.
static MEMORY: LazyLock<Scheduler> = LazyLock::new(|| {
    let one = Cost::DOWNLOAD.bytes;
    let limits = Limits { shared: 64 << 20, reserve: 64 << 20, guarantee: one, cheap: one, ..Limits::default() };
    Scheduler::new("proxy_responses", limits)
});

/// What a response takes of the budget, and of its connection's quota.
#[derive(Clone, Copy)]
pub(crate) struct Cost {
    pub bytes: usize,
    pub quota: u32,
}

impl Cost {
    pub const DOWNLOAD: Cost =
        Cost { bytes: Kind::Download.window_bytes(), quota: (QUOTA_BYTES / DOWNLOADS_MAX) as u32 };

    /// Of a response that must be buffered.
    pub fn whole(bytes: usize) -> Cost {
        Cost { bytes, quota: bytes.min(QUOTA_BYTES) as u32 }
    }
}

/// The access of one connection to the budget.
pub(crate) struct Budget(Arc<Semaphore>);

/// The memory of one response.
pub(crate) struct Reservation {
    pub bytes: usize,
    pub grant: Grant,
    pub quota: OwnedSemaphorePermit,
}

impl Budget {
    pub fn new() -> Budget {
        Budget(Arc::new(Semaphore::new(QUOTA_BYTES)))
    }

    pub fn try_reserve(&self, flow: &Flow, Cost { bytes, quota }: Cost) -> Option<Reservation> {
        let quota = self.0.clone().try_acquire_many_owned(quota).ok()?;
        Some(Reservation { bytes, grant: MEMORY.try_acquire(flow, bytes)?, quota })
    }

    pub async fn reserve(&self, flow: &Flow, Cost { bytes, quota }: Cost) -> Reservation {
        let quota = self.0.clone().acquire_many_owned(quota).await.expect("the semaphore is never closed");
        Reservation { bytes, grant: MEMORY.acquire(flow, bytes).await, quota }
    }
}

/// Waits until the client has read something.
pub(crate) async fn unless_stalled<T>(grant: &Grant, read: impl Future<Output = T>) -> Result<T, Status> {
    let (mut read, since) = (pin!(read), Instant::now());
    loop {
        if let Ok(result) = timeout(CONTENDED_STALL_MAX, &mut read).await {
            return Ok(result);
        }
        if grant.delays_others() || since.elapsed() >= grpc::Limits::default().stall_timeout {
            return Err(too_slow());
        }
    }
}

pub(crate) fn too_slow() -> Status {
    Status::new(Code::Unavailable, "grpc-proxy: the client does not read the responses of this stream")
}

/// Sends a response, and keeps `grant` and `guard` until the client has read it.
pub(crate) fn deliver(reply: Reply, mut grant: Grant, guard: impl Send + 'static) -> Answer {
    let size_bytes = match reply {
        Reply::Whole(response) if response.len() <= SHORT_BYTES_MAX => return Answer::Whole(response),
        Reply::Whole(ref response) => response.len(),
        Reply::Unread(ref unread) => {
            unread.isolate();
            unread.size_bytes()
        }
    };
    grant.shrink(size_bytes);
    let (sender, pieces) = mpsc::channel(1);
    // The edge does not poll the message of a stalled client, so a task owns the memory.
    tokio::spawn(async move {
        tokio::select! {
            () = forward(reply, &grant, &sender) => {}
            () = sender.closed() => {}
        }
        drop(guard);
    });
    Answer::Long(Box::new(Forwarded { size_bytes, pieces }))
}

type Next = Result<Option<Bytes>, Status>;

async fn forward(mut reply: Reply, grant: &Grant, sender: &mpsc::Sender<Next>) {
    while let Ok(Ok(permit)) = unless_stalled(grant, sender.reserve()).await {
        let next = match &mut reply {
            Reply::Whole(rest) if rest.is_empty() => Ok(None),
            // A slice would keep the whole response in memory.
            Reply::Whole(rest) => Ok(Some(Bytes::copy_from_slice(&rest.split_to(rest.len().min(SHORT_BYTES_MAX))))),
            Reply::Unread(unread) => unread.next().await.map_err(status),
        };
        let is_last = !matches!(next, Ok(Some(_)));
        permit.send(next);
        if is_last {
            return;
        }
    }
}

struct Forwarded {
    size_bytes: usize,
    pieces: mpsc::Receiver<Next>,
}

impl LongMessage for Forwarded {
    fn size_bytes(&self) -> usize {
        self.size_bytes
    }

    fn next(&mut self) -> Piece<'_> {
        Box::pin(async { self.pieces.recv().await.unwrap_or_else(|| Err(too_slow())) })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn forty_slow_connections_leave_a_download_for_another() {
        let downloads = |_| {
            let (budget, flow) = (Budget::new(), Flow::default());
            (0..100).filter_map(|_| budget.try_reserve(&flow, Cost::DOWNLOAD)).collect::<Vec<_>>()
        };
        let all: Vec<_> = (0..=40).map(downloads).collect();
        assert_eq!((all[0].len(), all[40].len()), (DOWNLOADS_MAX, 1));
    }

    #[tokio::test(start_paused = true)]
    async fn a_stalled_client_loses_its_response_only_if_another_waits() {
        const BYTES: usize = 1 << 20;
        let memory = Scheduler::new("test", Limits { shared: BYTES, ..Limits::default() });
        let grant = memory.acquire(&Flow::default(), BYTES).await;
        let Answer::Long(mut message) = deliver(Reply::Whole(vec![0; BYTES].into()), grant, ()) else {
            panic!("short")
        };
        tokio::time::sleep(4 * CONTENDED_STALL_MAX).await;
        assert_eq!(memory.used(), BYTES);
        assert!(timeout(2 * CONTENDED_STALL_MAX, memory.acquire(&Flow::default(), BYTES)).await.is_ok());
        assert!(message.next().await.is_ok());
        assert_eq!(message.next().await.unwrap_err().code(), Code::Unavailable);
    }
}
