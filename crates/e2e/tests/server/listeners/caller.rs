//! Client helpers for TCP, unix sockets, TLS, HTTP/1 and HTTP/2.

use testkit::http2::{self, frame, in_time};
use testkit::TIMEOUT;
use http::Request;
use prost::Message;
use proto::etcdserverpb::{PutRequest, RangeRequest, RangeResponse};
use std::path::Path;
use tls::{Client, ClientSettings, HandshakeError, Pair, Socket, Stream};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpStream, UnixStream};

pub async fn tcp(port: u16) -> Socket {
    Socket::Tcp(
        in_time("a connection", TcpStream::connect(("127.0.0.1", port))).await.expect("the member is listening"),
    )
}

pub async fn unix(path: &Path) -> Socket {
    Socket::Unix(in_time("a connection", UnixStream::connect(path)).await.expect("the member is listening"))
}

/// A TLS handshake with these ALPN protocols and this certificate. The server's certificate is not verified.
pub async fn handshake(socket: Socket, alpn: &[&'static str], pair: Option<&Pair>) -> Result<Stream, HandshakeError> {
    let settings = ClientSettings { pair: pair.cloned(), alpn_protocols: alpn.to_vec(), ..ClientSettings::default() };
    Client::new(settings).expect("the files are good").connect(socket, "localhost", TIMEOUT).await
}

/// Sends one HTTP/1 request and returns everything received until the connection closes.
pub async fn http1(mut stream: Stream, path: &str) -> String {
    let mut answer = Vec::new();
    let asked = async {
        stream.write_all(format!("GET {path} HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n").as_bytes()).await?;
        stream.read_to_end(&mut answer).await
    };
    // A rejected connection may be reset.
    let _ended = in_time("the end of an answer", asked).await;
    String::from_utf8(answer).expect("text")
}

/// Sends a plain HTTP/2 request, not gRPC.
pub async fn http2(client: &mut client::Client, method: &str, path: &str) -> client::Answer {
    let request = Request::builder().method(method).uri(format!("https://localhost{path}")).body(()).unwrap();
    client.send(request, true).answer().await
}

pub async fn put(client: &mut client::Client, key: &str) {
    let put = PutRequest { key: key.to_owned().into(), ..PutRequest::default() };
    let answer = client.call("/etcdserverpb.KV/Put", &[], frame(&put.encode_to_vec())).await;
    assert_eq!(answer.grpc(), ("0".to_owned(), String::new()));
}

pub async fn has(client: &mut client::Client, key: &str) -> bool {
    let range = RangeRequest { key: key.to_owned().into(), ..RangeRequest::default() };
    let answer = client.call("/etcdserverpb.KV/Range", &[], frame(&range.encode_to_vec())).await;
    answer.message::<RangeResponse>().count == 1
}
