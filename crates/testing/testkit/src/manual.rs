//! Extracts the commands from a page in docs/guides and runs them against a cluster.

use crate::cluster::Cluster;
use crate::member::Member;
use crate::paths::project_root;
use crate::programs::ours;
use crate::tier;
use crate::wait::{TIMEOUT, in_time};
use rustix::process::Signal;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use tokio::io::{AsyncBufReadExt, BufReader, Lines};
use tokio::process::{Child, ChildStdout, Command};

/// A busy machine can exceed the default timeouts of etcdctl.
const ETCDCTL_TIMEOUTS: [(&str, &str); 2] = [("ETCDCTL_DIAL_TIMEOUT", "30s"), ("ETCDCTL_COMMAND_TIMEOUT", "30s")];

fn system_path() -> String {
    std::env::var("PATH").expect("PATH is set")
}

/// Fails a test whose commands need this program of this Debian package, if it is missing.
#[track_caller]
pub fn require(program: &str, package: &str) {
    tier::require("with_tools");
    let is_installed = system_path().split(':').any(|directory| Path::new(directory).join(program).is_file());
    assert!(is_installed, "{program} is missing: run `apt-get install {package}`");
}

/// A metrics port in the cluster's reserved block, above the client and peer ports of all members.
pub fn metrics_port(member: &Member) -> u16 {
    member.client_port + 10
}

fn ports(member: &Member) -> [u16; 3] {
    [member.client_port, member.peer_port, metrics_port(member)]
}

fn guide(file: &str) -> String {
    std::fs::read_to_string(project_root().join("docs/guides").join(file)).expect("the page")
}

/// The text between a heading of any level and the next heading.
fn section<'a>(text: &'a str, title: &str) -> &'a str {
    let (_, rest) = text.split_once(&format!("# {title}\n")).expect("the section is there");
    rest.split("\n#").next().expect("it has a beginning")
}

fn blocks(section: &str, language: &str) -> Vec<String> {
    let fence = format!("```{language}\n");
    section.split(&fence).skip(1).map(|block| block.split("```").next().unwrap_or_default().to_owned()).collect()
}

/// The blocks of shell commands in a section of this file in docs/guides.
pub fn commands(file: &str, title: &str) -> Vec<String> {
    blocks(section(&guide(file), title), "sh")
}

/// A page whose addresses 10.0.0.N stand for the members of a cluster.
pub struct Page {
    text: String,
    /// The client, peer and metrics ports of each member.
    ports: Vec<[u16; 3]>,
    /// The working directory of commands. Its `bin` has the programs.
    directory: PathBuf,
    /// The variables that the reader has exported.
    pub environment: Vec<(String, String)>,
}

impl Page {
    /// Reads the guides for operators as one page.
    pub fn read(cluster: &Cluster) -> Page {
        let mut page = Page::named("repair.md", cluster);
        let names = ["members", "backup", "tls", "certificates", "authentication", "migration", "setup", "by-hand"];
        page.text.extend(names.map(|name| guide(&format!("{name}.md"))));
        page
    }

    /// Reads this file in docs/guides.
    pub fn named(file: &str, cluster: &Cluster) -> Page {
        let programs = cluster.directory.join("bin");
        std::fs::create_dir_all(&programs).expect("a directory for programs");
        for name in ["etcdctl", "etcdutl"] {
            std::os::unix::fs::symlink(ours(name), programs.join(name)).expect("a link");
        }
        Page {
            text: guide(file),
            ports: cluster.members.iter().map(ports).collect(),
            directory: cluster.directory.clone(),
            environment: Vec::new(),
        }
    }

    /// The blocks of shell commands in a section.
    pub fn commands(&self, title: &str) -> Vec<String> {
        self.blocks(title, "sh")
    }

    /// The code blocks of a section that have this language.
    pub fn blocks(&self, title: &str, language: &str) -> Vec<String> {
        blocks(section(&self.text, title), language)
    }

    /// The inline commands of a section that begin with this program.
    pub fn inline(&self, title: &str, program: &str) -> Vec<String> {
        let pieces = section(&self.text, title).split('`').skip(1).step_by(2);
        pieces.filter(|piece| piece.starts_with(program)).map(str::to_owned).collect()
    }

    /// Runs commands in a shell that stops at the first failure. Returns their output.
    pub async fn run(&self, commands: &str) -> String {
        self.try_run(commands).await.unwrap_or_else(|output| panic!("{commands}\n{output}"))
    }

    /// Runs commands on the machine of a member, where `systemctl` stops and starts it.
    pub async fn run_at(&self, member: &mut Member, commands: &str) {
        assert!(!commands.trim().is_empty(), "the block has no command");
        for command in commands.lines().map(str::trim).filter(|command| !command.is_empty()) {
            let Some(action) = command.strip_prefix("systemctl ") else {
                self.run(&command.replace("/var/lib/etcd", &member.data.display().to_string())).await;
                continue;
            };
            assert!(["stop etcd", "start etcd", "restart etcd"].contains(&action), "{command}");
            if action != "start etcd" && member.is_running() {
                // A removed member may already be exiting.
                member.signal(Signal::TERM);
                member.ended().await;
            }
            if action != "stop etcd" {
                member.start();
            }
        }
    }

    /// Like `run`, for commands that may fail.
    pub async fn try_run(&self, commands: &str) -> Result<String, String> {
        self.try_run_in(&[], commands).await
    }

    /// Like `try_run`, with `entry` as the command prefix of the shell.
    pub async fn try_run_in(&self, entry: &[String], commands: &str) -> Result<String, String> {
        let ended = in_time(commands, self.shell(entry, commands).output()).await.expect("a shell");
        let output = [&ended.stdout[..], &ended.stderr[..]].map(|output| String::from_utf8_lossy(output).into_owned());
        if ended.status.success() { Ok(output.concat()) } else { Err(output.concat()) }
    }

    /// Starts commands in the background.
    pub fn begin(&self, commands: &str) -> Running {
        let mut process = self.shell(&[], commands).stdout(Stdio::piped()).spawn().expect("a shell");
        let lines = BufReader::new(process.stdout.take().expect("it is a pipe")).lines();
        Running { _process: process, lines }
    }

    fn shell(&self, entry: &[String], commands: &str) -> Command {
        let mut commands = commands.to_owned();
        for (number, ports) in (1..).zip(&self.ports) {
            for (port, own) in (2379..).zip(ports) {
                commands = commands.replace(&format!("10.0.0.{number}:{port}"), &format!("127.0.0.1:{own}"));
            }
        }
        let path = format!("{}:{}", self.directory.join("bin").display(), system_path());
        let mut arguments = entry.iter().map(String::as_str).chain(["bash", "-e", "-o", "pipefail", "-c", &commands]);
        let mut shell = Command::new(arguments.next().expect("there is a program"));
        shell.args(arguments).current_dir(&self.directory).kill_on_drop(true);
        shell.env_clear().env("PATH", path).env("ETCDCTL_ENDPOINTS", format!("127.0.0.1:{}", self.ports[0][0]));
        shell.envs(ETCDCTL_TIMEOUTS).envs(self.environment.iter().cloned());
        if commands.contains("--endpoints") {
            shell.env_remove("ETCDCTL_ENDPOINTS");
        }
        shell
    }
}

/// Commands that are running.
pub struct Running {
    _process: Child,
    lines: Lines<BufReader<ChildStdout>>,
}

impl Running {
    /// Returns all lines up to the first one that contains `fragment`.
    pub async fn until(&mut self, fragment: &str) -> String {
        let mut output = String::new();
        while !output.lines().next_back().is_some_and(|line| line.contains(fragment)) {
            let line = tokio::time::timeout(TIMEOUT, self.lines.next_line()).await;
            let line = line
                .unwrap_or_else(|_| panic!("timed out after {TIMEOUT:?} waiting for {fragment:?}: {output}"))
                .expect("a pipe can be read");
            output += &line.unwrap_or_else(|| panic!("the commands exited without printing {fragment:?}: {output}"));
            output.push('\n');
        }
        output
    }
}

/// The first command between backticks that contains `words`, in the last line of `output` that has one.
#[track_caller]
pub fn advised<'a>(output: &'a str, words: &str) -> &'a str {
    let mut commands = output.lines().rev().flat_map(|line| line.split('`').skip(1).step_by(2));
    commands.find(|command| command.contains(words)).unwrap_or_else(|| panic!("no command has {words:?}: {output}"))
}
