//! The socket below TLS. It buffers reads and can move between runtimes.
//!
//! rustls reads about 4 KiB at a time. This wrapper reads much more per system call and buffers the rest.

use bytes::{Buf, Bytes};
use socket::Socket;
use std::cell::RefCell;
use std::io;
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

/// The size of a read, and the maximum buffered per connection.
const AHEAD_BYTES: usize = 64 * 1024;

thread_local! {
    /// Shared by the connections of a thread, so that an idle one holds no buffer.
    static SCRATCH: RefCell<Box<[u8]>> = RefCell::new(vec![0; AHEAD_BYTES].into());
}

/// The socket below TLS.
#[derive(Debug)]
pub(crate) struct BufferedSocket {
    /// Absent only while the connection moves between runtimes.
    socket: Option<Socket>,
    /// Bytes that were read but not consumed yet.
    ahead: Bytes,
}

impl BufferedSocket {
    pub fn new(socket: Socket) -> BufferedSocket {
        BufferedSocket { socket: Some(socket), ahead: Bytes::new() }
    }

    pub fn socket(&self) -> Option<&Socket> {
        self.socket.as_ref()
    }

    /// Removes the socket. Buffered input is kept.
    pub fn take(&mut self) -> Option<Socket> {
        self.socket.take()
    }

    pub fn put(&mut self, socket: Socket) {
        self.socket = Some(socket);
    }

    fn polled(self: Pin<&mut Self>) -> io::Result<Pin<&mut Socket>> {
        self.get_mut().socket.as_mut().map(Pin::new).ok_or_else(|| io::ErrorKind::NotConnected.into())
    }
}

impl AsyncRead for BufferedSocket {
    fn poll_read(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buffer: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        if self.ahead.is_empty() {
            if buffer.remaining() >= AHEAD_BYTES {
                return self.polled()?.poll_read(cx, buffer);
            }
            return SCRATCH.with_borrow_mut(|scratch| {
                let mut read = ReadBuf::new(scratch);
                ready!(self.as_mut().polled()?.poll_read(cx, &mut read))?;
                let (now, later) = read.filled().split_at(read.filled().len().min(buffer.remaining()));
                buffer.put_slice(now);
                if !later.is_empty() {
                    self.ahead = Bytes::copy_from_slice(later);
                }
                Poll::Ready(Ok(()))
            });
        }
        let count = self.ahead.len().min(buffer.remaining());
        buffer.put_slice(&self.ahead[..count]);
        self.ahead.advance(count);
        if self.ahead.is_empty() {
            self.ahead = Bytes::new();
        }
        Poll::Ready(Ok(()))
    }
}

impl AsyncWrite for BufferedSocket {
    fn poll_write(self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        self.polled()?.poll_write(cx, bytes)
    }

    fn poll_write_vectored(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        parts: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        self.polled()?.poll_write_vectored(cx, parts)
    }

    fn is_write_vectored(&self) -> bool {
        true
    }

    fn poll_flush(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.polled()?.poll_flush(cx)
    }

    fn poll_shutdown(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.polled()?.poll_shutdown(cx)
    }
}
