//! An HTTP proxy that demands a password, and answers `CONNECT` for a single server.

use base64::prelude::{BASE64_STANDARD, Engine};
use std::io;
use testkit::relay::{Connection, Relay};
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};

const LOGIN: &str = "user:right@password";
const HEAD_LINES_MAX: usize = 20;

/// Tunnels from one loopback port to another, until the test ends.
pub async fn start(port: u16, server_port: u16) {
    Relay::start(port, server_port, move |connection| serve(connection, format!("127.0.0.1:{server_port}"))).await;
}

/// The client sends nothing more before the answer, so the buffer ends with the head.
async fn serve(mut connection: Connection, server: String) -> io::Result<()> {
    let mut client = BufReader::new(&mut connection.caller);
    let mut head = String::new();
    for _ in 0..HEAD_LINES_MAX {
        if client.read_line(&mut head).await? <= "\r\n".len() {
            break;
        }
    }
    assert!(head.starts_with(&format!("CONNECT {server} HTTP/1.1\r\n")), "{head}");
    if !head.contains(&format!("Proxy-Authorization: Basic {}\r\n", BASE64_STANDARD.encode(LOGIN))) {
        return client.write_all(b"HTTP/1.1 407 Proxy Authentication Required\r\n\r\n").await;
    }
    client.write_all(b"HTTP/1.1 200 OK\r\n\r\n").await?;
    connection.forward().await
}
