//! What clients notice when the leader is killed.
//!
//! Some clients put small values through the other members, one at a time each. Then the leader is killed and does not come
//! back. What counts is the longest time that one of these puts took, and how many of them failed.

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
const BEFORE: Duration = Duration::from_secs(1);
/// How long it runs in all: longer than a member of etcd lets a request wait, so that what fails is counted.
const WHOLE: Duration = Duration::from_secs(12);

/// Kills the leader of a new cluster of this program under load.
///
/// # Errors
/// When the cluster does not start, or a member that was not killed ends.
pub fn measure(program: &Path, directory: &Path, plan: &Plan) -> Result<Measurement> {
    let shape = Shape { members: plan.members.max(3), is_secured: false };
    let cluster = Cluster::start(program, &shape, directory, &plan.extra)?;
    let leader = cluster.leader()?;
    let others: Vec<_> =
        (0..shape.members).filter(|index| *index != leader).map(|index| cluster.endpoint(index).clone()).collect();
    let keyspace = Rc::new(Keyspace::new(plan.keys, plan.value_bytes));
    let extent = Extent::Time { warm_up: Duration::ZERO, measured: WHOLE };
    let load = Load { kind: Kind::Put, connections: CLIENTS, in_flight: 1, extent };
    let leaders_process = cluster.pid(leader);
    let outcome = thread::scope(|scope| {
        scope.spawn(|| {
            // The load is under way by then; a later moment would do as well.
            thread::sleep(BEFORE);
            started::end(leaders_process);
        });
        load::run(&others, &keyspace, &load)
    })?;
    ensure!(outcome.answered > 0, "no put was answered: {:?}", outcome.failures);
    Ok(Measurement {
        longest_us: outcome.longest.as_secs_f64() * 1e6,
        failed: outcome.failures.values().sum::<u64>() as f64,
        answered: outcome.answered,
        ..Default::default()
    })
}
