//! An HTTP proxy that demands a password, and answers `CONNECT` for a single server.

use base64::prelude::{BASE64_STANDARD, Engine};
use std::io;
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader, copy_bidirectional};
use tokio::net::{TcpListener, TcpStream};

const LOGIN: &str = "user:right@password";
const HEAD_LINES_MAX: usize = 20;

/// Tunnels from one loopback port to another, until the test ends.
pub async fn start(port: u16, server_port: u16) {
    let listener = TcpListener::bind(("127.0.0.1", port)).await.expect("a reserved port");
    tokio::spawn(async move {
        while let Ok((stream, _)) = listener.accept().await {
            tokio::spawn(serve(BufReader::new(stream), format!("127.0.0.1:{server_port}")));
        }
    });
}

async fn serve(mut client: BufReader<TcpStream>, server: String) -> io::Result<()> {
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
    copy_bidirectional(&mut client, &mut TcpStream::connect(server).await?).await.map(drop)
}
