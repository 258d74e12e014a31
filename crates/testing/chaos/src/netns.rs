//! An anonymous network namespace for one member. It is destroyed with its last process. The process that holds it
//! exits when its stdin closes, so the namespace cannot outlive this program.

use crate::network;
use anyhow::{Context, Result, bail};
use std::io::{BufRead, BufReader};
use std::process::{Command, Stdio};
use testkit::{Process, command};

/// A namespace, held by an idle process. Without a holder it is this process's namespace, which the clients use.
pub struct Netns {
    holder: Option<Process>,
}

impl Netns {
    /// Creates a namespace, moves this node's device into it, and brings the device up with its address.
    pub fn new(node: usize, members: usize) -> Result<Netns> {
        let mut command = Command::new("unshare");
        command.args(["--net", "sh", "-c", "echo ready && exec cat"]);
        let mut holder = Process::spawn(command.stdin(Stdio::piped()).stdout(Stdio::piped()))?;
        let mut line = String::new();
        let out = holder.child.stdout.take().context("it is a pipe")?;
        BufReader::new(out).read_line(&mut line)?;
        let pid = holder.pid().to_string();
        let netns = Netns { holder: Some(holder) };
        if line != "ready\n" {
            bail!("unshare --net cannot create a network namespace");
        }
        let device = network::device(node);
        run(ip().args(["link", "set", "dev", &device, "netns", &pid]))?;
        up(|| netns.enter("ip"), node, members)?;
        Ok(netns)
    }

    /// The namespace of the clients.
    pub fn of_clients() -> Netns {
        Netns { holder: None }
    }

    /// A command that runs in the namespace. `nsenter` execs the program, so the child's pid is the program's.
    pub fn enter(&self, program: &str) -> Command {
        let Some(holder) = &self.holder else { return command::new(program) };
        let mut command = command::new("nsenter");
        command.args(["--target", &holder.pid().to_string(), "--net", "--", program]);
        command
    }
}

/// Gives the clients their address, in this process's own namespace.
pub fn clients(members: usize) -> Result<()> {
    up(ip, members, members)
}

fn ip() -> Command {
    Command::new("ip")
}

fn up(ip: impl Fn() -> Command, node: usize, members: usize) -> Result<()> {
    let device = network::device(node);
    let address = format!("{}/24", network::address(node, members));
    run(ip().args(["link", "set", "dev", "lo", "up"]))?;
    run(ip().args(["address", "add", &address, "dev", &device]))?;
    run(ip().args(["link", "set", "dev", &device, "up"]))
}

/// Runs a command to completion. The error includes its stderr.
pub fn run(command: &mut Command) -> Result<()> {
    let output = command.output().with_context(|| format!("cannot start {command:?}"))?;
    if !output.status.success() {
        bail!("{command:?} exited with {}: {}", output.status, String::from_utf8_lossy(&output.stderr).trim());
    }
    Ok(())
}
