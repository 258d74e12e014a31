//! A TCP relay that can delay, change, hold back or cut what passes through it.
//!
//! It runs on the runtime of its creator. Each connection is given to a function, which decides how to forward it.

use std::collections::BTreeSet;
use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::ops::ControlFlow;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::tcp::{ReadHalf, WriteHalf};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::mpsc;
use tokio::task::{JoinHandle, JoinSet};
use tokio::time::{Instant, sleep};

use crate::Member;

/// A direction keeps reading while earlier pieces wait, as a long link does. It holds at most so many of this size.
const PIECES_MAX: usize = 64;
const PIECE_BYTES: usize = 16 << 10;

/// A listening relay. It runs until [`Relay::stop`], or as long as its runtime.
pub struct Relay {
    /// Where it listens.
    pub address: SocketAddr,
    task: JoinHandle<()>,
    numbers: Arc<Numbers>,
}

/// How many connections were accepted, and those of them that neither end has closed.
#[derive(Default)]
struct Numbers(Mutex<(usize, BTreeSet<usize>)>);

impl Numbers {
    fn lock(&self) -> MutexGuard<'_, (usize, BTreeSet<usize>)> {
        self.0.lock().expect("no holder panics")
    }

    fn open(&self) -> usize {
        let (accepted, open) = &mut *self.lock();
        *accepted += 1;
        open.insert(*accepted - 1);
        *accepted - 1
    }

    fn close(&self, number: usize) {
        self.lock().1.remove(&number);
    }
}

impl Relay {
    /// Listens on loopback. `port` may be 0.
    pub async fn start<F>(port: u16, target: u16, serve: impl Fn(Connection) -> F + Send + 'static) -> Relay
    where
        F: Future<Output = io::Result<()>> + Send + 'static,
    {
        let [address, target] = [port, target].map(|port| (Ipv4Addr::LOCALHOST, port).into());
        Relay::between(address, target, serve).await.expect("the port is free")
    }

    /// Takes the peer port of a member, which listens at `hidden` from its next start on.
    pub async fn before_peer<F>(
        member: &mut Member,
        hidden: u16,
        serve: impl Fn(Connection) -> F + Send + 'static,
    ) -> Relay
    where
        F: Future<Output = io::Result<()>> + Send + 'static,
    {
        member.flags(&["--listen-peer-urls", &format!("http://127.0.0.1:{hidden}")]);
        Relay::start(member.peer_port, hidden, serve).await
    }

    /// Like [`Relay::start`], with any addresses.
    ///
    /// # Errors
    /// If it cannot listen.
    pub async fn between<F>(
        address: SocketAddr,
        target: SocketAddr,
        serve: impl Fn(Connection) -> F + Send + 'static,
    ) -> io::Result<Relay>
    where
        F: Future<Output = io::Result<()>> + Send + 'static,
    {
        let listener = TcpListener::bind(address).await?;
        let address = listener.local_addr()?;
        let numbers = Arc::new(Numbers::default());

        let shared = numbers.clone();
        let task = tokio::spawn(async move {
            let mut connections = JoinSet::new();
            while let Ok((caller, _)) = listener.accept().await {
                while connections.try_join_next().is_some() {}
                connections.spawn(serve(Connection {
                    caller,
                    number: shared.open(),
                    accepted: Instant::now(),
                    target,
                    numbers: shared.clone(),
                }));
            }
        });
        Ok(Relay { address, task, numbers })
    }

    /// How many connections it has accepted.
    pub fn accepted(&self) -> usize {
        self.numbers.lock().0
    }

    /// The numbers of the connections that neither end has closed.
    pub fn open(&self) -> BTreeSet<usize> {
        self.numbers.lock().1.clone()
    }

    /// Closes the port and all connections.
    pub async fn stop(self) {
        self.task.abort();
        let _cancelled = self.task.await;
    }
}

/// An accepted connection. Dropping it closes it.
pub struct Connection {
    /// The socket that was accepted.
    pub caller: TcpStream,
    /// Counted from 0.
    pub number: usize,
    /// When it was accepted.
    pub accepted: Instant,
    target: SocketAddr,
    numbers: Arc<Numbers>,
}

/// The bytes of one read.
pub struct Piece {
    /// They may be changed before they are passed on.
    pub bytes: Vec<u8>,
    /// When they were read.
    pub arrived: Instant,
}

/// Whether a connection continues after a piece.
pub type Flow = ControlFlow<()>;
/// The piece is passed on.
pub const PASS: Flow = ControlFlow::Continue(());
/// The piece is passed on, and then the connection is closed.
pub const CUT: Flow = ControlFlow::Break(());

/// The filter that changes nothing.
pub async fn unchanged(_: &mut Piece) -> Flow {
    PASS
}

impl Connection {
    /// Waits for the caller's first bytes, and returns them in lower case. They are still forwarded.
    ///
    /// # Errors
    /// If the connection is lost.
    pub async fn head(&self) -> io::Result<String> {
        let mut buffer = vec![0; PIECE_BYTES];
        let length = self.caller.peek(&mut buffer).await?;
        Ok(String::from_utf8_lossy(&buffer[..length]).to_lowercase())
    }

    /// Forwards both directions unchanged.
    ///
    /// # Errors
    /// If the target does not listen, or either end is lost.
    pub async fn forward(mut self) -> io::Result<()> {
        self.filter(unchanged, unchanged).await
    }

    /// Pauses for these times before each piece of a request, and of a response.
    ///
    /// # Errors
    /// If the target does not listen, or either end is lost.
    pub async fn pause(mut self, requests: Duration, responses: Duration) -> io::Result<()> {
        let pausing = |pause: Duration| {
            async move |_: &mut Piece| {
                sleep(pause).await;
                PASS
            }
        };
        self.filter(pausing(requests), pausing(responses)).await
    }

    /// Forwards each piece after its filter has returned, until the target closes or a filter cuts the connection.
    ///
    /// # Errors
    /// If the target does not listen, or either end is lost.
    pub async fn filter(
        &mut self,
        requests: impl AsyncFnMut(&mut Piece) -> Flow,
        responses: impl AsyncFnMut(&mut Piece) -> Flow,
    ) -> io::Result<()> {
        let mut target = TcpStream::connect(self.target).await?;
        target.set_nodelay(true)?;
        self.caller.set_nodelay(true)?;

        let (from_caller, to_caller) = self.caller.split();
        let (from_target, to_target) = target.split();
        let on_close = || self.numbers.close(self.number);
        let forth = async {
            // A caller may close its direction, and still wait for the response.
            if copy(from_caller, to_target, requests, on_close).await?.is_continue() {
                std::future::pending::<()>().await;
            }
            Ok(())
        };
        tokio::select! {
            ended = forth => ended,
            ended = copy(from_target, to_caller, responses, on_close) => ended.map(drop),
        }
    }
}

impl Drop for Connection {
    fn drop(&mut self) {
        self.numbers.close(self.number);
    }
}

/// Copies one direction to its end, or until the filter cuts it.
async fn copy(
    mut from: ReadHalf<'_>,
    mut to: WriteHalf<'_>,
    mut filter: impl AsyncFnMut(&mut Piece) -> Flow,
    on_close: impl Fn(),
) -> io::Result<Flow> {
    let (queue, mut queued) = mpsc::channel(PIECES_MAX);

    let read = async move {
        let mut buffer = vec![0; PIECE_BYTES];
        while let Ok(length @ 1..) = from.read(&mut buffer).await {
            let piece = Piece { bytes: buffer[..length].to_vec(), arrived: Instant::now() };
            queue.send(piece).await.expect("the writer is dropped together with the reader");
        }
        on_close();
        drop(queue);
        std::future::pending().await
    };
    let write = async {
        while let Some(mut piece) = queued.recv().await {
            let flow = filter(&mut piece).await;
            to.write_all(&piece.bytes).await?;
            if flow == CUT {
                return Ok(CUT);
            }
        }
        to.shutdown().await.map(|()| PASS)
    };
    tokio::select! {
        never = read => never,
        written = write => written,
    }
}
