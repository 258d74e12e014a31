//! A cluster with the objects of the model, and one run of the load on it.
//!
//! ```text
//!   fill, compact │ warm-up │ a quarter of the measured time │ the rest, until the compaction has ended │ drain
//!                           └ notes the revision             └ compacts up to that revision
//! ```

use std::cell::{Cell, RefCell};
use std::path::Path;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use futures_util::future::try_join_all;
use proto::etcdserverpb::compare::{CompareTarget, TargetUnion};
use proto::etcdserverpb::request_op::Request;
use proto::etcdserverpb::{CompactionRequest, PutRequest, RangeRequest, RequestOp, TxnRequest};
use quorate_client::Client;
use tokio::task::unconstrained;
use tokio::time::{Instant, sleep, sleep_until};

use super::connection::{Connection, Latencies, Run};
use super::ledger::Ledger;
use super::model::{self, API_SERVERS, Objects, Overload, Resource, Size, WATCH_LAG_MAX, WRITE_P99_MAX};
use super::stock::Stock;
use crate::cluster::{Cluster, Shape};
use crate::costs::Costs;
use crate::dataset::revision_of;
use crate::load::on_this_thread;
use crate::workloads::{compact, connect, drive};

/// etcd allows 128 operations and 1.5 MiB in a txn.
const FILL_KEYS_PER_TXN: usize = 100;
const FILL_TXNS_IN_FLIGHT: usize = 4;

/// How often the ledgers are checked and memory is sampled.
const POLL: Duration = Duration::from_millis(200);

/// The key through which API servers agree on who compacts.
const COMPACT_KEY: &str = "compact_rev_key";

/// A compaction must end before the API server would request the next.
const COMPACTION_PERIOD: Duration = Duration::from_secs(300);
const COMPACTION_POLL: Duration = Duration::from_secs(1);

/// Counts the compactions that a member has finished.
const COMPACTIONS_METRIC: &str = "etcd_debugging_mvcc_db_compaction_total_duration_milliseconds_count";

/// The times of a run.
#[derive(Clone, Copy)]
pub struct Timing {
    /// The compaction removes the history of this time.
    pub warm_up: Duration,
    pub measured: Duration,
    /// Whether a run ends as soon as its watches have lagged too much.
    pub ends_early: bool,
}

/// The result of a run.
pub struct Outcome {
    /// The measured time, which is zero if the run was abandoned during its warm-up.
    pub seconds: f64,
    pub latencies: Latencies,
    pub spent: Costs,
    pub leader: usize,
    /// The highest sample of each member's resident bytes during the run, and its peak since it started.
    pub resident: Vec<u64>,
    pub peak: Vec<u64>,
    /// Why the run did not pass.
    pub miss: Option<String>,
}

/// Three members, and the objects that they hold.
pub struct Trial {
    cluster: Cluster,
    stocks: Vec<Stock>,
}

impl Trial {
    pub fn start(program: &Path, directory: &Path, flags: &[String]) -> Result<Self> {
        let cluster = Cluster::start(program, &Shape { members: API_SERVERS, is_secured: false }, directory, flags)?;
        let stocks = Resource::ALL.map(|resource| (0..API_SERVERS).map(move |server| Stock::new(resource, server)));
        Ok(Self { cluster, stocks: stocks.into_iter().flatten().collect() })
    }

    /// Adds the objects that are missing for this size, and runs its load. Another run may follow only if it passes.
    ///
    /// # Errors
    /// When a response or an event is wrong, or a member exits. An [`Overload`] if the objects cannot be added.
    pub fn run(&mut self, size: Size, timing: Timing) -> Result<Outcome> {
        let outcome = on_this_thread(self.fill(&size)).context("filling").and_then(|revision| {
            self.cluster.settle();
            let leader = self.cluster.leader()?;
            on_this_thread(self.load(size, timing, revision, leader))
        });
        self.cluster.check_alive()?;
        outcome
    }

    /// Leaves no history. Returns the revision.
    async fn fill(&mut self, size: &Size) -> Result<i64> {
        let clients = (0..API_SERVERS).map(|member| connect(&self.cluster, member)).collect::<Result<Vec<_>>>()?;
        for stock in &mut self.stocks {
            let (objects, wanted) = (Objects::new(stock.resource, size), stock.resource.stock(size));
            let writes: Vec<_> = (stock.len()..wanted.div_ceil(API_SERVERS)).map(|_| stock.add()).collect();
            let (batches, stock): (Vec<_>, _) = (writes.chunks(FILL_KEYS_PER_TXN).collect(), RefCell::new(stock));
            let create = async |client: &Client, index: usize| {
                let success =
                    batches[index].iter().map(|it| RequestOp { request: Some(objects.put(*it, 0)) }).collect();
                let response = client.txn(TxnRequest { success, ..Default::default() }).await;
                let revision = revision_of(response.map_err(|error| Overload(error.to_string()))?.header.as_ref())?;
                batches[index].iter().for_each(|write| stock.borrow_mut().release(write.number, revision));
                Ok(())
            };
            drive(&clients, FILL_TXNS_IN_FLIGHT, |index| index < batches.len(), create).await?;
        }
        let (revision, before) = (mark(&clients[0], 0).await?, compactions(&self.cluster).await?);
        compact(&clients[0], revision).await?;
        wait_for_compaction(&self.cluster, &before, Instant::now()).await.context("after the fill")?;
        Ok(revision)
    }

    async fn load(&mut self, size: Size, timing: Timing, revision: i64, leader: usize) -> Result<Outcome> {
        let Self { cluster, stocks } = self;
        let objects = |resource| stocks.iter().filter(|it| it.resource == resource).map(Stock::len).sum();
        let begin = Instant::now();
        let run = Run {
            size,
            revision,
            begin,
            measured_from: begin + timing.warm_up,
            end: Cell::new(None),
            ledgers: Resource::ALL.map(|resource| RefCell::new(Ledger::new(objects(resource)))),
            latencies: RefCell::default(),
            busy: Cell::new(stocks.len()),
        };
        let (mut before, mut after, mut resident) = (Costs::of(cluster), None, cluster.resident_bytes());
        let connections = stocks.iter_mut().map(|stock| {
            let endpoint = cluster.endpoint(stock.server);
            Connection::new(&run, stock).drive(endpoint)
        });
        let schedule = async {
            let client = connect(cluster, 0)?;
            sleep_until(run.measured_from).await;
            before = Costs::of(cluster);
            let (compactions, requested) = compact_as_api_server(cluster, &client, timing.measured / 4).await?;
            sleep_until(run.measured_from + timing.measured).await;
            wait_for_compaction(cluster, &compactions, requested).await?;
            run.end.set(Some(Instant::now()));
            after = Some(Costs::of(cluster));
            std::future::pending().await
        };
        let result = tokio::select! {
            // Within tokio's budget for a task, the first connections would starve the last.
            result = unconstrained(try_join_all(connections)) => result.map(drop),
            result = schedule => result,
            result = supervise(&run, cluster, timing, &mut resident) => result,
        };
        let latencies = run.latencies.take();
        let miss = match result {
            Ok(()) => judge(&latencies),
            Err(error) if error.is::<Overload>() => Some(format!("{error:#}")),
            Err(error) => return Err(error),
        };
        let seconds = (run.end.get().unwrap_or_else(Instant::now) - run.measured_from).as_secs_f64();
        let spent = after.unwrap_or_else(|| Costs::of(cluster)).since(&before);
        Ok(Outcome { seconds, latencies, spent, leader, resident, peak: cluster.peak_bytes(), miss })
    }
}

/// Checks the ledgers and samples memory, until the run has ended and nothing is outstanding.
async fn supervise(run: &Run, cluster: &Cluster, timing: Timing, resident: &mut [u64]) -> Result<()> {
    while run.busy.get() > 0 || run.ledgers.iter().any(|ledger| !ledger.borrow().is_empty()) {
        sleep(POLL).await;
        for (ledger, resource) in run.ledgers.iter().zip(Resource::ALL) {
            ledger.borrow().check(Instant::now()).with_context(|| format!("{resource:?}"))?;
        }
        resident.iter_mut().zip(cluster.resident_bytes()).for_each(|(highest, now)| *highest = now.max(*highest));
        if timing.ends_early && run.latencies.borrow().lags.quantile(1.0) >= WATCH_LAG_MAX {
            break;
        }
    }
    Ok(())
}

/// Why these latencies do not pass.
fn judge(latencies: &Latencies) -> Option<String> {
    let (p99, lag) = (latencies.writes.quantile(0.99), latencies.lags.quantile(1.0));
    if latencies.writes.count() == 0 {
        Some("no write was measured".to_owned())
    } else if lag >= WATCH_LAG_MAX {
        Some(format!("a watch lagged by {lag:.1?}"))
    } else {
        (p99 >= WRITE_P99_MAX).then(|| format!("the p99 of writes is {p99:.0?}"))
    }
}

/// Two turns of the API server's compactor: the second compacts up to the revision of the first. Returns the
/// [`compactions`] before it, and its time.
async fn compact_as_api_server(cluster: &Cluster, client: &Client, pause: Duration) -> Result<(Vec<f64>, Instant)> {
    let turns = async {
        let revision = mark(client, 0).await?;
        sleep(pause).await;
        mark(client, revision).await?;
        let before = compactions(cluster).await?;
        client.compact(CompactionRequest { revision, physical: false }).await?;
        anyhow::Ok((before, Instant::now()))
    };
    Ok(turns.await.map_err(|error| Overload(format!("compacting: {error:#}")))?)
}

/// Stores the revision of the next compaction with the API server's txn. Returns the revision of that txn.
async fn mark(client: &Client, revision: i64) -> Result<i64> {
    let current = client.range(RangeRequest { key: COMPACT_KEY.into(), ..Default::default() }).await?;
    let version = TargetUnion::Version(current.kvs.first().map_or(0, |kv| kv.version));
    let put = PutRequest { key: COMPACT_KEY.into(), value: revision.to_string().into(), ..Default::default() };
    let txn = model::txn(COMPACT_KEY.into(), CompareTarget::Version, version, Request::RequestPut(put));
    let response = client.txn(txn).await?;
    ensure!(response.succeeded, "{COMPACT_KEY} has changed");
    revision_of(response.header.as_ref())
}

/// The compactions that each member has finished.
async fn compactions(cluster: &Cluster) -> Result<Vec<f64>> {
    let count = async |member| {
        let count = cluster.read_metric(member, &[COMPACTIONS_METRIC]).await?;
        count.with_context(|| format!("a member has no metric {COMPACTIONS_METRIC}"))
    };
    try_join_all((0..API_SERVERS).map(count)).await
}

/// A compaction continues in the background after its response, and only a metric shows its end.
async fn wait_for_compaction(cluster: &Cluster, before: &[f64], requested: Instant) -> Result<()> {
    while compactions(cluster).await?.iter().zip(before).any(|(now, before)| now <= before) {
        let reason = || Overload(format!("the compaction has not ended after {COMPACTION_PERIOD:?}"));
        ensure!(requested.elapsed() < COMPACTION_PERIOD, reason());
        sleep(COMPACTION_POLL).await;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_run_passes_with_fast_writes_and_no_late_event() {
        let miss = |slow_writes, lag_ms| {
            let mut latencies = Latencies::default();
            (0..1000)
                .for_each(|it| latencies.writes.record(Duration::from_millis(if it < slow_writes { 150 } else { 5 })));
            latencies.lags.record(Duration::from_millis(lag_ms));
            judge(&latencies)
        };
        assert_eq!(miss(9, 900), None);
        assert!(miss(11, 900).unwrap().contains("p99"));
        assert!(miss(0, 1000).unwrap().contains("lagged"));
        assert!(judge(&Latencies::default()).is_some());
    }
}
