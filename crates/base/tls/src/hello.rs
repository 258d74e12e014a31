//! What a client offers in its first message, before any handshake.

use rustls::server::Acceptor;

/// An ALPN name that Quorate's client offers beside `h2`, and that no server selects. It shows that the client can use a
/// member that has no quorum.
pub const DIAGNOSIS: &str = "quorate-diagnosis";

/// Whether the ClientHello in `input` offers HTTP/2, but neither HTTP/1 nor [`DIAGNOSIS`], as gRPC libraries do. `None`
/// if it is incomplete.
pub fn offers_only_http2(mut input: &[u8]) -> Option<bool> {
    let mut acceptor = Acceptor::default();
    while acceptor.read_tls(&mut input).is_ok_and(|bytes| bytes > 0) {
        match acceptor.accept() {
            Ok(None) => {}
            Ok(Some(accepted)) => {
                let hello = accepted.client_hello();
                let offers = |name: &str| hello.alpn().is_some_and(|mut names| names.any(|it| it == name.as_bytes()));
                return Some(offers("h2") && !offers("http/1.1") && !offers(DIAGNOSIS));
            }
            // The handshake reports the error.
            Err(_) => return Some(false),
        }
    }
    None
}
