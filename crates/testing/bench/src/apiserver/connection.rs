//! One HTTP/1 connection to the API server, as an administrator.

use anyhow::{Context, Result, ensure};
use bytes::Bytes;
use http_body_util::{BodyExt, Full};
use hyper::Request;
use hyper::body::Incoming;
use hyper::client::conn::http1::{SendRequest, handshake};
use hyper_util::rt::TokioIo;
use socket::Socket;
use testkit::TIMEOUT;
use tokio::net::TcpStream;
use tokio::time::timeout;

/// The API server listens only on loopback, and its data is discarded.
pub const TOKEN: &str = "bench";

pub struct Connection(SendRequest<Full<Bytes>>);

impl Connection {
    pub async fn open(tls: &tls::Client, port: u16) -> Result<Connection> {
        let socket = TcpStream::connect(("127.0.0.1", port)).await.context("connecting to the API server")?;
        socket.set_nodelay(true)?;
        let stream = tls.connect(Socket::Tcp(socket), "127.0.0.1", TIMEOUT).await?;

        let (sender, connection) = handshake(TokioIo::new(stream)).await?;
        tokio::task::spawn_local(connection);
        Ok(Connection(sender))
    }

    /// Sends a request that must succeed, and returns the unread body.
    pub async fn begin(&mut self, method: &str, path: &str, json: String) -> Result<Incoming> {
        let request = Request::builder()
            .method(method)
            .uri(path)
            .header("host", "127.0.0.1")
            .header("authorization", format!("Bearer {TOKEN}"))
            .header("content-type", "application/json")
            .body(Full::new(json.into()))?;

        self.0.ready().await?;
        let response = timeout(TIMEOUT, self.0.send_request(request)).await.context("no response")??;
        ensure!(response.status().is_success(), "{method} {path}: {}", response.status());
        Ok(response.into_body())
    }

    /// Like [`Connection::begin`], and reads the body.
    pub async fn call(&mut self, method: &str, path: &str, json: String) -> Result<Bytes> {
        Ok(self.begin(method, path, json).await?.collect().await?.to_bytes())
    }

    pub async fn get(&mut self, path: &str) -> Result<Bytes> {
        self.call("GET", path, String::new()).await
    }
}
