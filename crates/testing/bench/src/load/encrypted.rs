//! A TLS socket for a caller that reads and writes in batches.
//!
//! TLS buffers data in both directions. Output that the socket does not accept at once stays in that buffer, and
//! [`Encrypted::read`] flushes it.

use std::future::poll_fn;
use std::io::{self, ErrorKind};
use std::pin::Pin;
use std::task::{Context, Poll, Waker};

use bytes::BytesMut;
use tls::Stream;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

/// The largest payload of a TLS record.
const RECORD_BYTES: usize = 16 << 10;

/// A connection after its handshake.
pub struct Encrypted {
    stream: Stream,
    /// The read buffer. Reading directly into `inbox` would require zeroing its spare capacity.
    record: Box<[u8]>,
}

impl Encrypted {
    pub fn new(stream: Stream) -> Self {
        Self { stream, record: vec![0; RECORD_BYTES].into() }
    }

    /// Writes without waiting, like a socket's `try_write`.
    pub fn try_write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        // No waker is needed, because `read` is called next and waits for both directions.
        match Pin::new(&mut self.stream).poll_write(&mut Context::from_waker(Waker::noop()), bytes) {
            Poll::Ready(written) => written,
            Poll::Pending => Err(ErrorKind::WouldBlock.into()),
        }
    }

    /// Waits for input and reads available bytes, at most `limit` plus one record. Keeps writing `outbox` meanwhile.
    /// Returns 0 at the end of the stream. Cancel safe.
    pub async fn read(&mut self, outbox: &mut Vec<u8>, inbox: &mut BytesMut, limit: usize) -> io::Result<usize> {
        poll_fn(|cx| {
            self.poll_send(cx, outbox)?;
            self.poll_receive(cx, inbox, limit)
        })
        .await
    }

    /// Writes as much as possible, and registers the waker for the rest.
    fn poll_send(&mut self, cx: &mut Context<'_>, outbox: &mut Vec<u8>) -> io::Result<()> {
        while !outbox.is_empty() {
            match Pin::new(&mut self.stream).poll_write(cx, outbox)? {
                Poll::Ready(written) => drop(outbox.drain(..written)),
                Poll::Pending => return Ok(()),
            }
        }
        match Pin::new(&mut self.stream).poll_flush(cx) {
            Poll::Ready(flushed) => flushed,
            Poll::Pending => Ok(()),
        }
    }

    fn poll_receive(&mut self, cx: &mut Context<'_>, inbox: &mut BytesMut, limit: usize) -> Poll<io::Result<usize>> {
        let mut read = 0;
        while read < limit {
            let mut record = ReadBuf::new(&mut self.record);
            match Pin::new(&mut self.stream).poll_read(cx, &mut record)? {
                Poll::Ready(()) if record.filled().is_empty() => return Poll::Ready(Ok(read)),
                Poll::Ready(()) => {
                    inbox.extend_from_slice(record.filled());
                    read += record.filled().len();
                }
                Poll::Pending if read == 0 => return Poll::Pending,
                Poll::Pending => break,
            }
        }
        Poll::Ready(Ok(read))
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use socket::Socket;
    use tls::{Protocol, Server, ServerSettings};
    use tokio::io::{AsyncReadExt, AsyncWriteExt};
    use tokio::net::UnixStream;
    use tokio::time::timeout;

    use super::*;
    use crate::load::wire::TIMEOUT;
    use crate::security::Security;

    /// Larger than the socket buffers and the buffers of both ends combined.
    const BYTES: usize = 8 << 20;

    #[tokio::test]
    async fn buffered_output_is_flushed_while_reading() {
        let directory = tempfile::tempdir().unwrap();
        let security = Security::new(directory.path()).unwrap();
        let settings = ServerSettings {
            pair: security.pair.clone(),
            clients: None,
            protocol: Protocol::default(),
            alpn_protocols: vec!["h2"],
        };
        let (server, client) = (Server::new(settings).unwrap(), security.client().unwrap());
        let (near, far) = UnixStream::pair().unwrap();
        let (accepted, connected) = tokio::join!(
            server.accept(Socket::Unix(far), TIMEOUT),
            client.connect(Socket::Unix(near), "127.0.0.1", TIMEOUT)
        );
        let (mut accepted, mut stream) = (accepted.unwrap(), Encrypted::new(connected.unwrap()));

        let sent: Vec<u8> = (0..BYTES).map(|at| (at % 251) as u8).collect();
        let (mut outbox, mut inbox) = (sent.clone(), BytesMut::new());
        let mut written = 0;
        let error = loop {
            match stream.try_write(&outbox[written..]) {
                Ok(bytes) => written += bytes,
                Err(error) => break error,
            }
        };
        assert_eq!(error.kind(), ErrorKind::WouldBlock);
        assert!(written < BYTES);
        outbox.drain(..written);
        let timed_out = timeout(Duration::ZERO, stream.read(&mut outbox, &mut inbox, 100)).await;
        assert!(timed_out.is_err(), "nothing was sent yet");

        let answering = tokio::spawn(async move {
            let mut read = vec![0; BYTES];
            accepted.read_exact(&mut read).await.unwrap();
            accepted.write_all(&[7; 1000]).await.unwrap();
            accepted.shutdown().await.unwrap();
            read
        });
        let mut reads = Vec::new();
        while reads.last() != Some(&0) {
            reads.push(stream.read(&mut outbox, &mut inbox, 100).await.unwrap());
        }
        assert!(outbox.is_empty());
        assert!(answering.await.unwrap() == sent, "all bytes arrived in order");
        assert_eq!(inbox, [7; 1000][..]);
    }
}
