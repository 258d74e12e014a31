//! A gRPC client built directly on `h2`, so that it can send invalid requests. Every wait has a timeout.

use crate::http1::Connection;
use crate::wait::in_time;
use bytes::{Buf, Bytes, BytesMut};
use h2::client::{self, SendRequest};
use h2::{RecvStream, SendStream};
use http::{HeaderMap, Request, StatusCode};
use prost::Message;

/// One connection.
pub struct Client {
    /// The sending half, for requests that the methods cannot express.
    pub h2: SendRequest<Bytes>,
}

/// A complete response.
#[derive(Debug)]
pub struct Answer {
    /// The HTTP status.
    pub status: StatusCode,
    /// The headers.
    pub head: HeaderMap,
    /// All DATA frames.
    pub body: Bytes,
    /// The trailers, unless the response had only headers.
    pub trailers: Option<HeaderMap>,
}

impl Answer {
    /// The gRPC code and message, from the trailers or else the headers.
    pub fn grpc(&self) -> (String, String) {
        status(self.trailers.as_ref().unwrap_or(&self.head))
    }

    /// Decodes the only message.
    pub fn message<M: Message + Default>(&self) -> M {
        let mut messages = messages(&self.body);
        assert_eq!(messages.len(), 1, "messages in the answer");
        messages.remove(0)
    }
}

/// The gRPC code and message in these headers or trailers.
pub fn status(fields: &HeaderMap) -> (String, String) {
    let text = |name| fields.get(name).map(|value| value.to_str().unwrap().to_owned()).unwrap_or_default();
    (text("grpc-status"), text("grpc-message"))
}

/// The headers of a valid gRPC call.
pub fn grpc_request(path: &str) -> http::request::Builder {
    Request::post(format!("http://localhost{path}")).header("te", "trailers").header("content-type", "application/grpc")
}

impl Client {
    /// The connection is driven until the client is dropped.
    pub async fn new(stream: impl Connection) -> Client {
        Client::with(stream, &client::Builder::new()).await
    }

    /// Connects to a loopback port without TLS.
    pub async fn connect(port: u16) -> Client {
        Client::new(crate::http1::connect(port).await.expect("the port is open")).await
    }

    /// Like [`Client::new`], with custom settings.
    pub async fn with(stream: impl Connection, builder: &client::Builder) -> Client {
        let stream: Box<dyn Connection> = Box::new(stream);
        let (h2, connection) = builder.handshake(stream).await.unwrap();
        tokio::spawn(connection);
        Client { h2: in_time("the connection to be ready", h2.ready()).await.unwrap() }
    }

    /// Starts a gRPC call with additional headers.
    pub fn begin(&mut self, path: &str, fields: &[(&str, &str)]) -> Call {
        let mut request = grpc_request(path);
        for (name, value) in fields {
            request = request.header(*name, *value);
        }
        self.send(request.body(()).unwrap(), false)
    }

    /// Sends the headers of any request. With `end`, it has no body.
    pub fn send(&mut self, request: Request<()>, end: bool) -> Call {
        let (response, send) = self.h2.send_request(request, end).unwrap();
        Call { response, send }
    }

    /// Sends a whole request without reading the response.
    pub fn start(&mut self, path: &str, request: &impl Message) -> Call {
        let mut call = self.begin(path, &[]);
        call.send.send_data(frame(&request.encode_to_vec()).into(), true).expect("the connection is open");
        call
    }

    /// A call with a single request message.
    pub async fn call(&mut self, path: &str, fields: &[(&str, &str)], body: Vec<u8>) -> Answer {
        let mut call = self.begin(path, fields);
        call.send.send_data(Bytes::from(body), true).unwrap();
        call.answer().await
    }

    /// A call with one well-formed message.
    pub async fn ask(&mut self, path: &str, request: impl Message) -> Answer {
        self.call(path, &[], frame(&request.encode_to_vec())).await
    }

    /// A unary call that must succeed.
    pub async fn unary<R: Message + Default>(&mut self, path: &str, request: impl Message) -> R {
        let answer = self.ask(path, request).await;
        assert_eq!(answer.grpc(), ("0".to_owned(), String::new()), "{path}");
        answer.message()
    }

    /// A unary call that must fail. Returns the gRPC code and message.
    pub async fn refused(&mut self, path: &str, request: impl Message) -> (String, String) {
        let answer = self.ask(path, request).await;
        // gRPC errors have HTTP status 200.
        assert_eq!(answer.status, 200, "{path}");
        assert!(answer.body.is_empty(), "{path} has a response");
        answer.grpc()
    }
}

/// A request whose headers have been sent.
pub struct Call {
    /// Resolves to the headers of the response.
    pub response: client::ResponseFuture,
    /// The body of the request.
    pub send: SendStream<Bytes>,
}

impl Call {
    /// Reads the complete response.
    pub async fn answer(self) -> Answer {
        in_time("the end of an answer", self.whole()).await
    }

    /// Waits for the headers and returns the body.
    pub async fn body(&mut self) -> RecvStream {
        in_time("the start of a response", &mut self.response).await.expect("response headers").into_body()
    }

    async fn whole(self) -> Answer {
        let (head, mut body) = self.response.await.unwrap().into_parts();
        let mut whole = BytesMut::new();
        while let Some(piece) = data(&mut body).await {
            whole.extend_from_slice(&piece);
        }
        let trailers = body.trailers().await.unwrap();
        Answer { status: head.status, head: head.headers, body: whole.freeze(), trailers }
    }
}

/// Reads the next DATA frame and releases its flow-control capacity. `None` at the end.
pub async fn data(body: &mut RecvStream) -> Option<Bytes> {
    let piece = in_time("the next piece of an answer", body.data()).await?.unwrap();
    body.flow_control().release_capacity(piece.len()).unwrap();
    Some(piece)
}

/// Reads the messages of a body one at a time.
pub struct Reader {
    body: RecvStream,
    bytes: BytesMut,
}

impl Reader {
    /// Reads from the start of this body.
    pub fn new(body: RecvStream) -> Reader {
        Reader { body, bytes: BytesMut::new() }
    }

    /// The next message; None when the member has ended the call.
    pub async fn next<M: Message + Default>(&mut self) -> Option<M> {
        loop {
            if let Some(message) = split(&mut self.bytes) {
                return Some(M::decode(message).expect("a message"));
            }
            self.bytes.extend_from_slice(&data(&mut self.body).await?);
        }
    }

    /// The gRPC code and message in the trailers.
    pub async fn end(&mut self) -> (String, String) {
        assert!(self.bytes.is_empty(), "a message was cut off");
        let ended = in_time("the end of a call", self.body.trailers()).await;
        status(&ended.unwrap().unwrap_or_default())
    }
}

/// All messages of a body that has ended.
pub fn messages<M: Message + Default>(body: &[u8]) -> Vec<M> {
    let mut rest = BytesMut::from(body);
    let messages = std::iter::from_fn(|| Some(M::decode(split(&mut rest)?).expect("a message"))).collect();
    assert!(rest.is_empty(), "a message was cut off");
    messages
}

/// Splits off the first message, if it is complete.
pub fn split(bytes: &mut BytesMut) -> Option<Bytes> {
    let [flag, length @ ..] = *bytes.first_chunk::<5>()?;
    assert_eq!(flag, 0, "nothing is compressed");
    let length = u32::from_be_bytes(length) as usize;
    if bytes.len() < 5 + length {
        return None;
    }
    bytes.advance(5);
    Some(bytes.split_to(length).freeze())
}

/// A message with its prefix.
pub fn frame(message: &[u8]) -> Vec<u8> {
    flagged(0, message)
}

/// Like [`frame`], with this compression flag.
pub fn flagged(flag: u8, message: &[u8]) -> Vec<u8> {
    let mut bytes = vec![flag];
    bytes.extend((message.len() as u32).to_be_bytes());
    bytes.extend(message);
    bytes
}
