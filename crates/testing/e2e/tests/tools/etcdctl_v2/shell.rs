//! Runs an etcdctl in an environment that a test sets up once. Spaces separate the arguments in a `line`.

use std::path::PathBuf;
use std::process::Command;

use serde_json::Value;
use testkit::{command, http1, our_program};

use crate::support::{Etcd, Running, block_on, ours};

/// Starts a cluster with `--enable-v2`.
pub fn serving(program: PathBuf, count: usize, flags: &[&str]) -> Etcd {
    Etcd::plan(program, count, &[&["--enable-v2"], flags].concat()).start()
}

/// Starts one member of Quorate with `--enable-v2`.
pub fn quorate() -> Etcd {
    serving(our_program(), 1, &[])
}

/// The client URL of the first member.
pub fn url(etcd: &Etcd) -> String {
    etcd.cluster.members[0].client_url()
}

/// The response to a GET below `/v2/keys`.
pub fn get(etcd: &Etcd, target: &str) -> Value {
    block_on(http1::get(etcd.cluster.members[0].client_port, &format!("/v2/keys{target}"))).json()
}

/// The exit code and the complete output of a command.
#[derive(Debug, PartialEq, Eq)]
pub struct Ran {
    pub exit: i32,
    pub stdout: String,
    pub stderr: String,
}

/// An etcdctl and its environment.
#[derive(Clone)]
pub struct Shell {
    pub program: PathBuf,
    variables: Vec<(String, String)>,
}

impl Shell {
    /// Our etcdctl, without `ETCDCTL_API`. The timeouts of version 3 are long enough for a busy machine.
    pub fn at(endpoints: &str) -> Shell {
        let shell = Shell { program: ours(), variables: Vec::new() }.with("ENDPOINTS", endpoints);
        shell.with("COMMAND_TIMEOUT", "30s").with("DIAL_TIMEOUT", "30s")
    }

    /// Our etcdctl with `ETCDCTL_API=2`, for the first member.
    pub fn v2(etcd: &Etcd) -> Shell {
        Shell::at(&url(etcd)).with("API", "2")
    }

    /// Adds a variable. `name` lacks the prefix `ETCDCTL_`.
    pub fn with(&self, name: &str, value: &str) -> Shell {
        let mut shell = self.clone();
        shell.variables.push((format!("ETCDCTL_{name}"), value.to_owned()));
        shell
    }

    fn command(&self, line: &str) -> Command {
        let mut etcdctl = command::new(&self.program);
        etcdctl.args(line.split(' ')).envs(self.variables.iter().cloned());
        etcdctl
    }

    /// Runs a line with this input.
    #[track_caller]
    pub fn feed(&self, line: &str, input: &str) -> Ran {
        let output = command::run(&mut self.command(line), input.as_bytes());
        let [stdout, stderr] = [output.stdout, output.stderr].map(|bytes| String::from_utf8(bytes).expect("text"));
        Ran { exit: output.status.code().expect("no signal"), stdout, stderr }
    }

    #[track_caller]
    pub fn run(&self, line: &str) -> Ran {
        self.feed(line, "")
    }

    /// Runs a line that must succeed without a warning. Returns its stdout.
    #[track_caller]
    pub fn ok(&self, line: &str) -> String {
        let ran = self.run(line);
        assert!(ran.exit == 0 && ran.stderr.is_empty(), "{line}: {ran:?}");
        ran.stdout
    }

    /// Runs a line that must have this exit code, and this text on stderr. Returns its stdout.
    #[track_caller]
    pub fn says(&self, line: &str, exit: i32, text: &str) -> String {
        let ran = self.run(line);
        assert!(ran.exit == exit && ran.stderr.contains(text), "{line}: {ran:?}");
        ran.stdout
    }

    pub fn start(&self, line: &str) -> Running {
        Running::of(&mut self.command(line))
    }

    /// Writes a key, and returns the index of the write.
    #[track_caller]
    pub fn index(&self) -> u64 {
        let reply: Value = serde_json::from_str(&self.ok("-o json set /_index x")).expect("JSON");
        reply["node"]["modifiedIndex"].as_u64().expect("an index")
    }
}
