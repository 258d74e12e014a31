//! The timeout of keep-alive pings, and input for that of the server.
//!
//! hyper sends the pings. Its own timeout accepts only their acknowledgement, which on a slow network follows all
//! queued data. Here, as in Go's gRPC, any input shows that the server is alive. So does the end of a blocked write.
//!
//! The server's own ping waits behind a slow download, during which the large windows need no update. The client
//! therefore sends [`FILLER`] frames.

use std::io::{self, IoSlice};
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::time::{Instant, Sleep, sleep};

/// Bytes of a frame's header: length (3), type (1), flags (1), stream (4).
pub(crate) const HEADER_BYTES: usize = 9;
/// The bytes that precede a client's first frame.
const PREFACE_BYTES: usize = 24;
const TYPE_PING: u8 = 6;
const FLAG_ACK: u8 = 1;
/// An empty frame of an unassigned type, which a server must ignore (RFC 9113, section 5.5). Servers limit pings, and a
/// window update would differ from the accounts of the h2 crate.
const FILLER: [u8; HEADER_BYTES] = [0, 0, 0, 0x2a, 0, 0, 0, 0, 0];
/// It is sent when this much has arrived over this time without any output.
const SLOW_DOWNLOAD_BYTES: usize = 4 << 10;
const SLOW_DOWNLOAD_TIME: Duration = Duration::from_millis(500);

/// The two frames of a ping.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Ping {
    Request,
    Ack,
}

/// A call that waits for the socket to accept bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Output {
    Write,
    Flush,
}

/// The position in the frames of one direction.
#[derive(Default)]
struct Frames {
    header: Vec<u8>,
    /// The bytes before the next header.
    skip: usize,
}

impl Frames {
    /// Advances by these bytes. Returns whether they complete the header of such a frame.
    fn find_ping(&mut self, mut bytes: &[u8], ping: Ping) -> bool {
        let mut is_found = false;
        while let Some((byte, rest)) = bytes.get(self.skip..).and_then(<[u8]>::split_first) {
            self.header.push(*byte);
            (self.skip, bytes) = (0, rest);
            if let Some(&[high, middle, low, kind, flags, ..]) = self.header.first_chunk::<HEADER_BYTES>() {
                is_found |= kind == TYPE_PING && (flags & FLAG_ACK != 0) == (ping == Ping::Ack);
                self.skip = u32::from_be_bytes([0, high, middle, low]) as usize;
                self.header.clear();
            }
        }
        self.skip -= bytes.len();
        is_found
    }
}

/// A connection that fails if its server is silent while a ping or a write waits.
pub(crate) struct Liveness<I> {
    io: I,
    interval: Duration,
    timeout: Duration,
    input: Frames,
    output: Frames,
    alive_at: Instant,
    /// When the unacknowledged ping was written.
    pinged_at: Option<Instant>,
    /// Since when nothing can be written, not even a ping.
    blocked_at: Option<Instant>,
    /// Whether a flush is blocked. TLS then still buffers some writes, which is no progress.
    is_flushing: bool,
    /// The start and the length of the input since the latest output.
    unanswered: Option<(Instant, usize)>,
    /// The unwritten part of a filler. It precedes all other output.
    filler: &'static [u8],
    timer: Pin<Box<Sleep>>,
}

impl<I> Liveness<I> {
    pub(crate) fn new(io: I, interval: Duration, timeout: Duration) -> Self {
        Self {
            io,
            interval,
            timeout,
            input: Frames::default(),
            output: Frames { skip: PREFACE_BYTES, ..Frames::default() },
            alive_at: Instant::now(),
            pinged_at: None,
            blocked_at: None,
            is_flushing: false,
            unanswered: None,
            filler: &[],
            timer: Box::pin(sleep(timeout)),
        }
    }

    fn poll_timeout<T>(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<T>> {
        let Some(since) = self.pinged_at.or(self.blocked_at) else { return Poll::Pending };
        self.timer.as_mut().reset(since.max(self.alive_at + self.interval) + self.timeout);
        ready!(self.timer.as_mut().poll(cx));
        Poll::Ready(Err(io::Error::new(io::ErrorKind::TimedOut, "keep-alive timed out")))
    }

    fn on_write<T>(
        &mut self,
        cx: &mut Context<'_>,
        output: Output,
        result: Poll<io::Result<T>>,
    ) -> Poll<io::Result<T>> {
        let is_flush = output == Output::Flush;
        if result.is_pending() {
            self.blocked_at.get_or_insert_with(Instant::now);
            self.is_flushing = is_flush;
            let failure = ready!(self.poll_timeout(cx));
            // The next read reports the failure.
            cx.waker().wake_by_ref();
            return Poll::Ready(failure);
        }
        if (is_flush || !self.is_flushing) && self.blocked_at.take().is_some() {
            self.alive_at = Instant::now();
        }
        result
    }
}

impl<I: AsyncRead + Unpin> AsyncRead for Liveness<I> {
    fn poll_read(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        let before = buf.filled().len();
        if Pin::new(&mut self.io).poll_read(cx, buf)?.is_pending() {
            return self.poll_timeout(cx);
        }
        self.alive_at = Instant::now();
        self.unanswered.get_or_insert_with(|| (Instant::now(), 0)).1 += buf.filled().len() - before;
        if self.input.find_ping(&buf.filled()[before..], Ping::Ack) {
            self.pinged_at = None;
        }
        Poll::Ready(Ok(()))
    }
}

impl<I: AsyncWrite + Unpin> Liveness<I> {
    fn poll_filler(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        while !self.filler.is_empty() {
            let result = Pin::new(&mut self.io).poll_write(cx, self.filler);
            match ready!(self.on_write(cx, Output::Write, result))? {
                0 => return Poll::Ready(Err(io::ErrorKind::WriteZero.into())),
                written => (self.filler, self.unanswered) = (&self.filler[written..], None),
            }
        }
        Poll::Ready(Ok(()))
    }
}

impl<I: AsyncWrite + Unpin> AsyncWrite for Liveness<I> {
    fn poll_write(self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        self.poll_write_vectored(cx, &[IoSlice::new(bytes)])
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        pieces: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        ready!(self.poll_filler(cx))?;
        let result = Pin::new(&mut self.io).poll_write_vectored(cx, pieces);
        let written = ready!(self.on_write(cx, Output::Write, result))?;
        self.unanswered = None;
        let mut left = written;
        for piece in pieces {
            let piece = &piece[..piece.len().min(left)];
            left -= piece.len();
            if self.output.find_ping(piece, Ping::Request) {
                self.pinged_at = Some(Instant::now());
                // The next read starts the timer.
                cx.waker().wake_by_ref();
            }
        }
        Poll::Ready(Ok(written))
    }

    fn is_write_vectored(&self) -> bool {
        self.io.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        // The h2 crate flushes after any input, and only when it has written whole frames and header blocks.
        let is_slow = |(since, bytes)| bytes >= SLOW_DOWNLOAD_BYTES && self.alive_at >= since + SLOW_DOWNLOAD_TIME;
        if self.filler.is_empty() && self.unanswered.is_some_and(is_slow) {
            self.filler = &FILLER;
        }
        ready!(self.poll_filler(cx))?;
        let result = Pin::new(&mut self.io).poll_flush(cx);
        self.on_write(cx, Output::Flush, result)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let result = Pin::new(&mut self.io).poll_shutdown(cx);
        self.on_write(cx, Output::Flush, result)
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncReadExt, AsyncWriteExt, duplex};

    use super::*;

    #[test]
    fn a_ping_is_found_in_any_pieces_but_not_in_a_payload() {
        let ping = [&[0, 0, 8, TYPE_PING][..], &[0; 13]].concat();
        let bytes = [&[0, 0, 17, 0, 0, 0, 0, 0, 1][..], &ping, &[0; 9], &ping].concat();
        for length in 1..=bytes.len() {
            for (kind, count) in [(Ping::Request, 1), (Ping::Ack, 0)] {
                let mut frames = Frames::default();
                assert_eq!(bytes.chunks(length).filter(|piece| frames.find_ping(piece, kind)).count(), count);
            }
        }
    }

    #[tokio::test(start_paused = true)]
    async fn only_a_slow_download_causes_a_filler_and_no_write_splits_it() {
        for (pause, filler) in [(Duration::ZERO, &[][..]), (SLOW_DOWNLOAD_TIME, &FILLER)] {
            let (output, mut theirs) = duplex(4);
            let mut ours = Liveness::new(tokio::io::join(tokio::io::repeat(0), output), pause * 9, pause);
            for _ in 0..2 {
                sleep(pause).await;
                ours.read_exact(&mut [0; SLOW_DOWNLOAD_BYTES]).await.unwrap();
            }
            assert_eq!(tokio::time::timeout(pause, ours.flush()).await.is_ok(), filler.is_empty());
            let mut written = Vec::new();
            tokio::try_join!(async move { ours.write_all(b"next").await }, theirs.read_to_end(&mut written)).unwrap();
            assert_eq!(written, [filler, b"next"].concat());
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_blocked_write_fails_only_when_the_server_stops_reading() {
        let (second, start) = (Duration::from_secs(1), Instant::now());
        let (ours, mut theirs) = duplex(1);
        let mut ours = Liveness::new(ours, second, second);
        let read = async {
            for _ in 0..10 {
                sleep(second).await;
                theirs.read_u8().await.unwrap();
            }
        };
        let (written, ()) = tokio::join!(ours.write_all(&[0; 100]), read);
        assert_eq!((written.unwrap_err().kind(), start.elapsed().as_secs()), (io::ErrorKind::TimedOut, 12));
        assert_eq!(ours.read_u8().await.unwrap_err().kind(), io::ErrorKind::TimedOut);
    }
}
