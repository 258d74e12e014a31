//! Measures the effect of a storm of logins on the latency of puts.
//!
//! Both go to the leader. The passwords are correct and have the server's bcrypt cost. The rate of logins is reported
//! too, because a server can protect its puts by answering fewer logins.

use std::path::Path;
use std::rc::Rc;
use std::thread;

use anyhow::{Result, ensure};

use crate::cluster::{Cluster, Shape};
use crate::figure::Measurement;
use crate::keyspace::Keyspace;
use crate::load::{self, Extent, Load, Outcome, endpoint::Endpoint};
use crate::plan::Plan;
use crate::request::Kind;

/// Clients that put, one request at a time each. With more, queueing would dominate the latency.
const WRITERS: usize = 10;
/// Clients that log in again as soon as they are answered.
const LOGINS: usize = 32;

/// Runs puts on a new cluster of this program before, during and after a storm of logins.
///
/// # Errors
/// When the cluster does not start, or a put fails. Failed logins are reported in the measurement.
pub fn measure(program: &Path, directory: &Path, plan: &Plan) -> Result<Measurement> {
    let shape = Shape { members: plan.members, is_secured: false };
    let mut cluster = Cluster::start(program, &shape, directory, &plan.extra)?;
    cluster.enable_auth()?;
    let leader = cluster.endpoint(cluster.leader()?);
    let puts = || {
        let outcome = run(leader.clone(), Kind::Put, WRITERS, plan)?;
        ensure!(outcome.failures.is_empty(), "puts failed: {:?}", outcome.failures);
        ensure!(outcome.latencies.count() > 0, "no put was answered in the measured time");
        Ok(outcome)
    };

    let mut alone = puts()?;
    let address = leader.address.clone();
    let (during, logins) = thread::scope(|scope| {
        let logins = scope.spawn(|| run(Endpoint::new(address, None), Kind::Login, LOGINS, plan));
        (puts(), logins.join().expect("a load does not panic"))
    });
    let (during, logins) = (during?, logins?);
    // Measuring before and after compensates for drift in disk latency.
    alone.latencies.merge(&puts()?.latencies);
    cluster.check_alive()?;

    let p99_us = |outcome: &Outcome| outcome.latencies.quantile(0.99).as_secs_f64() * 1e6;
    Ok(Measurement {
        p99_us: p99_us(&during),
        p99_beside_logins: p99_us(&during) / p99_us(&alone),
        rate: logins.rate(),
        answered: logins.answered,
        failures: logins.failures,
        ..Default::default()
    })
}

fn run(endpoint: Endpoint, kind: Kind, connections: usize, plan: &Plan) -> Result<Outcome> {
    let keyspace = Rc::new(Keyspace::new(plan.keys, plan.value_bytes));
    let extent = Extent::after_warm_up(plan.measured);
    load::run(&[endpoint], &keyspace, &Load { kind, connections, in_flight: 1, extent })
}
