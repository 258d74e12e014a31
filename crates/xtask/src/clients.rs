//! Third-party clients: runs each library's test program in `compat/clients` against three Quorate members and three
//! etcd members.
//!
//! The programs do not depend on the server. A failure only with Quorate is our bug; a failure with etcd too is the
//! program's. A program whose tool is missing is skipped with a message, or fails with `CI=true`. The real etcd is
//! 3.7.4, or 3.5.1 without a `go` to build it.

mod certificates;
mod cluster;
mod prepare;

use crate::outcome::{Outcome, rerun_if_inconclusive};
use crate::{build, go, real_etcd, shell};
use anyhow::{Context, Result, bail};
use cluster::{Cluster, Server};
use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitStatus, Stdio};
use std::sync::mpsc;
use std::thread;
use std::time::{Duration, Instant};

/// A test program: its name, the tools it needs, and the function that fetches and builds it.
pub struct ClientProgram {
    name: &'static str,
    needs: &'static [&'static str],
    prepare: fn(&Path) -> Result<Command>,
}

const ALL: [ClientProgram; 10] = [
    ClientProgram { name: "go-3.7", needs: &[go::NEEDED], prepare: |cache| prepare::go(cache, "go", "go.mod") },
    ClientProgram { name: "go-3.6", needs: &[go::NEEDED], prepare: |cache| prepare::go(cache, "go", "go-3.6.mod") },
    ClientProgram { name: "go-3.5", needs: &[go::NEEDED], prepare: |cache| prepare::go(cache, "go", "go-3.5.mod") },
    ClientProgram { name: "go-3.5.0", needs: &[go::NEEDED], prepare: |cache| prepare::go(cache, "go-first", "go.mod") },
    ClientProgram { name: "rust", needs: &[], prepare: prepare::rust },
    ClientProgram { name: "python", needs: &["python3"], prepare: |cache| prepare::python(cache, "python") },
    ClientProgram { name: "gateway", needs: &["python3"], prepare: |cache| prepare::python(cache, "gateway") },
    ClientProgram { name: "openapi", needs: &["python3"], prepare: |cache| prepare::python(cache, "openapi") },
    ClientProgram { name: "node", needs: &["node", "npm"], prepare: prepare::node },
    ClientProgram { name: "java", needs: &["java", "javac", "mvn"], prepare: prepare::java },
];

/// Programs that run without TLS: two to cover plain text, and `aetcd`, which has no TLS support.
const PLAIN: [&str; 3] = ["go-3.5.0", "python", "openapi"];

/// Programs for a feature that the real etcd lacks: the gateway's OpenAPI description.
const ONLY_OURS: [&str; 1] = ["openapi"];

/// A program that runs longer is considered hung.
const TIMEOUT: Duration = Duration::from_secs(150);

/// Runs every program, or those whose name contains `only`, against both
/// servers.
pub fn run(only: Option<&str>) -> Result<()> {
    let real = match real_etcd::build_3_7("third-party clients against etcd 3.7.4 (3.5.1 is used instead)")? {
        Some(bin) => Server { name: "etcd 3.7.4", program: bin.join("etcd"), notify: cluster::NOTIFY },
        None => {
            let program = real_etcd::fetch_3_5()?.join("etcd");
            Server { name: "etcd 3.5.1", program, notify: cluster::NOTIFY_3_5 }
        }
    };
    let program = build::programs(&["etcd"])?.join("etcd");
    let ours = Server { name: "ours", program, notify: cluster::NOTIFY };
    let cache = cache();
    let chosen: Vec<&ClientProgram> =
        ALL.iter().filter(|client| only.is_none_or(|part| client.name.contains(part))).collect();
    if chosen.is_empty() {
        let names: Vec<&str> = ALL.iter().map(|client| client.name).collect();
        bail!("no client matches; available: {}", names.join(", "));
    }
    if !shell::is_installed(certificates::TOOL) {
        return shell::skip(certificates::TOOL, "third-party clients");
    }
    let (mut passed, mut failed, mut absent) = (0, Vec::new(), 0);
    for client in chosen {
        if let Some(tool) = client.needs.iter().find(|tool| !is_installed(tool)) {
            shell::skip(tool, &format!("the client {}", client.name))?;
            absent += 1;
            continue;
        }
        let started = Instant::now();
        let program = (client.prepare)(&cache).with_context(|| format!("cannot prepare the client {}", client.name))?;
        let prepared = started.elapsed();
        let servers = if ONLY_OURS.contains(&client.name) { &[&ours][..] } else { &[&ours, &real] };
        let errors = run_against_all(client.name, &program, servers)?;
        let times = format!(
            "{:.0} s after {:.0} s to prepare",
            (started.elapsed() - prepared).as_secs_f64(),
            prepared.as_secs_f64()
        );
        if errors.is_empty() {
            println!("{}: passed, {times}", client.name);
            passed += 1;
        } else {
            println!("{}: FAILED, {times}\n{}", client.name, errors.join("\n"));
            failed.push(client.name);
        }
    }
    println!("third-party clients: {passed} passed, {} failed, {absent} skipped", failed.len());
    if !failed.is_empty() {
        bail!("third-party clients failed: {}", failed.join(", "));
    }
    Ok(())
}

/// Fetches and builds the programs whose tools are installed. Ignores errors.
pub fn prepare() {
    let cache = cache();
    for client in ALL.iter().filter(|client| client.needs.iter().all(|tool| is_installed(tool))) {
        let _program = (client.prepare)(&cache);
    }
}

fn cache() -> PathBuf {
    shell::root().join(".cache").join("clients")
}

fn is_installed(tool: &str) -> bool {
    if tool == go::NEEDED { go::is_installed() } else { shell::is_installed(tool) }
}

/// Runs one program against all servers concurrently, and returns the errors. Quorate must be the first server. An
/// inconclusive run is repeated alone.
fn run_against_all(name: &str, program: &Command, servers: &[&Server]) -> Result<Vec<String>> {
    let outcomes: Vec<Result<Outcome>> = thread::scope(|scope| {
        let start = |server| scope.spawn(move || run_against(name, server, clone_command(program)));
        let running: Vec<_> = servers.iter().map(|&server| start(server)).collect();
        running.into_iter().map(|client| client.join().expect("a runner does not panic")).collect()
    });
    let mut errors = Vec::new();
    for (&server, outcome) in servers.iter().zip(outcomes) {
        let what = format!("{name} against {}", server.name);
        if let Err(error) = rerun_if_inconclusive(&what, outcome?, || run_against(name, server, clone_command(program)))
        {
            errors.push(format!("  {error:#}"));
            if server.name != servers[0].name {
                errors.push("  it fails with the real etcd: look at the program first".to_owned());
            }
        }
    }
    Ok(errors)
}

/// Starts a cluster and runs the program to completion.
fn run_against(name: &str, server: &Server, mut program: Command) -> Result<Outcome> {
    let directory = shell::target().join("clients").join(format!("{name} against {}", server.name).replace(' ', "-"));
    let mut cluster = Cluster::start(&directory, server, !PLAIN.contains(&name))?;
    let ready = cluster.ready();
    if ready != Outcome::Passed {
        return Ok(ready);
    }
    let log = directory.join("program.log");
    program.envs(cluster.environment());
    let status = run_with_timeout(program, &log)?;
    drop(cluster);
    let output = fs::read_to_string(&log).unwrap_or_default();
    let message = |end: String| format!("{end}; output:\n{}members' logs: {}", indent(&output), directory.display());
    if let Some(panic) = cluster::panic(&directory)? {
        return Ok(Outcome::Failed(message(format!("a member panicked: {panic}"))));
    }
    let outcome = match status {
        Some(status) if status.success() && !output.contains("ok ") => {
            Outcome::Failed(message("it reported no passing checks".to_owned()))
        }
        Some(status) => Outcome::of_code(status.code(), message(status.to_string())),
        None => Outcome::Inconclusive(message(format!("not done after {TIMEOUT:?}"))),
    };
    if outcome == Outcome::Passed {
        fs::remove_dir_all(&directory)?;
    }
    Ok(outcome)
}

/// Runs a program with its output in `log`. None if it timed out and was killed. EOF on its output pipe signals its
/// exit.
fn run_with_timeout(mut program: Command, log: &Path) -> Result<Option<ExitStatus>> {
    let mut file = File::create(log)?;
    let (mut reader, writer) = io::pipe()?;
    program.stdin(Stdio::null()).stdout(writer.try_clone()?).stderr(writer);
    let mut child = program.spawn().with_context(|| format!("cannot start {program:?}"))?;
    // Close the command's copy of the write end, or EOF never arrives.
    drop(program);
    let (sender, ended) = mpsc::channel();
    let copier = thread::spawn(move || {
        let copied = io::copy(&mut reader, &mut file);
        // The receiver is dropped after the timeout.
        let _ = sender.send(copied);
    });
    match ended.recv_timeout(TIMEOUT) {
        Ok(copied) => {
            copied.with_context(|| format!("cannot write {}", log.display()))?;
            copier.join().expect("copying does not panic");
            Ok(Some(child.wait()?))
        }
        Err(_) => {
            child.kill()?;
            child.wait()?;
            Ok(None)
        }
    }
}

fn indent(text: &str) -> String {
    text.lines().map(|line| format!("    {line}\n")).collect()
}

/// Copies a command, because `Command` is not `Clone`.
fn clone_command(command: &Command) -> Command {
    let mut copy = Command::new(command.get_program());
    copy.args(command.get_args());
    for (name, value) in command.get_envs() {
        if let Some(value) = value {
            copy.env(name, value);
        }
    }
    copy
}
