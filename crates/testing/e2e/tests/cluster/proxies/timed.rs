//! Members behind slow networks.

use super::*;
use futures_util::future::join_all;
use proto::etcdserverpb::{LeaseKeepAliveRequest, LeaseKeepAliveResponse};
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep, sleep_until};

/// Delays the output of a server.
#[derive(Default)]
struct Relay {
    endpoint: String,
    /// The pause after each 10 KB.
    pause: Duration,
    delay: Mutex<Duration>,
    connections: Mutex<Vec<JoinHandle<std::io::Result<()>>>>,
}

impl Relay {
    async fn start(to: &Member, pause: Duration) -> Arc<Relay> {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
        let endpoint = listener.local_addr().expect("an address").to_string();
        let relay = Arc::new(Relay { endpoint, pause, ..Relay::default() });
        let (shared, port) = (relay.clone(), to.client_port);
        tokio::spawn(async move {
            while let Ok((client, _)) = listener.accept().await {
                shared.connections.lock().unwrap().push(tokio::spawn(shared.clone().serve(client, port)));
            }
        });
        relay
    }

    /// Ends when either side closes.
    async fn serve(self: Arc<Relay>, mut client: TcpStream, port: u16) -> std::io::Result<()> {
        let (mut from_server, mut to_server) = http1::connect(port).await?.into_split();
        let ((mut from_client, mut to_client), (queue, mut queued)) = (client.split(), mpsc::unbounded_channel());
        let read = async {
            let mut piece = [0; 10_000];
            while let length @ 1.. = from_server.read(&mut piece).await? {
                drop(queue.send((Instant::now() + *self.delay.lock().unwrap(), piece[..length].to_vec())));
            }
            Ok(())
        };
        let write = async {
            while let Some((at, piece)) = queued.recv().await {
                sleep_until(at).await;
                to_client.write_all(&piece).await?;
                sleep(self.pause).await;
            }
            Ok(())
        };
        tokio::select! {
            copied = tokio::io::copy(&mut from_client, &mut to_server) => copied.map(drop),
            read = read => read,
            written = write => written,
        }
    }
}

/// The delay exceeds the time after which renewals, checks and watches are tried elsewhere.
#[tokio::test]
async fn slow_members_keep_their_streams_and_connections() {
    let check = async |endpoints: usize| {
        let cluster = Cluster::start("proxy-slow", 1, &[]).await;
        let relays = join_all((0..endpoints).map(|_| Relay::start(&cluster.members[0], Duration::ZERO))).await;
        let endpoints: Vec<&str> = relays.iter().map(|relay| relay.endpoint.as_str()).collect();
        let (proxy, direct) = (proxy_for(&cluster, endpoints.join(",")).await, cluster.client());
        let (client, ids) = (proxy.client(), join_all((0..3).map(|_| lease(&direct))).await);
        let (mut events, _) = watch(&proxy, &[], create("w")).await;
        // Long metadata takes the route of a busy client.
        let open = async |token: String| {
            let first = LeaseKeepAliveRequest { id: ids[0] };
            let mut stream =
                Stream::<_, LeaseKeepAliveResponse>::open(&proxy, path::LEASE_KEEP_ALIVE, &[("token", &token)], first)
                    .await;
            stream.next().await;
            stream
        };
        let mut renewals = join_all([1, 5000].map(|bytes| open("t".repeat(bytes)))).await;
        put(&client, "k", "v").await;
        value(&client, "k").await;

        let mut connections = Vec::new();
        for relay in &relays {
            *relay.delay.lock().unwrap() = Duration::from_millis(4400);
            connections.append(&mut relay.connections.lock().unwrap());
        }
        for stream in &renewals {
            ids.iter().for_each(|&id| stream.send(LeaseKeepAliveRequest { id }));
        }
        let (value, revision) = tokio::join!(value(&client, "k"), put(&client, "w", ""));
        assert_eq!((value, revisions_until(&mut events, revision).await), ("v".into(), vec![revision]));
        for stream in &mut renewals {
            for &id in &ids {
                assert_eq!(stream.next().await.id, id);
            }
        }
        assert!(!connections.iter().any(JoinHandle::is_finished), "{}", proxy.log.tail(60));
    };
    join_all([1, 3].map(check)).await;
}

/// Reads a value for four seconds, over one connection.
pub(super) async fn download_slowly(server: &Member) {
    put(&server.client(), "k", vec![0; 400_000]).await;
    let relay = Relay::start(server, Duration::from_millis(100)).await;
    let client = Client::new(quorate_client::Config::to([&relay.endpoint])).expect("a client");
    assert_eq!(in_time("the download", value(&client, "k")).await.len(), 400_000);
    assert_eq!(relay.connections.lock().unwrap().len(), 1);
}

#[tokio::test]
async fn a_slow_download_outlasts_the_keepalive_of_its_server() {
    let flags = ["--grpc-keepalive-interval=1s", "--grpc-keepalive-timeout=1s"];
    let check = async |program| download_slowly(&single("slow-download", program, &flags).await.members[0]).await;
    join_all([testkit::our_program(), testkit::etcd_3_5("etcd"), testkit::etcd_3_7("etcd")].map(check)).await;
}
