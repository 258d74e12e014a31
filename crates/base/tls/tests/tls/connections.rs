//! TLS connections over loopback: successful handshakes, failures, and the errors on each side.

mod refusals;
mod rotation;
mod streams;

use socket::Socket;
use std::net::Ipv4Addr;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;
use tls::{Authority, Client, ClientSettings, Pair, Protocol, Server, ServerSettings, Stream, Trust};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};

/// Reached only if a test fails.
const TIMEOUT: Duration = Duration::from_secs(30);

/// A server that requires client certificates issued by this CA.
fn server(authority: &Path, pair: &Pair) -> ServerSettings {
    ServerSettings {
        pair: pair.clone(),
        clients: Some(trust(authority)),
        protocol: Protocol::default(),
        alpn_protocols: vec!["h2", "http/1.1"],
    }
}

/// A client that trusts this authority.
fn client(authority: &Path, pair: Option<&Pair>) -> ClientSettings {
    ClientSettings {
        pair: pair.cloned(),
        servers: Some(trust(authority)),
        alpn_protocols: vec!["h2"],
        ..ClientSettings::default()
    }
}

fn trust(authority: &Path) -> Trust {
    Trust { authorities: Some(authority.to_owned()), ..Trust::default() }
}

/// A CA, and one certificate and key that both sides use.
fn new_authority(directory: &Path) -> (Authority, Pair) {
    let authority = Authority::new(directory, "test authority").unwrap();
    let pair = authority.sign("node", &["127.0.0.1".to_owned(), "node.example".to_owned()]).unwrap();
    (authority, pair)
}

/// A connected pair of loopback sockets: the server's and the client's.
async fn sockets() -> (Socket, Socket) {
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await.unwrap();
    let client = TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
    let (server, _) = listener.accept().await.unwrap();
    (Socket::Tcp(server), Socket::Tcp(client))
}

/// The result of an exchange on each side. The client's result contains the response.
#[derive(Debug, PartialEq, Eq)]
struct Outcome {
    server: Result<(), String>,
    client: Result<String, String>,
}

/// Performs a handshake and one request and response.
async fn exchange(server: Arc<Server>, client: Arc<Client>, host: &str) -> Outcome {
    let (near, far) = sockets().await;
    let serving = tokio::spawn(async move {
        let mut stream = server.accept(near, TIMEOUT).await.map_err(|error| error.to_string())?;
        let mut question = [0; 3];
        stream.read_exact(&mut question).await.map_err(|error| error.to_string())?;
        stream.write_all(b"answer").await.map_err(|error| error.to_string())?;
        stream.shutdown().await.map_err(|error| error.to_string())
    });
    let asking = async {
        let mut stream = client.connect(far, host, TIMEOUT).await.map_err(|error| error.to_string())?;
        ask(&mut stream).await.map_err(|error| error.to_string())
    };
    let client = asking.await;
    Outcome { server: serving.await.unwrap(), client }
}

async fn ask(stream: &mut Stream) -> std::io::Result<String> {
    stream.write_all(b"ask").await?;
    stream.flush().await?;
    let mut answer = String::new();
    stream.read_to_string(&mut answer).await?;
    Ok(answer)
}
