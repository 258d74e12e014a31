//! A group of rows, and the cluster and clients on which they are measured.

use std::cell::{Cell, RefCell};
use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use futures_util::future::try_join_all;
use proto::etcdserverpb::CompactionRequest;
use quorate_client::{Client, Config};
use tokio::time::timeout;

use crate::cluster::{Cluster, Shape};
use crate::costs::{self, Costs};
use crate::figure::Measurement;
use crate::histogram::Histogram;
use crate::load::Outcome;
use crate::plan::Plan;

/// The connections that the requests of a row share.
const CONNECTIONS: usize = 4;

/// The limit for one request, and for the watchers of a row to receive their events.
const TIMEOUT: Duration = Duration::from_secs(1200);

/// Rows that share a cluster.
pub struct Group {
    pub name: &'static str,
    pub rows: &'static [&'static str],
    pub(super) run: fn(&mut Session) -> Result<()>,
}

/// A running cluster on which rows are measured.
pub(super) struct Session<'a> {
    pub(super) plan: &'a Plan,
    pub(super) cluster: &'a Cluster,
    pub(super) leader: usize,
    /// Receives the result of each row.
    pub(super) report: &'a mut dyn FnMut(&'static str, Measurement),
}

impl Group {
    /// Starts a cluster of this program and measures the rows that the plan selects.
    ///
    /// # Errors
    /// When a request fails, a response is wrong, or the leader changes.
    pub fn measure(
        &self,
        program: &Path,
        directory: &Path,
        plan: &Plan,
        report: &mut dyn FnMut(&'static str, Measurement),
    ) -> Result<()> {
        let shape = Shape { members: plan.members, is_secured: false };
        let cluster = Cluster::start(program, &shape, directory, &plan.flags_for(plan.scale << 29))?;
        let leader = cluster.leader()?;
        let result = (self.run)(&mut Session { plan, cluster: &cluster, leader, report });
        cluster.check_alive()?;
        result?;
        ensure!(cluster.leader()? == leader, "the leader changed under the load");
        Ok(())
    }
}

impl Session<'_> {
    /// A client of the leader, with its own connection.
    pub(super) fn client(&self) -> Result<Client> {
        connect(self.cluster, self.leader)
    }

    /// Clients of the leader that are connected already.
    pub(super) async fn clients(&self) -> Result<Vec<Client>> {
        let clients = (0..CONNECTIONS).map(|_| self.client()).collect::<Result<Vec<_>>>()?;
        try_join_all(clients.iter().map(Client::status)).await?;
        Ok(clients)
    }

    /// Measures `work`, which returns the latencies of its operations, and reports it as `row`.
    pub(super) async fn measure(
        &mut self,
        row: &'static str,
        work: impl Future<Output = Result<Histogram>>,
    ) -> Result<()> {
        self.cluster.settle();
        let (before, began) = (Costs::of(self.cluster), Instant::now());
        let latencies = timeout(TIMEOUT, work).await.with_context(|| format!("{row} timed out"))?.context(row)?;
        let (seconds, spent) = (began.elapsed().as_secs_f64(), Costs::of(self.cluster).since(&before));
        let (answered, longest) = (latencies.count(), latencies.quantile(1.0));
        let outcome = Outcome { seconds, latencies, answered, failures: Default::default(), longest };
        (self.report)(row, costs::measurement(outcome, &spent, self.leader, seconds));
        Ok(())
    }

    /// Measures `operation` for the time of the plan, with `in_flight` at once. The last ones run to their end.
    pub(super) async fn repeat(
        &mut self,
        row: &'static str,
        in_flight: usize,
        operation: impl AsyncFn(&Client, usize) -> Result<()>,
    ) -> Result<()> {
        let (clients, measured) = (self.clients().await?, self.plan.measured);
        let work = async {
            let began = Instant::now();
            drive(&clients, in_flight, |_| began.elapsed() < measured, operation).await
        };
        self.measure(row, work).await
    }
}

/// A client of one member, with its own connection. It must be created within a runtime.
pub fn connect(cluster: &Cluster, member: usize) -> Result<Client> {
    let mut config = Config::to([cluster.endpoint(member).address.clone()]);
    // An overloaded member is measured, not abandoned.
    config.connect_timeout = TIMEOUT;
    config.keep_alive_timeout = TIMEOUT;
    Ok(Client::new(config.with_timeout(TIMEOUT))?)
}

/// Runs the operations 0, 1, … with `in_flight` at once, until `proceed` refuses one. Returns their latencies.
pub async fn drive(
    clients: &[Client],
    in_flight: usize,
    proceed: impl Fn(usize) -> bool,
    operation: impl AsyncFn(&Client, usize) -> Result<()>,
) -> Result<Histogram> {
    let (next, latencies) = (Cell::new(0), RefCell::new(Histogram::new()));
    let worker = async |client| {
        while proceed(next.get()) {
            let began = Instant::now();
            operation(client, next.replace(next.get() + 1)).await?;
            latencies.borrow_mut().record(began.elapsed());
        }
        anyhow::Ok(())
    };
    try_join_all(clients.iter().cycle().take(in_flight).map(worker)).await?;
    Ok(latencies.into_inner())
}

/// Compacts the history before a revision, and waits until the member has removed it.
pub async fn compact(client: &Client, revision: i64) -> Result<()> {
    client.compact(CompactionRequest { revision, physical: true }).await.context("compacting")?;
    Ok(())
}
