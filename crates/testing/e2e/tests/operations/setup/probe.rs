//! Single connections to a port. Unlike a client, they never connect again, and do not verify the member.

use socket::Socket;
use testkit::{TIMEOUT, http1, in_time, until};
use tls::{ClientSettings, Pair, Stream};
use tokio::io::{AsyncReadExt, AsyncWriteExt};

/// With TLS 1.3, it succeeds even if the member refuses the certificate.
pub(super) async fn handshake(port: u16, pair: &Pair, protocols: &[&'static str]) -> Result<Stream, String> {
    let settings =
        ClientSettings { pair: Some(pair.clone()), alpn_protocols: protocols.to_vec(), ..Default::default() };
    let client = tls::Client::new(settings).expect("the files are valid");
    let socket = http1::connect(port).await.expect("the member listens");
    client.connect(Socket::Tcp(socket), "127.0.0.1", TIMEOUT).await.map_err(|error| error.to_string())
}

/// A connection on which the member has answered a request.
pub(super) async fn open(port: u16, pair: &Pair) -> Result<Stream, String> {
    let mut stream = handshake(port, pair, &[]).await?;
    let ask = async {
        stream.write_all(b"GET /version HTTP/1.1\r\nHost: localhost\r\n\r\n").await?;
        stream.flush().await?;
        stream.read_u8().await
    };
    in_time("a response", ask).await.map_err(|error| error.to_string())?;
    Ok(stream)
}

/// Waits until the member closes a connection.
pub(super) async fn expect_closed(stream: Stream) {
    http1::exchange(stream, "").await;
}

/// Waits until a port refuses a certificate, with an error that has this text.
pub(super) async fn expect_refused(port: u16, pair: &Pair, text: &str) {
    let refusal = async || open(port, pair).await.err().filter(|error| error.to_lowercase().contains(text));
    until(&format!("port {port} refuses {} with {text:?}", pair.certificate.display()), refusal).await;
}
