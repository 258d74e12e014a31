//! The connection of one API server for one resource: its writes, its reads and its watch.
//!
//! The load is an open loop. Each write has a scheduled time, and its latency counts from then, also if it has to wait
//! for an earlier request.

use std::cell::{Cell, RefCell};
use std::time::Duration;

use anyhow::{Context, Result, anyhow, bail, ensure};
use foldhash::HashMap;
use http2::StreamId;
use prost::Message;
use proto::etcdserverpb::watch_request::RequestUnion;
use proto::etcdserverpb::{
    LeaseGrantRequest, LeaseGrantResponse, RangeRequest, RangeResponse, TxnResponse, WatchCreateRequest,
    WatchProgressRequest, WatchRequest, WatchResponse,
};
use proto::methods::path;
use tokio::task::yield_now;
use tokio::time::{Instant, timeout_at};

use super::ledger::{Counts, Ledger};
use super::model::{API_SERVERS, Objects, Overload, PATIENCE, Resource, Size, Step, Write};
use super::reads::{List, possible_counts};
use super::stock::Stock;
use crate::dataset::revision_of;
use crate::grpc;
use crate::histogram::Histogram;
use crate::load::{STREAM_TAG, Wire, endpoint::Endpoint};

/// Requests are sent at multiples of this time, which saves system calls. The delay is part of their latency.
const TICK: Duration = Duration::from_millis(2);

/// The connections share a task. One that always has input yields after this many reads of its socket.
const READS_PER_TURN: u64 = 16;

/// Further writes wait in the schedule.
const IN_FLIGHT_MAX: usize = 1000;

/// The period of reads of the current revision and of pages. Counts take place at every sixtieth.
const READ_PERIOD: Duration = Duration::from_secs(1);
const READS_PER_COUNT: usize = 60;

/// Events share a lease until it has this many, or this age. They outlast a whole search.
const EVENTS_PER_LEASE: usize = 1000;
const LEASE_REUSE: Duration = Duration::from_secs(60);
const EVENT_TTL_SECONDS: i64 = 7 * 24 * 3600;

/// What the connections have measured.
#[derive(Default)]
pub struct Latencies {
    /// From the scheduled time of a write to its response.
    pub writes: Histogram,
    /// From sending a write to each of its events.
    pub lags: Histogram,
    pub gets: Histogram,
    pub pages: Histogram,
    pub counts: Histogram,
    /// The number of progress notifications.
    pub notifications: u64,
}

/// The state that the connections of a run share.
pub struct Run {
    pub size: Size,
    /// The revision before the first write.
    pub revision: i64,
    pub begin: Instant,
    /// The end of the warm-up.
    pub measured_from: Instant,
    /// Set when the run ends. Later requests are not sent.
    pub end: Cell<Option<Instant>>,
    /// The connections that have requests to send, or responses to receive.
    pub busy: Cell<usize>,
    /// One for each resource.
    pub ledgers: [RefCell<Ledger>; Resource::ALL.len()],
    pub latencies: RefCell<Latencies>,
}

/// A request in flight.
enum Call {
    Step(Step, Write),
    Grant,
    /// With the revision that was acknowledged before it.
    Revision(i64),
    /// With the writes that were answered before it.
    Count(Counts),
    Page,
}

/// The lease for new events.
struct Lease {
    id: i64,
    granted: Instant,
    events: usize,
}

/// The connection without its socket.
pub struct Connection<'a> {
    run: &'a Run,
    ledger: &'a RefCell<Ledger>,
    objects: Objects,
    stock: &'a mut Stock,
    /// The place of this connection within each period, between 0 and 1, so that the connections take turns.
    phase: f64,
    cycles_per_second: f64,
    /// The steps and the rounds of reads that were sent.
    steps: usize,
    rounds: usize,
    /// By tag, with the scheduled time.
    calls: HashMap<u32, (Call, Instant)>,
    next_tag: u32,
    lease: Option<Lease>,
    is_granting: bool,
    list: List,
    is_paging: bool,
    wants_progress: bool,
    body: Vec<u8>,
}

impl<'a> Connection<'a> {
    pub fn new(run: &'a Run, stock: &'a mut Stock) -> Self {
        let (resource, connections) = (stock.resource, API_SERVERS * Resource::ALL.len());
        Self {
            run,
            ledger: &run.ledgers[resource as usize],
            objects: Objects::new(resource, &run.size),
            phase: (stock.server * Resource::ALL.len() + resource as usize) as f64 / connections as f64,
            cycles_per_second: resource.cycles_per_second(&run.size) / API_SERVERS as f64,
            stock,
            steps: 0,
            rounds: 0,
            calls: HashMap::default(),
            next_tag: 0,
            lease: None,
            is_granting: false,
            list: List::default(),
            is_paging: false,
            wants_progress: false,
            body: Vec::new(),
        }
    }

    /// Returns only with an error, because the watch must receive the writes of the other connections.
    pub async fn drive(mut self, endpoint: &Endpoint) -> Result<()> {
        let mut wire = Wire::open(endpoint, path::WATCH).await?;
        let watch = wire.connection.open(STREAM_TAG)?;
        let RangeRequest { key, range_end, .. } = self.objects.all();
        let (start_revision, prev_kv, progress_notify) = (self.run.revision + 1, true, true);
        let create =
            WatchCreateRequest { key, range_end, start_revision, prev_kv, progress_notify, ..Default::default() };
        self.send_on_watch(&mut wire, watch, RequestUnion::CreateRequest(create));
        let (mut is_done, mut reads) = (false, 0_u64);
        loop {
            let now = Instant::now();
            let ticks = (now - self.run.begin).div_duration_f64(TICK) as u32;
            let tick = self.run.begin + TICK * ticks;
            self.send_steps(&mut wire, self.run.end.get().unwrap_or(tick), now)?;
            self.send_reads(&mut wire, now)?;
            if std::mem::take(&mut self.wants_progress) {
                self.send_on_watch(&mut wire, watch, RequestUnion::ProgressRequest(WatchProgressRequest {}));
            }
            wire.flush()?;
            if !is_done && self.calls.is_empty() && self.run.end.get().is_some_and(|end| self.next_step() > end) {
                is_done = true;
                self.run.busy.set(self.run.busy.get() - 1);
            }
            let wake = self.next_step().min(self.next_round()).max(tick + TICK);
            if let Ok(read) = timeout_at(wake, wire.read()).await {
                read?;
                let (now, mut result) = (Instant::now(), Ok(()));
                wire.receive(|tag, reply| {
                    if result.is_ok() {
                        result = self.receive(tag, reply, now);
                    }
                })?;
                result.with_context(|| format!("{:?} at {endpoint}", self.objects.resource))?;
                reads += 1;
                if reads.is_multiple_of(READS_PER_TURN) {
                    yield_now().await;
                }
            }
        }
    }

    fn next_step(&self) -> Instant {
        let per_second = self.cycles_per_second * self.objects.resource.cycle().len() as f64;
        self.run.begin + Duration::from_secs_f64((self.steps as f64 + self.phase) / per_second)
    }

    fn next_round(&self) -> Instant {
        self.run.begin + READ_PERIOD.mul_f64(self.rounds as f64 + self.phase)
    }

    /// Sends the steps that are scheduled until this time, in order, as far as they need not wait.
    fn send_steps(&mut self, wire: &mut Wire, until: Instant, now: Instant) -> Result<()> {
        while self.next_step() <= until && self.calls.len() < IN_FLIGHT_MAX && !self.is_granting {
            let due = self.next_step();
            ensure!(now - due < PATIENCE, Overload(format!("the writes are {PATIENCE:?} behind their schedule")));
            let is_usable = |lease: &&mut Lease| lease.events < EVENTS_PER_LEASE && now - lease.granted < LEASE_REUSE;
            let lease = match self.lease.as_mut().filter(is_usable) {
                Some(lease) => {
                    lease.events += 1;
                    lease.id
                }
                None if self.objects.resource == Resource::Events => {
                    self.is_granting = true;
                    let grant = LeaseGrantRequest { ttl: EVENT_TTL_SECONDS, id: 0 };
                    return self.call(wire, path::LEASE_GRANT, &grant, Call::Grant, due);
                }
                None => 0,
            };
            let Some((step, write)) = self.stock.take(self.cycles_per_second.ceil() as usize) else { break };
            self.steps += 1;
            if step == Step::Get {
                self.call(wire, path::RANGE, &get(self.objects.key(write.number)), Call::Step(step, write), due)?;
                continue;
            }
            let is_delete = step == Step::Delete;
            let txn = if is_delete { self.objects.delete_txn(write) } else { self.objects.put_txn(write, lease) };
            self.ledger.borrow_mut().send(write, is_delete, now);
            self.call(wire, path::TXN, &txn, Call::Step(step, write), due)?;
        }
        Ok(())
    }

    /// Sends a round of reads, if one is due.
    fn send_reads(&mut self, wire: &mut Wire, now: Instant) -> Result<()> {
        let due = self.next_round();
        if due > now {
            return Ok(());
        }
        self.rounds += 1;
        ensure!(
            self.calls.values().all(|(_, due)| now - *due < PATIENCE),
            Overload(format!("a request has no response after {PATIENCE:?}"))
        );
        if self.run.end.get().is_some() {
            return Ok(());
        }
        let Ledger { acknowledged, answered, .. } = *self.ledger.borrow();
        let revision = get(self.objects.resource.prefix().trim_end_matches('/').into());
        self.call(wire, path::RANGE, &revision, Call::Revision(acknowledged), due)?;
        if (self.rounds - 1) % READS_PER_COUNT == (self.phase * READS_PER_COUNT as f64) as usize {
            let count = RangeRequest { count_only: true, ..self.objects.all() };
            self.call(wire, path::RANGE, &count, Call::Count(answered), due)?;
        }
        if self.objects.resource == Resource::Pods && !self.is_paging {
            self.is_paging = true;
            self.call(wire, path::RANGE, &self.list.request(&self.objects), Call::Page, due)?;
        }
        Ok(())
    }

    fn call(
        &mut self,
        wire: &mut Wire,
        path: &'static str,
        body: &impl Message,
        call: Call,
        due: Instant,
    ) -> Result<()> {
        grpc::frame(body, &mut self.body);
        self.next_tag += 1;
        self.calls.insert(self.next_tag, (call, due));
        wire.connection.request_to(path, self.next_tag, &self.body)
    }

    fn send_on_watch(&mut self, wire: &mut Wire, watch: StreamId, request: RequestUnion) {
        grpc::frame(&WatchRequest { request_union: Some(request) }, &mut self.body);
        wire.connection.send(watch, &self.body);
    }

    fn receive(&mut self, tag: u32, reply: Result<&[u8], String>, now: Instant) -> Result<()> {
        if tag == STREAM_TAG {
            return self.receive_events(&decode(reply)?, now);
        }
        let (call, due) = self.calls.remove(&tag).expect("each tag is reported once");
        let (mut latencies, mut ledger) = (self.run.latencies.borrow_mut(), self.ledger.borrow_mut());
        let histogram = match call {
            Call::Step(Step::Get, write) => {
                let RangeResponse { kvs, .. } = decode(reply)?;
                let [kv] = kvs.as_slice() else { bail!("a get of one object found {}", kvs.len()) };
                let found = Write { number: self.objects.parse(kv)?.number, previous: kv.mod_revision };
                ensure!(found == write, "a get found {found:?}, expected {write:?}");
                self.stock.release(write.number, write.previous);
                &mut latencies.gets
            }
            Call::Step(step, write) => {
                let response: TxnResponse = decode(reply)?;
                ensure!(response.succeeded, "the comparison of {write:?} failed");
                let revision = revision_of(response.header.as_ref())?;
                ledger.answer(write, step == Step::Delete, revision)?;
                self.stock.release(write.number, revision);
                &mut latencies.writes
            }
            Call::Grant => {
                let LeaseGrantResponse { id, ttl, error, .. } = decode(reply)?;
                ensure!(id != 0 && ttl == EVENT_TTL_SECONDS, "lease {id:x} was granted for {ttl} s {error}");
                (self.lease, self.is_granting) = (Some(Lease { id, granted: now, events: 0 }), false);
                return Ok(());
            }
            Call::Revision(floor) => {
                let revision = revision_of(decode::<RangeResponse>(reply)?.header.as_ref())?;
                ensure!(revision >= floor, "a stale read: revision {revision}, but {floor} was acknowledged before");
                self.wants_progress = true;
                &mut latencies.gets
            }
            Call::Count(answered) => {
                let (count, possible) = (decode::<RangeResponse>(reply)?.count, possible_counts(answered, ledger.sent));
                ensure!(possible.contains(&count), "a count is {count}, expected {possible:?}");
                &mut latencies.counts
            }
            Call::Page => {
                self.is_paging = false;
                if reply.as_ref().is_err_and(|reason| reason.contains("compacted")) {
                    self.list.unpin();
                    return Ok(());
                }
                self.list.advance(&self.objects, &decode(reply)?)?;
                &mut latencies.pages
            }
        };
        if due >= self.run.measured_from {
            histogram.record(now - due);
        }
        Ok(())
    }

    fn receive_events(&self, response: &WatchResponse, now: Instant) -> Result<()> {
        ensure!(!response.canceled, Overload(format!("the watch was cancelled {}", response.cancel_reason)));
        let (mut latencies, mut ledger) = (self.run.latencies.borrow_mut(), self.ledger.borrow_mut());
        if response.events.is_empty() && !response.created {
            ledger.notify(self.stock.server, revision_of(response.header.as_ref())?);
            latencies.notifications += u64::from(now >= self.run.measured_from);
        }
        for event in &response.events {
            let sent = ledger.event(&self.objects, self.stock.server, event)?;
            if now >= self.run.measured_from {
                latencies.lags.record(now - sent);
            }
        }
        Ok(())
    }
}

/// The API server's read of one key.
fn get(key: bytes::Bytes) -> RangeRequest {
    RangeRequest { key, limit: 1, ..Default::default() }
}

/// A server that refuses a request does not carry the load.
fn decode<M: Message + Default>(reply: Result<&[u8], String>) -> Result<M> {
    grpc::message(reply.map_err(Overload)?).map_err(|reason| anyhow!(reason))
}
