//! `etcd gateway` and `etcd grpc-proxy`, in front of real members.

mod bystanders;
mod calls;
mod gateway;
mod outages;
mod permissions;
#[cfg(feature = "all")]
mod privileged;
mod start;
#[cfg(feature = "all")]
mod timed;
mod watches;
#[cfg(feature = "all")]
mod with_tools;

use bytes::Bytes;
use futures_util::stream;
use proto::etcdserverpb::watch_request::RequestUnion;
use proto::etcdserverpb::{
    LeaseGrantRequest, PutRequest, RangeRequest, WatchCreateRequest, WatchRequest, WatchResponse,
};
use proto::methods::path;
use quorate_client::Client;
use std::path::PathBuf;
use testkit::{Cluster, Member, grpc, http1, in_time, until};
use tokio::sync::mpsc;
use tonic::{Status, Streaming};

/// A proxy for all members, which is not started. `number` selects its port.
fn plan(command: &str, program: PathBuf, cluster: &Cluster, number: u16) -> Member {
    let endpoints: Vec<String> = cluster.members.iter().map(Member::endpoint).collect();
    Member::proxy(command, program, &cluster.directory, cluster.ports.port(6 + number), &endpoints)
}

async fn launch(mut proxy: Member, flags: &[&str]) -> Member {
    proxy.flags(flags);
    proxy.start();
    proxy.logged("successfully notified init daemon").await;
    assert_eq!(proxy.describe_exit(), None);
    proxy
}

pub(crate) async fn grpc_proxy(cluster: &Cluster, flags: &[&str]) -> Member {
    launch(plan("grpc-proxy", testkit::our_program(), cluster, 0), flags).await
}

/// A gRPC proxy for one endpoint, on the second port for proxies.
async fn proxy_for(cluster: &Cluster, endpoint: String) -> Member {
    let port = cluster.ports.port(7);
    launch(Member::proxy("grpc-proxy", testkit::our_program(), &cluster.directory, port, &[endpoint]), &[]).await
}

async fn single(title: &str, program: PathBuf, flags: &[&str]) -> Cluster {
    let mut cluster = Cluster::plan_of(title, vec![program], flags);
    cluster.start_all();
    cluster.leader().await;
    cluster
}

async fn lease(client: &Client) -> i64 {
    client.lease_grant(LeaseGrantRequest { ttl: 600, id: 0 }).await.expect("a lease").id
}

async fn value(client: &Client, key: &'static str) -> Bytes {
    client.range(serializable(key)).await.expect("a range").kvs.pop().unwrap_or_default().value
}

/// The value of a metric, which is named with its labels.
pub async fn metric(of: &Member, page: &str, name: &str) -> i64 {
    let text = http1::get(of.client_port, page).await.text();
    let value = text.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(' ')?.parse().ok());
    value.unwrap_or_else(|| panic!("no {name} in {text}"))
}

fn serializable(key: &'static str) -> RangeRequest {
    RangeRequest { key: key.into(), serializable: true, ..RangeRequest::default() }
}

fn create(key: &'static str) -> WatchCreateRequest {
    WatchCreateRequest { key: key.into(), ..WatchCreateRequest::default() }
}

/// A stream on its own connection. Unlike the client library, it does not resume.
struct Stream<M, R> {
    requests: mpsc::UnboundedSender<M>,
    responses: Streaming<R>,
}

impl<M: prost::Message + 'static, R: prost::Message + Default + 'static> Stream<M, R> {
    async fn open(to: &Member, path: &'static str, metadata: &[(&'static str, &str)], first: M) -> Stream<M, R> {
        let (requests, mut receiver) = mpsc::unbounded_channel();
        assert!(requests.send(first).is_ok());
        let mut request = tonic::Request::new(stream::poll_fn(move |context| receiver.poll_recv(context)));
        for (name, value) in metadata {
            request.metadata_mut().insert(*name, value.parse().expect("ASCII"));
        }
        let responses = grpc::bidi(&grpc::channel(to), path, request).await.expect("the stream opens");
        Stream { requests, responses }
    }

    fn send(&self, request: M) {
        assert!(self.requests.send(request).is_ok());
    }

    async fn try_next(&mut self) -> Result<R, Status> {
        Ok(in_time("a response", self.responses.message()).await?.expect("the stream is open"))
    }

    async fn next(&mut self) -> R {
        self.try_next().await.expect("a response")
    }
}

type Watch = Stream<WatchRequest, WatchResponse>;

fn request(request: RequestUnion) -> WatchRequest {
    WatchRequest { request_union: Some(request) }
}

/// Opens a stream with one watch, and returns the first response.
async fn watch(to: &Member, metadata: &[(&'static str, &str)], create: WatchCreateRequest) -> (Watch, WatchResponse) {
    let mut stream = Watch::open(to, path::WATCH, metadata, request(RequestUnion::CreateRequest(create))).await;
    let created = stream.next().await;
    assert!(created.created, "{created:?}");
    (stream, created)
}

/// Reads the revisions of events until one is at least `last`.
async fn revisions_until(stream: &mut Watch, last: i64) -> Vec<i64> {
    let mut revisions = Vec::new();
    while revisions.last().is_none_or(|revision| *revision < last) {
        let response = stream.next().await;
        assert!(!response.canceled, "{response:?}");
        revisions.extend(response.events.iter().map(|event| event.kv.as_ref().expect("a key").mod_revision));
    }
    revisions
}
