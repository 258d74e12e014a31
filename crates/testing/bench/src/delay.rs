//! Relays that delay TCP connections in both directions.
//!
//! A relay keeps reading while earlier bytes wait, as a long link does. Otherwise pipelining would gain nothing.
//! Threads do the waiting, because tokio's timers round up to a millisecond.

use std::io::{self, Read, Write};
use std::net::{Ipv4Addr, Shutdown, TcpListener, TcpStream};
use std::sync::mpsc;
use std::thread;
use std::time::{Duration, Instant};

use tokio::runtime::{Builder, Runtime};

/// One direction of a connection holds at most so many reads of this size.
const CHUNKS_MAX: usize = 4096;
const CHUNK_BYTES: usize = 64 << 10;

/// Dropping the relays closes their ports. A connection lasts until one of its ends closes it.
pub struct Relays {
    runtime: Runtime,
    delay: Duration,
}

impl Relays {
    pub fn new(delay: Duration) -> io::Result<Self> {
        Ok(Self { runtime: Builder::new_multi_thread().worker_threads(1).enable_all().build()?, delay })
    }

    /// Forwards the connections to one port on loopback to another. Returns the first, which may be given as 0.
    pub fn add(&self, from: u16, to: u16) -> io::Result<u16> {
        let listener = self.runtime.block_on(tokio::net::TcpListener::bind((Ipv4Addr::LOCALHOST, from)))?;
        let port = listener.local_addr()?.port();
        let delay = self.delay;

        self.runtime.spawn(async move {
            while let Ok((client, _)) = listener.accept().await {
                // The connection is closed if the member does not listen yet.
                let _ = client.into_std().and_then(|client| relay(client, to, delay));
            }
        });
        Ok(port)
    }

    /// The times that single bytes take through a relay and back.
    pub fn round_trips(&self, count: usize) -> io::Result<Vec<Duration>> {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?;
        let client = TcpStream::connect((Ipv4Addr::LOCALHOST, self.add(0, listener.local_addr()?.port())?))?;
        let (server, _) = listener.accept()?;

        let round_trip = |_| {
            let began = Instant::now();
            for (mut from, mut to) in [(&client, &server), (&server, &client)] {
                from.write_all(&[0])?;
                to.read_exact(&mut [0])?;
            }
            Ok(began.elapsed())
        };
        (0..count).map(round_trip).collect()
    }
}

fn relay(client: TcpStream, port: u16, delay: Duration) -> io::Result<()> {
    let server = TcpStream::connect((Ipv4Addr::LOCALHOST, port))?;
    client.set_nonblocking(false)?;
    client.set_nodelay(true)?;
    server.set_nodelay(true)?;

    copy(client.try_clone()?, server.try_clone()?, delay);
    copy(server, client, delay);
    Ok(())
}

/// Starts the threads of one direction.
fn copy(mut from: TcpStream, mut to: TcpStream, delay: Duration) {
    let (queue, queued) = mpsc::sync_channel::<(Instant, Vec<u8>)>(CHUNKS_MAX);

    thread::spawn(move || {
        let mut buffer = vec![0u8; CHUNK_BYTES];
        while let Ok(length @ 1..) = from.read(&mut buffer) {
            if queue.send((Instant::now() + delay, buffer[..length].to_vec())).is_err() {
                break;
            }
        }
    });

    thread::spawn(move || {
        for (due, bytes) in queued {
            thread::sleep(due.saturating_duration_since(Instant::now()));
            if to.write_all(&bytes).is_err() {
                break;
            }
        }
        let _ = to.shutdown(Shutdown::Write);
    });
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

    #[test]
    fn a_round_trip_takes_the_delay_twice() {
        let times = Relays::new(Duration::from_micros(700)).unwrap().round_trips(3).unwrap();
        assert_eq!(times.iter().filter(|time| **time >= Duration::from_micros(1_400)).count(), 3, "{times:?}");
    }
}
