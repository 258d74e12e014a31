//! What each listener exposes: gRPC, the gateway and pages.

use crate::caller::{handshake, tcp};
use bytes::Bytes;
use proto::methods::path;
use std::collections::BTreeSet;
use std::path::PathBuf;
use testkit::certificates::{authority, flags, sign};
use testkit::http2::grpc_request;
use testkit::{Cluster, http1, in_time, our_program, until};
use tls::Stream;

const GRPC: &str = "gRPC";
const GATEWAY: &str = "/v3/kv/range";
/// The paths that etcd or Quorate serves on any listener, now or in earlier versions.
const PATHS: &str = "/v3/kv/range /v3beta/kv/range /v2/keys /openapi.json /version /health /livez /readyz /metrics \
                     /debug/vars /debug/pprof/ /debug/pprof/cmdline /debug/requests /debug/events /config/local/log \
                     /members /members/hashkv /members/promote/1 /leases /leases/internal /downgrade/enabled /raft \
                     /raft/probing /raft/snapshot /raft/stream/message/1 /quorate/raft /quorate/chain";

/// A member's listeners.
#[derive(Clone, Copy, Debug)]
struct Setup {
    is_tls: bool,
    has_gateway: bool,
    has_http_urls: bool,
    is_debug: bool,
}

/// The pairs of a listener and what it serves.
type Exposed = BTreeSet<(&'static str, &'static str)>;

async fn exposed(program: PathBuf, setup: Setup) -> Exposed {
    let mut cluster = Cluster::plan_of("exposure", vec![program], &[]);
    let pair = sign(&authority(&cluster.directory), "member", &["localhost"]);
    let member = &mut cluster.members[0];
    let mut listeners =
        vec![("client", member.client_port), ("peer", member.peer_port), ("metrics", cluster.ports.port(2))];
    listeners.extend(setup.has_http_urls.then(|| ("client-http", cluster.ports.port(3))));
    let scheme = if setup.is_tls { "https" } else { "http" };
    for (name, port) in &listeners {
        member.flags(&[&format!("--listen-{name}-urls={scheme}://127.0.0.1:{port}")]);
    }
    member.flags(&[&format!("--enable-grpc-gateway={}", setup.has_gateway)]);
    member.flags(&["--log-level", if setup.is_debug { "debug" } else { "info" }]);
    if setup.is_tls {
        member.arguments.extend(flags("", &pair).into_iter().chain(flags("peer-", &pair)));
    }
    cluster.start_all();
    until("the member to listen", async || http1::connect(listeners[2].1).await.ok()).await;
    until("the member to serve", async || serves_grpc(listeners[0].1, setup).await.then_some(())).await;

    let mut exposed = Exposed::new();
    for (name, port) in listeners {
        exposed.extend(serves_grpc(port, setup).await.then_some((name, GRPC)));
        for path in PATHS.split_whitespace() {
            exposed.extend(serves_path(port, setup, path).await.then_some((name, path)));
        }
    }
    exposed
}

async fn connect(port: u16, setup: Setup, protocol: &'static str) -> Option<Stream> {
    let socket = tcp(port).await;
    if setup.is_tls { handshake(socket, &[protocol], None).await.ok() } else { Some(Stream::Plain(socket)) }
}

/// Whether a gRPC call gets a response message.
async fn serves_grpc(port: u16, setup: Setup) -> bool {
    let call = async {
        let (mut h2, connection) = h2::client::handshake(connect(port, setup, "h2").await?).await.ok()?;
        tokio::spawn(connection);
        let (response, mut body) = h2.send_request(grpc_request(path::STATUS).body(()).unwrap(), false).ok()?;
        body.send_data(Bytes::from_static(&[0; 5]), true).ok()?;
        let mut response = response.await.ok().filter(|response| response.status() == 200)?;
        response.body_mut().data().await?.ok()
    };
    in_time("the end of a call", call).await.is_some_and(|message| !message.is_empty())
}

/// Whether a path has a handler. Any response counts, except the one for unknown paths.
async fn serves_path(port: u16, setup: Setup, path: &str) -> bool {
    let Some(stream) = connect(port, setup, "http/1.1").await else { return false };
    let response = http1::send(stream, http1::request("GET", path, &[], "")).await;
    response.is_ok_and(|response| response.text() != "404 page not found\n")
}

#[tokio::test]
async fn without_the_gateway_only_the_client_port_serves_data() {
    for is_tls in [false, true] {
        let setup = Setup { is_tls, has_gateway: false, has_http_urls: true, is_debug: false };
        let exposed = exposed(our_program(), setup).await;
        let data: Vec<_> = exposed.iter().filter(|(_, what)| [GRPC, GATEWAY].contains(what)).collect();
        assert_eq!(data, [&("client", GRPC)], "{setup:?}");
        assert!(exposed.contains(&("client-http", "/health")), "{setup:?}");
    }
}

#[cfg(feature = "all")]
mod with_etcd {
    use super::*;
    use testkit::etcd_3_7;

    /// The differences that docs/internals/differences.md lists.
    fn additions(setup: Setup, theirs: &Exposed) -> Exposed {
        let mut added = Exposed::from([("peer", "/quorate/raft"), ("peer", "/quorate/chain")]);
        if setup.has_http_urls {
            let pages = theirs.iter().filter(|(listener, _)| *listener == "client-http");
            added.extend(pages.map(|(_, path)| ("client", *path)));
        }
        if setup.has_gateway {
            added.insert(("client", "/openapi.json"));
        }
        if setup.has_gateway && setup.has_http_urls {
            added.extend([("client-http", GRPC), ("client-http", "/openapi.json")]);
        }
        added
    }

    #[tokio::test]
    async fn listeners_expose_what_those_of_etcd_do() {
        for bits in 0..16 {
            let [is_tls, has_gateway, has_http_urls, is_debug] = [1, 2, 4, 8].map(|bit| bits & bit != 0);
            let setup = Setup { is_tls, has_gateway, has_http_urls, is_debug };
            let (ours, theirs) = tokio::join!(exposed(our_program(), setup), exposed(etcd_3_7("etcd"), setup));
            assert_eq!(&ours - &theirs, additions(setup, &theirs), "{setup:?}");
            assert_eq!(&theirs - &ours, Exposed::new(), "{setup:?}");
        }
    }
}
