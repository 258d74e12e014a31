//! Moves bytes between a socket and the HTTP/2 state machine.
//!
//! All connections of a thread read into the same buffer. A connection keeps only the input that it has not consumed.

use std::cell::RefCell;
use std::io::{self, IoSlice};
use std::pin::{Pin, pin};
use std::task::{Context, Poll, ready};

use http2::Connection;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::task::unconstrained;

/// The size limit of one read.
const READ_BYTES: usize = 64 * 1024;
/// The space before the bytes of a read, for those that the previous read has left.
const HEADROOM_BYTES: usize = Connection::UNCONSUMED_BYTES_MAX;

thread_local! {
    static BUFFER: RefCell<Box<[u8]>> = RefCell::new(vec![0; HEADROOM_BYTES + READ_BYTES].into());
}

/// The byte stream of a connection.
pub struct Socket<I> {
    stream: I,
    unconsumed: Vec<u8>,
    /// `unconsumed` may have whole frames.
    is_paused: bool,
    /// False while the stream itself may buffer unsent bytes, as a TLS stream does.
    is_flushed: bool,
}

impl<I: AsyncRead + AsyncWrite + Unpin> Socket<I> {
    /// `first` is put before the bytes of the first read.
    pub fn new(stream: I, first: &[u8]) -> Socket<I> {
        assert!(first.len() <= HEADROOM_BYTES, "only a part of the preface was read");
        Socket { stream, unconsumed: first.to_vec(), is_paused: false, is_flushed: true }
    }

    /// Reads once, and lets `consume` remove whole frames from the input. Returns the number of new bytes. The end of the
    /// stream is an error.
    ///
    /// `consume` returns true if it has paused. The next call then passes it the rest, and does not read.
    pub fn poll_read(
        &mut self,
        context: &mut Context<'_>,
        consume: impl FnOnce(&mut &[u8]) -> io::Result<bool>,
    ) -> Poll<io::Result<usize>> {
        if self.is_paused {
            let mut input = &self.unconsumed[..];
            self.is_paused = consume(&mut input)?;
            self.unconsumed = input.to_vec();
            return Poll::Ready(Ok(0));
        }
        BUFFER.with_borrow_mut(|buffer| {
            let mut read = ReadBuf::new(&mut buffer[HEADROOM_BYTES..]);
            ready!(Pin::new(&mut self.stream).poll_read(context, &mut read))?;
            let count = read.filled().len();
            if count == 0 {
                return Poll::Ready(Err(io::ErrorKind::UnexpectedEof.into()));
            }
            let start = HEADROOM_BYTES - self.unconsumed.len();
            buffer[start..HEADROOM_BYTES].copy_from_slice(&self.unconsumed);
            let mut input = &buffer[start..HEADROOM_BYTES + count];
            self.is_paused = consume(&mut input)?;
            self.unconsumed = input.to_vec();
            Poll::Ready(Ok(count))
        })
    }

    /// Writes one buffer of output. Returns whether there was any. If the socket is full, wakes the task when it is
    /// writable.
    ///
    /// Tokio's budget does not apply, because responses would wait for the next poll when the calls have used it up.
    pub fn poll_write(&mut self, context: &mut Context<'_>, http2: &mut Connection) -> Poll<io::Result<bool>> {
        pin!(unconstrained(std::future::poll_fn(|context| {
            let mut sent = 0;
            let written = http2.with_output(|slices| self.poll_write_all(context, slices, &mut sent));
            http2.advance(sent);
            written.map_ok(|()| sent > 0)
        })))
        .poll(context)
    }

    fn poll_write_all(
        &mut self,
        context: &mut Context<'_>,
        mut slices: &mut [IoSlice<'_>],
        sent: &mut usize,
    ) -> Poll<io::Result<()>> {
        while !slices.is_empty() {
            let stream = Pin::new(&mut self.stream);
            let written = match &*slices {
                [bytes] => stream.poll_write(context, bytes),
                several => stream.poll_write_vectored(context, several),
            };
            let count = ready!(written)?;
            if count == 0 {
                return Poll::Ready(Err(io::ErrorKind::WriteZero.into()));
            }
            *sent += count;
            IoSlice::advance_slices(&mut slices, count);
            self.is_flushed = false;
        }
        if !self.is_flushed {
            ready!(Pin::new(&mut self.stream).poll_flush(context))?;
            self.is_flushed = true;
        }
        Poll::Ready(Ok(()))
    }

    /// The underlying stream.
    pub fn stream(&self) -> &I {
        &self.stream
    }

    /// Ends the output.
    pub fn poll_shutdown(&mut self, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(context)
    }
}
