//! Measures the effect of a leader failure on clients.
//!
//! Clients put small values through the followers, one request at a time each. The leader is killed and not restarted.
//! The results are the longest latency of a put and the number of failed puts.

use std::path::Path;
use std::rc::Rc;
use std::thread;
use std::time::Duration;

use anyhow::{Result, ensure};

use crate::cluster::{Cluster, Shape};
use crate::figure::Measurement;
use crate::keyspace::Keyspace;
use crate::load::{self, Extent, Load};
use crate::plan::Plan;
use crate::request::Kind;
use crate::started;

/// Clients, each with one request at a time.
const CLIENTS: usize = 20;
/// How long the load runs before the leader is killed.
const KILL_AFTER: Duration = Duration::from_secs(1);
/// The duration of the load. It exceeds etcd's request timeout, so that failures are counted.
const DURATION: Duration = Duration::from_secs(12);

/// Kills the leader of a new cluster of this program under load.
///
/// # Errors
/// When the cluster does not start, or another member exits.
pub fn measure(program: &Path, directory: &Path, plan: &Plan) -> Result<Measurement> {
    let shape = Shape { members: plan.members.max(3), is_secured: false };
    let cluster = Cluster::start(program, &shape, directory, &plan.extra)?;
    let leader = cluster.leader()?;
    let others: Vec<_> =
        (0..shape.members).filter(|index| *index != leader).map(|index| cluster.endpoint(index).clone()).collect();
    let keyspace = Rc::new(Keyspace::new(plan.keys, plan.value_bytes));
    let extent = Extent::Time { warm_up: Duration::ZERO, measured: DURATION };
    let load = Load { kind: Kind::Put, connections: CLIENTS, in_flight: 1, extent };
    let leader_pid = cluster.pid(leader);
    let outcome = thread::scope(|scope| {
        scope.spawn(|| {
            // The load is running by then. The exact time does not matter.
            thread::sleep(KILL_AFTER);
            started::end(leader_pid);
        });
        load::run(&others, &keyspace, &load)
    })?;
    ensure!(outcome.answered > 0, "no put succeeded: {:?}", outcome.failures);
    Ok(Measurement {
        longest_us: outcome.longest.as_secs_f64() * 1e6,
        failed: outcome.failures.values().sum::<u64>() as f64,
        answered: outcome.answered,
        ..Default::default()
    })
}
