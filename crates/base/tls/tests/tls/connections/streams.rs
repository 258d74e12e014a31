use super::{TIMEOUT, client, exchange, new_authority, server, sockets};
use std::sync::Arc;
use tls::{Client, Handshakes, Protocol, Server, Version};
use tokio::io::{AsyncReadExt, AsyncWriteExt};

#[tokio::test]
async fn tls_1_2_and_1_3_are_supported() {
    let directory = tempfile::tempdir().unwrap();
    let (authority, pair) = new_authority(directory.path());
    for version in [Version::Tls12, Version::Tls13] {
        let mut settings = server(&authority.certificate(), &pair);
        settings.protocol = Protocol::new(version, version);
        let server = Arc::new(Server::new(settings).unwrap());
        let client = Arc::new(Client::new(client(&authority.certificate(), Some(&pair))).unwrap());
        for host in ["127.0.0.1", "node.example"] {
            let outcome = exchange(server.clone(), client.clone(), host).await;
            assert_eq!(outcome.client.as_deref(), Ok("answer"), "{version:?} {host}: {outcome:?}");
        }
    }
}

/// The handshake runs on one runtime, and the connection is then used on another.
#[tokio::test]
async fn a_connection_moves_between_runtimes_and_transfers_large_data() {
    const BYTES: usize = 5_000_000;
    let directory = tempfile::tempdir().unwrap();
    let (authority, pair) = new_authority(directory.path());
    let server = Arc::new(Server::new(server(&authority.certificate(), &pair)).unwrap());
    let client = Arc::new(Client::new(client(&authority.certificate(), Some(&pair))).unwrap());
    let handshakes = Handshakes::start().unwrap();
    let (near, far) = sockets().await;
    let (accepted, connected) =
        tokio::join!(handshakes.accept(server, near, TIMEOUT), handshakes.connect(client, far, "127.0.0.1", TIMEOUT));
    let (mut accepted, mut connected) = (accepted.unwrap(), connected.unwrap());
    assert_eq!(accepted.protocol(), Some(&b"h2"[..]));
    assert!(accepted.peer_certificate().is_some() && accepted.peer().is_some());
    drop(handshakes);
    let sent: Vec<u8> = (0..BYTES).map(|at| (at % 251) as u8).collect();
    let expected = sent.clone();
    let sending = tokio::spawn(async move {
        accepted.write_all(&sent).await.unwrap();
        accepted.shutdown().await.unwrap();
    });
    let mut read = Vec::new();
    connected.read_to_end(&mut read).await.unwrap();
    sending.await.unwrap();
    assert!(read == expected, "{} of {BYTES} bytes came", read.len());
}

#[tokio::test]
async fn only_a_verified_client_has_a_common_name() {
    let directory = tempfile::tempdir().unwrap();
    let (authority, pair) = new_authority(directory.path());
    let ann = authority.sign("ann", &[]).unwrap();
    let client = Client::new(client(&authority.certificate(), Some(&ann))).unwrap();
    for verifies in [true, false] {
        let mut settings = server(&authority.certificate(), &pair);
        if !verifies {
            settings.clients = None;
        }
        let server = Server::new(settings).unwrap();
        let (near, far) = sockets().await;
        let (accepted, connected) =
            tokio::join!(server.accept(near, TIMEOUT), client.connect(far, "127.0.0.1", TIMEOUT));
        assert_eq!(accepted.unwrap().common_name().as_deref(), verifies.then_some("ann"));
        assert_eq!(connected.unwrap().common_name(), None);
    }
}
