//! Additional listeners, socket options and keepalive.

use testkit::http2_frames::{ACK, PING, SETTINGS, client_preface, frame, read};
use testkit::{Cluster, Ports, http1, in_time};
use tokio::io::AsyncWriteExt;
use tokio::net::TcpSocket;

#[tokio::test]
async fn clients_are_served_at_the_http_urls_too() {
    let spare = Ports::reserve();
    let url = format!("http://127.0.0.1:{}", spare.port(0));
    let cluster = Cluster::start("http-urls", 1, &["--listen-client-http-urls", &url]).await;
    for port in [spare.port(0), cluster.members[0].client_port] {
        assert_eq!(http1::get(port, "/health").await.status, 200, "{port}");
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
            let stopped = cluster.members[0].ended().await;
            assert_eq!(stopped.status.code(), Some(1));
            let output = stopped.log;
            let reason = format!("cannot listen on port {}: Address already in use", cluster.members[0].peer_port);
            assert!(output.contains(&reason), "{output}");
        }
    }
}

#[tokio::test]
async fn the_keepalive_flags_disconnect_an_unresponsive_client() {
    let flags = ["--grpc-keepalive-interval=1s", "--grpc-keepalive-timeout=1s"];
    let cluster = Cluster::start("keepalive", 1, &flags).await;
    let mut client = http1::connect(cluster.members[0].client_port).await.expect("the member is listening");
    client.write_all(&[client_preface(), frame(SETTINGS, ACK, 0, &[])].concat()).await.expect("it reads");
    let mut kinds = Vec::new();
    let receive = async {
        while let Ok(frame) = read(&mut client).await {
            kinds.push(frame.kind);
        }
    };
    in_time("the end of the connection", receive).await;
    assert!(kinds.contains(&PING), "{kinds:?}");
}
