//! Sends this member's requests to a loopback listener that responds with arbitrary bytes.

use super::entry_point::PeerRequest;
use super::raft_node;
use super::stub::{self, CLUSTER, OTHERS, Stub};
use super::timeout::{TIMEOUT, with_timeout};
use member::ids::Term;
use net::Dialer;
use raft::{Message, MessageKind, Snapshot};
use std::sync::Arc;
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};

/// Interval of repeated requests.
const REPEAT_INTERVAL: Duration = Duration::from_millis(1);
/// Limit on the head of a request.
const HEAD_BYTES_MAX: usize = 64 << 10;

/// A valid response from this cluster with the given body.
pub fn valid(body: &[u8]) -> Vec<u8> {
    let head = format!("HTTP/1.1 200 OK\r\nX-Etcd-Cluster-Id: {CLUSTER:x}\r\nContent-Length: {}\r\n\r\n", body.len());
    [head.as_bytes(), body].concat()
}

impl PeerRequest {
    /// The request path.
    fn path(self) -> &'static str {
        match self {
            PeerRequest::KeepAlive => "/leases ",
            PeerRequest::TimeToLive => "/leases/internal ",
            PeerRequest::Chain => "/quorate/chain ",
            PeerRequest::Cluster => "/members ",
            PeerRequest::Probe => "/raft/probing ",
            PeerRequest::Snapshot => "/raft/snapshot ",
            PeerRequest::Appends => "/raft/stream/msgapp/",
            PeerRequest::Messages => "/raft/stream/message/",
        }
    }

    /// These requests repeat. The second one shows that the first response has been read.
    fn is_repeated(self) -> bool {
        matches!(self, PeerRequest::Probe | PeerRequest::Appends | PeerRequest::Messages)
    }
}

/// Sends the request and responds to it with `bytes`.
pub async fn exchange(request: PeerRequest, bytes: &[u8]) {
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a loopback port is free");
    let url = format!("http://{}", listener.local_addr().expect("the listener is bound"));
    let stub = Stub::new();
    let server = respond(&listener, request, bytes);
    let peers = stub::peers(&stub, Some(&url), request.is_repeated().then_some(REPEAT_INTERVAL));
    let client = async {
        match request {
            PeerRequest::KeepAlive => drop(peers.lease_keep_alive(OTHERS[0], 7, None).await),
            PeerRequest::TimeToLive => drop(peers.lease_time_to_live(OTHERS[0], 7, true).await),
            PeerRequest::Chain => {
                let reports = peers.chains(TIMEOUT).await;
                assert!(reports.len() <= 1, "there is only one peer");
            }
            PeerRequest::Cluster => {
                if let Ok(cluster) = peer::fetch_cluster(&Dialer::default(), &url, TIMEOUT).await {
                    let _ = cluster.has_run(stub::ME);
                }
            }
            PeerRequest::Snapshot => send_snapshot(&stub, &peers).await,
            PeerRequest::Probe | PeerRequest::Appends | PeerRequest::Messages => std::future::pending().await,
        }
    };
    with_timeout("a request", async {
        tokio::select! {
            () = server => {}
            () = client => {}
        }
    })
    .await;
    peers.stop();
    raft_node::deliver(&stub.received().await);
}

async fn send_snapshot(stub: &Arc<Stub>, peers: &peer::Peers) {
    let message = Message { from: stub::ME, term: Term(3), ..Message::new(MessageKind::Snap, OTHERS[0]) };
    peers.send(std::iter::once(Message { snapshot: Some(Snapshot::default()), ..message }));
    stub.sent.subscribe().wait_for(Option::is_some).await.expect("the sender is alive");
}

/// Responds to this request only. Returns when a repeated request arrives for the second time.
async fn respond(listener: &TcpListener, request: PeerRequest, bytes: &[u8]) {
    let mut is_answered = false;
    loop {
        let (mut stream, _) = listener.accept().await.expect("cannot accept a connection");
        let head = head(&mut stream).await;
        if !head.contains(request.path()) {
            continue;
        }
        if is_answered && request.is_repeated() {
            return;
        }
        is_answered = true;
        // The client may have closed the connection.
        if stream.write_all(bytes).await.is_ok() && stream.shutdown().await.is_ok() {
            let mut rest = [0; 1_024];
            while stream.read(&mut rest).await.is_ok_and(|read| read > 0) {}
        }
    }
}

async fn head(stream: &mut TcpStream) -> String {
    let mut head = Vec::new();
    while !head.ends_with(b"\r\n\r\n") && head.len() < HEAD_BYTES_MAX {
        let mut byte = [0];
        match stream.read(&mut byte).await {
            Ok(1) => head.push(byte[0]),
            _ => break,
        }
    }
    String::from_utf8_lossy(&head).into_owned()
}
