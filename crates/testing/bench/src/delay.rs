//! Relays that delay TCP connections in both directions.
//!
//! A relay keeps reading while earlier bytes wait, as a long link does. Otherwise pipelining would gain nothing.

use std::io;
use std::time::Duration;

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::tcp::{ReadHalf, WriteHalf};
use tokio::net::{TcpListener, TcpStream};
use tokio::runtime::{Builder, Runtime};
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep_until};

/// One direction of a connection holds at most so many reads of this size.
const CHUNKS_MAX: usize = 4096;
const CHUNK_BYTES: usize = 64 << 10;

/// Dropping the relays closes their ports and connections.
pub struct Relays {
    runtime: Runtime,
    delay: Duration,
}

impl Relays {
    pub fn new(delay: Duration) -> io::Result<Self> {
        Ok(Self { runtime: Builder::new_multi_thread().worker_threads(1).enable_all().build()?, delay })
    }

    /// Forwards the connections to one port on loopback to another.
    pub fn add(&self, from: u16, to: u16) -> io::Result<()> {
        let listener = self.runtime.block_on(TcpListener::bind(("127.0.0.1", from)))?;
        let delay = self.delay;
        self.runtime.spawn(async move {
            while let Ok((client, _)) = listener.accept().await {
                tokio::spawn(relay(client, to, delay));
            }
        });
        Ok(())
    }
}

async fn relay(mut client: TcpStream, port: u16, delay: Duration) -> io::Result<()> {
    let mut server = TcpStream::connect(("127.0.0.1", port)).await?;
    client.set_nodelay(true)?;
    server.set_nodelay(true)?;
    let ((requests, to_client), (responses, to_server)) = (client.split(), server.split());
    tokio::try_join!(copy(requests, to_server, delay), copy(responses, to_client, delay)).map(drop)
}

async fn copy(mut from: ReadHalf<'_>, mut to: WriteHalf<'_>, delay: Duration) -> io::Result<()> {
    let (queue, mut queued) = mpsc::channel::<(Instant, Vec<u8>)>(CHUNKS_MAX);
    let read = async move {
        let mut buffer = vec![0u8; CHUNK_BYTES];
        while let Ok(length @ 1..) = from.read(&mut buffer).await {
            if queue.send((Instant::now() + delay, buffer[..length].to_vec())).await.is_err() {
                break;
            }
        }
    };
    let write = async move {
        while let Some((due, bytes)) = queued.recv().await {
            sleep_until(due).await;
            to.write_all(&bytes).await?;
        }
        to.shutdown().await
    };
    let ((), written) = tokio::join!(read, write);
    written
}

#[cfg(test)]
mod tests {
    use std::io::{Write, read_to_string};
    use std::net::{Shutdown, TcpListener, TcpStream};

    use super::{Duration, Relays};

    #[test]
    fn bytes_and_their_end_arrive_in_both_directions() {
        let ports = testkit::Ports::reserve();
        let listener = TcpListener::bind(("127.0.0.1", ports.port(1))).unwrap();
        let relays = Relays::new(Duration::from_millis(1)).unwrap();
        relays.add(ports.port(0), ports.port(1)).unwrap();
        let client = TcpStream::connect(("127.0.0.1", ports.port(0))).unwrap();
        let (server, _) = listener.accept().unwrap();
        for (mut from, to) in [(&client, &server), (&server, &client)] {
            from.write_all(b"hello").unwrap();
            from.shutdown(Shutdown::Write).unwrap();
            to.set_read_timeout(Some(testkit::TIMEOUT)).unwrap();
            assert_eq!(read_to_string(to).unwrap(), "hello");
        }
    }
}
