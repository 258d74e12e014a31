//! Tests the Rust client `etcd-client` against three members.
//!
//! Each part is a test case. All but the last, which kills the leader, leave the cluster usable. The assertions hold
//! for etcd and for any compatible server.

mod auth;
mod concurrency;
mod kv;
mod lease;
mod loss;
mod watch;

use etcd_client::{Certificate, Client, ConnectOptions, Error, Identity, TlsOptions};
use std::future::Future;
use std::time::{Duration, Instant};

/// How long one part may take.
const PART_TIMEOUT: Duration = Duration::from_secs(40);
/// The exit code when all failures are timeouts.
const EXIT_TIMEOUT: i32 = 75;

/// The state shared by all parts.
#[derive(Clone)]
pub struct Fixture {
    pub endpoints: Vec<String>,
    pub pids: Vec<String>,
    pub client: Client,
}

#[tokio::main(worker_threads = 2)]
async fn main() {
    let list = |name: &str| -> Vec<String> {
        let text = std::env::var(name).unwrap_or_else(|_| panic!("{name} is not set; see compat/clients/README.md"));
        text.split(',').filter(|part| !part.is_empty()).map(str::to_owned).collect()
    };
    let endpoints = list("COMPAT_ENDPOINTS");
    let client = connect(&endpoints).await;
    let fixture = Fixture { endpoints, pids: list("COMPAT_PIDS"), client };
    let mut run = Run { failed: 0, timed_out: 0 };
    run.part("auth", auth::passwords(fixture.clone())).await;
    run.part("kv", kv::keys(fixture.clone())).await;
    run.part("txn", kv::transactions(fixture.clone())).await;
    run.part("refusals", kv::refusals(fixture.clone())).await;
    run.part("watch", watch::live(fixture.clone())).await;
    run.part("watch-history", watch::history(fixture.clone())).await;
    run.part("lease", lease::leases(fixture.clone())).await;
    run.part("lock", concurrency::locks(fixture.clone())).await;
    run.part("election", concurrency::elections(fixture.clone())).await;
    run.part("maintenance", kv::maintenance(fixture.clone())).await;
    run.part("loss", loss::leader_dies(fixture)).await; // kills members, so it must run last
    if run.failed > 0 {
        println!("{} parts failed, {} of them timed out", run.failed, run.timed_out);
        std::process::exit(if run.timed_out == run.failed { EXIT_TIMEOUT } else { 1 });
    }
}

/// A client of these endpoints.
pub async fn connect(endpoints: &[String]) -> Client {
    Client::connect(endpoints, Some(options())).await.expect("a client")
}

/// The timeouts and certificates of every client.
pub fn options() -> ConnectOptions {
    let second = Duration::from_secs(1);
    let mut options = ConnectOptions::new().with_keep_alive(second, second).with_connect_timeout(5 * second);
    if let Ok(authority) = std::env::var("COMPAT_CACERT") {
        options = options.with_tls(certificates(&authority));
    }
    options
}

fn certificates(authority: &str) -> TlsOptions {
    let read = |path: &str| std::fs::read(path).unwrap_or_else(|error| panic!("cannot read {path}: {error}"));
    let named = |name: &str| read(&std::env::var(name).unwrap_or_else(|_| panic!("{name} is not set")));
    let own = Identity::from_pem(named("COMPAT_CERT"), named("COMPAT_KEY"));
    TlsOptions::new().ca_certificate(Certificate::from_pem(read(authority))).identity(own)
}

/// Waits until every member has applied all acknowledged writes. Watches could otherwise lag.
pub async fn settle(fixture: &Fixture) {
    for endpoint in &fixture.endpoints {
        connect(std::slice::from_ref(endpoint)).await.get("settled", None).await.unwrap();
    }
}

struct Run {
    failed: usize,
    timed_out: usize,
}

impl Run {
    /// A panic is a failed part; the others still run.
    async fn part(&mut self, name: &str, part: impl Future<Output = ()> + Send + 'static) {
        let started = Instant::now();
        let outcome = tokio::spawn(tokio::time::timeout(PART_TIMEOUT, part)).await;
        match outcome {
            Ok(Ok(())) => println!("ok {name} ({} ms)", started.elapsed().as_millis()),
            Ok(Err(_)) => println!("FAILED {name}: timed out after {PART_TIMEOUT:?}"),
            Err(_) => println!("FAILED {name}: the panic above"),
        }
        if !matches!(outcome, Ok(Ok(()))) {
            self.failed += 1;
        }
        if matches!(outcome, Ok(Err(_))) {
            self.timed_out += 1;
        }
    }
}

/// Asserts that the server rejected the request with this message.
#[track_caller]
pub fn refused<T>(result: Result<T, Error>, message: &str) {
    match result {
        Err(Error::GRpcStatus(status)) => assert_eq!(status.message(), message),
        Err(other) => panic!("the error is {other} and should be {message}"),
        Ok(_) => panic!("expected the error {message}"),
    }
}
