//! Runs `etcdctl` against a cluster.

use serde_json::Value;
use std::path::PathBuf;
use std::process::Command;
use testkit::{Cluster, Member, command, ours, until};

/// A fifth of this is the time that a member has to answer, which a busy machine must not exceed.
pub const PATIENT: &str = "--command-timeout=40s";
pub const ROOT: &str = "--user=root:r";

/// The result of a command.
#[derive(Debug)]
pub struct Ran {
    pub code: i32,
    pub stdout: String,
    pub stderr: String,
}

impl Ran {
    /// The output of a command that must have succeeded.
    #[track_caller]
    pub fn json(&self) -> Value {
        self.json_of(0)
    }

    /// The output of a command that must have this exit code.
    #[track_caller]
    pub fn json_of(&self, code: i32) -> Value {
        serde_json::from_str(&self.expect(code, &[]).stdout).unwrap_or_else(|error| panic!("{error}: {self:?}"))
    }

    /// Asserts the exit code, and that the output has these texts.
    #[track_caller]
    pub fn expect(&self, code: i32, texts: &[&str]) -> &Ran {
        let has = |text: &&str| self.stdout.contains(text) || self.stderr.contains(text);
        assert!(self.code == code && texts.iter().all(has), "expected {code} and {texts:?}: {self:#?}");
        self
    }
}

/// The command for one member. Spaces separate the arguments.
pub fn command(member: &Member, line: &str) -> Command {
    let mut etcdctl = command::new(ours("etcdctl"));
    etcdctl.args(["--endpoints", &member.client_url()]).args(line.split(' '));
    if let Some(tls) = &member.tls {
        let pair = tls.pair.as_ref().expect("a client certificate");
        etcdctl.arg("--cacert").args(&tls.authorities).arg("--cert").arg(&pair.certificate).arg("--key").arg(&pair.key);
    }
    etcdctl
}

pub async fn run(mut command: Command) -> Ran {
    let output = tokio::task::spawn_blocking(move || command::run(&mut command, b"")).await.expect("it exits");
    let [stdout, stderr] = [output.stdout, output.stderr].map(|bytes| String::from_utf8(bytes).expect("UTF-8"));
    Ran { code: output.status.code().expect("no signal"), stdout, stderr }
}

pub async fn etcdctl(member: &Member, line: &str) -> Ran {
    run(command(member, line)).await
}

pub async fn start(title: &str, programs: Vec<PathBuf>, flags: &[&str]) -> Cluster {
    let mut cluster = Cluster::plan_of(title, programs, &[&["--bcrypt-cost=4"], flags].concat());
    cluster.start_all();
    cluster.leader().await;
    cluster
}

/// Enables authentication with [`ROOT`] and `friend:f`, who may read and write below `/own/`.
pub async fn enable_auth(member: &Member) {
    for line in [
        "user add root:r",
        "user grant-role root root",
        "user add friend:f",
        "role add own",
        "role grant-permission own readwrite /own/ --prefix",
        "user grant-role friend own",
        "auth enable",
    ] {
        etcdctl(member, &format!("{line} {PATIENT}")).await.expect(0, &[]);
    }
}

/// Repeats `doctor` with these flags until it has exactly these findings, each as `code: summary`. Checks their form and
/// the exit code, and returns the report.
pub async fn diagnosed(member: &Member, flags: &str, expected: &[&str]) -> Value {
    let line = format!("doctor -w json {}", if flags.is_empty() { PATIENT } else { flags });
    until(&format!("doctor finds {expected:?}"), async || {
        let ran = etcdctl(member, &line).await;
        print!("{}", ran.stderr);
        let report: Value = serde_json::from_str(&ran.stdout).ok()?;
        let findings = report["findings"].as_array().expect("a list");
        let text = |finding: &Value, field: &str| finding[field].as_str().expect("text").to_owned();
        for finding in findings {
            assert!(
                ["evidence", "advice", "command"].iter().all(|field| !text(finding, field).is_empty()),
                "{finding}"
            );
        }
        assert_eq!(ran.code, i32::from(findings.iter().any(|finding| finding["severity"] == "critical")));
        let found: Vec<String> =
            findings.iter().map(|it| format!("{}: {}", text(it, "code"), text(it, "summary"))).collect();
        println!("{found:?}");
        let is_expected =
            found.len() == expected.len() && found.iter().zip(expected).all(|(it, start)| it.starts_with(start));
        is_expected.then_some(report)
    })
    .await
}
