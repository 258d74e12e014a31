//! Runs a sequence against both sides and stops at the first difference.

use crate::cluster::Programs;
use crate::excluded::HASH_AT_COMPACTED;
use crate::lane::{Kind, Lane};
use crate::proxied;
use crate::request::{Request, Step};
use crate::response::Response;
use crate::side::Side;
use anyhow::Result;
use futures_util::future::{join, join_all};
use proto::etcdserverpb::WatchResponse;
use std::path::Path;
use std::time::{Duration, Instant};

/// Limit on concurrent reads.
const CONCURRENT_READS: usize = 32;

/// The real etcd finishes a compaction within this time.
const COMPACTED_WITHIN: Duration = Duration::from_secs(20);
/// The end of a compaction can only be polled.
const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// How often etcd repeats a replay whose batches differ from Quorate's.
const REPLAYS_MAX: usize = 3;

/// Where the two sides differ.
#[derive(Debug)]
pub struct Mismatch {
    /// The step.
    pub at: usize,
    /// A description of both responses.
    pub message: String,
}

/// How a run ended.
pub struct Outcome {
    /// Requests sent to both sides.
    pub requests: u64,
    /// Events received from both sides.
    pub events: u64,
    /// The first difference, if there is one.
    pub mismatch: Option<Mismatch>,
    /// Why the run could not finish, such as a write with an unknown outcome after a leader change.
    pub interrupted: Option<String>,
}

struct Pair {
    real: Side,
    ours: Side,
    requests: u64,
    events: u64,
    lane: Lane,
}

/// The reason why a run stops early.
enum Stop {
    Mismatch(usize, String),
    Interrupted(String),
}

/// Runs the steps on fresh clusters.
pub async fn run(programs: &Programs, scratch: &Path, lane: Lane, steps: &[Step]) -> Result<Outcome> {
    let (real, ours): (&[bool], &[bool]) = match lane.kind {
        Kind::One => (&[false], &[true]),
        Kind::Three => (&[false; 3], &[true; 3]),
        Kind::MixedOne => (&[false], &[true, false, false]),
        Kind::MixedTwo => (&[false], &[true, false, true]),
    };
    let (real, ours) = {
        let start = |members| Side::start(programs, scratch, members, lane);
        join(start(real), start(ours)).await
    };
    let mut pair = Pair { real: real?, ours: ours?, requests: 0, events: 0, lane };
    let ended = pair.run_steps(steps).await;
    let died = pair.real.ended().into_iter().chain(pair.ours.ended()).next();
    let (mut mismatch, mut interrupted) = (None, None);
    match ended {
        Ok(()) => {}
        Err(Stop::Mismatch(at, message)) => mismatch = Some(Mismatch { at, message }),
        Err(Stop::Interrupted(why)) => interrupted = Some(why),
    }
    if let Some(died) = died {
        let at = mismatch.map_or(steps.len(), |mismatch| mismatch.at + 1);
        mismatch = Some(Mismatch { at: at.saturating_sub(1), message: died });
        // A crash is reported, not retried.
        interrupted = None;
    }
    Ok(Outcome { requests: pair.requests, events: pair.events, mismatch, interrupted })
}

impl Pair {
    async fn run_steps(&mut self, steps: &[Step]) -> Result<(), Stop> {
        let mut at = 0;
        while at < steps.len() {
            let reads = |step: &&Step| matches!(step, Step::Send(_, request) if request.only_reads());
            let read_count = steps[at..].iter().take(CONCURRENT_READS).take_while(reads).count();
            if read_count > 1 {
                let compared = join_all(steps[at..at + read_count].iter().map(|step| self.compare(step))).await;
                for (offset, compared) in compared.into_iter().enumerate() {
                    compared.map_err(|(message, _)| Stop::of(at + offset, message))?;
                }
                self.requests += read_count as u64;
                at += read_count;
                continue;
            }
            self.step(at, &steps[at]).await?;
            at += 1;
        }
        Ok(())
    }

    async fn step(&mut self, at: usize, step: &Step) -> Result<(), Stop> {
        match step {
            Step::Send(member, Request::Watch(number, message)) => {
                let sent = Request::Watch(*number, message.clone());
                let open = |side: &Side| side.streams.member(*number).unwrap_or_else(|| side.running(*member));
                let through = (open(&self.real), open(&self.ours));
                let (real, ours) =
                    join(watch(&mut self.real, through.0, &sent), watch(&mut self.ours, through.1, &sent)).await;
                self.requests += 1;
                self.compare_watch(at, &sent, real, ours)
            }
            Step::Send(_, Request::ReadWatches) => self.read_watches(at).await,
            Step::Send(_, request) => {
                if matches!(request, Request::Compact(_)) {
                    self.read_watches(at).await?;
                }
                let compared = self.compare(step).await.map_err(|(message, _)| Stop::of(at, message))?;
                self.requests += 1;
                self.events += compared.0.events();
                self.update_symbols(request, compared);
                Ok(())
            }
            Step::CompareHashes => self.compare_hashes(at).await,
            Step::Lead(member) => {
                let failed = |error: anyhow::Error| Stop::Interrupted(format!("leadership did not move: {error:#}"));
                self.ours.lead(*member).await.map_err(failed)
            }
            Step::KillLeader => {
                self.read_watches(at).await?;
                let leader = self.ours.ready().await.map_err(|error| Stop::Mismatch(at, format!("{error:#}")))?;
                for number in self.ours.streams.through(leader) {
                    self.ours.streams.close(number);
                    self.real.streams.close(number);
                }
                self.ours.streams.leave(leader);
                self.ours.cluster.members[leader].crash();
                self.ours.ready().await.map(|_| ()).map_err(|error| Stop::Mismatch(at, format!("{error:#}")))
            }
            Step::Restart => {
                self.ours.cluster.start_all();
                self.ours.ready().await.map(|_| ()).map_err(|error| Stop::Mismatch(at, format!("{error:#}")))
            }
        }
    }

    async fn compare(&self, step: &Step) -> Result<(Response, Response), (String, ())> {
        let Step::Send(member, request) = step else { return Ok((Response::Nothing, Response::Nothing)) };
        let (for_real, for_ours) = (request.resolve(&self.real.symbols), request.resolve(&self.ours.symbols));
        let send = || join(self.real.call(*member, &for_real), self.ours.call(*member, &for_ours));
        let (mut real, mut ours) = send().await;
        // Excluded: hash-while-compacting. Retry until etcd has finished.
        let deadline = Instant::now() + COMPACTED_WITHIN;
        while hashes_differ(&real, &ours) && !self.lane.assigned_leases && Instant::now() < deadline {
            tokio::time::sleep(POLL_INTERVAL).await;
            (real, ours) = send().await;
        }
        // etcd ignores `fragment` and `prev_kv` for events that it finds before it has finished creating the watcher.
        // Only etcd is asked again.
        for _ in 0..REPLAYS_MAX {
            if batches_differ(&real, &ours) {
                real = self.real.call(*member, &for_real).await;
            }
        }
        let (mut left, mut right) = (real.clone(), ours.clone());
        // A newly assigned lease id is not in the symbol tables yet.
        if let (Response::Grant(left), Response::Grant(right), Request::Grant(sent)) = (&mut left, &mut right, request)
            && sent.id == 0
        {
            (left.id, right.id) = (left.id.signum(), right.id.signum());
        }
        // The hash covers server-assigned ids.
        if let (true, Response::HashKv(left), Response::HashKv(right)) =
            (self.lane.assigned_leases, &mut left, &mut right)
        {
            (left.hash, right.hash) = (0, 0);
        }
        left.normalise(&self.real.symbols, request);
        right.normalise(&self.ours.symbols, request);
        if let Some(sides) = self.lane.proxied {
            [&mut left, &mut right].into_iter().for_each(|response| proxied::normalise(request, response));
            if proxied::is_excluded(sides, &left, &right) {
                return Ok((real, ours));
            }
        }
        if left != right && !crate::response::is_excluded(self.lane.release, &for_ours, &left, &right) {
            let sent = crate::diff::short(&for_ours);
            return Err((format!("request: {sent}\n{}", crate::diff::difference(&left, &right)), ()));
        }
        Ok((real, ours))
    }

    fn update_symbols(&mut self, request: &Request, (real, ours): (Response, Response)) {
        if let Some(revision) = real.revision() {
            for symbols in [&mut self.real.symbols, &mut self.ours.symbols] {
                symbols.current = symbols.current.max(revision);
            }
        }
        if let (Request::Compact(_), Response::Compact(_)) = (request, &real)
            && let Request::Compact(sent) = request.resolve(&self.real.symbols)
        {
            // etcd returns the hash computed during a compaction until the member restarts.
            let no_hash = self.lane.is_mixed() || HASH_AT_COMPACTED.applies_to(self.lane.release);
            for symbols in [&mut self.real.symbols, &mut self.ours.symbols] {
                symbols.compacted = sent.revision;
                symbols.no_hash_at.extend(no_hash.then_some(sent.revision));
            }
        }
        if let (Request::Grant(sent), Response::Grant(real), Response::Grant(ours)) = (request, real, ours)
            && sent.id == 0
        {
            self.real.symbols.leases.push(real.id);
            self.ours.symbols.leases.push(ours.id);
        }
    }

    async fn read_watches(&mut self, at: usize) -> Result<(), Stop> {
        let (real, ours) = join(watch(&mut self.real, 0, &Request::ReadWatches), async {
            let through = self.ours.running(0);
            watch(&mut self.ours, through, &Request::ReadWatches).await
        })
        .await;
        self.compare_watch(at, &Request::ReadWatches, real, ours)
    }

    fn compare_watch(&mut self, at: usize, sent: &Request, real: Watched, ours: Watched) -> Result<(), Stop> {
        let normalise = |side: &Side, watched: Watched| match watched {
            Ok(responses) => {
                let mut response = Response::Watch(responses);
                response.normalise(&side.symbols, sent);
                if self.lane.proxied.is_some() {
                    proxied::normalise(sent, &mut response);
                }
                Ok(response)
            }
            Err(why) => Err(why),
        };
        let (real, ours) = (normalise(&self.real, real), normalise(&self.ours, ours));
        if let (Ok(real), Ok(ours)) = (&real, &ours)
            && real == ours
        {
            self.events += real.events();
            return Ok(());
        }
        let sent = sent.resolve(&self.ours.symbols);
        let message = match (&real, &ours) {
            (Ok(real), Ok(ours)) => crate::diff::difference(real, ours),
            _ => format!("etcd:    {}\nQuorate: {}", crate::diff::short(&real), crate::diff::short(&ours)),
        };
        Err(Stop::of(at, format!("request: {}\n{message}", crate::diff::short(&sent))))
    }

    async fn compare_hashes(&mut self, at: usize) -> Result<(), Stop> {
        let (current, compacted) = (self.ours.symbols.current, self.ours.symbols.compacted);
        for revision in [0, current, (current + compacted) / 2, compacted.max(1) + 1] {
            if revision > current || (revision != 0 && revision <= compacted) {
                continue;
            }
            let failed = |error: anyhow::Error| Stop::Interrupted(format!("HashKV: {error:#}"));
            let mut hashes = self.ours.hashes(revision).await.map_err(failed)?;
            let differ = |hashes: &[(u32, i64)]| hashes.windows(2).any(|two| two[0] != two[1]);
            // Excluded: hash-while-compacting.
            let deadline = Instant::now() + COMPACTED_WITHIN;
            while differ(&hashes) && Instant::now() < deadline {
                tokio::time::sleep(POLL_INTERVAL).await;
                hashes = self.ours.hashes(revision).await.map_err(failed)?;
            }
            if differ(&hashes) {
                return Err(Stop::Mismatch(at, format!("HashKV at {revision} differs among members: {hashes:?}")));
            }
        }
        Ok(())
    }
}

fn hashes_differ(real: &Response, ours: &Response) -> bool {
    let (Response::HashKv(real), Response::HashKv(ours)) = (real, ours) else { return false };
    (real.hash, real.compact_revision) != (ours.hash, ours.compact_revision)
}

/// Whether two replays differ in their numbers of events or previous values per response.
fn batches_differ(real: &Response, ours: &Response) -> bool {
    let (Response::Watch(real), Response::Watch(ours)) = (real, ours) else { return false };
    let counts = |WatchResponse { events, .. }: &WatchResponse| {
        (events.len(), events.iter().filter(|event| event.prev_kv.is_some()).count())
    };
    !real.iter().map(counts).eq(ours.iter().map(counts))
}

type Watched = Result<Vec<WatchResponse>, String>;

async fn watch(side: &mut Side, through: usize, request: &Request) -> Watched {
    if side.cluster.members.len() > 1 {
        side.catch_up(through).await.map_err(|status| status.to_string())?;
    }
    let now = (side.symbols.current, side.symbols.compacted);
    let channel = side.channel(through).clone();
    match request.resolve(&side.symbols) {
        Request::Watch(number, message) => side.streams.send(number, (&channel, through), &message, now).await,
        _ => side.streams.read((&channel, through), now.0).await,
    }
}

impl Stop {
    /// A lost leader is an interruption, not a mismatch.
    fn of(at: usize, message: String) -> Stop {
        let lost = ["Unavailable", "leader changed", "request timed out"];
        if lost.iter().any(|lost| message.contains(lost)) {
            Stop::Interrupted(message)
        } else {
            Stop::Mismatch(at, message)
        }
    }
}
