//! Connects a socket to the HTTP/2 state machine. All loads use it for I/O.
//!
//! TLS is transparent to the callers.

use std::io::ErrorKind;
use std::time::Duration;

use anyhow::{Context, Result, anyhow, ensure};
use bytes::BytesMut;
use socket::Socket;
use tokio::io::{AsyncReadExt, Interest};
use tokio::net::TcpStream;
use tokio::time::timeout;

use super::calls::{Calls, Reply};
use super::encrypted::Encrypted;
use super::endpoint::Endpoint;

/// The timeout for connecting, for the server's settings and for the next reply.
pub const TIMEOUT: Duration = Duration::from_secs(15);

/// The tag of a connection's long-lived stream.
pub const STREAM_TAG: u32 = u32::MAX;

/// The buffer space reserved for one read.
const READ_BYTES: usize = 64 << 10;

/// An established connection to a server.
pub struct Wire {
    transport: Transport,
    pub connection: Calls,
    /// The bytes for the socket.
    outbox: Vec<u8>,
    inbox: BytesMut,
}

/// The underlying byte stream.
enum Transport {
    Plain(TcpStream),
    Tls(Encrypted),
}

impl Wire {
    /// Connects and waits for the server's settings.
    pub async fn open(endpoint: &Endpoint, path: &str) -> Result<Self> {
        let socket = timeout(TIMEOUT, TcpStream::connect(&endpoint.address)).await.context("connect timed out")?;
        let socket = socket.with_context(|| format!("connecting to {endpoint}"))?;
        socket.set_nodelay(true).context("turning off Nagle's algorithm")?;
        let (transport, scheme) = match &endpoint.tls {
            None => (Transport::Plain(socket), "http"),
            Some(client) => {
                let stream = client.connect(Socket::Tcp(socket), endpoint.host(), TIMEOUT).await;
                let stream = stream.with_context(|| format!("connecting to {endpoint}"))?;
                ensure!(stream.protocol() == Some(b"h2"), "{endpoint} does not support HTTP/2");
                (Transport::Tls(Encrypted::new(stream)), "https")
            }
        };
        let inbox = BytesMut::with_capacity(READ_BYTES);
        let connection = Calls::new(scheme, &endpoint.address, path, endpoint.token.as_deref());
        let mut wire = Self { transport, connection, outbox: Vec::new(), inbox };
        while !wire.connection.http2.is_established() {
            wire.flush()?;
            timeout(TIMEOUT, wire.read()).await.with_context(|| format!("{endpoint} sent no settings"))??;
            wire.receive(|_, _| panic!("a reply without a request"))?;
        }
        Ok(wire)
    }

    /// Decodes the replies in the read buffer.
    pub fn receive(&mut self, on_reply: impl FnMut(u32, Reply<'_>)) -> Result<()> {
        self.connection.receive(&mut self.inbox, on_reply)
    }

    /// Writes as much of the outbox as the socket accepts.
    pub fn flush(&mut self) -> Result<()> {
        let mut written = 0;
        let (outbox, http2) = (&mut self.outbox, &mut self.connection.http2);
        while let output @ [_, ..] = http2.output() {
            outbox.extend_from_slice(output);
            let bytes = output.len();
            http2.advance(bytes);
        }
        while written < outbox.len() {
            let result = match &mut self.transport {
                Transport::Plain(socket) => socket.try_write(&outbox[written..]),
                Transport::Tls(stream) => stream.try_write(&outbox[written..]),
            };
            match result {
                Ok(bytes) => written += bytes,
                Err(error) if error.kind() == ErrorKind::WouldBlock => break,
                Err(error) => return Err(error).context("writing to the server"),
            }
        }
        outbox.drain(..written);
        Ok(())
    }

    /// Waits for input and reads it. May return without input when the socket becomes writable and the outbox is not
    /// empty. Cancel safe.
    pub async fn read(&mut self) -> Result<()> {
        self.inbox.reserve(READ_BYTES);
        let read = match &mut self.transport {
            Transport::Tls(stream) => stream.read(&mut self.outbox, &mut self.inbox, READ_BYTES).await,
            // Tokio treats a short read as the end of the available data, so a batch needs one system call.
            Transport::Plain(socket) if self.outbox.is_empty() => socket.read_buf(&mut self.inbox).await,
            Transport::Plain(socket) => {
                let either = Interest::READABLE | Interest::WRITABLE;
                socket.ready(either).await.context("waiting for the server")?;
                socket.try_read_buf(&mut self.inbox)
            }
        };
        match read {
            Ok(0) => Err(anyhow!("the server closed the connection")),
            Ok(_) => Ok(()),
            Err(error) if error.kind() == ErrorKind::WouldBlock => Ok(()),
            Err(error) => Err(error).context("reading from the server"),
        }
    }
}
