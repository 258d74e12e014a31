//! Members behind slow networks.

use super::*;
use futures_util::future::join_all;
use proto::etcdserverpb::{LeaseKeepAliveRequest, LeaseKeepAliveResponse};
use std::time::Duration;
use testkit::put;
use testkit::relay::{PASS, Piece, Relay, unchanged};
use tokio::time::{sleep, sleep_until};

/// A relay that delays the output of a member, as a long link does.
async fn distant(member: &Member, delay: tokio::sync::watch::Receiver<Duration>) -> Relay {
    Relay::start(0, member.client_port, move |mut connection| {
        let delay = delay.clone();
        let respond = async move |piece: &mut Piece| {
            let due = piece.arrived + *delay.borrow();
            sleep_until(due).await;
            PASS
        };
        async move { connection.filter(unchanged, respond).await }
    })
    .await
}

/// The delay exceeds the time after which renewals, checks and watches are tried elsewhere.
#[tokio::test]
async fn slow_members_keep_their_streams_and_connections() {
    let check = async |endpoints: usize| {
        let cluster = Cluster::start("proxy-slow", 1, &[]).await;
        let delay = tokio::sync::watch::Sender::new(Duration::ZERO);
        let relays = join_all((0..endpoints).map(|_| distant(&cluster.members[0], delay.subscribe()))).await;
        let endpoints: Vec<String> = relays.iter().map(|relay| relay.address.to_string()).collect();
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

        delay.send_replace(Duration::from_millis(4400));
        let accepted: Vec<usize> = relays.iter().map(Relay::accepted).collect();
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
        for (relay, accepted) in relays.iter().zip(accepted) {
            assert_eq!(relay.open().range(..accepted).count(), accepted, "{}", proxy.log.tail(60));
        }
    };
    join_all([1, 3].map(check)).await;
}

/// Reads a value for four seconds, over one connection.
pub(super) async fn download_slowly(server: &Member) {
    put(&server.client(), "k", vec![0; 400_000]).await;
    let throttle = async |piece: &mut Piece| {
        sleep(Duration::from_micros(10) * piece.bytes.len() as u32).await;
        PASS
    };
    let serve =
        move |mut connection: testkit::relay::Connection| async move { connection.filter(unchanged, throttle).await };
    let relay = Relay::start(0, server.client_port, serve).await;

    let client = Client::new(quorate_client::Config::to([relay.address.to_string()])).expect("a client");
    assert_eq!(in_time("the download", value(&client, "k")).await.len(), 400_000);
    assert_eq!((relay.accepted(), relay.open().len()), (1, 1));
}

#[tokio::test]
async fn a_slow_download_outlasts_the_keepalive_of_its_server() {
    let flags = ["--grpc-keepalive-interval=1s", "--grpc-keepalive-timeout=1s"];
    let check = async |program| download_slowly(&single("slow-download", program, &flags).await.members[0]).await;
    join_all([testkit::our_program(), testkit::etcd_3_5("etcd"), testkit::etcd_3_7("etcd")].map(check)).await;
}
