//! The process that drives one client library, and the record of its answers. compat/clients/README.md describes the
//! protocol. A driver decides nothing: commands and their times come from here.

use crate::arguments::DriverCommand;
use anyhow::{Context, Result, bail, ensure};
use std::fs::File;
use std::io::{BufRead, BufReader, Write};
use std::path::Path;
use std::process::{Command, Stdio};
use std::sync::mpsc::{self, Receiver, RecvTimeoutError};
use std::time::Instant;
use testkit::Process;

/// What a driver is asked to do. The protocol has these names in lower case.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Kind {
    /// Creates the client that puts and reads share.
    Open,
    Put,
    Get,
    Serializable,
    /// Creates a client, logs in, puts and closes the client.
    New,
    /// Keeps a lease alive. Each renewal is an answer.
    Lease,
    /// Watches the key. The creation and each event are answers.
    Watch,
}

/// A successful answer.
#[derive(Clone, Copy, Debug)]
pub struct Answer {
    /// When it was read.
    pub at: Instant,
    /// A revision, or the id of a lease.
    pub number: i64,
    /// The id of the member that answered.
    pub member: u64,
}

/// A command and its answers so far.
#[derive(Debug)]
pub struct Call {
    pub kind: Kind,
    pub started: Instant,
    pub answers: Vec<Answer>,
    /// The error that has ended it.
    pub error: Option<String>,
}

impl Call {
    /// Whether it has neither an answer nor an error.
    pub fn is_pending(&self) -> bool {
        self.answers.is_empty() && self.error.is_none()
    }
}

/// A running driver.
pub struct Driver {
    /// The name of its row, and the key that it uses.
    pub name: String,
    /// The number of puts that it starts at a time.
    pub puts: usize,
    /// All commands. The index is the id in the protocol.
    pub calls: Vec<Call>,
    process: Process,
    lines: Receiver<(Instant, String)>,
    log: File,
}

impl Driver {
    /// Starts the process. Its standard error and its answers go to a file in `directory`.
    pub fn start(program: &DriverCommand, variables: &[(&str, String)], directory: &Path) -> Result<Driver> {
        let log = File::options().create(true).append(true).open(directory.join(format!("{}.log", program.name)))?;
        // Other variables could configure a proxy.
        let mut command = Command::new("env");
        command.env_clear().envs(std::env::vars_os().filter(|(name, _)| name == "PATH"));
        command.envs(variables.iter().cloned()).args(&program.words);
        let mut process =
            Process::spawn(command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(log.try_clone()?))?;
        let output = BufReader::new(process.child.stdout.take().context("it is a pipe")?);
        let (sender, lines) = mpsc::channel();
        std::thread::spawn(move || {
            output.lines().map_while(Result::ok).try_for_each(|line| sender.send((Instant::now(), line)))
        });
        Ok(Driver { name: program.name.clone(), puts: program.puts, calls: Vec::new(), process, lines, log })
    }

    /// Starts a call, and returns its index.
    pub fn send(&mut self, kind: Kind) -> Result<usize> {
        let line = format!("{} {} {}\n", self.calls.len(), format!("{kind:?}").to_lowercase(), self.name);
        self.calls.push(Call { kind, started: Instant::now(), answers: Vec::new(), error: None });
        let input = self.process.child.stdin.as_mut().context("it is a pipe")?;
        input.write_all(line.as_bytes()).with_context(|| format!("the driver {} has exited", self.name))?;
        Ok(self.calls.len() - 1)
    }

    /// Records the answers so far, and further ones until `is_done` or the deadline.
    pub fn receive(&mut self, deadline: Instant, is_done: impl Fn(&[Call]) -> bool) -> Result<()> {
        loop {
            let until = if is_done(&self.calls) { Instant::now() } else { deadline };
            match self.lines.recv_timeout(until.saturating_duration_since(Instant::now())) {
                Ok((at, line)) => self.record(at, &line).with_context(|| format!("{} wrote {line:?}", self.name))?,
                Err(RecvTimeoutError::Timeout) => return Ok(()),
                Err(RecvTimeoutError::Disconnected) => bail!("the driver {} has exited", self.name),
            }
        }
    }

    fn record(&mut self, at: Instant, line: &str) -> Result<()> {
        let [id, outcome, rest] = line.splitn(3, ' ').collect::<Vec<_>>()[..] else { bail!("too few words") };
        let (first, id) = (self.calls.first().context("no call has started")?.started, id.parse::<usize>()?);
        let call = self.calls.get_mut(id).context("no such call")?;
        let [from, to] = [call.started, at].map(|time| (time - first).as_secs_f64());
        writeln!(self.log, "{from:.2} to {to:.2} s: {:?} {line}", call.kind)?;
        if outcome == "error" {
            call.error = Some(rest.to_owned());
            return Ok(());
        }
        ensure!(outcome == "ok", "neither ok nor error");
        let (number, member) = rest.split_once(' ').context("too few words")?;
        call.answers.push(Answer { at, number: number.parse()?, member: member.parse()? });
        Ok(())
    }
}
