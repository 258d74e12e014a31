//! Single requests to a port.

use testkit::TIMEOUT;
use std::net::Ipv4Addr;
use tls::{Client, ClientSettings, Socket};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

pub async fn socket(port: u16) -> TcpStream {
    TcpStream::connect((Ipv4Addr::LOCALHOST, port)).await.expect("the port is open")
}

/// Sends a GET over TLS. Returns the status line or the error.
pub async fn get(settings: ClientSettings, port: u16, path: &str) -> Result<String, String> {
    let client = Client::new(settings).expect("the files can be read");
    let connected = client.connect(Socket::Tcp(socket(port).await), "127.0.0.1", TIMEOUT).await;
    let mut stream = connected.map_err(|error| error.to_string())?;
    let request = format!("GET {path} HTTP/1.1\r\nHost: 127.0.0.1:{port}\r\nConnection: close\r\n\r\n");
    stream.write_all(request.as_bytes()).await.map_err(|error| error.to_string())?;
    first_line(&mut stream).await
}

/// The first line of a response, without the line break.
pub async fn first_line(stream: &mut (impl AsyncReadExt + Unpin)) -> Result<String, String> {
    let mut answer = Vec::new();
    let read = tokio::time::timeout(TIMEOUT, stream.read_to_end(&mut answer)).await;
    let read = read.map_err(|_| "no response, and the connection is still open".to_owned())?;
    match (String::from_utf8_lossy(&answer).lines().next(), read) {
        (Some(line), _) => Ok(line.to_owned()),
        (None, Err(error)) => Err(error.to_string()),
        (None, Ok(_)) => Err("the connection was closed".to_owned()),
    }
}
