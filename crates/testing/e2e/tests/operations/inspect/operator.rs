//! A user who runs advised commands in a shell, as they are printed, on a cluster with TLS and users.

use super::support::{PATIENT, Ran, etcdctl, run};
use serde_json::Value;
use std::path::PathBuf;
use std::process::Command;
use testkit::certificates::{Certificates, client_tls};
use testkit::manual::advised;
use testkit::{Cluster, Member, Ports, Process, command, new_directory, ours, until};

const PASSWORD: &str = "never-printed";
/// Changes of the membership otherwise wait until the members have been connected for five seconds.
pub const HASTY: &str = "--strict-reconfig-check=false";

/// A cluster with mutual TLS that has not been started.
pub fn plan(title: &str, programs: Vec<PathBuf>, flags: &[&str]) -> (Cluster, Certificates) {
    let (directory, ports) = (new_directory(title), Ports::reserve());
    let files = Certificates::make(&directory);
    let tls = client_tls(&files.authority, &files.good);
    let timing = if programs.len() == 1 { testkit::ELECTIONS } else { testkit::STABLE };
    let mut members = Member::initial_members(programs, &directory, &ports, Some(&tls));
    for member in &mut members {
        member.disable_syncs();
        member.add_mutual_tls_flags(&files.authority, &files.member);
        member.flags(&[&["--bcrypt-cost=4"], &timing[..], flags].concat());
    }
    (Cluster { directory, members, ports }, files)
}

/// Waits for a leader and enables authentication. The certificate of [`Member::client`] gets the role root.
pub async fn add_users(cluster: &Cluster) {
    cluster.leader().await;
    let root = format!("user add root:{PASSWORD}");
    let friend = "user add friend --no-password";
    for line in
        [&root, friend, "role add root", "user grant-role root root", "user grant-role friend root", "auth enable"]
    {
        etcdctl(&cluster.members[0], &format!("{line} {PATIENT}")).await.expect(0, &[]);
    }
}

/// Starts a cluster with TLS and users.
pub async fn secured(title: &str, programs: Vec<PathBuf>, flags: &[&str]) -> (Cluster, Certificates) {
    let (mut cluster, files) = plan(title, programs, flags);
    cluster.start_all();
    add_users(&cluster).await;
    (cluster, files)
}

/// How a user gives the endpoint and the credentials.
#[derive(Clone, Copy, PartialEq)]
pub enum Style {
    /// Flags, with a certificate as the user.
    Certificate,
    /// Flags, with a password. It is typed again at a prompt.
    Password,
    /// `ETCDCTL_*`, with a password.
    Variables,
}

/// The settings of one user.
pub struct Operator {
    flags: String,
    variables: Vec<(String, String)>,
}

impl Operator {
    pub fn at(member: &Member, files: &Certificates, style: Style) -> Operator {
        // The second certificate names no user.
        let pair = if style == Style::Certificate { &files.good } else { &files.not_allowed };
        let paths = [("cacert", &files.authority), ("cert", &pair.certificate), ("key", &pair.key)];
        let mut all = paths.map(|(name, path)| (name, path.display().to_string())).to_vec();
        all.extend([
            ("endpoints", member.client_url()),
            ("command-timeout", "20s".into()),
            ("dial-timeout", "20s".into()),
        ]);
        all.extend((style != Style::Certificate).then(|| ("user", format!("root:{PASSWORD}"))));
        let mut operator = Operator { flags: String::new(), variables: Vec::new() };
        for (name, value) in all {
            match style {
                Style::Variables => {
                    operator.variables.push((format!("ETCDCTL_{}", name.to_uppercase().replace('-', "_")), value))
                }
                _ => operator.flags += &format!(" --{name} '{value}'"),
            }
        }
        operator
    }

    fn shell(&self, line: &str) -> Command {
        let path =
            format!("{}:{}", ours("etcdctl").with_file_name("").display(), std::env::var("PATH").expect("a path"));
        let mut shell = command::new("sh");
        shell.args(["-c", &format!("exec env {line} <<END\n{PASSWORD}\nEND")]);
        shell.env("PATH", path).envs(self.variables.clone());
        shell
    }

    /// Runs a line without adding to it.
    pub async fn paste(&self, line: &str) -> Ran {
        let ran = run(self.shell(line)).await;
        assert!(!format!("{ran:?}").contains(PASSWORD), "{ran:?}");
        ran
    }

    /// Runs `etcdctl` with these arguments and the user's settings.
    pub async fn etcdctl(&self, arguments: &str) -> Ran {
        self.paste(&self.line(arguments)).await
    }

    /// The line that [`Operator::etcdctl`] runs.
    pub fn line(&self, arguments: &str) -> String {
        format!("etcdctl {arguments}{}", self.flags)
    }

    /// Runs the command in `text` that contains `words`. It must succeed.
    pub async fn follow(&self, text: &str, words: &str) -> Ran {
        // A learner must catch up first. A member that is added again in the same second gets the removed id.
        let early = if words == "member add" { "member not found" } else { "in sync with" };
        let attempt = async || Some(self.paste(advised(text, words)).await).filter(|ran| !ran.stderr.contains(early));
        let ran = until("the cluster is ready for the command", attempt).await;
        ran.expect(0, &[]);
        ran
    }

    /// Waits for a finding that contains `words`. Returns it as text, with all commands between backticks.
    pub async fn finding(&self, code: &str, words: &str) -> String {
        let find = async || self.findings().await?.into_iter().find(|it| it.starts_with(code) && it.contains(words));
        until(&format!("doctor finds {code} with {words:?}"), find).await
    }

    /// Waits until no finding has this code. An empty code stands for all but those that a busy machine causes, and the
    /// one about past outages, which lasts a day.
    pub async fn ended(&self, code: &str) {
        let is_gone = async || {
            let is_exempt = |it: &String| it.starts_with("slow-") || it.starts_with("outage:");
            self.findings().await?.iter().all(|it| !it.starts_with(code) || is_exempt(it)).then_some(())
        };
        until(&format!("the finding {code} ends"), is_gone).await;
    }

    async fn findings(&self) -> Option<Vec<String>> {
        let report: Value = serde_json::from_str(&self.etcdctl("doctor -w json").await.stdout).ok()?;
        let text = |it: &Value| {
            let [code, summary, evidence, advice, command] =
                ["code", "summary", "evidence", "advice", "command"].map(|field| it[field].as_str().expect("text"));
            format!("{code}: {summary}. {evidence}. {advice}: `{command}`")
        };
        let all = report["findings"].as_array()?.iter().map(text).collect();
        println!("{all:?}");
        Some(all)
    }

    /// Starts a line with `member replace`, and gives the new member the printed settings and no data.
    pub async fn begin_replacement(&self, line: &str, cluster: &mut Cluster, new: usize) -> Replacing {
        let log = cluster.directory.join(format!("replace-{}.log", fastrand::u64(..)));
        let replacing =
            Replacing { process: Process::spawn_logged(&mut self.shell(line), &log).expect("a shell"), log };
        prepare(cluster, new, &replacing.printed("Start the new member").await).await;
        replacing
    }

    /// Runs the replacement that `text` advises to its end.
    pub async fn replace(&self, text: &str, cluster: &mut Cluster, new: usize) {
        let replacing = self.begin_replacement(advised(text, "member replace"), cluster, new).await;
        cluster.members[new].start();
        replacing.finish().await;
    }
}

/// A running `member replace`. Dropping it interrupts the command.
pub struct Replacing {
    process: Process,
    log: PathBuf,
}

impl Replacing {
    /// Waits until the output has these words, and returns it.
    pub async fn printed(&self, words: &str) -> String {
        until(&format!("{} has {words:?}", self.log.display()), async || {
            let output = std::fs::read_to_string(&self.log).ok()?;
            assert!(!output.contains("Error: "), "{output}");
            output.contains(words).then_some(output)
        })
        .await
    }

    pub async fn finish(self) {
        self.printed("is replaced by").await;
        assert!(self.process.wait().is_some_and(|status| status.success()));
    }
}

/// Stops a member, deletes its data, and gives it the settings in the output of `member add` or `member replace`.
pub async fn prepare(cluster: &mut Cluster, number: usize, output: &str) {
    let member = &mut cluster.members[number];
    member.crash();
    let _ = std::fs::remove_dir_all(&member.data);
    for (name, value) in output.lines().filter_map(|line| line.strip_prefix("ETCD_")?.split_once('=')) {
        member.flags(&[&format!("--{}", name.to_lowercase().replace('_', "-")), value.trim_matches('"')]);
    }
    cluster.wait_for_membership().await;
}

/// Raises an alarm for the member with this id.
pub async fn raise(member: &Member, alarm: proto::etcdserverpb::AlarmType, member_id: u64) {
    let action = proto::etcdserverpb::alarm_request::AlarmAction::Activate.into();
    member
        .client()
        .alarm(proto::etcdserverpb::AlarmRequest { action, member_id, alarm: alarm.into() })
        .await
        .expect("an alarm");
}
