//! Random exchanges with the crate `h2`. All fields and bodies must arrive intact, and nothing may stall.
//!
//! One thread polls both ends in turns, without a runtime. Both messages of an exchange are sent at the same time.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::ops::Range;
use std::pin::{Pin, pin};
use std::rc::Rc;
use std::sync::LazyLock;
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use bytes::Bytes;
use fastrand::Rng;
use h2::{RecvStream, SendStream};
use http::HeaderMap;
use http2::{Config, Connection, EndStream, Event, Head, Prepared, Reason, StreamId};
use tokio::io::{AsyncRead, AsyncWrite, DuplexStream, ReadBuf};

const SERVER_SEEDS: Range<u64> = 0..40;
const CLIENT_SEEDS: Range<u64> = 0..10;
/// After this many rounds without a byte in either direction, the connection has stalled.
const IDLE_ROUNDS_MAX: usize = 300;
/// The first field of every header block. The crate sends it as a prepared field.
const COMMON: (&str, &str) = ("content-type", "application/grpc");
/// Bodies and values are parts of this.
static TEXT: LazyLock<Bytes> = LazyLock::new(|| {
    let mut rng = Rng::with_seed(0);
    (0..4099).map(|_| rng.u8(b'!'..=b'~')).collect::<Vec<_>>().repeat(128).into()
});

type Fields = Vec<(String, Bytes)>;
type Task = Pin<Box<dyn Future<Output = ()>>>;

struct Message {
    fields: Fields,
    body: Bytes,
    trailers: Option<Fields>,
}

/// Who resets the stream in the middle of the crate's message.
#[derive(Clone, Copy, PartialEq)]
enum Reset {
    Nobody,
    Ours,
    Theirs,
}

struct Exchange {
    ours: Message,
    theirs: Message,
    reset: Reset,
    /// The number of ends that have received a whole message.
    complete: Cell<usize>,
}

fn pick(rng: &mut Rng, choices: &[usize]) -> usize {
    choices[rng.usize(..choices.len())]
}

fn text(rng: &mut Rng, lengths_max: &[usize]) -> Bytes {
    let length_max = pick(rng, lengths_max);
    TEXT.slice(rng.usize(..4099)..).split_to(rng.usize(..=length_max))
}

fn random_fields(rng: &mut Rng) -> Fields {
    let mut fields = vec![(COMMON.0.to_owned(), Bytes::from(COMMON.1))];
    for number in 0..rng.usize(..5) {
        let value = if rng.u8(..40) == 0 { text(rng, &[40_000]) } else { text(rng, &[0, 1, 20, 300, 1500]) };
        fields.push((format!("x-{number}-{}", rng.u8(..3)), value));
    }
    fields
}

fn random_message(rng: &mut Rng, body_bytes_max: usize) -> Message {
    let body = text(rng, &[0, 100, body_bytes_max / 10, body_bytes_max]);
    Message { fields: random_fields(rng), body, trailers: rng.bool().then(|| random_fields(rng)) }
}

fn to_map(fields: &Fields) -> HeaderMap {
    fields.iter().map(|(name, value)| (name.parse().unwrap(), value[..].try_into().unwrap())).collect()
}

/// Sends `h2`'s body and trailers, and checks what it receives. `head` yields the crate's headers.
async fn run_theirs(
    exchange: &Exchange,
    mut send: SendStream<Bytes>,
    head: impl Future<Output = Result<(HeaderMap, RecvStream), h2::Error>>,
) {
    let Exchange { ours, theirs, reset, .. } = exchange;
    let outcome = async {
        // These fail only after a reset, which the calls below report.
        _ = send.send_data(theirs.body.slice(..theirs.body.len() / 3), false);
        _ = send.send_data(theirs.body.slice(theirs.body.len() / 3..), theirs.trailers.is_none());
        _ = theirs.trailers.as_ref().map(|trailers| send.send_trailers(to_map(trailers)));
        let (fields, mut body) = head.await?;
        assert_eq!(fields, to_map(&ours.fields));
        let mut rest = &ours.body[..];
        while *reset != Reset::Theirs || rest.len() > ours.body.len() / 2 {
            let Some(data) = body.data().await.transpose()? else {
                assert!(rest.is_empty(), "h2 receives the whole body");
                assert_eq!(body.trailers().await?, ours.trailers.as_ref().map(to_map));
                exchange.complete.update(|count| count + 1);
                return Ok(());
            };
            rest = rest.strip_prefix(&data[..]).expect("h2 receives the body intact");
            body.flow_control().release_capacity(data.len())?;
        }
        send.send_reset(h2::Reason::CANCEL);
        Ok::<(), h2::Error>(())
    };
    if let Err(error) = outcome.await {
        assert!(*reset == Reset::Ours && error.reason() == Some(h2::Reason::INTERNAL_ERROR), "{error}");
    }
}

enum Theirs {
    Client(h2::client::Connection<DuplexStream>),
    Server(h2::server::Connection<DuplexStream, Bytes>),
}

async fn request(sender: h2::client::SendRequest<Bytes>, index: usize, exchange: Rc<Exchange>) {
    let mut request = http::Request::post(format!("http://host/{index}")).body(()).unwrap();
    *request.headers_mut() = to_map(&exchange.theirs.fields);
    let (response, send) = sender.ready().await.unwrap().send_request(request, false).unwrap();
    let head = async { response.await.map(http::Response::into_parts).map(|(head, body)| (head.headers, body)) };
    run_theirs(&exchange, send, head).await;
}

async fn respond(
    request: http::Request<RecvStream>,
    mut sender: h2::server::SendResponse<Bytes>,
    exchange: Rc<Exchange>,
) {
    let mut response = http::Response::new(());
    *response.headers_mut() = to_map(&exchange.theirs.fields);
    let (head, body) = request.into_parts();
    match sender.send_response(response, false) {
        Ok(send) => run_theirs(&exchange, send, async { Ok((head.headers, body)) }).await,
        Err(error) => assert!(exchange.reset == Reset::Ours, "{error}"),
    }
}

/// The progress of the crate's end of an exchange.
struct Stream {
    exchange: Rc<Exchange>,
    unsent: Option<Bytes>,
    /// `None` until the headers have arrived.
    unreceived: Option<Bytes>,
    held_bytes: usize,
    awaits_turn: bool,
}

struct Ours {
    connection: Connection,
    io: DuplexStream,
    input: Vec<u8>,
    exchanges: Vec<Rc<Exchange>>,
    streams: BTreeMap<StreamId, Stream>,
    /// The first fields of headers, and of trailers.
    prepared: [Prepared; 2],
    /// The limit on one read and one write.
    chunk_bytes: usize,
}

fn with_fields(head: Head, fields: &Fields) -> Head {
    fields[1..].iter().fold(head, |head, (name, value)| head.with(name, value))
}

fn assert_fields(connection: &Connection, expected: &Fields) {
    let regular = connection.fields().iter().filter(|(name, _)| name[0] != b':');
    assert!(regular.eq(expected.iter().map(|(name, value)| (name.as_bytes(), &value[..]))), "the fields are intact");
}

impl Stream {
    fn new(exchange: &Rc<Exchange>, unreceived: Option<Bytes>) -> Stream {
        let unsent = Some(exchange.ours.body.clone());
        Stream { exchange: exchange.clone(), unsent, unreceived, held_bytes: 0, awaits_turn: false }
    }

    fn on_end(&self, has_trailers: bool) {
        assert_eq!(self.unreceived.as_ref().map(Bytes::len), Some(0), "the whole body arrives");
        assert_eq!(has_trailers, self.exchange.theirs.trailers.is_some());
        self.exchange.complete.update(|count| count + 1);
    }

    /// Sends the next part of the body, or the end. Some parts are queued without a turn.
    fn send(&mut self, id: StreamId, connection: &mut Connection, trailers: Prepared, rng: &mut Rng) {
        let Exchange { ours, reset, .. } = &*self.exchange;
        let Some(unsent) = self.unsent.as_mut() else { return };
        if self.awaits_turn {
            return;
        }
        if *reset == Reset::Ours && unsent.len() <= ours.body.len() / 2 {
            self.unsent = None;
            return connection.reset(id, Reason::INTERNAL_ERROR);
        }
        if !unsent.is_empty() && rng.u8(..4) > 0 && connection.is_writable(id) == Some(false) {
            self.awaits_turn = true;
            return;
        }
        let mut part = unsent.split_to(pick(rng, &[0, 7, 1000, 16_384, 50_000, 400_000]).min(unsent.len()));
        let is_end = unsent.is_empty() && *reset != Reset::Ours && rng.bool();
        let prefix = part.split_to(rng.usize(..=5).min(part.len()));
        assert!(connection.send_data(id, &prefix, part, EndStream::from(is_end && ours.trailers.is_none())));
        if is_end {
            self.unsent = None;
            if let Some(fields) = &ours.trailers {
                assert!(connection.send_headers(id, with_fields(trailers.into(), fields), EndStream::Yes));
            }
        }
    }
}

impl Ours {
    /// Returns the number of bytes that it has read.
    fn read(&mut self, context: &mut Context, rng: &mut Rng) -> usize {
        let mut buffer = vec![0; rng.usize(1..=self.chunk_bytes)];
        let mut buffer = ReadBuf::new(&mut buffer);
        _ = Pin::new(&mut self.io).poll_read(context, &mut buffer).map(Result::unwrap);
        let input = [&self.input, buffer.filled()].concat();
        let mut rest = &input[..];
        while let Some(event) = self.connection.receive(&mut rest).unwrap() {
            self.on_event(event);
        }
        self.input = rest.to_vec();
        buffer.filled().len()
    }

    fn on_event(&mut self, event: Event) {
        match event {
            Event::Request { stream: id, is_end: false } => {
                let path = str::from_utf8(self.connection.fields().get(":path").unwrap()).unwrap();
                let exchange = &self.exchanges[path[1..].parse::<usize>().unwrap()];
                assert_fields(&self.connection, &exchange.theirs.fields);
                self.streams.insert(id, Stream::new(exchange, Some(exchange.theirs.body.clone())));
                assert!(self.connection.send_headers(
                    id,
                    with_fields(self.prepared[0].into(), &exchange.ours.fields),
                    EndStream::No
                ));
            }
            Event::Headers { stream, is_end } => {
                let stream = self.streams.get_mut(&stream).unwrap();
                let theirs = &stream.exchange.theirs;
                assert_fields(
                    &self.connection,
                    if is_end { theirs.trailers.as_ref().unwrap() } else { &theirs.fields },
                );
                if is_end {
                    stream.on_end(true);
                } else {
                    assert_eq!(stream.unreceived.replace(theirs.body.clone()), None);
                }
            }
            Event::Data { stream, data, is_end } => {
                let stream = self.streams.get_mut(&stream).unwrap();
                assert!(stream.unreceived.as_mut().unwrap().split_to(data.len()) == data, "the body is intact");
                stream.held_bytes += data.len();
                if is_end {
                    stream.on_end(false);
                }
            }
            Event::Reset { stream, reason } => {
                let stream = self.streams.get_mut(&stream).unwrap();
                assert!(stream.exchange.reset == Reset::Theirs && reason == Reason::CANCEL, "{event:?}");
                stream.unsent = None;
            }
            other => panic!("an unexpected event: {other:?}"),
        }
    }

    /// Opens, sends and releases at random. Returns the number of bytes that it has written.
    fn write(&mut self, context: &mut Context, rng: &mut Rng) -> usize {
        let index = self.streams.len();
        if let Some(exchange) = self.exchanges.get(index)
            && self.connection.is_established()
            && self.connection.can_open()
        {
            let head = Head::from(self.prepared[0]).with(":path", format!("/{index}").as_bytes());
            let head = with_fields(head.with(COMMON.0, COMMON.1.as_bytes()), &exchange.ours.fields);
            self.streams.insert(self.connection.open(head, EndStream::No).unwrap(), Stream::new(exchange, None));
        }
        for (id, stream) in &mut self.streams {
            if rng.bool() {
                stream.send(*id, &mut self.connection, self.prepared[1], rng);
            }
            if stream.held_bytes > 0 && rng.bool() {
                let bytes = if rng.bool() { stream.held_bytes } else { rng.usize(..stream.held_bytes) };
                stream.held_bytes -= bytes;
                self.connection.release(*id, bytes);
            }
        }
        let output = self.connection.output();
        let output = &output[..rng.usize(1..=self.chunk_bytes).min(output.len())];
        let written = Pin::new(&mut self.io).poll_write(context, output);
        let count = if let Poll::Ready(count) = written { count.unwrap() } else { 0 };
        self.connection.advance(count);
        while let Some(id) = self.connection.next_writable() {
            self.streams.get_mut(&id).unwrap().awaits_turn = false;
        }
        count
    }
}

fn run(seed: u64, is_server: bool) {
    let rng = &mut Rng::with_seed(seed);
    let context = &mut Context::from_waker(Waker::noop());
    // Tiny windows get short bodies, which bounds the number of frames.
    let their_window = pick(rng, &[1, 100, 5000, 65_535, 1 << 20]);
    let exchanges: Vec<_> = (0..rng.usize(1..12))
        .map(|_| {
            let (ours, theirs) = (random_message(rng, (their_window * 40).min(400_000)), random_message(rng, 200_000));
            let reset = [Reset::Ours, Reset::Theirs].get(rng.usize(..8)).copied().unwrap_or(Reset::Nobody);
            Rc::new(Exchange { ours, theirs, reset, complete: Cell::new(0) })
        })
        .collect();
    let streams_max = pick(rng, &[1, 3, 100]);
    let config = Config {
        stream_window_bytes: pick(rng, &[65_535, 100_000, 1 << 24]) as u32,
        connection_window_bytes: pick(rng, &[65_535, 100_000, 1 << 24]) as u32,
        head_bytes_max: 1 << 20,
        streams_max: streams_max as u32,
    };
    let mut connection = if is_server { Connection::server(config) } else { Connection::client(config) };
    let common = (COMMON.0, COMMON.1.as_bytes());
    let first: &[(&str, &[u8])] = match is_server {
        true => &[(":status", b"200"), common],
        false => &[(":method", b"POST"), (":scheme", b"http"), (":authority", b"host")],
    };
    let prepared = [connection.prepare(first), connection.prepare(&[common])];
    let (io, their_io) = tokio::io::duplex(pick(rng, &[3000, 70_000, 1 << 20]));
    let chunk_bytes = pick(rng, &[2000, 20_000, 100_000]);
    let (input, streams) = (Vec::new(), BTreeMap::new());
    let mut ours = Ours { connection, io, input, exchanges: exchanges.clone(), streams, prepared, chunk_bytes };

    let (table_bytes, frame_bytes) = (pick(rng, &[0, 70, 4096, 65_536]) as u32, pick(rng, &[16_384, 1 << 20]) as u32);
    let mut tasks: Vec<Task> = Vec::new();
    // A client closes its connection when the last sender is dropped.
    let (mut theirs, _sender) = if is_server {
        let mut builder = h2::client::Builder::new();
        builder.initial_window_size(their_window as u32).header_table_size(table_bytes).max_frame_size(frame_bytes);
        builder.max_header_list_size(1 << 20).data_frame_budget(usize::MAX / 2).reset_stream_duration(Duration::MAX);
        let handshake = pin!(builder.initial_max_send_streams(streams_max).handshake(their_io));
        let Poll::Ready(Ok((sender, connection))) = handshake.poll(context) else { panic!("the preface fits") };
        for (index, exchange) in exchanges.iter().enumerate() {
            tasks.push(Box::pin(request(sender.clone(), index, exchange.clone())));
        }
        (Theirs::Client(connection), Some(sender))
    } else {
        let mut builder = h2::server::Builder::new();
        builder.initial_window_size(their_window as u32).header_table_size(table_bytes).max_frame_size(frame_bytes);
        builder.max_header_list_size(1 << 20).data_frame_budget(usize::MAX / 2).reset_stream_duration(Duration::MAX);
        while !ours.connection.output().is_empty() {
            ours.write(context, rng);
        }
        // h2 counts a stream until it has written its reset, even if both ends have ended it by then.
        if exchanges.iter().all(|exchange| exchange.reset != Reset::Theirs) {
            builder.max_concurrent_streams(streams_max as u32);
        }
        let handshake = pin!(builder.handshake(their_io));
        let Poll::Ready(Ok(connection)) = handshake.poll(context) else { panic!("the preface has arrived") };
        (Theirs::Server(connection), None)
    };

    let mut idle_rounds = 0;
    let is_done = |exchange: &Rc<Exchange>| exchange.reset != Reset::Nobody || exchange.complete.get() == 2;
    while !(tasks.is_empty() && ours.connection.stream_count() == 0 && exchanges.iter().all(is_done)) {
        // h2 refuses a new setting until the previous one is acknowledged.
        let window = (idle_rounds == 0 && rng.u8(..20) == 0).then(|| rng.usize(their_window..=3 * their_window) as u32);
        match &mut theirs {
            Theirs::Client(connection) => {
                _ = window.map(|bytes| connection.set_initial_window_size(bytes));
                let outcome = Pin::new(connection).poll(context);
                assert!(outcome.is_pending(), "{outcome:?}");
            }
            Theirs::Server(connection) => {
                _ = window.map(|bytes| connection.set_initial_window_size(bytes));
                while let Poll::Ready(accepted) = connection.poll_accept(context) {
                    let (request, sender) = accepted.unwrap().unwrap();
                    let exchange = exchanges[request.uri().path()[1..].parse::<usize>().unwrap()].clone();
                    tasks.push(Box::pin(respond(request, sender, exchange)));
                }
            }
        }
        tasks.retain_mut(|task| rng.bool() || task.as_mut().poll(context).is_pending());
        let moved_bytes = ours.read(context, rng) + ours.write(context, rng);
        idle_rounds = if moved_bytes == 0 { idle_rounds + 1 } else { 0 };
        assert!(idle_rounds < IDLE_ROUNDS_MAX, "the connection has stalled");
    }
    assert_eq!(ours.connection.queued_bytes(), 0);
}

fn run_seeds(usual: Range<u64>, is_server: bool) {
    let seeds = std::env::var("QUORATE_HTTP2_SEEDS").map_or(usual, |seeds| {
        let (first, end) = seeds.split_once("..").expect("QUORATE_HTTP2_SEEDS has the form FIRST..END");
        first.parse().unwrap()..end.parse().unwrap()
    });
    for seed in seeds {
        let outcome = std::panic::catch_unwind(|| run(seed, is_server));
        assert!(outcome.is_ok(), "repeat with QUORATE_HTTP2_SEEDS={seed}..{}", seed + 1);
    }
}

#[test]
fn the_server_exchanges_messages_with_h2() {
    run_seeds(SERVER_SEEDS, true);
}

#[test]
fn the_client_exchanges_messages_with_h2() {
    run_seeds(CLIENT_SEEDS, false);
}
