//! A socket and the connection on it: what every load moves its bytes with.
//!
//! TLS, if there is any, lies between the two and nobody above knows of it.

use std::io::ErrorKind;
use std::time::Duration;

use anyhow::{Context, Result, anyhow, ensure};
use bytes::BytesMut;
use tls::Socket;
use tokio::io::{AsyncReadExt, Interest};
use tokio::net::TcpStream;
use tokio::time::timeout;

use super::encrypted::Encrypted;
use super::endpoint::Endpoint;
use crate::http2::connection::{Connection, Reply};
use crate::http2::hpack::Scheme;

/// How long a server may take to accept, to greet, or to send any reply at all.
pub const PATIENCE: Duration = Duration::from_secs(15);

/// The tag of a connection's stream, which stays in flight itself.
pub const STREAM_TAG: u32 = u32::MAX;

/// Room for what one read of the socket brings.
const READ_BYTES: usize = 64 << 10;

/// A connection to a server that has greeted.
pub struct Wire {
    lane: Lane,
    pub connection: Connection,
    inbox: BytesMut,
}

/// What carries the bytes.
enum Lane {
    Plain(TcpStream),
    Tls(Encrypted),
}

impl Wire {
    /// Connects and waits for the server's greeting.
    pub async fn open(endpoint: &Endpoint, path: &str) -> Result<Self> {
        let socket = timeout(PATIENCE, TcpStream::connect(&endpoint.address)).await.context("no answer")?;
        let socket = socket.with_context(|| format!("connecting to {endpoint}"))?;
        socket.set_nodelay(true).context("turning off Nagle's algorithm")?;
        let (lane, scheme) = match &endpoint.tls {
            None => (Lane::Plain(socket), Scheme::Http),
            Some(client) => {
                let stream = client.connect(Socket::Tcp(socket), endpoint.host(), PATIENCE).await;
                let stream = stream.with_context(|| format!("connecting to {endpoint}"))?;
                ensure!(stream.protocol() == Some(b"h2"), "{endpoint} does not speak HTTP/2");
                (Lane::Tls(Encrypted::new(stream)), Scheme::Https)
            }
        };
        let inbox = BytesMut::with_capacity(READ_BYTES);
        let mut wire = Self { lane, connection: Connection::new(scheme, &endpoint.address, path), inbox };
        while !wire.connection.is_ready() {
            wire.flush()?;
            timeout(PATIENCE, wire.read()).await.with_context(|| format!("{endpoint} did not greet"))??;
            wire.receive(|_, _| panic!("a reply to nothing"))?;
        }
        Ok(wire)
    }

    /// Takes the replies out of what has been read.
    pub fn receive(&mut self, on_reply: impl FnMut(u32, Reply<'_>)) -> Result<()> {
        self.connection.receive(&mut self.inbox, on_reply)
    }

    /// Writes as much of the outbox as the socket takes.
    pub fn flush(&mut self) -> Result<()> {
        let mut written = 0;
        let outbox = &mut self.connection.outbox;
        while written < outbox.len() {
            let taken = match &mut self.lane {
                Lane::Plain(socket) => socket.try_write(&outbox[written..]),
                Lane::Tls(stream) => stream.try_write(&outbox[written..]),
            };
            match taken {
                Ok(bytes) => written += bytes,
                Err(error) if error.kind() == ErrorKind::WouldBlock => break,
                Err(error) => return Err(error).context("writing to the server"),
            }
        }
        outbox.drain(..written);
        Ok(())
    }

    /// Waits for bytes and reads them. May come back without any when the
    /// socket takes more of what is left in the outbox. May be dropped and asked again.
    pub async fn read(&mut self) -> Result<()> {
        self.inbox.reserve(READ_BYTES);
        let read = match &mut self.lane {
            Lane::Tls(stream) => stream.read(&mut self.connection.outbox, &mut self.inbox, READ_BYTES).await,
            // Knows that a short read was the last: one system call per batch.
            Lane::Plain(socket) if self.connection.outbox.is_empty() => socket.read_buf(&mut self.inbox).await,
            Lane::Plain(socket) => {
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
