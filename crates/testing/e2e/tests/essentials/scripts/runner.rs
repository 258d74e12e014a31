//! Runs the steps of a script against a member.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use h2::SendStream;
use h2::client::ResponseFuture;
use prost::Message;
use proto::etcdserverpb::watch_request::RequestUnion;
use proto::etcdserverpb::{
    AlarmRequest, AlarmResponse, CompactionRequest, CompactionResponse, DeleteRangeResponse, LeaseGrantRequest,
    LeaseGrantResponse, LeaseKeepAliveRequest, LeaseKeepAliveResponse, LeaseLeasesRequest, LeaseLeasesResponse,
    LeaseRevokeRequest, LeaseRevokeResponse, LeaseTimeToLiveRequest, LeaseTimeToLiveResponse, PutResponse,
    RangeResponse, TxnResponse, WatchCancelRequest, WatchProgressRequest, WatchRequest, WatchResponse,
};
use proto::methods::path;
use tokio::time::timeout;

use super::script::{Command, Step};
use super::tokens::Tokens;
use super::{parse, render};
use testkit::http2::{Client, Reader, frame, messages};
use testkit::{TIMEOUT, http1};

/// A remaining TTL within this many seconds of the granted one is shown as `all`.
const FRESH_SECONDS: i64 = 10;
/// How long to wait for unexpected responses at the end of a script.
const QUIET: Duration = Duration::from_millis(20);

/// The flow-control window. It is large, so that unread responses block nothing.
const WINDOW_BYTES: u32 = 16 << 20;

pub struct Runner {
    port: u16,
    client: Client,
    /// The watch streams by name. The default stream is "".
    streams: BTreeMap<String, Stream>,
}

/// One watch stream.
struct Stream {
    /// Keeps the stream's connection open.
    _client: Client,
    send: SendStream<Bytes>,
    /// Pending until the first response, because etcd sends no headers before it.
    head: Option<ResponseFuture>,
    received: Option<Reader>,
}

async fn connect(port: u16) -> Client {
    let stream = http1::connect(port).await.expect("the member listens");
    let mut builder = h2::client::Builder::new();
    builder.initial_window_size(WINDOW_BYTES).initial_connection_window_size(WINDOW_BYTES);
    Client::with(stream, &builder).await
}

impl Runner {
    pub async fn new(port: u16) -> Runner {
        Runner { port, client: connect(port).await, streams: BTreeMap::new() }
    }

    /// Runs the commands of a step and returns the formatted responses.
    pub async fn run(&mut self, step: &Step) -> Vec<String> {
        let mut output = Vec::new();
        for command in &step.commands {
            let answer = timeout(TIMEOUT, self.command(command)).await;
            output.extend(answer.unwrap_or_else(|_| vec![format!("no answer to {}", command.text)]));
        }
        output
    }

    /// Returns a watch response or the end of a stream that no step has read, if there is one.
    pub async fn unread(&mut self) -> Option<String> {
        for stream in self.streams.values_mut() {
            if let Ok(response) = timeout(QUIET, stream.next()).await {
                return Some(format!("{response:?}"));
            }
        }
        None
    }

    async fn command(&mut self, command: &Command) -> Vec<String> {
        let mut tokens = Tokens::of(&command.text);
        let name = tokens.take();
        if name.starts_with("watch") || ["receive", "cancel", "progress"].contains(&name) {
            return self.watching(name, tokens).await;
        }
        match self.unary(name, tokens, command).await {
            Ok(lines) => lines,
            Err((code, message)) => vec![format!("error {code} {message}")],
        }
    }

    async fn unary(
        &mut self,
        name: &str,
        mut tokens: Tokens<'_>,
        command: &Command,
    ) -> Result<Vec<String>, (String, String)> {
        Ok(match name {
            "put" => {
                let response: PutResponse = self.call(path::PUT, parse::put(tokens)).await?;
                let mut output = vec![format!("put {}", render::at(&response.header))];
                output.extend(render::before(response.prev_kv.as_slice()));
                output
            }
            "get" => {
                let response: RangeResponse = self.call(path::RANGE, parse::range(tokens)).await?;
                render::range(&response, &render::at(&response.header))
            }
            "del" => {
                let response: DeleteRangeResponse = self.call(path::DELETE_RANGE, parse::delete(tokens)).await?;
                let mut output = vec![format!("deleted {} {}", response.deleted, render::at(&response.header))];
                output.extend(render::before(&response.prev_kvs));
                output
            }
            "txn" => {
                tokens.end();
                let response: TxnResponse = self.call(path::TXN, parse::txn(&command.below)).await?;
                render::txn(&response, &render::at(&response.header))
            }
            "compact" => {
                let request = CompactionRequest { revision: tokens.take_number(), physical: tokens.has("physical") };
                tokens.end();
                let response: CompactionResponse = self.call(path::COMPACT, request).await?;
                vec![format!("compacted {}", render::at(&response.header))]
            }
            "grant" => {
                let request = LeaseGrantRequest { id: tokens.take_number(), ttl: tokens.number("ttl") };
                tokens.end();
                let asked = request.id;
                let response: LeaseGrantResponse = self.call(path::LEASE_GRANT, request).await?;
                let id = match asked {
                    0 if response.id > 0 => "of its choice".to_owned(),
                    _ => response.id.to_string(),
                };
                vec![format!("lease {id} ttl {} {}", response.ttl, render::at(&response.header))]
            }
            "revoke" => {
                let request = LeaseRevokeRequest { id: tokens.take_number() };
                tokens.end();
                let response: LeaseRevokeResponse = self.call(path::LEASE_REVOKE, request).await?;
                vec![format!("revoked {}", render::at(&response.header))]
            }
            "ttl" => {
                let request = LeaseTimeToLiveRequest { id: tokens.take_number(), keys: tokens.has("keys") };
                tokens.end();
                let response: LeaseTimeToLiveResponse = self.call(path::LEASE_TIME_TO_LIVE, request).await?;
                let granted = response.granted_ttl;
                let left = match (granted - FRESH_SECONDS..=granted).contains(&response.ttl) && granted > 0 {
                    true => "all".to_owned(),
                    false => response.ttl.to_string(),
                };
                let mut output =
                    format!("lease {} granted {granted} left {left} {}", response.id, render::at(&response.header));
                // etcd returns them in random order.
                let mut keys = response.keys;
                keys.sort();
                for (number, key) in keys.iter().enumerate() {
                    output.push_str(&format!("{} {}", if number == 0 { " keys" } else { "" }, render::text(key)));
                }
                vec![output]
            }
            "leases" => {
                tokens.end();
                let response: LeaseLeasesResponse = self.call(path::LEASE_LEASES, LeaseLeasesRequest {}).await?;
                let ids: Vec<String> = response.leases.iter().map(|lease| lease.id.to_string()).collect();
                vec![format!("leases [{}] {}", ids.join(" "), render::at(&response.header))]
            }
            "keep-alive" => self.keep_alive(tokens).await?,
            "alarm" => self.alarm(tokens).await?,
            other => panic!("{other} is not a command"),
        })
    }

    /// Renews all ids on one stream. Returns the responses in order, or the stream's error.
    async fn keep_alive(&mut self, mut tokens: Tokens<'_>) -> Result<Vec<String>, (String, String)> {
        let mut body = Vec::new();
        while let Some(id) = tokens.take_plain(&[]) {
            let id = String::from_utf8_lossy(&id).parse().expect("the id of a lease");
            body.extend(frame(&LeaseKeepAliveRequest { id }.encode_to_vec()));
        }
        let answer = self.client.call(path::LEASE_KEEP_ALIVE, &[], body).await;
        let kept = |response: LeaseKeepAliveResponse| {
            format!("kept {} ttl {} {}", response.id, response.ttl, render::at(&response.header))
        };
        let output = messages(&answer.body).into_iter().map(kept).collect();
        match answer.grpc() {
            (code, _) if code == "0" => Ok(output),
            refused => Err(refused),
        }
    }

    async fn alarm(&mut self, mut tokens: Tokens<'_>) -> Result<Vec<String>, (String, String)> {
        let kinds = ["none", "nospace", "corrupt"];
        let action = match tokens.take() {
            "get" => 0,
            "on" => 1,
            "off" => 2,
            other => panic!("{other} is not an action on an alarm"),
        };
        let request =
            AlarmRequest { action, alarm: tokens.choice("kind", &kinds), member_id: tokens.number("member") as u64 };
        tokens.end();
        let mut response: AlarmResponse = self.call(path::ALARM, request).await?;
        // etcd lists the kinds in random map order.
        response.alarms.sort_by_key(|alarm| (alarm.alarm, alarm.member_id));
        let name = |kind: i32| usize::try_from(kind).ok().and_then(|kind| kinds.get(kind)).copied().unwrap_or("?");
        let alarms: Vec<String> =
            response.alarms.iter().map(|alarm| format!("{} of {}", name(alarm.alarm), alarm.member_id)).collect();
        Ok(vec![format!("alarms [{}] {}", alarms.join(", "), render::at(&response.header))])
    }

    async fn call<R: Message + Default>(&mut self, path: &str, request: impl Message) -> Result<R, (String, String)> {
        let answer = self.client.ask(path, request).await;
        match answer.grpc() {
            (code, _) if code == "0" => Ok(answer.message()),
            refused => Err(refused),
        }
    }

    /// `watch KEY …`, `cancel ID` and `progress` send a request, and `receive N` reads N responses. Each may name a
    /// stream with `on=NAME`. `watch` also reads one response, which may be an earlier one than its own.
    async fn watching(&mut self, name: &str, mut tokens: Tokens<'_>) -> Vec<String> {
        let stream = tokens.option("on").unwrap_or_default();
        if !self.streams.contains_key(stream) {
            let mut client = connect(self.port).await;
            let call = client.begin(path::WATCH, &[]);
            let opened = Stream { _client: client, send: call.send, head: Some(call.response), received: None };
            self.streams.insert(stream.to_owned(), opened);
        }
        let stream = self.streams.get_mut(stream).expect("the stream was just created");
        let listen = match name {
            "watch" => {
                stream.send(RequestUnion::CreateRequest(parse::watch(tokens)));
                1
            }
            "cancel" => {
                stream.send(RequestUnion::CancelRequest(WatchCancelRequest { watch_id: tokens.take_number() }));
                tokens.end();
                0
            }
            "progress" => {
                tokens.end();
                stream.send(RequestUnion::ProgressRequest(WatchProgressRequest {}));
                0
            }
            "receive" => {
                let count = tokens.take_number();
                tokens.end();
                count
            }
            other => panic!("{other} is not a command"),
        };
        let mut received = Vec::new();
        for _ in 0..listen {
            match stream.next().await {
                Ok(response) => received.push((response.watch_id, render::watch(&response))),
                Err(ended) => received.push((i64::MAX, vec![ended])),
            }
        }
        // Responses are ordered only within one watch.
        received.sort_by_key(|(watch_id, _)| *watch_id);
        received.into_iter().flat_map(|(_, lines)| lines).collect()
    }
}

impl Stream {
    fn send(&mut self, request: RequestUnion) {
        let request = WatchRequest { request_union: Some(request) };
        self.send.send_data(Bytes::from(frame(&request.encode_to_vec())), false).expect("the stream is open");
    }

    /// The next response, or how the stream ended.
    async fn next(&mut self) -> Result<WatchResponse, String> {
        if let Some(head) = &mut self.head {
            self.received = Some(Reader::new(head.await.expect("response headers").into_body()));
            self.head = None;
        }
        let received = self.received.as_mut().expect("the headers have arrived");
        if let Some(response) = received.next().await {
            return Ok(response);
        }
        let (code, message) = received.end().await;
        Err(format!("ended {code} {message}"))
    }
}
