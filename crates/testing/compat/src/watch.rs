//! The watch streams of one side, and the events that their watchers expect.
//!
//! The batching of events depends on timing. So the comparison covers each watcher's list of events, and the responses
//! to create and cancel requests. An additional watcher of all keys provides the full event log, from which the
//! expected events of the others follow. [`Watched::take`] checks the rules for batches.

use crate::timeout::{TIMED_OUT, with_timeout};
use futures_util::stream;
use proto::etcdserverpb::watch_request::RequestUnion;
use proto::etcdserverpb::{WatchCreateRequest, WatchRequest, WatchResponse};
use proto::mvccpb::Event;
use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};
use testkit::grpc::ready;
use tokio::sync::mpsc;
use tonic::codegen::http::uri::PathAndQuery;
use tonic::transport::Channel;
use tonic_prost::ProstCodec;

/// The number of watch streams in a lane.
pub const STREAMS: usize = 3;
/// Timeout for an event or response.
const TIMEOUT: Duration = Duration::from_secs(30);
/// Capacity of a stream's request and response queues.
const QUEUE: usize = 1 << 14;

/// The client-side state of a watcher.
#[derive(Debug, Default)]
pub struct Watched {
    requested: WatchCreateRequest,
    /// The first revision it expects.
    from: i64,
    /// Events received but not yet compared.
    events: Vec<Event>,
    /// The total number of events received.
    received: usize,
    /// The last revision that was received.
    last: i64,
    unfinished: bool,
    /// It will be cancelled, because its start is compacted.
    is_compacted: bool,
    /// It may still be reading history.
    behind: bool,
    end: Option<WatchResponse>,
}

impl Watched {
    fn expects(&self, event: &Event) -> bool {
        let Some(kv) = &event.kv else { return false };
        if kv.mod_revision < self.from || self.requested.filters.contains(&event.r#type) {
            return false;
        }
        let first: &[u8] = if self.requested.key.is_empty() { b"\0" } else { &self.requested.key };
        match &self.requested.range_end[..] {
            b"" => kv.key[..] == *first,
            b"\0" => kv.key[..] >= *first,
            end => kv.key[..] >= *first && kv.key[..] < *end,
        }
    }

    fn take(&mut self, response: WatchResponse) -> Result<(), String> {
        if response.canceled {
            self.end = Some(response);
            return Ok(());
        }
        let header = response.header.as_ref().map_or(0, |header| header.revision);
        let revision = |event: &Event| event.kv.as_ref().map_or(0, |kv| kv.mod_revision);
        let first = response.events.first().map_or(header, revision);
        let last = response.events.last().map_or(header, revision);
        if header < last || first < self.last || (first == self.last && !response.events.is_empty() && !self.unfinished)
        {
            return Err(format!("a response that must not follow revision {}: {response:?}", self.last));
        }
        if response.fragment && !self.requested.fragment {
            return Err(format!("an unrequested fragment: {response:?}"));
        }
        if !response.events.is_empty() {
            self.last = last;
            self.unfinished = response.fragment;
        }
        self.received += response.events.len();
        self.events.extend(response.events);
        Ok(())
    }
}

struct Stream {
    channel: Channel,
    out: mpsc::Sender<WatchRequest>,
    responses: mpsc::Receiver<Result<WatchResponse, tonic::Status>>,
    member: usize,
    watchers: BTreeMap<i64, Watched>,
    /// Answers to progress requests.
    progress: Vec<WatchResponse>,
    created: Vec<WatchResponse>,
    /// Watchers ended by a compaction. Cancelling one produces a second response.
    ended: BTreeSet<i64>,
    repeated_cancels: Vec<WatchResponse>,
}

impl Stream {
    async fn open(channel: &Channel, member: usize) -> Result<Stream, tonic::Status> {
        let (out, requests) = mpsc::channel(QUEUE);
        let mut grpc = with_timeout("Watch", ready(channel)).await?.max_decoding_message_size(usize::MAX);
        let requested = stream::unfold(requests, |mut requests: mpsc::Receiver<WatchRequest>| async {
            requests.recv().await.map(|request| (request, requests))
        });
        let path = PathAndQuery::from_static("/etcdserverpb.Watch/Watch");
        // The headers may arrive only with the first response, so a task awaits them.
        let (forward, responses) = mpsc::channel(QUEUE);
        tokio::spawn(async move {
            let started = grpc.streaming(tonic::Request::new(requested), path, ProstCodec::default()).await;
            let mut responses = match started {
                Ok(responses) => responses.into_inner(),
                Err(status) => return forward.send(Err(status)).await.unwrap_or(()),
            };
            loop {
                let response = match responses.message().await {
                    Ok(Some(response)) => Ok(response),
                    Ok(None) => return,
                    Err(status) => Err(status),
                };
                if forward.send(response).await.is_err() {
                    return;
                }
            }
        });
        let (watchers, progress, created) = (BTreeMap::new(), Vec::new(), Vec::new());
        let (ended, repeated_cancels) = (BTreeSet::new(), Vec::new());
        Ok(Stream {
            channel: channel.clone(),
            out,
            responses,
            member,
            watchers,
            progress,
            created,
            ended,
            repeated_cancels,
        })
    }

    /// Processes the next response. Returns false on timeout.
    async fn next(&mut self, deadline: Instant) -> Result<bool, String> {
        let Ok(response) = tokio::time::timeout_at(deadline.into(), self.responses.recv()).await else {
            return Ok(false);
        };
        let response =
            response.ok_or("the watch stream ended")?.map_err(|status| format!("the stream ended: {status}"))?;
        if response.created {
            self.created.push(response);
        } else if response.watch_id == -1 && response.events.is_empty() && !response.canceled {
            self.progress.push(response);
        } else if response.canceled && self.ended.remove(&response.watch_id) {
            self.repeated_cancels.push(response);
        } else if let Some(watcher) = self.watchers.get_mut(&response.watch_id) {
            if response.compact_revision != 0 {
                self.ended.insert(response.watch_id);
            }
            watcher.take(response)?;
        } else {
            return Err(format!("a response for an unknown watcher: {response:?}"));
        }
        Ok(true)
    }

    /// Processes the next response, which must arrive before the deadline.
    async fn expect_next(&mut self, deadline: Instant) -> Result<(), String> {
        if self.next(deadline).await? { Ok(()) } else { Err(format!("{TIMED_OUT} for a response")) }
    }

    /// Waits for the expected events of each watcher. They are already in `log`, so a timeout means that they are lost.
    async fn settle(&mut self, log: &[Event]) -> Result<(), String> {
        let ids: Vec<i64> = self.watchers.keys().copied().collect();
        for id in ids {
            let expected = log.iter().filter(|event| self.watchers[&id].expects(event)).count();
            loop {
                let watcher = &self.watchers[&id];
                if watcher.end.is_some() || (!watcher.is_compacted && watcher.received >= expected) {
                    break;
                }
                let message =
                    format!("watcher {id} has {} of {expected} events: {:?}", watcher.received, watcher.requested);
                match self.next(Instant::now() + TIMEOUT).await {
                    Ok(true) => {}
                    Ok(false) => return Err(format!("{message}, and no more came in {TIMEOUT:?}")),
                    Err(why) => return Err(format!("{message}: {why}")),
                }
            }
        }
        Ok(())
    }
}

/// The watch streams of one side.
#[derive(Default)]
pub struct Streams {
    streams: [Option<Stream>; STREAMS],
    all: Option<Stream>,
    /// All events so far, from the watcher of all keys.
    log: Vec<Event>,
    /// The number of events that `read` has returned.
    read: usize,
}

impl Streams {
    /// Sends one message. Returns its response, if that is comparable.
    pub async fn send(
        &mut self,
        number: usize,
        channel: (&Channel, usize),
        request: &WatchRequest,
        (current, compacted): (i64, i64),
    ) -> Result<Vec<WatchResponse>, String> {
        self.read_all(channel, current).await?;
        if self.streams[number].is_none() {
            let opened = Stream::open(channel.0, channel.1).await.map_err(|status| status.to_string())?;
            self.streams[number] = Some(opened);
        }
        let stream = self.streams[number].as_mut().expect("just opened");
        let deadline = Instant::now() + TIMEOUT;
        match &request.request_union {
            Some(RequestUnion::CreateRequest(create)) => {
                stream.post(request).await?;
                while stream.created.is_empty() {
                    stream.expect_next(deadline).await?;
                }
                let created = stream.created.remove(0);
                if !created.canceled {
                    let current = created.header.as_ref().map_or(0, |header| header.revision);
                    let from = if create.start_revision == 0 { current + 1 } else { create.start_revision };
                    let (is_compacted, behind) = (from < compacted, from <= current);
                    let watcher =
                        Watched { requested: create.clone(), from, is_compacted, behind, ..Watched::default() };
                    stream.watchers.insert(created.watch_id, watcher);
                }
                Ok(vec![created])
            }
            Some(RequestUnion::CancelRequest(cancel)) => {
                stream.settle(&self.log).await?;
                let known = stream.watchers.get(&cancel.watch_id).is_some_and(|watcher| watcher.end.is_none());
                stream.post(request).await?;
                while stream.ended.contains(&cancel.watch_id) {
                    stream.expect_next(deadline).await?;
                }
                while known && stream.watchers[&cancel.watch_id].end.is_none() {
                    stream.expect_next(deadline).await?;
                }
                Ok(std::mem::take(&mut stream.repeated_cancels))
            }
            Some(RequestUnion::ProgressRequest(_)) => {
                stream.settle(&self.log).await?;
                stream.caught_up(&self.log).await?;
                // Excluded: progress-unsynced.
                let alive: Vec<&Watched> = stream.watchers.values().filter(|watcher| watcher.end.is_none()).collect();
                let current = last_revision(&self.log);
                if !stream.ended.is_empty()
                    || alive.is_empty()
                    || alive.iter().any(|watcher| watcher.from > current + 1)
                {
                    return Ok(Vec::new());
                }
                stream.post(request).await?;
                while stream.progress.is_empty() {
                    stream.expect_next(deadline).await?;
                }
                Ok(std::mem::take(&mut stream.progress))
            }
            None => {
                stream.post(request).await?;
                Ok(Vec::new())
            }
        }
    }

    /// Returns what arrived since the last call: the events of the watcher of all keys, then for each watcher one
    /// response with its events and one for its cancellation.
    pub async fn read(&mut self, channel: (&Channel, usize), current: i64) -> Result<Vec<WatchResponse>, String> {
        self.read_all(channel, current).await?;
        let everything = self.log[self.read..].to_vec();
        self.read = self.log.len();
        let mut found = vec![WatchResponse { events: everything, ..WatchResponse::default() }];
        for stream in self.streams.iter_mut().flatten() {
            stream.settle(&self.log).await?;
            stream.caught_up(&self.log).await?;
            for (&watch_id, watcher) in &mut stream.watchers {
                let events = std::mem::take(&mut watcher.events);
                if !events.is_empty() {
                    found.push(WatchResponse { watch_id, events, ..WatchResponse::default() });
                }
                found.extend(watcher.end.clone());
            }
            stream.watchers.retain(|_, watcher| watcher.end.is_none());
        }
        Ok(found)
    }

    /// Which streams go through this member.
    pub fn through(&self, member: usize) -> Vec<usize> {
        let through = |number: &usize| self.streams[*number].as_ref().is_some_and(|stream| stream.member == member);
        (0..STREAMS).filter(through).collect()
    }

    /// The member that a stream goes through, if it is open.
    pub fn member(&self, number: usize) -> Option<usize> {
        self.streams[number].as_ref().map(|stream| stream.member)
    }

    /// Closes a stream; the next message opens another.
    pub fn close(&mut self, number: usize) {
        self.streams[number] = None;
    }

    /// Closes the watcher of all keys if it goes through this member.
    pub fn leave(&mut self, member: usize) {
        if self.all.as_ref().is_some_and(|stream| stream.member == member) {
            self.all = None;
        }
    }

    async fn read_all(&mut self, (channel, member): (&Channel, usize), current: i64) -> Result<(), String> {
        if self.all.is_none() {
            let mut stream = Stream::open(channel, member).await.map_err(|status| status.to_string())?;
            let from = last_revision(&self.log) + 1;
            let create =
                WatchCreateRequest { range_end: "\0".into(), start_revision: from, ..WatchCreateRequest::default() };
            stream.post(&WatchRequest { request_union: Some(RequestUnion::CreateRequest(create.clone())) }).await?;
            stream.watchers.insert(0, Watched { requested: create, from, ..Watched::default() });
            self.all = Some(stream);
        }
        let stream = self.all.as_mut().expect("just opened");
        while last_revision(&self.log) < current {
            let reached = last_revision(&self.log);
            match stream.next(Instant::now() + TIMEOUT).await {
                Ok(true) => {}
                Ok(false) => {
                    return Err(format!(
                        "revision {current} is committed, but a watch of all keys stopped at {reached}"
                    ));
                }
                Err(why) => return Err(format!("watching everything up to {current}: {why}")),
            }
            let watcher = stream.watchers.get_mut(&0).expect("it is never removed");
            if let Some(end) = &watcher.end {
                return Err(format!("the watcher of all keys was cancelled: {end:?}"));
            }
            self.log.append(&mut watcher.events);
        }
        Ok(())
    }
}

impl Stream {
    async fn post(&self, request: &WatchRequest) -> Result<(), String> {
        self.out.send(request.clone()).await.map_err(|_| "the watch stream ended".to_owned())
    }

    /// Waits until no watcher is reading history. A member serves all lagging watchers in one pass, so they are done
    /// when an additional lagging watcher receives an event.
    async fn caught_up(&mut self, log: &[Event]) -> Result<(), String> {
        let current = last_revision(log);
        let behind = |watcher: &Watched| watcher.behind && !watcher.is_compacted && watcher.end.is_none();
        if log.is_empty() || !self.watchers.values().any(behind) {
            return Ok(());
        }
        let requested = WatchCreateRequest { range_end: "\0".into(), start_revision: current, ..Default::default() };
        replay(&self.channel, &requested, current).await.map_err(|status| format!("one more watcher: {status}"))?;
        self.watchers.values_mut().for_each(|watcher| watcher.behind = false);
        Ok(())
    }
}

fn last_revision(log: &[Event]) -> i64 {
    log.last().and_then(|event| event.kv.as_ref()).map_or(1, |kv| kv.mod_revision)
}

/// All responses of a watch of all keys on a new stream, until it reaches `current` or is cancelled.
pub async fn replay(
    channel: &Channel,
    create: &WatchCreateRequest,
    current: i64,
) -> Result<Vec<WatchResponse>, tonic::Status> {
    let mut stream = Stream::open(channel, 0).await?;
    let request = WatchRequest { request_union: Some(RequestUnion::CreateRequest(create.clone())) };
    stream.post(&request).await.map_err(tonic::Status::aborted)?;
    let mut found: Vec<WatchResponse> = Vec::new();
    loop {
        let Ok(response) = tokio::time::timeout(TIMEOUT, stream.responses.recv()).await else {
            return Err(match found.len() {
                0 => tonic::Status::deadline_exceeded(format!("{TIMED_OUT} for a response")),
                // The watch is being served, so missing events are lost.
                count => tonic::Status::aborted(format!("revision {current} is not among {count} responses")),
            });
        };
        let response = response.ok_or_else(|| tonic::Status::aborted("the watch stream ended"))??;
        let reached = response.events.last().and_then(|event| event.kv.as_ref()).map_or(1, |kv| kv.mod_revision);
        let nothing = response.created && create.start_revision > current;
        let over = response.canceled || nothing || (reached >= current && !response.fragment);
        found.push(response);
        if over {
            return Ok(found);
        }
    }
}
