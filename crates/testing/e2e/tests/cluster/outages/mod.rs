//! A member that cannot serve says so, still answers diagnostics, and sends its clients to other endpoints.

mod hung_disk;
mod restarted;

use proto::etcdserverpb::PutRequest;
use proto::health::health_check_response::ServingStatus;
use proto::health::{HealthCheckRequest, HealthCheckResponse};
use proto::methods::path;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::mpsc::Receiver;
use testkit::{Member, Process, TIMEOUT, command, grpc, http1, in_time, ours, until};
use tonic::Streaming;

const ROOT: &str = "--user=root:r";

fn put(key: &'static str) -> PutRequest {
    PutRequest { key: key.into(), value: "value".into(), ..PutRequest::default() }
}

/// An `etcdctl` with its endpoints.
struct Etcdctl {
    program: PathBuf,
    endpoints: String,
}

impl Etcdctl {
    fn new(program: &Path, members: &[Member]) -> Etcdctl {
        let endpoints = members.iter().map(Member::endpoint).collect::<Vec<_>>().join(",");
        Etcdctl { program: program.to_owned(), endpoints }
    }

    fn command(&self, line: &str) -> Command {
        let mut etcdctl = command::new(&self.program);
        etcdctl.args(["--endpoints", &self.endpoints, "--dial-timeout=40s", "--command-timeout=40s"]);
        etcdctl.args(line.split_whitespace());
        etcdctl
    }

    #[track_caller]
    fn succeed(&self, line: &str) -> String {
        command::succeed(&mut self.command(line), b"")
    }

    /// Asserts that stdout or stderr has this text.
    #[track_caller]
    fn expect(&self, line: &str, text: &str) {
        let output = command::run(&mut self.command(line), b"");
        let output = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
        assert!(output.contains(text), "{line}: expected {text:?} in {output}");
    }

    fn spawn(&self, line: &str) -> Running {
        let mut process = Process::spawn(self.command(line).stdout(Stdio::piped()).stderr(Stdio::null())).unwrap();
        Running { lines: command::read_lines(process.child.stdout.take()), _process: process }
    }
}

struct Running {
    lines: Receiver<String>,
    _process: Process,
}

impl Running {
    #[track_caller]
    fn await_line(&self, text: &str) {
        while !self.lines.recv_timeout(TIMEOUT).expect("another line").contains(text) {}
    }
}

/// The users are [`ROOT`], and `guest:g` without permissions.
fn enable_auth(members: &[Member]) {
    for line in ["user add root:r", "user grant-role root root", "user add guest:g", "auth enable"] {
        Etcdctl::new(&ours("etcdctl"), members).succeed(line);
    }
}

/// The number of calls that have ended with Unavailable, of the methods whose names begin like this.
async fn refusals(member: &Member, method: &str) -> u64 {
    let page = http1::get(member.client_port, "/metrics").await.text();
    let name = format!("grpc_server_handled_total{{grpc_code=\"Unavailable\",grpc_method=\"{method}");
    page.lines().filter_map(|line| line.strip_prefix(&name)?.rsplit(' ').next()?.parse::<u64>().ok()).sum()
}

/// Repeats each command until the first member has refused one of its calls. Every run must succeed.
async fn expect_failover(program: &Path, members: &[Member], user: &str) {
    let etcdctl = Etcdctl::new(program, members);
    for (line, output) in
        [("put moved on", "OK"), ("get moved", "on"), ("watch moved --rev=1", "on"), ("lock mutex echo held", "held")]
    {
        let before = refusals(&members[0], "").await;
        until(line, async || {
            match line.starts_with("watch") {
                true => etcdctl.spawn(&format!("{user} {line}")).await_line(output),
                false => assert!(etcdctl.succeed(&format!("{user} {line}")).contains(output)),
            }
            (refusals(&members[0], "").await > before).then_some(())
        })
        .await;
    }
}

async fn expect_not_ready(member: &Member, reason: &str) {
    let ready = http1::get(member.client_port, "/readyz").await;
    assert!(ready.status == 503 && ready.text().contains(reason), "{ready:?}");
    for (page, status) in [("/health", 503), ("/livez", 200), ("/health?serializable=true", 200)] {
        assert_eq!(http1::get(member.client_port, page).await.status, status, "{page}");
    }
    let health: HealthCheckResponse =
        grpc::unary(&grpc::channel(member), path::HEALTH_CHECK, HealthCheckRequest::default()).await.unwrap();
    assert_eq!(health.status(), ServingStatus::NotServing);
}

/// A stream of gRPC's health service.
struct Health(Streaming<HealthCheckResponse>);

impl Health {
    async fn watch(member: &Member) -> Health {
        Health(grpc::stream(&grpc::channel(member), path::HEALTH_WATCH, HealthCheckRequest::default()).await.unwrap())
    }

    async fn until(&mut self, status: ServingStatus) {
        while in_time("a change of health", self.0.message()).await.unwrap().unwrap().status() != status {}
    }
}
