//! The HTTP/2 connection from the gateway to the services, in memory.
//!
//! Each client of the gateway has one, so an idle link must hold no buffer. It has no task either: the reads and writes
//! of the services drive the client's state machine.

use crate::failure::{Failure, UNAVAILABLE};
use bytes::{Bytes, BytesMut};
use http2::{Config, Connection, EndStream, Event, Fields, Head, Reason, StreamId};
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

/// The windows bound the data that is buffered for a client that does not read.
const CONFIG: Config = Config {
    stream_window_bytes: 256 << 10,
    connection_window_bytes: 1 << 20,
    head_bytes_max: 16 << 20,
    streams_max: u32::MAX,
};
/// The most bytes that [`Stream::poll_receive`] returns at once.
const PIECE_BYTES_MAX: usize = 16 << 10;

/// The gateway's end. The services read the end of their input when it and all its streams are dropped.
pub(crate) struct Link(Arc<Shared>);

/// The end of the services: the byte stream of a gRPC connection.
pub struct Pipe(Arc<Shared>);

/// The stream of one call. Dropping it cancels the call.
pub(crate) struct Stream {
    link: Arc<Link>,
    id: StreamId,
}

/// What a stream receives.
pub(crate) enum Received {
    Data(BytesMut),
    /// The end of the response, with the values of `grpc-status` and `grpc-message`.
    End([Option<String>; 2]),
}

struct Shared(Mutex<State>);

struct State {
    http2: Connection,
    /// The start of a frame that the services have not written completely.
    unconsumed: Vec<u8>,
    /// Boxed, because a node of the map has space for eleven.
    inboxes: BTreeMap<StreamId, Box<Inbox>>,
    /// Set while the services wait for input.
    services: Option<Waker>,
    /// The tasks to wake when the lock is released.
    woken: Vec<Waker>,
    /// Whether the services accept further calls.
    is_accepting: bool,
    is_link_dropped: bool,
}

#[derive(Default)]
struct Inbox {
    data: BytesMut,
    end: Option<Result<[Option<String>; 2], Failure>>,
    /// The task that waits for data or for send capacity.
    task: Option<Waker>,
}

/// Creates both ends.
pub(crate) fn new() -> (Arc<Link>, Pipe) {
    let state = State {
        http2: Connection::client(CONFIG),
        unconsumed: Vec::new(),
        inboxes: BTreeMap::new(),
        services: None,
        woken: Vec::new(),
        is_accepting: true,
        is_link_dropped: false,
    };

    let shared = Arc::new(Shared(Mutex::new(state)));
    (Arc::new(Link(shared.clone())), Pipe(shared))
}

impl Shared {
    /// Changes the state, and then wakes the tasks that can continue.
    fn with<T>(&self, change: impl FnOnce(&mut State) -> T) -> T {
        let mut state = self.0.lock();
        let result = change(&mut state);

        let State { http2, inboxes, services, woken, is_link_dropped, .. } = &mut *state;
        if http2.encode_queued() || *is_link_dropped {
            woken.extend(services.take());
        }
        while let Some(id) = http2.next_writable() {
            woken.extend(inboxes.get_mut(&id).and_then(|inbox| inbox.task.take()));
        }

        let woken = std::mem::take(woken);
        drop(state);
        woken.into_iter().for_each(Waker::wake);
        result
    }
}

impl State {
    /// Passes the output of the services to the streams.
    fn receive(&mut self, bytes: &[u8]) -> io::Result<()> {
        let mut joined = std::mem::take(&mut self.unconsumed);
        let mut input = bytes;
        if !joined.is_empty() {
            joined.extend_from_slice(bytes);
            input = &joined;
        }

        while let Some(event) = self.http2.receive(&mut input).map_err(io::Error::other)? {
            let (id, data, end) = match event {
                Event::Headers { stream, is_end } => (stream, &[][..], is_end.then(|| Ok(status(self.http2.fields())))),
                Event::Data { stream, data, is_end } => (stream, data, is_end.then_some(Ok([None, None]))),
                Event::Reset { stream, .. } => (stream, &[][..], Some(Err(interrupted("its stream was reset")))),
                Event::GoAway { .. } => {
                    self.is_accepting = false;
                    continue;
                }
                Event::Request { .. } | Event::Pong => continue,
            };

            let Some(inbox) = self.inboxes.get_mut(&id) else {
                self.http2.release(id, data.len());
                continue;
            };
            inbox.data.extend_from_slice(data);
            inbox.end = inbox.end.take().or(end);
            self.woken.extend(inbox.task.take());
        }

        self.unconsumed = input.to_vec();
        Ok(())
    }
}

fn status(fields: &Fields) -> [Option<String>; 2] {
    ["grpc-status", "grpc-message"]
        .map(|name| fields.get(name).map(|value| String::from_utf8_lossy(value).into_owned()))
}

fn interrupted(cause: &str) -> Failure {
    Failure::new(UNAVAILABLE, format!("the call was interrupted: {cause}"))
}

impl Link {
    /// Opens a stream with the headers of a request. `None` if this link accepts no further one.
    pub fn open(self: &Arc<Link>, head: Head) -> Option<Stream> {
        self.0.with(|state| {
            let id = state.is_accepting.then(|| state.http2.open(head, EndStream::No))??;
            state.inboxes.insert(id, Box::default());
            Some(Stream { link: self.clone(), id })
        })
    }
}

impl Drop for Link {
    fn drop(&mut self) {
        self.0.with(|state| state.is_link_dropped = true);
    }
}

impl Stream {
    /// Ready when the stream has send capacity, or the services have ended the call.
    pub fn poll_ready(&self, context: &mut Context<'_>) -> Poll<()> {
        self.with(|http2, inbox| {
            if inbox.end.is_some() || http2.is_writable(self.id) != Some(false) {
                return Poll::Ready(());
            }
            inbox.task = Some(context.waker().clone());
            Poll::Pending
        })
    }

    /// Queues a part of the request. Does nothing if the stream is closed.
    pub fn send(&self, data: Bytes, end: EndStream) {
        self.with(|http2, _| http2.send_data(self.id, &[], data, end));
    }

    /// The next part of the response. Only one task may poll a stream.
    pub fn poll_receive(&self, context: &mut Context<'_>) -> Poll<Result<Received, Failure>> {
        self.with(|http2, inbox| {
            if !inbox.data.is_empty() {
                let piece = take_front(&mut inbox.data, PIECE_BYTES_MAX);
                http2.release(self.id, piece.len());
                return Poll::Ready(Ok(Received::Data(piece)));
            }

            let Some(end) = inbox.end.clone() else {
                inbox.task = Some(context.waker().clone());
                return Poll::Pending;
            };
            Poll::Ready(end.map(Received::End))
        })
    }

    fn with<T>(&self, change: impl FnOnce(&mut Connection, &mut Inbox) -> T) -> T {
        self.link
            .0
            .with(|state| change(&mut state.http2, state.inboxes.get_mut(&self.id).expect("a stream has an inbox")))
    }
}

impl Drop for Stream {
    fn drop(&mut self) {
        self.link.0.with(|state| {
            let unread_bytes = state.inboxes.remove(&self.id).map_or(0, |inbox| inbox.data.len());
            state.http2.reset(self.id, Reason::CANCEL);
            state.http2.release(self.id, unread_bytes);
        });
    }
}

/// Removes up to `bytes` from the front of `buffer`. A buffer that becomes empty keeps no memory.
pub(crate) fn take_front(buffer: &mut BytesMut, bytes: usize) -> BytesMut {
    if bytes < buffer.len() { buffer.split_to(bytes) } else { std::mem::take(buffer) }
}

impl net::drain::Undelivered for Pipe {}

impl AsyncRead for Pipe {
    fn poll_read(self: Pin<&mut Self>, context: &mut Context<'_>, buffer: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        self.0.with(|state| {
            let output = state.http2.output();
            if output.is_empty() && !state.is_link_dropped {
                state.services = Some(context.waker().clone());
                return Poll::Pending;
            }

            let count = output.len().min(buffer.remaining());
            buffer.put_slice(&output[..count]);
            state.http2.advance(count);
            Poll::Ready(Ok(()))
        })
    }
}

impl AsyncWrite for Pipe {
    /// Never waits, because flow control bounds the data.
    fn poll_write(self: Pin<&mut Self>, _: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        Poll::Ready(self.0.with(|state| state.receive(bytes)).map(|()| bytes.len()))
    }

    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }
}

impl Drop for Pipe {
    fn drop(&mut self) {
        self.0.with(|state| {
            state.is_accepting = false;
            for inbox in state.inboxes.values_mut() {
                inbox.end.get_or_insert_with(|| Err(interrupted("its connection was closed")));
                state.woken.extend(inbox.task.take());
            }
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::future::poll_fn;
    use tokio::io::{AsyncReadExt, AsyncWriteExt};

    fn head() -> Head {
        Head::default().with(":method", b"POST").with(":scheme", b"http").with(":path", b"/")
    }

    /// Reads what the link has sent, and returns the streams that it has reset.
    async fn read(pipe: &mut Pipe, server: &mut Connection) -> Vec<StreamId> {
        let mut bytes = Vec::with_capacity(4 << 10);
        pipe.read_buf(&mut bytes).await.unwrap();

        let mut input = &bytes[..];
        let events = std::iter::from_fn(|| server.receive(&mut input).unwrap());
        events.filter_map(|event| if let Event::Reset { stream, .. } = event { Some(stream) } else { None }).collect()
    }

    #[tokio::test]
    async fn a_response_in_any_pieces_outlasts_the_services_and_other_calls_are_interrupted() {
        let (link, mut pipe) = new();
        let mut server = Connection::server(CONFIG);
        let answered = link.open(head()).unwrap();
        let waiting = link.open(head()).unwrap();
        read(&mut pipe, &mut server).await;

        server.send_headers(answered.id, Head::default().with(":status", b"200"), EndStream::No);
        server.send_data(answered.id, &[], "body".into(), EndStream::No);
        server.send_headers(answered.id, Head::default().with("grpc-status", b"0"), EndStream::Yes);
        for byte in server.output() {
            pipe.write_all(&[*byte]).await.unwrap();
        }
        drop(pipe);

        let next = async |stream: &Stream| poll_fn(|context| stream.poll_receive(context)).await;
        assert!(matches!(next(&answered).await, Ok(Received::Data(data)) if data == "body"));
        assert!(matches!(next(&answered).await, Ok(Received::End([Some(code), None])) if code == "0"));
        assert!(matches!(next(&waiting).await, Err(Failure { code: UNAVAILABLE, .. })));
        assert!(link.open(head()).is_none());
    }

    #[tokio::test]
    async fn a_dropped_stream_is_cancelled_and_the_last_one_ends_the_input() {
        let (link, mut pipe) = new();
        let mut server = Connection::server(CONFIG);
        let stream = link.open(head()).unwrap();
        drop(link);
        assert!(read(&mut pipe, &mut server).await.is_empty());

        let id = stream.id;
        drop(stream);
        assert_eq!(read(&mut pipe, &mut server).await, [id]);
        assert_eq!(pipe.read(&mut [0]).await.unwrap(), 0);
    }
}
