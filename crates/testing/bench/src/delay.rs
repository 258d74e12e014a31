//! Relays that delay TCP connections in both directions.
//!
//! A relay keeps reading while earlier bytes wait, as a long link does. Otherwise pipelining would gain nothing.
//! Threads do the waiting, because tokio's timers round up to a millisecond.

use std::io::{self, Read, Write};
use std::net::{Ipv4Addr, Shutdown, TcpListener, TcpStream};
use std::sync::{Arc, Mutex, mpsc};
use std::thread;
use std::time::{Duration, Instant};

use tokio::runtime::{Builder, Runtime};

/// One direction of a connection holds at most so many reads of this size.
const CHUNKS_MAX: usize = 4096;
const CHUNK_BYTES: usize = 64 << 10;

/// What lies between the ends of a connection.
#[derive(Clone, Copy, Default)]
pub struct Route {
    /// In each direction.
    pub delay: Duration,
    /// The time that each byte takes in addition, on a narrow link.
    pub per_byte: Duration,
}

/// The routes of distant callers, each with a text that its requests have.
type Callers = Arc<Mutex<Vec<(String, Route)>>>;

/// Dropping the relays closes their ports. A connection lasts until one of its ends closes it.
pub struct Relays {
    runtime: Runtime,
    delay: Duration,
    callers: Callers,
}

impl Relays {
    pub fn new(delay: Duration) -> io::Result<Self> {
        let runtime = Builder::new_multi_thread().worker_threads(1).enable_all().build()?;
        Ok(Self { runtime, delay, callers: Callers::default() })
    }

    /// Forwards the connections to one port on loopback to another. Returns the first, which may be given as 0.
    pub fn add(&self, from: u16, to: u16) -> io::Result<u16> {
        self.add_with(from, to, Route { delay: self.delay, ..Route::default() })
    }

    /// The same, with a route of its own.
    pub fn add_with(&self, from: u16, to: u16, route: Route) -> io::Result<u16> {
        let listener = self.runtime.block_on(tokio::net::TcpListener::bind((Ipv4Addr::LOCALHOST, from)))?;
        let port = listener.local_addr()?.port();
        let callers = self.callers.clone();

        self.runtime.spawn(async move {
            while let Ok((client, _)) = listener.accept().await {
                // The connection is closed if the member does not listen yet.
                let _ = client.into_std().and_then(|client| relay(client, to, route, callers.clone()));
            }
        });
        Ok(port)
    }

    /// Gives another route to the connections whose first bytes have this text. On loopback, no address tells who calls.
    pub fn add_caller(&self, text: String, route: Route) {
        self.callers.lock().expect("no holder panics").push((text, route));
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

fn relay(client: TcpStream, port: u16, route: Route, callers: Callers) -> io::Result<()> {
    let server = TcpStream::connect((Ipv4Addr::LOCALHOST, port))?;
    client.set_nonblocking(false)?;
    client.set_nodelay(true)?;
    server.set_nodelay(true)?;

    thread::spawn(move || -> io::Result<()> {
        let mut first = vec![0u8; CHUNK_BYTES];
        let length = client.peek(&mut first)?;
        let first = String::from_utf8_lossy(&first[..length]);
        let callers = callers.lock().expect("no holder panics");
        let route = callers.iter().find(|(text, _)| first.contains(text)).map_or(route, |(_, route)| *route);

        copy(client.try_clone()?, server.try_clone()?, route);
        copy(server, client, route);
        Ok(())
    });
    Ok(())
}

/// Starts the threads of one direction.
fn copy(mut from: TcpStream, mut to: TcpStream, Route { delay, per_byte }: Route) {
    let (queue, queued) = mpsc::sync_channel::<(Instant, Vec<u8>)>(CHUNKS_MAX);

    thread::spawn(move || {
        let mut buffer = vec![0u8; CHUNK_BYTES];
        while let Ok(length @ 1..) = from.read(&mut buffer) {
            thread::sleep(per_byte * length as u32);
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
