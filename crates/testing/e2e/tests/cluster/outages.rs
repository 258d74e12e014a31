//! A member that cannot serve says so, still answers diagnostics, and sends its clients to other endpoints.

mod hung_disk;
mod leaderless;
mod restarted;

use proto::etcdserverpb::watch_request::RequestUnion;
use proto::etcdserverpb::{WatchCreateRequest, WatchRequest};
use proto::health::health_check_response::ServingStatus;
use proto::health::{HealthCheckRequest, HealthCheckResponse};
use proto::methods::path;
use quorate_client::Client;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::mpsc::{Receiver, RecvTimeoutError};
use testkit::{Cluster, Member, Process, TIMEOUT, command, grpc, http1, in_time, ours, until};
use tonic::Streaming;
use tonic::transport::{Channel, Endpoint};

const ROOT: &str = "--user=root:r";

fn watch(key: &'static str) -> WatchCreateRequest {
    WatchCreateRequest { key: key.into(), ..WatchCreateRequest::default() }
}

fn create(key: &'static str) -> WatchRequest {
    WatchRequest { request_union: Some(RequestUnion::CreateRequest(watch(key))) }
}

fn logged_in(member: &Member, password: &str) -> Client {
    client_of(member, "root", password)
}

/// A client of one member, whose watches the member may send away.
fn client_of(member: &Member, user: &str, password: &str) -> Client {
    let mut config = quorate_client::Config::to([member.endpoint()]);
    config.credentials = Some(quorate_client::Credentials::user(user, password));
    Client::new(config).unwrap().with_resumed_watches()
}

async fn open_watch(client: &Client) -> quorate_client::WatchStream {
    let mut stream = client.watch_stream(watch("k")).await.unwrap();
    assert!(stream.recv().await.unwrap().unwrap().created);
    stream
}

/// A connection that names gRPC for Java. Unlike that library, it repeats nothing.
fn library(member: &Member) -> Channel {
    Endpoint::from_shared(member.client_url()).unwrap().user_agent("grpc-java-netty/1").unwrap().connect_lazy()
}

async fn has_watcher(member: &Member) -> bool {
    !http1::get(member.client_port, "/metrics").await.text().contains("etcd_debugging_mvcc_watcher_total 0\n")
}

fn use_jwt(cluster: &mut Cluster) {
    let key = cluster.directory.join("key");
    std::fs::write(&key, [b'k'; 32]).unwrap();
    let flag = format!("--auth-token=jwt,sign-method=HS256,priv-key={}", key.display());
    cluster.members.iter_mut().for_each(|member| member.flags(&[&flag]));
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

    fn change_password(&self, user: &str) {
        command::succeed(&mut self.command(&format!("{ROOT} user passwd {user} --interactive=false")), b"new\n");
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

    #[track_caller]
    fn await_end(&self) {
        assert_eq!(self.lines.recv_timeout(TIMEOUT), Err(RecvTimeoutError::Disconnected));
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
    sum(member, &format!("grpc_server_handled_total{{grpc_code=\"Unavailable\",grpc_method=\"{method}")).await
}

/// Waits until this many calls of the method have begun.
async fn until_started(member: &Member, method: &str, count: u64) {
    let name = format!("grpc_server_started_total{{grpc_method=\"{method}\"");
    until(method, async || (sum(member, &name).await >= count).then_some(())).await;
}

async fn sum(member: &Member, name: &str) -> u64 {
    let page = http1::get(member.client_port, "/metrics").await.text();
    page.lines().filter_map(|line| line.strip_prefix(name)?.rsplit(' ').next()?.parse::<u64>().ok()).sum()
}

/// Repeats each command until the member has refused one of its calls. Every run must succeed.
async fn expect_failover(etcdctl: &Etcdctl, member: &Member, user: &str) {
    for (line, output) in
        [("put moved on", "OK"), ("get moved", "on"), ("watch moved --rev=1", "on"), ("lock mutex echo held", "held")]
    {
        let before = refusals(member, "").await;
        until(line, async || {
            match line.starts_with("watch") {
                true => etcdctl.spawn(&format!("{user} {line}")).await_line(output),
                false => assert!(etcdctl.succeed(&format!("{user} {line}")).contains(output)),
            }
            (refusals(member, "").await > before).then_some(())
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
