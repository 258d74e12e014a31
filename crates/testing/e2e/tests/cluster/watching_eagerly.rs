//! A stream that has requested progress hears of later revisions without asking, as Kubernetes' consistent reads need.

use futures_util::stream;
use proto::etcdserverpb::watch_request::RequestUnion;
use proto::etcdserverpb::{
    PutResponse, RangeResponse, WatchCreateRequest, WatchProgressRequest, WatchRequest, WatchResponse,
};
use proto::methods::path;
use std::time::Duration;
use testkit::{Cluster, Member, get_request, grpc, in_time, put_request, until};
use tokio::sync::mpsc;
use tokio::time::timeout;
use tonic::transport::Channel;
use tonic::{Request, Streaming};

/// A watch of one key, through another library than ours.
struct Watch {
    channel: Channel,
    requests: mpsc::UnboundedSender<RequestUnion>,
    responses: Streaming<WatchResponse>,
}

impl Watch {
    async fn open(member: &Member) -> Watch {
        let (requests, mut queued) = mpsc::unbounded_channel();
        requests
            .send(RequestUnion::CreateRequest(WatchCreateRequest { key: "own".into(), ..Default::default() }))
            .unwrap();
        let sent = stream::poll_fn(move |context| {
            queued.poll_recv(context).map(|next| next.map(|request| WatchRequest { request_union: Some(request) }))
        });

        let channel = grpc::channel(member);
        let responses = grpc::bidi(&channel, path::WATCH, Request::new(sent)).await.expect("a stream");
        let mut watch = Watch { channel, requests, responses };
        assert!(watch.next().await.created);
        watch
    }

    async fn next(&mut self) -> WatchResponse {
        in_time("a response", self.responses.message()).await.unwrap().expect("the stream is open")
    }

    /// Requests progress several times, and awaits each answer.
    async fn ask(&mut self, times: usize) {
        for _ in 0..times {
            self.requests.send(RequestUnion::ProgressRequest(WatchProgressRequest {})).unwrap();
            assert_eq!(self.next().await.watch_id, -1);
        }
    }

    /// A linearizable read on the connection of the watch.
    async fn read(&self) {
        let range = get_request("absent");
        let _: RangeResponse = grpc::unary(&self.channel, path::RANGE, range).await.expect("a range");
    }

    async fn put(&self, key: &'static str) -> i64 {
        let put = put_request(key, "");
        let response: PutResponse = grpc::unary(&self.channel, path::PUT, put).await.expect("a put");
        response.header.expect("a header").revision
    }

    /// Writes the watched key, and returns the revisions of the notifications before its event.
    async fn notifications(&mut self) -> Vec<i64> {
        self.put("own").await;
        let mut revisions = Vec::new();
        loop {
            let response = self.next().await;
            if !response.events.is_empty() {
                return revisions;
            }
            revisions.push(response.header.expect("a header").revision);
        }
    }
}

/// Whether a write is announced that follows the answers to these requests. A busy machine may miss the short time.
async fn is_announced(member: &Member, requests: usize, reads: bool) -> bool {
    let mut watch = Watch::open(member).await;
    watch.ask(requests).await;

    let revision = watch.put("other").await;
    if reads {
        watch.read().await;
    }
    watch.notifications().await.contains(&revision)
}

#[tokio::test]
async fn a_read_on_its_connection_announces_the_revision_to_a_stream_that_has_asked() {
    let cluster = Cluster::start("eager-read", 1, &[]).await;
    let member = &cluster.members[0];

    assert!(!is_announced(member, 0, true).await);
    assert!(!is_announced(member, 1, false).await);
    until("a read is followed by a notification", async || is_announced(member, 1, true).await.then_some(())).await;
}

#[tokio::test]
async fn a_stream_that_keeps_asking_needs_no_read() {
    let cluster = Cluster::start("eager-paced", 1, &[]).await;

    // The notification waits for its pace, and an event of the watch would take its place, so nothing else is written.
    // A busy machine may send the two requests too far apart.
    let notified = async || {
        let mut watch = Watch::open(&cluster.members[0]).await;
        watch.ask(2).await;
        let revision = watch.put("other").await;
        let response = timeout(Duration::from_secs(2), watch.next()).await.ok()?;
        Some((revision, response))
    };
    let (revision, response) = until("a write is followed by a notification", notified).await;

    assert_eq!(response.watch_id, -1);
    assert_eq!(response.header.expect("a header").revision, revision);
}

#[tokio::test]
async fn the_flag_turns_the_further_notifications_off() {
    let cluster = Cluster::start("eager-off", 1, &["--watch-eager-progress=false"]).await;
    for _ in 0..5 {
        assert!(!is_announced(&cluster.members[0], 2, true).await);
    }
}
