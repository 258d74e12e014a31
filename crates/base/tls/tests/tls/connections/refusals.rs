use super::{TIMEOUT, client, exchange, new_authority, server, sockets};
use std::sync::Arc;
use std::time::Duration;
use tls::verify::Allowed;
use tls::{Client, ClientSettings, HandshakeError, Protocol, Server, ServerSettings, Version};
use tokio::io::{AsyncReadExt, AsyncWriteExt};

/// A name, a change that breaks valid settings, and the expected errors of the server and the client.
type Case = (&'static str, fn(&mut ServerSettings, &mut ClientSettings), &'static str, &'static str);

const CASES: [Case; 7] = [
    (
        "no certificate",
        |_, client| client.pair = None,
        "sent no certificate",
        "it requires a certificate, and none was sent",
    ),
    (
        "server unknown",
        |_, client| client.servers = Some(tls::Trust::default()),
        "it does not trust the authority",
        "x509: certificate signed by unknown authority",
    ),
    (
        "other name",
        |_, client| client.server_name = Some("other.example".to_owned()),
        "it does not accept the local certificate",
        "not for other.example",
    ),
    (
        "common name not allowed",
        |server, _| allow(server, Allowed::CommonNames(vec!["other".to_owned()])),
        "client certificate authentication failed: certificate of CN=node",
        "remote error: tls: bad certificate: the other side rejected the connection: the local certificate is valid but not allowed here",
    ),
    (
        "host name not allowed",
        |server, _| allow(server, Allowed::Hostnames(vec!["other.example".to_owned()])),
        "other.example",
        "valid but not allowed here",
    ),
    (
        "old version",
        |server, client| {
            server.protocol = Protocol::new(Version::Tls13, Version::Tls13);
            client.protocol = Protocol::new(Version::Tls12, Version::Tls12);
        },
        "no version or cipher suite in common",
        "it does not support any locally enabled TLS version",
    ),
    ("no protocol", |_, client| client.alpn_protocols = vec!["spdy"], "protocol", "no application protocol in common"),
];

fn allow(server: &mut ServerSettings, allowed: Allowed) {
    server.clients.as_mut().unwrap().allowed = allowed;
}

#[tokio::test]
async fn both_sides_report_the_cause() {
    let directory = tempfile::tempdir().unwrap();
    let (authority, pair) = new_authority(directory.path());
    let mut failures = Vec::new();
    for (name, change, at_server, at_client) in CASES {
        let mut server = server(&authority.certificate(), &pair);
        let mut client = client(&authority.certificate(), Some(&pair));
        change(&mut server, &mut client);
        let (server, client) = (Arc::new(Server::new(server).unwrap()), Arc::new(Client::new(client).unwrap()));
        let outcome = exchange(server, client, "127.0.0.1").await;
        let has_error = |error: Option<String>, expected: &str| error.is_some_and(|error| error.contains(expected));
        if !has_error(outcome.server.clone().err(), at_server) || !has_error(outcome.client.clone().err(), at_client) {
            failures.push(format!("{name}: {outcome:?}"));
        }
    }
    assert!(failures.is_empty(), "{failures:#?}");
}

#[tokio::test]
async fn a_peer_without_tls_is_reported() {
    let directory = tempfile::tempdir().unwrap();
    let (authority, pair) = new_authority(directory.path());
    let server = Server::new(server(&authority.certificate(), &pair)).unwrap();
    let (near, mut far) = sockets().await;
    far.write_all(b"GET /health HTTP/1.1\r\n\r\n").await.unwrap();
    let error = server.accept(near, TIMEOUT).await.unwrap_err();
    assert_eq!(error.to_string(), "the other side does not speak TLS");

    let client = Client::new(client(&authority.certificate(), Some(&pair))).unwrap();
    let (mut near, far) = sockets().await;
    near.write_all(b"HTTP/1.1 400 Bad Request\r\n\r\n").await.unwrap();
    let error = client.connect(far, "127.0.0.1", TIMEOUT).await.unwrap_err();
    assert_eq!(error.to_string(), "the other side does not speak TLS");
}

#[tokio::test]
async fn a_stalled_handshake_times_out() {
    let directory = tempfile::tempdir().unwrap();
    let (authority, pair) = new_authority(directory.path());
    let server = Server::new(server(&authority.certificate(), &pair)).unwrap();
    let (near, mut far) = sockets().await;
    let error = server.accept(near, Duration::from_millis(20)).await.unwrap_err();
    assert!(matches!(error.cause, HandshakeError::TimedOut(_)), "{error}");
    assert_eq!(far.read(&mut [0]).await.unwrap(), 0, "the connection is closed");
}

/// The first message of a client that asks for this server name. The library would refuse to send an invalid one.
fn hello(server_name: &str) -> Vec<u8> {
    let config = rustls::ClientConfig::builder_with_provider(rustls::crypto::aws_lc_rs::default_provider().into());
    let config = config.with_protocol_versions(&[&rustls::version::TLS12]).unwrap();
    let config = config.with_root_certificates(rustls::RootCertStore::empty()).with_no_client_auth();
    let placeholder = "x".repeat(server_name.len());
    let mut bytes = Vec::new();
    let name = placeholder.clone().try_into().unwrap();
    rustls::ClientConnection::new(Arc::new(config), name).unwrap().write_tls(&mut bytes).unwrap();
    let at = bytes.windows(placeholder.len()).position(|part| part == placeholder.as_bytes()).unwrap();
    bytes.splice(at..at + placeholder.len(), server_name.bytes());
    bytes
}

/// Sends [`hello`] and closes the sending side. Returns the server's error and its bytes.
async fn greet(server_name: &str) -> (String, Vec<u8>) {
    let directory = tempfile::tempdir().unwrap();
    let authority = tls::Authority::new(directory.path(), "trusted authority").unwrap();
    let other = tempfile::tempdir().unwrap();
    let (_, pair) = new_authority(other.path());
    let server = Server::new(server(&authority.certificate(), &pair)).unwrap();
    let (near, mut far) = sockets().await;
    far.write_all(&hello(server_name)).await.unwrap();
    far.shutdown().await.unwrap();
    let error = server.accept(near, TIMEOUT).await.map(drop).unwrap_err().to_string();
    let mut response = Vec::new();
    far.read_to_end(&mut response).await.unwrap();
    (error, response)
}

#[tokio::test]
async fn a_server_name_with_a_port_is_named_as_the_cause() {
    let (error, _) = greet("localhost:2379").await;
    assert!(error.contains("(SNI) is not a valid host name, probably because it has a port"), "{error}");
}

/// A client with several certificates needs that. TLS 1.2 sends the names in plain text.
#[tokio::test]
async fn the_server_names_the_authorities_that_it_trusts() {
    let (_, response) = greet("localhost").await;
    assert!(String::from_utf8_lossy(&response).contains("trusted authority"));
}
