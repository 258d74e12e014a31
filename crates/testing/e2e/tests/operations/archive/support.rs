//! An archive, a shell for the commands that read it, and the comparison of restored files with a cluster.

use crate::inspect::support::{Ran, run};
use prost::Message;
use proto::etcdserverpb::{CompactionRequest, LeaseGrantRequest, RangeRequest};
use quorate_client::{Client, KeyValue};
use rustix::process::Signal;
use serde_json::Value;
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::UNIX_EPOCH;
use store::snapshot::{Metadata, Reader};
use testkit::archiver::Archiver;
use testkit::{Cluster, Member, Scratch, command, get_request, our_program, ours, put};

pub const FAST: &str = "--interval 20ms";
/// The default of `--fallback-ttl`, in seconds.
pub const FALLBACK_TTL: i64 = 300;

/// A restored file, and the report of its restore.
pub struct Restored {
    pub keys: Vec<KeyValue>,
    pub metadata: Metadata,
    pub report: Value,
}

impl Restored {
    pub fn ttl(&self, lease: i64) -> Option<i64> {
        Some(self.metadata.leases.get(lease)?.ttl_seconds())
    }
}

pub struct Archive {
    /// The working directory of all commands.
    pub directory: Scratch,
    pub location: String,
    /// The variables of all commands.
    pub environment: Vec<(String, String)>,
    /// Precedes the lines of the shell, such as a command that enters a namespace.
    pub prefix: String,
}

impl Archive {
    /// An archive in a directory.
    pub fn new() -> Archive {
        let directory = Scratch::new("archive");
        let location = directory.join("store").display().to_string();
        Archive { directory, location, environment: Vec::new(), prefix: String::new() }
    }

    /// Spaces separate the flags.
    pub fn plan(&self, endpoints: &str, flags: &str) -> Archiver {
        let mut archiver = Archiver::plan(&self.directory, &self.location, endpoints);
        archiver.process.flags(&["--command-timeout=40s", "--dial-timeout=40s"]);
        archiver.process.flags(&flags.split_whitespace().collect::<Vec<_>>());
        archiver.process.environment.extend(self.environment.clone());
        archiver
    }

    /// Starts an archiver, and waits for its first snapshot.
    pub async fn start(&self, endpoints: &str, flags: &str) -> Archiver {
        let mut archiver = self.plan(endpoints, flags);
        archiver.process.start();
        archiver.stored(1).await;
        archiver
    }

    /// A shell that runs this line. `$ARCHIVE` is the location.
    pub fn command(&self, line: &str) -> Command {
        let path = format!("{}:{}", ours("").display(), std::env::var("PATH").expect("a path"));
        let mut shell = command::new("sh");
        shell.args(["-c", &format!("exec {} env {line}", self.prefix)]).current_dir(&*self.directory).env("PATH", path);
        shell.env("ARCHIVE", &self.location).env("TMPDIR", &*self.directory).env("TZ", "UTC");
        shell.env("ETCDCTL_COMMAND_TIMEOUT", "40s").env("ETCDCTL_DIAL_TIMEOUT", "40s").envs(self.environment.clone());
        shell
    }

    pub async fn shell(&self, line: &str) -> Ran {
        run(self.command(line)).await
    }

    /// Runs `etcdutl archive` on the location.
    pub async fn etcdutl(&self, arguments: &str) -> Ran {
        self.shell(&format!("etcdutl archive {arguments} \"$ARCHIVE\"")).await
    }

    pub async fn list(&self) -> Value {
        self.etcdutl("list -w json").await.json()
    }

    pub async fn ranges(&self) -> Vec<Value> {
        self.list().await["ranges"].as_array().expect("a list").clone()
    }

    /// Asserts that `verify` finds no problem. Returns the number of compared hashes.
    pub async fn verify(&self) -> i64 {
        number(&self.etcdutl("verify -w json").await.json()["hashes"])
    }

    /// Restores with these flags, and reads the file.
    pub async fn restore(&self, flags: &str) -> Restored {
        let file = self.directory.join(format!("{}.db", fastrand::u64(..)));
        let report = self.etcdutl(&format!("restore --output {} -w json {flags}", file.display())).await.json();
        let bytes = std::fs::read(&file).expect("the file exists");
        let mut keys = BTreeMap::new();
        let metadata = Reader::open(&bytes).expect("a snapshot").rows(|row| {
            if row.tombstone || row.key.is_empty() {
                keys.remove(&row.key);
            } else {
                keys.insert(row.key, KeyValue::decode(row.kv).expect("a key"));
            }
            Ok(())
        });
        let metadata = metadata.expect("valid rows");
        assert_eq!((number(&report["revision"]), number(&report["keys"])), (metadata.revision, keys.len() as i64));
        std::fs::remove_file(file).expect("the file can be removed");
        Restored { keys: keys.into_values().collect(), metadata, report }
    }

    /// Asserts that a restore with these flags gives the keys that the cluster has at `revision`.
    pub async fn expect(&self, flags: &str, client: &Client, revision: i64) -> Restored {
        let restored = self.restore(flags).await;
        assert_eq!(restored.metadata.revision, revision, "{flags}: {}", restored.report);
        assert_eq!(restored.keys, keys_at(client, revision).await, "{flags}");
        restored
    }

    /// Asserts that a restore fails with these texts, and leaves no file.
    pub async fn refusal(&self, flags: &str, texts: &[&str]) -> String {
        let ran = self.etcdutl(&format!("restore --output refused.db {flags}")).await;
        ran.expect(1, texts);
        assert!(!self.directory.join("refused.db").exists());
        ran.stderr
    }

    /// Restores the nearest points of an error as they are printed, by time and by revision. Returns the revisions.
    pub async fn follow(&self, error: &str) -> Vec<i64> {
        let (_, points) = error.split_once("nearest restorable point").unwrap_or_else(|| panic!("no points: {error}"));
        let mut revisions = Vec::new();
        for point in points.split(" and ") {
            let (_, rest) = point.split_once("--rev ").expect("a revision");
            let revision = rest.split(|it: char| !it.is_ascii_digit()).next().expect("a number");
            let restored = self.restore(&format!("--rev {revision}")).await;
            if let Some(start) = point.find("--time") {
                let flag = point[start..].split(" (").next().expect("a time");
                assert_eq!(self.restore(flag).await.keys, restored.keys, "{error}");
            }
            revisions.push(restored.metadata.revision);
        }
        revisions
    }

    /// Restores to a new file, and returns the command that is printed.
    pub async fn next_command(&self, flags: &str) -> String {
        let ran = self.etcdutl(&format!("restore --output 'file {}.db' {flags}", fastrand::u64(..))).await;
        ran.expect(0, &[]).stdout.lines().last().expect("a command").trim().to_owned()
    }

    /// Replaces the data of a single member with `etcdutl snapshot restore`, and starts it. The cluster keeps its id.
    pub async fn replace(&self, cluster: &mut Cluster, line: &str) {
        let member = &mut cluster.members[0];
        member.crash();
        let _ = std::fs::remove_dir_all(&member.data);
        let names = ["--name", "--data-dir", "--initial-advertise-peer-urls", "--initial-cluster"];
        let is_shared = |pair: &&[String]| names.contains(&&*pair[0]) || pair[0] == "--initial-cluster-token";
        let flags: Vec<String> = member.arguments.windows(2).filter(is_shared).map(|pair| pair.join(" ")).collect();
        self.shell(&format!("{line} {}", flags.join(" "))).await.expect(0, &[]);
        member.start();
        cluster.leader().await;
    }

    /// The files whose names contain `kind`, oldest first.
    pub fn objects(&self, kind: &str) -> Vec<PathBuf> {
        let found = command::succeed(Command::new("find").args([&self.location, "-type", "f"]), b"");
        let mut files: Vec<PathBuf> = found.lines().map(PathBuf::from).collect();
        files.retain(|file| name(file).contains(kind));
        files.sort_by_cached_key(|file| (file.metadata().and_then(|it| it.modified()).ok(), file.clone()));
        files
    }
}

/// A TCP proxy between an archiver and its member.
pub struct Gateway(Member);

impl Gateway {
    /// Also starts an archiver that connects through it.
    pub async fn start(cluster: &Cluster, archive: &Archive) -> (Gateway, Archiver) {
        let port = cluster.ports.port(10);
        let mut gateway = Member::proxy("gateway", our_program(), &cluster.directory, port, &[endpoints(cluster)]);
        gateway.start();
        let archiver = archive.start(&gateway.endpoint(), FAST).await;
        (Gateway(gateway), archiver)
    }

    /// Stops the archiver during `work`. Its connection ends, because the kernel would otherwise buffer the events.
    pub async fn interrupt<T>(&mut self, archiver: &Archiver, work: impl Future<Output = T>) -> T {
        archiver.process.pause();
        self.0.crash();
        let result = work.await;
        self.0.start();
        archiver.process.signal(Signal::CONT);
        result
    }
}

/// Starts a cluster of one member.
pub async fn single(program: PathBuf) -> (Cluster, Client) {
    let mut cluster = Cluster::plan_of("archived", vec![program], &["--bcrypt-cost=4"]);
    cluster.start_all();
    cluster.leader().await;
    let client = cluster.client();
    (cluster, client)
}

pub fn endpoints(cluster: &Cluster) -> String {
    cluster.members.iter().map(Member::endpoint).collect::<Vec<_>>().join(",")
}

/// Writes a key, and waits until its revision can be restored.
pub async fn put_stored(client: &Client, archiver: &Archiver, key: &str, value: &str) -> i64 {
    let revision = put(client, key, value).await;
    archiver.stored(revision).await;
    revision
}

pub async fn grant(client: &Client, ttl: i64) -> i64 {
    client.lease_grant(LeaseGrantRequest { ttl, id: 0 }).await.expect("a lease").id
}

pub async fn compact(client: &Client, revision: i64) {
    client.compact(CompactionRequest { revision, physical: true }).await.expect("a compaction");
}

pub async fn revision(client: &Client) -> i64 {
    let range = get_request("any");
    client.range(range).await.expect("a range").header.expect("a header").revision
}

pub async fn keys_at(client: &Client, revision: i64) -> Vec<KeyValue> {
    let range = RangeRequest { key: "\0".into(), range_end: "\0".into(), revision, ..RangeRequest::default() };
    client.range(range).await.expect("a range").kvs
}

/// Bytes that cannot be compressed.
pub fn noise(length: usize) -> Vec<u8> {
    let mut bytes = vec![0; length];
    fastrand::fill(&mut bytes);
    bytes
}

/// Seconds since 1970.
pub fn now() -> f64 {
    UNIX_EPOCH.elapsed().expect("a later time").as_secs_f64()
}

pub fn rfc_3339(seconds: f64) -> String {
    let arguments = ["--utc", &format!("--date=@{seconds:.6}"), "+%FT%T.%6NZ"];
    command::succeed(Command::new("date").args(arguments), b"").trim().to_owned()
}

/// The current time. Later writes have a later millisecond.
pub async fn moment() -> String {
    let seconds = now();
    tokio::time::sleep(std::time::Duration::from_millis(2)).await;
    rfc_3339(seconds + 0.001)
}

#[track_caller]
pub fn number(value: &Value) -> i64 {
    value.as_i64().expect("a number")
}

#[track_caller]
pub fn text(value: &Value) -> &str {
    value.as_str().expect("a text")
}

pub fn name(file: &Path) -> &str {
    file.file_name().and_then(|name| name.to_str()).expect("a name")
}
