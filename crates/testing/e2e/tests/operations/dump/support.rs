//! One member, and commands that run in its directory.

use crate::inspect::support::{self, PATIENT, Ran};
use proto::etcdserverpb::{LeaseGrantRequest, PutRequest};
use proto::mvccpb::KeyValue;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::Command;
use testkit::{Cluster, Member, command, our_program, ours};

pub const SECRET: &[u8] = include_bytes!("../../../../../base/k8s/testdata/secret.pb");

pub struct Store(Cluster);

impl Store {
    pub async fn start(title: &str) -> Store {
        Store::of(title, our_program(), &[]).await
    }

    pub async fn of(title: &str, program: PathBuf, flags: &[&str]) -> Store {
        Store(support::start(title, vec![program], flags).await)
    }

    pub fn member(&self) -> &Member {
        &self.0.members[0]
    }

    pub fn path(&self, name: &str) -> PathBuf {
        self.0.directory.join(name)
    }

    /// Spaces separate the arguments.
    pub fn command(&self, line: &str) -> Command {
        let mut command = support::command(self.member(), &format!("{PATIENT} --dial-timeout=40s {line}"));
        command.current_dir(&self.0.directory).env("TMPDIR", &self.0.directory).env_remove("VISUAL");
        command
    }

    /// A script in which `etcdctl` reaches the member.
    pub fn shell(&self, script: &str) -> Command {
        let mut shell = command::new("bash");
        let path = format!("{}:{}", ours("etcdctl").with_file_name("").display(), std::env::var("PATH").unwrap());
        shell.args(["-c", script]).current_dir(&self.0.directory).env("PATH", path);
        shell.env("ETCDCTL_ENDPOINTS", self.member().client_url());
        shell.envs([("ETCDCTL_COMMAND_TIMEOUT", "40s"), ("ETCDCTL_DIAL_TIMEOUT", "40s")]);
        shell
    }

    pub async fn run(&self, line: &str) -> Ran {
        support::run(self.command(line)).await
    }

    /// Runs `load` with this text on standard input.
    pub fn load(&self, flags: &str, text: &str) -> Ran {
        let output = command::run(&mut self.command(format!("load - {flags}").trim_end()), text.as_bytes());
        let [stdout, stderr] = [output.stdout, output.stderr].map(|bytes| String::from_utf8(bytes).expect("UTF-8"));
        Ran { code: output.status.code().expect("no signal"), stdout, stderr }
    }

    /// Runs the `revert` that this output names.
    pub async fn undo(&self, output: &str) {
        let undo = output.split('`').find(|part| part.starts_with("etcdctl revert")).expect("a command");
        let mut shell = self.shell(&undo.replace("etcdctl revert", "etcdctl revert --yes"));
        // A flag and its variable conflict.
        if undo.contains("--endpoints") {
            shell
                .env_remove("ETCDCTL_ENDPOINTS")
                .env_remove("ETCDCTL_COMMAND_TIMEOUT")
                .env_remove("ETCDCTL_DIAL_TIMEOUT");
        }
        support::run(shell).await.expect(0, &["Reverted"]);
    }

    /// Returns the revision.
    pub async fn put(&self, key: impl AsRef<[u8]>, value: impl AsRef<[u8]>) -> i64 {
        testkit::put(&self.0.client(), key, value).await
    }

    /// Returns the id of a new lease.
    pub async fn put_leased(&self, key: &'static str, value: &'static str) -> i64 {
        let client = self.0.client();
        let lease = client.lease_grant(LeaseGrantRequest { ttl: 3600, id: 0 }).await.unwrap().id;
        client.put(PutRequest { key: key.into(), value: value.into(), lease, ..PutRequest::default() }).await.unwrap();
        lease
    }

    pub async fn get(&self, key: impl AsRef<[u8]>) -> Option<KeyValue> {
        self.0.client().kv().get(key.as_ref()).await.unwrap()
    }

    /// The keys with a prefix, without that prefix, as `key=value` separated by spaces.
    pub async fn contents(&self, prefix: &str) -> String {
        let mut listing = self.0.client().kv().list(prefix).await.unwrap();
        let mut pairs = Vec::new();
        while let Some(kv) = listing.recv().await.unwrap() {
            pairs.push(format!("{}={}", kv.key[prefix.len()..].escape_ascii(), kv.value.escape_ascii()));
        }
        pairs.join(" ")
    }

    pub async fn revision(&self) -> i64 {
        self.member().status().await.expect("a status").header.unwrap().revision
    }
}

pub fn mode(path: &Path) -> u32 {
    path.metadata().unwrap().permissions().mode() & 0o777
}

/// A complete file with so many keys, which all have this value.
pub fn numbered(prefix: &str, keys: usize, value: &str) -> String {
    let entries: String = (0..keys).map(|number| format!("  {prefix}{number:04}: {value}\n")).collect();
    format!("prefix: {prefix}\nkeys:\n{entries}complete: true\n")
}
