//! Measures the gRPC proxy with 10,000 watchers of one key, in front of a single member of the same program.

use std::path::Path;
use std::rc::Rc;
use std::thread;
use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use testkit::{Member, POLL, Ports, TIMEOUT};

use crate::cluster::{self, Cluster, Shape};
use crate::figure::Measurement;
use crate::keyspace::Keyspace;
use crate::load::endpoint::Endpoint;
use crate::load::{self, Extent, Load, Outcome};
use crate::plan::Plan;
use crate::request::Kind;
use crate::{machine, started};

/// Each has 100 watchers.
const STREAMS: usize = 100;
const WARM_UP: Duration = Duration::from_secs(1);

/// Returns the rate of events, with one put in flight, and the peak memory of the proxy.
///
/// # Errors
/// When a process does not start, or a watcher receives a wrong event.
pub fn measure(program: &Path, directory: &Path, plan: &Plan) -> Result<Measurement> {
    let cluster = Cluster::start(program, &Shape { members: 1, is_secured: false }, directory, &plan.extra)?;
    in_front_of(&cluster, 0, program, &mut |endpoint, pid| {
        let outcome = watch(endpoint, &Rc::new(Keyspace::new(plan.keys, plan.value_bytes)), plan.measured)?;
        let resident_peak = machine::peak_bytes(pid).into_iter().collect();
        Ok(Measurement { rate: outcome.rate(), answered: outcome.answered, resident_peak, ..Default::default() })
    })
}

/// Runs a proxy for one member during `work`, which gets its endpoint and its pid.
pub fn in_front_of<T>(
    cluster: &Cluster,
    index: usize,
    program: &Path,
    work: &mut dyn FnMut(&Endpoint, u32) -> Result<T>,
) -> Result<T> {
    let ports = Ports::reserve();
    let endpoints = [cluster.endpoint(index).address.clone()];
    let proxy = Member::proxy("grpc-proxy", program.to_owned(), &cluster.directory, ports.port(0), &endpoints);
    let pid = started::spawn(&mut proxy.command(), &proxy.log)?;

    let result = await_service(&proxy).and_then(|endpoint| work(&endpoint, pid));
    started::end(pid);
    result
}

fn await_service(proxy: &Member) -> Result<Endpoint> {
    let (endpoint, deadline) = (Endpoint::new(proxy.endpoint(), None), Instant::now() + TIMEOUT);
    while cluster::revision(&endpoint).is_err() {
        ensure!(Instant::now() < deadline, "the proxy does not serve: {}", proxy.log.tail(5));
        thread::sleep(POLL);
    }
    Ok(endpoint)
}

/// Runs the 10,000 watchers at an endpoint.
pub fn watch(endpoint: &Endpoint, keyspace: &Rc<Keyspace>, measured: Duration) -> Result<Outcome> {
    let extent = Extent::Time { warm_up: WARM_UP, measured };
    let load = Load { kind: Kind::Watch, connections: STREAMS, in_flight: 1, extent };
    load::run(std::slice::from_ref(endpoint), keyspace, &load)
}
