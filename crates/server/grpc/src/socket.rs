//! A byte stream that buffers the writes of h2 and sends them in one system call.
//!
//! h2 flushes after every poll, so a loaded connection would make a system call for every few frames. Here that flush
//! does nothing. The connection calls [`Flusher::poll_flush`] when it has no more output. Reads first return the bytes
//! that protocol detection has consumed.

use std::io;
use std::pin::Pin;
use std::sync::{Arc, Mutex, MutexGuard};
use std::task::{Context, Poll, ready};

use super::header_filter::HeaderFilter;
use bytes::{Buf, Bytes, BytesMut};
use net::inline_poll::is_polling_inline;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

/// When this many bytes are buffered, a write waits for the socket.
const BUFFERED_BYTES_MAX: usize = 256 * 1024;
/// A buffer that holds more than this grows to its full size, and is freed when it is empty.
const KEPT_BYTES_MAX: usize = 64 * 1024;

struct Inner<S> {
    stream: S,
    /// The bytes that protocol detection has read.
    first: Bytes,
    header_filter: HeaderFilter,
    pending_output: BytesMut,
    /// False while the stream itself may buffer unsent bytes, as a TLS stream does.
    is_flushed: bool,
    /// The last read was pending, so a waker is registered for new input.
    is_read_pending: bool,
}

/// The handle that h2 owns.
pub struct Socket<S>(Arc<Mutex<Inner<S>>>);

/// The handle with which the connection flushes the buffer.
pub struct Flusher<S>(Arc<Mutex<Inner<S>>>);

/// Wraps a stream. Reads return `first` before the stream's own bytes.
pub fn buffered<S>(stream: S, first: Bytes) -> (Socket<S>, Flusher<S>) {
    let header_filter = HeaderFilter::after(first.len());
    let inner = Arc::new(Mutex::new(Inner {
        stream,
        first,
        header_filter,
        pending_output: BytesMut::new(),
        is_flushed: true,
        is_read_pending: false,
    }));
    (Socket(inner.clone()), Flusher(inner))
}

fn lock<S>(inner: &Mutex<Inner<S>>) -> MutexGuard<'_, Inner<S>> {
    inner.lock().expect("the socket's lock is not poisoned")
}

impl<S: AsyncRead + Unpin> Inner<S> {
    /// Reads from the stream through the [`HeaderFilter`].
    fn poll_filtered(&mut self, context: &mut Context<'_>, buffer: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        loop {
            let ready = self.header_filter.ready();
            if !ready.is_empty() {
                let count = ready.len().min(buffer.remaining());
                buffer.put_slice(&ready[..count]);
                ready.advance(count);
                if ready.is_empty() {
                    // An idle connection keeps no buffer.
                    *ready = BytesMut::new();
                }
                return Poll::Ready(Ok(()));
            }
            let before = buffer.filled().len();
            ready!(Pin::new(&mut self.stream).poll_read(context, buffer))?;
            let read = &buffer.filled()[before..];
            let is_end = read.is_empty();
            let passed = self.header_filter.scan(read);
            buffer.set_filled(before + passed);
            if is_end || passed > 0 {
                return Poll::Ready(Ok(()));
            }
        }
    }
}

impl<S: AsyncWrite + Unpin> Inner<S> {
    fn poll_drain(&mut self, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        while self.pending_output.has_remaining() {
            let stream = Pin::new(&mut self.stream);
            let written = ready!(stream.poll_write(context, &self.pending_output))?;
            if written == 0 {
                return Poll::Ready(Err(io::ErrorKind::WriteZero.into()));
            }
            self.pending_output.advance(written);
            self.is_flushed = false;
        }
        Poll::Ready(Ok(()))
    }
}

impl<S: AsyncWrite + Unpin> Flusher<S> {
    /// Writes the buffered bytes. If the socket is full, returns `Pending` and wakes the task when it is writable.
    pub fn poll_flush(&self, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        let mut inner = lock(&self.0);
        if !inner.pending_output.is_empty() {
            ready!(inner.poll_drain(context))?;
            // `capacity` omits the part that was sent.
            if inner.pending_output.try_reclaim(BUFFERED_BYTES_MAX) {
                inner.pending_output = BytesMut::new();
            }
        }
        if !inner.is_flushed {
            ready!(Pin::new(&mut inner.stream).poll_flush(context))?;
            inner.is_flushed = true;
        }
        Poll::Ready(Ok(()))
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for Socket<S> {
    fn poll_read(self: Pin<&mut Self>, context: &mut Context<'_>, buffer: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        let mut inner = lock(&self.0);
        if inner.first.has_remaining() {
            let count = inner.first.len().min(buffer.remaining());
            buffer.put_slice(&inner.first.split_to(count));
            return Poll::Ready(Ok(()));
        }
        if is_polling_inline() {
            // An inline poll only writes. Reading is left to the connection's task, which must be woken if no waker is
            // registered for input.
            if !inner.is_read_pending {
                context.waker().wake_by_ref();
            }
            return Poll::Pending;
        }
        let read = inner.poll_filtered(context, buffer);
        inner.is_read_pending = read.is_pending();
        read
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for Socket<S> {
    fn poll_write(self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        let mut inner = lock(&self.0);
        if inner.pending_output.len() >= BUFFERED_BYTES_MAX {
            ready!(inner.poll_drain(context))?;
        }
        let count = bytes.len().min(BUFFERED_BYTES_MAX - inner.pending_output.len());
        let buffered = inner.pending_output.len();
        if buffered + count > KEPT_BYTES_MAX {
            // Grow in one step, because each step may copy the buffer.
            inner.pending_output.reserve(BUFFERED_BYTES_MAX - buffered);
        }
        inner.pending_output.extend_from_slice(&bytes[..count]);
        Poll::Ready(Ok(count))
    }

    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        let mut inner = lock(&self.0);
        ready!(inner.poll_drain(context))?;
        Pin::new(&mut inner.stream).poll_shutdown(context)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::future::poll_fn;
    use tokio::io::{AsyncReadExt, AsyncWriteExt};

    #[tokio::test]
    async fn bytes_are_sent_only_by_the_flusher() {
        let (near, mut far) = tokio::io::duplex(1024);
        let (mut socket, flusher) = buffered(near, Bytes::from_static(b"PRI"));
        let mut first = [0; 3];
        socket.read_exact(&mut first).await.unwrap();
        assert_eq!(&first, b"PRI");

        socket.write_all(b"one ").await.unwrap();
        socket.flush().await.unwrap();
        socket.write_all(b"two").await.unwrap();
        assert_eq!(lock(&flusher.0).pending_output, "one two");
        poll_fn(|context| flusher.poll_flush(context)).await.unwrap();
        let mut read = [0; 7];
        far.read_exact(&mut read).await.unwrap();
        assert_eq!(&read, b"one two");
    }

    #[tokio::test]
    async fn the_write_buffer_is_bounded() {
        let (near, _far) = tokio::io::duplex(10);
        let (mut socket, flusher) = buffered(near, Bytes::new());
        let piece = [0; 100_000];
        let taken = poll_fn(|context| {
            let mut taken = 0;
            while let Poll::Ready(count) = Pin::new(&mut socket).poll_write(context, &piece) {
                taken += count.unwrap();
            }
            Poll::Ready(taken)
        })
        .await;
        assert_eq!(taken, BUFFERED_BYTES_MAX);
        assert_eq!(lock(&flusher.0).pending_output.len(), BUFFERED_BYTES_MAX - 10);
    }

    #[tokio::test]
    async fn an_idle_connection_keeps_no_large_buffer() {
        let (near, _far) = tokio::io::duplex(BUFFERED_BYTES_MAX);
        let (mut socket, flusher) = buffered(near, Bytes::new());
        socket.write_all(&vec![0; BUFFERED_BYTES_MAX]).await.unwrap();
        poll_fn(|context| flusher.poll_flush(context)).await.unwrap();
        assert!(!lock(&flusher.0).pending_output.try_reclaim(BUFFERED_BYTES_MAX));
    }

    /// Only the connection's task reads input.
    #[tokio::test]
    async fn an_inline_poll_does_not_read() {
        use net::inline_poll::{InlineConnection, defer_poll, with_deferred_polls};
        use std::thread::{self, current};
        let (near, mut far) = tokio::io::duplex(10);
        let (mut socket, _outlet) = buffered(near, Bytes::new());
        let (record, mut records) = tokio::sync::mpsc::unbounded_channel();
        let (sender, mut receiver) = tokio::sync::mpsc::unbounded_channel::<()>();
        let reading = poll_fn(move |context| {
            let _woken_by = receiver.poll_recv(context);
            let mut bytes = [0; 10];
            let read = Pin::new(&mut socket).poll_read(context, &mut ReadBuf::new(&mut bytes));
            record.send((current().id(), read.is_ready())).unwrap();
            Poll::Pending
        });
        let inline_connection = InlineConnection::new(tokio::runtime::Handle::current());
        let running = tokio::spawn(async move { inline_connection.run(reading).await });
        assert_eq!(records.recv().await, Some((current().id(), false)));
        far.write_all(b"a request").await.unwrap();
        let poller = thread::spawn(move || {
            with_deferred_polls(|| defer_poll(|| sender.send(()).unwrap()));
            current().id()
        });
        // Join before the next await, so that the connection's task cannot run in between.
        let poller = poller.join().unwrap();
        assert_eq!(records.recv().await, Some((poller, false)));
        assert_eq!(records.recv().await, Some((current().id(), true)));
        running.abort();
    }
}
