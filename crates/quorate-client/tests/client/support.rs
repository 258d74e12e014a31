//! A minimal HTTP/2 server that sends scripted responses and counts requests, and endpoints that never respond.

pub mod certificates;
pub mod clock;
pub mod raw;

use std::convert::Infallible;
use std::path::Path;
use std::pin::Pin;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use std::task::{Context, Poll};
use std::time::Duration;

use bytes::Bytes;
use http_body_util::BodyExt;
use hyper::body::{Body, Frame, Incoming};
use hyper::service::service_fn;
use hyper::{Request, Response};
use hyper_util::rt::{TokioExecutor, TokioIo};
use prost::Message;
use quorate_client::{Client, Code, Config, Credentials};
use socket::{Listener, Socket};
use tls::{ServerSettings, Stream};
use tokio::net::{TcpListener, UnixListener};
use tokio::task::JoinHandle;

/// The timeout of calls that are expected to time out.
pub const SHORT_TIMEOUT: Duration = Duration::from_secs(1);

/// Longer than any handshake takes.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(60);

/// A scripted response.
pub enum Answer {
    /// One message and status OK.
    Body(Bytes),
    /// One message, after which the stream stalls.
    Partial(Bytes),
    /// A code and its message.
    Error(Code, &'static str),
    /// No response.
    Silence,
}

pub const NO_LEADER: Answer = Answer::Error(Code::Unavailable, "etcdserver: no leader");

/// Chooses the response from the request's number, path and token.
pub type Script = fn(usize, &str, Option<&str>) -> Answer;

pub struct Server {
    pub endpoint: String,
    requests: Arc<AtomicUsize>,
    /// The URI of the last request.
    last_uri: Arc<Mutex<String>>,
    /// The tasks that serve connections.
    served: Arc<Mutex<Vec<JoinHandle<()>>>>,
}

impl Server {
    /// A server that serves every connection.
    pub async fn new(script: Script) -> Self {
        Self::serving_first(usize::MAX, script).await
    }

    /// A server that serves only its first connections. It accepts later ones but sends nothing.
    pub async fn serving_first(connections: usize, script: Script) -> Self {
        let (listener, endpoint) = unresponsive().await;
        Self::serving(Listener::Tcp(listener), endpoint, connections, None, script)
    }

    /// A TLS server.
    pub async fn with_tls(settings: ServerSettings, script: Script) -> Self {
        let (listener, endpoint) = unresponsive().await;
        Self::serving(Listener::Tcp(listener), endpoint, usize::MAX, Some(settings), script)
    }

    /// A TLS server on a Unix socket.
    pub fn with_tls_at(path: &Path, settings: ServerSettings, script: Script) -> Self {
        let listener = Listener::Unix(UnixListener::bind(path).unwrap());
        Self::serving(listener, path.display().to_string(), usize::MAX, Some(settings), script)
    }

    fn serving(
        listener: Listener,
        endpoint: String,
        connections: usize,
        tls: Option<ServerSettings>,
        script: Script,
    ) -> Self {
        let tls = tls.map(|settings| Arc::new(tls::Server::new(settings).unwrap()));
        let server = Self { endpoint, requests: Arc::default(), last_uri: Arc::default(), served: Arc::default() };
        let (requests, last_uri, served) = (server.requests.clone(), server.last_uri.clone(), server.served.clone());
        tokio::spawn(async move {
            let mut unresponsive = Vec::new();
            for number in 0..usize::MAX {
                let socket = listener.accept().await.unwrap();
                socket.set_nodelay().unwrap();
                if number >= connections {
                    unresponsive.push(socket);
                    continue;
                }
                let (requests, last_uri) = (requests.clone(), last_uri.clone());
                let answer = move |request: Request<Incoming>| {
                    *last_uri.lock().unwrap() = request.uri().to_string();
                    answer(request, script, requests.clone())
                };
                served.lock().unwrap().push(tokio::spawn(serve(socket, tls.clone(), answer)));
            }
        });
        server
    }

    /// The number of requests received.
    pub fn requests(&self) -> usize {
        self.requests.load(Ordering::SeqCst)
    }

    /// The URI of the last request.
    pub fn last_uri(&self) -> String {
        self.last_uri.lock().unwrap().clone()
    }

    /// The number of connections served, including failed handshakes.
    pub fn connections(&self) -> usize {
        self.served.lock().unwrap().len()
    }

    /// Closes all connections without a GOAWAY.
    pub fn disconnect_all(&self) {
        self.served.lock().unwrap().iter().for_each(JoinHandle::abort);
    }
}

async fn serve<A>(socket: Socket, tls: Option<Arc<tls::Server>>, answer: impl Fn(Request<Incoming>) -> A)
where
    A: Future<Output = Result<Response<ScriptedBody>, Infallible>> + Send + 'static,
{
    let stream = match tls {
        None => Stream::Plain(socket),
        Some(tls) => match tls.accept(socket, HANDSHAKE_TIMEOUT).await {
            Ok(stream) => stream,
            // The tests check the client's error.
            Err(_) => return,
        },
    };
    let served = hyper::server::conn::http2::Builder::new(TokioExecutor::new())
        .serve_connection(TokioIo::new(stream), service_fn(answer))
        .await;
    // Clients may disconnect at any time.
    drop(served);
}

/// A response body that can stall.
struct ScriptedBody {
    message: Option<Bytes>,
    is_complete: bool,
}

impl Body for ScriptedBody {
    type Data = Bytes;
    type Error = Infallible;

    fn poll_frame(mut self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<Option<Result<Frame<Bytes>, Infallible>>> {
        match self.message.take() {
            Some(message) => Poll::Ready(Some(Ok(Frame::data(message)))),
            None if self.is_complete => Poll::Ready(None),
            None => Poll::Pending,
        }
    }
}

async fn answer(
    request: Request<Incoming>,
    script: Script,
    requests: Arc<AtomicUsize>,
) -> Result<Response<ScriptedBody>, Infallible> {
    let (head, body) = request.into_parts();
    // A request stream stays open until the response, so read only one frame.
    let mut body = body;
    drop(body.frame().await);
    let header = |name| head.headers.get(name).map(|value| value.to_str().unwrap());
    assert_eq!(header("client-api-version"), Some("3.7"));
    let count = requests.fetch_add(1, Ordering::SeqCst);
    let answer = script(count, head.uri.path(), header("token"));
    let response = Response::builder().header("content-type", "application/grpc");
    // No trailers are sent, so a complete response carries its status in the headers.
    let response = match answer {
        Answer::Silence => std::future::pending().await,
        Answer::Error(code, message) => response
            .header("grpc-status", i32::from(code))
            .header("grpc-message", message.replace(' ', "%20"))
            .body(ScriptedBody { message: None, is_complete: true }),
        Answer::Body(message) => {
            response.header("grpc-status", "0").body(ScriptedBody { message: Some(message), is_complete: true })
        }
        Answer::Partial(message) => response.body(ScriptedBody { message: Some(message), is_complete: false }),
    };
    Ok(response.unwrap())
}

/// Encodes a message with its gRPC length prefix.
pub fn frame(message: &impl Message) -> Bytes {
    testkit::http2::frame(&message.encode_to_vec()).into()
}

pub fn body(message: &impl Message) -> Answer {
    Answer::Body(frame(message))
}

pub fn client(endpoints: &[&str]) -> Client {
    Client::new(Config::to(endpoints.iter().copied())).unwrap()
}

/// A client with credentials and a short timeout.
pub fn user(endpoints: &[&str]) -> Client {
    let mut config = Config::to(endpoints.iter().copied());
    config.credentials = Some(Credentials::user("root", "secret"));
    config.timeout = Some(SHORT_TIMEOUT);
    Client::new(config).unwrap()
}

/// A listener that accepts connections and sends nothing.
pub async fn unresponsive() -> (TcpListener, String) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let endpoint = listener.local_addr().unwrap().to_string();
    (listener, endpoint)
}

/// An endpoint that refuses connections.
pub async fn dead() -> String {
    // No test listens at this address, so none can reuse the port.
    TcpListener::bind("127.0.0.2:0").await.unwrap().local_addr().unwrap().to_string()
}
