//! Sends arbitrary bytes to the peer port and checks the responses.

use super::raft_node;
use super::stub::{self, Received, Stub};
use super::timeout::with_timeout;
use std::future::pending;
use std::net::{Ipv4Addr, SocketAddr};
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};

/// Buffer size of the in-memory connection.
const BUFFER_BYTES: usize = 64 << 10;
/// The last request on a connection.
const LAST: &[u8] = b"GET /last HTTP/1.1\r\nHost: m\r\nConnection: close\r\n\r\n";
/// Timeout for its response, which never comes if the server parses the lengths differently.
const GRACE: Duration = Duration::from_secs(1);
/// No request may produce a larger response.
const RESPONSE_BYTES_MAX: usize = 4 << 20;
/// The status codes that a member or its HTTP library may return.
const STATUSES: [&str; 17] = [
    "100", "200", "204", "400", "403", "404", "405", "408", "410", "412", "413", "414", "417", "431", "500", "501",
    "503",
];

/// A valid request for this cluster with the given body.
pub fn valid(method: &str, path: &str, body: &[u8]) -> Vec<u8> {
    let head = format!(
        "{method} {path} HTTP/1.1\r\nHost: m\r\nX-Server-From: {:x}\r\nX-Server-Version: 3.5.1\r\nX-Min-Cluster-Version: 3.0.0\r\n\
         X-Etcd-Cluster-Id: {:x}\r\nX-Raft-To: {:x}\r\nContent-Length: {}\r\n\r\n",
        stub::OTHERS[0],
        stub::CLUSTER,
        stub::ME,
        body.len()
    );
    [head.as_bytes(), body].concat()
}

/// Sends `bytes` on a connection, and passes the accepted messages to raft.
pub async fn connection(bytes: &[u8]) {
    let (responses, received) = exchange(bytes).await;
    check_responses(&responses);
    raft_node::deliver(&received);
}

/// Sends `bytes`. Returns the responses and what the stub received.
async fn exchange(bytes: &[u8]) -> (Vec<u8>, Received) {
    let stub = Stub::new();
    let peers = stub::peers(&stub, None, None);
    let (client, server) = tokio::io::duplex(BUFFER_BYTES);
    let (mut reader, mut writer) = tokio::io::split(client);
    let writing = async {
        // The server may have closed the connection.
        let mut written = writer.write_all(bytes).await;
        if written.is_ok() && is_complete(bytes) {
            // The server does not respond to a client that closes at once.
            written = writer.write_all(LAST).await;
            tokio::time::sleep(GRACE).await;
        }
        if written.is_ok() {
            let _ = writer.shutdown().await;
        }
        pending().await
    };
    let mut responses = Vec::new();
    let reading = async {
        let mut piece = [0; 4_096];
        // A stream response never ends by itself.
        while !is_stream(&responses) {
            match reader.read(&mut piece).await {
                Ok(read) if read > 0 => responses.extend_from_slice(&piece[..read]),
                _ => break,
            }
        }
    };
    let address = SocketAddr::from((Ipv4Addr::LOCALHOST, 1));
    let serving = async {
        peers.serve_connection(server, address).await;
        pending().await
    };
    with_timeout("a connection", async {
        tokio::select! {
            () = reading => {}
            () = writing => {}
            () = serving => {}
        }
    })
    .await;
    peers.stop();
    (responses, stub.received().await)
}

/// Whether these are complete requests with unambiguous lengths, so that another may follow.
fn is_complete(mut bytes: &[u8]) -> bool {
    while !bytes.is_empty() {
        let Some(end) = bytes.windows(4).position(|four| four == b"\r\n\r\n") else { return false };
        let (head, rest) = bytes.split_at(end + 4);
        let head = String::from_utf8_lossy(head).to_ascii_lowercase();
        if head.contains("transfer-encoding") || head.replace("\r\n", "").contains('\n') {
            return false;
        }
        let length = head.lines().find_map(|line| line.strip_prefix("content-length:"));
        match length.map_or(Ok(0), |length| length.trim().parse::<usize>()) {
            Ok(length) if length <= rest.len() => bytes = &rest[length..],
            _ => return false,
        }
    }
    true
}

/// Whether a stream response has begun.
fn is_stream(responses: &[u8]) -> bool {
    let marks = ["200 OK\r\n", "transfer-encoding: chunked\r\n", "\r\n\r\n"];
    let text = String::from_utf8_lossy(responses);
    marks.iter().all(|mark| text.contains(mark))
}

/// The first response has a known status, and the member's errors have a message.
fn check_responses(responses: &[u8]) {
    assert!(responses.len() < RESPONSE_BYTES_MAX, "the responses total {} bytes", responses.len());
    if responses.is_empty() {
        return;
    }
    let text = String::from_utf8_lossy(responses);
    let (head, body) = text.split_once("\r\n\r\n").expect("a response has headers");
    let version = head.strip_prefix("HTTP/1.1 ").or(head.strip_prefix("HTTP/1.0 ")).expect("it is HTTP");
    let status = &version[..version.len().min(3)];
    assert!(STATUSES.contains(&status), "{head}");
    let is_empty = head.to_ascii_lowercase().contains("content-length: 0");
    // The HTTP library's own responses to invalid requests have no content type.
    if status >= "400" && head.to_ascii_lowercase().contains("content-type") {
        assert!(!is_empty, "error without a message: {head}{body}");
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The recorded requests of etcd 3.5.1 and Quorate are accepted, so their mutations reach the code after
    /// validation.
    #[tokio::test(start_paused = true)]
    async fn recorded_requests_are_accepted() {
        let corpus = concat!(env!("CARGO_MANIFEST_DIR"), "/corpus/peer_requests/");
        let replay =
            async |name: &str| exchange(&std::fs::read(format!("{corpus}{name}")).expect("a corpus file")[1..]).await;
        let (responses, received) = replay("etcd-3.5.1-connection-raft-snapshot-1").await;
        assert!(responses.starts_with(b"HTTP/1.1 204"), "{}", String::from_utf8_lossy(&responses));
        let (metadata, image) = &received.snapshots[0];
        store::snapshot::check(&image.as_slice(), metadata).expect("an image of etcd 3.5.1");
        assert_eq!((received.snapshots.len(), received.messages.len()), (1, 1));

        let (responses, received) = replay("ours-connection-raft-1").await;
        assert!(responses.starts_with(b"HTTP/1.1 204"), "{}", String::from_utf8_lossy(&responses));
        assert_eq!(received.messages.len(), 1);
        for (name, status) in [
            ("etcd-3.5.1-connection-leases-1", "200"),
            ("etcd-3.5.1-connection-members-hashkv-1", "400"),
            ("etcd-3.5.1-connection-message-2", "200"),
            ("ours-connection-quorate-chain-1", "200"),
        ] {
            let (responses, _) = replay(name).await;
            let responses = String::from_utf8_lossy(&responses);
            assert!(responses.starts_with(&format!("HTTP/1.1 {status}")), "{name}: {responses}");
        }
    }
}
