//! Additional listeners, socket options and keepalive.

use testkit::{Cluster, Ports};
use testkit::http2_frames::{ACK, PING, PREFACE, SETTINGS, frame};
use etcd::ask;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpSocket, TcpStream};

#[tokio::test]
async fn clients_are_served_at_the_http_urls_too() {
    let spare = Ports::reserve();
    let address = format!("127.0.0.1:{}", spare.port(0));
    let cluster = Cluster::start("http-urls", 1, &["--listen-client-http-urls", &format!("http://{address}")]).await;
    for address in [address, format!("127.0.0.1:{}", cluster.members[0].client_port)] {
        let health = ask::get(&address, "/health", testkit::TIMEOUT).await.expect("it answers");
        assert!(health.status.is_success(), "{address}");
    }
}

#[tokio::test]
async fn a_port_can_be_shared_with_reuse_port() {
    for is_shared in [true, false] {
        let mut cluster = Cluster::plan("shared-port", 1, &[&format!("--socket-reuse-port={is_shared}")]);
        let other = TcpSocket::new_v4().expect("a socket");
        other.set_reuseport(true).expect("a port can be shared");
        let address = ([127, 0, 0, 1], cluster.members[0].peer_port).into();
        other.bind(address).expect("the port is free");
        // The listener only occupies the port. A single-member cluster has no peer connections.
        let _listener = other.listen(1).expect("the socket listens");
        cluster.start_all();
        if is_shared {
            cluster.leader().await;
        } else {
            assert_eq!(cluster.members[0].ended().await.code(), Some(1));
        }
    }
}

#[tokio::test]
async fn the_keepalive_flags_disconnect_an_unresponsive_client() {
    let flags = ["--grpc-keepalive-interval=1s", "--grpc-keepalive-timeout=1s"];
    let cluster = Cluster::start("keepalive", 1, &flags).await;
    let mut client =
        TcpStream::connect(("127.0.0.1", cluster.members[0].client_port)).await.expect("the member is listening");
    let greeting = [PREFACE, &frame(SETTINGS, 0, 0, &[]), &frame(SETTINGS, ACK, 0, &[])].concat();
    client.write_all(&greeting).await.expect("it reads");
    let mut received = Vec::new();
    // Closing with unread data resets the connection, so the read may fail.
    let _ended = tokio::time::timeout(testkit::TIMEOUT, client.read_to_end(&mut received))
        .await
        .expect("the member disconnects");
    let mut kinds = Vec::new();
    let mut rest = received.as_slice();
    while let [a, b, c, kind, _, _, _, _, _, after @ ..] = rest {
        kinds.push(*kind);
        let length = u32::from_be_bytes([0, *a, *b, *c]) as usize;
        rest = after.get(length..).unwrap_or_default();
    }
    assert!(kinds.contains(&PING), "{kinds:?}");
}
