//! Third-party clients: runs each library's test program in `compat/clients` against three Quorate members and three
//! etcd members.
//!
//! The programs do not depend on the server. A failure only with Quorate is our bug; a failure with etcd too is the
//! program's. This module fetches and builds them. `compat-cluster`, of crate `compat`, starts the members.

mod drivers;
mod lint;
mod patroni;
mod prepare;

pub use drivers::Driver;
pub use lint::lint;
pub use patroni::{install_patroni, patroni};

use crate::build::Profile;
use crate::console::require_node;
use crate::outcome::{Outcome, rerun_if_inconclusive};
use crate::{go, real_etcd, shell};
use anyhow::{Context, Result, bail};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Instant;
use std::{fs, thread};

/// A test program: its name, the check for its tools, and the function that fetches and builds it.
struct ClientProgram {
    name: &'static str,
    require: fn() -> Result<()>,
    prepare: fn(&Path) -> Result<Command>,
}

const ALL: [ClientProgram; 17] = [
    ClientProgram { name: "go-3.7", require: go::require, prepare: |cache| prepare::go(cache, "go", "go.mod") },
    ClientProgram { name: "go-3.6", require: go::require, prepare: |cache| prepare::go(cache, "go", "go-3.6.mod") },
    ClientProgram { name: "go-3.5", require: go::require, prepare: |cache| prepare::go(cache, "go", "go-3.5.mod") },
    ClientProgram { name: "go-3.5.0", require: go::require, prepare: |cache| prepare::go(cache, "go-first", "go.mod") },
    ClientProgram { name: "go-v2", require: go::require, prepare: |cache| prepare::go(cache, "go-v2", "go.mod") },
    ClientProgram { name: "rust", require: || Ok(()), prepare: prepare::rust },
    ClientProgram { name: "python", require: require_python, prepare: |cache| prepare::python(cache, "python") },
    ClientProgram { name: "python-v2", require: require_python, prepare: prepare::python_v2 },
    ClientProgram { name: "gateway", require: require_python, prepare: |cache| prepare::python(cache, "gateway") },
    ClientProgram { name: "openapi", require: require_python, prepare: |cache| prepare::python(cache, "openapi") },
    ClientProgram { name: "node", require: require_node, prepare: prepare::node },
    ClientProgram { name: "java", require: require_java, prepare: prepare::java },
    ClientProgram { name: "reconnect-go-3.7", require: go::require, prepare: |_| prepare::go_reconnect("go.mod") },
    ClientProgram { name: "reconnect-go-3.6", require: go::require, prepare: |_| prepare::go_reconnect("go-3.6.mod") },
    ClientProgram { name: "reconnect-go-3.5", require: go::require, prepare: |_| prepare::go_reconnect("go-3.5.mod") },
    ClientProgram {
        name: "reconnect-go-3.5.0",
        require: go::require,
        prepare: |_| prepare::go_reconnect("../go-first/go.mod"),
    },
    ClientProgram { name: "reconnect-java", require: require_java, prepare: prepare::java_reconnect },
];

fn require_python() -> Result<()> {
    shell::require("python3", "python3 python3-venv (if Debian's is older than 3.15, take conda-forge's)")
}

fn require_java() -> Result<()> {
    shell::require("javac", "openjdk-25-jdk-headless")?;
    shell::require("mvn", "maven")
}

/// Programs that cover plain text. They use TLS only with the generated cluster.
const PLAIN: [&str; 3] = ["go-3.5.0", "python", "openapi"];

/// Programs for a feature that the real etcd lacks: the gateway's OpenAPI description.
const ONLY_OURS: [&str; 1] = ["openapi"];

/// Programs with this prefix test Quorate's eager notifications, in plain text at a member and at the gRPC proxy.
const RECONNECT: &str = "reconnect-";

/// Programs for API version 2. They are compared with etcd 3.5, the last release that has it.
const V2: [&str; 2] = ["go-v2", "python-v2"];

/// A server program.
struct Server {
    /// The name in messages.
    name: &'static str,
    program: PathBuf,
    /// Whether it runs on the folders of `etcdutl cluster init`.
    is_generated: bool,
}

impl Server {
    fn title(&self, client: &str) -> String {
        format!("{client} against {}{}", self.name, if self.is_generated { " from cluster init" } else { "" })
    }
}

/// Runs every program, or those whose name contains `only`, against both servers and a generated cluster.
pub fn run(only: Option<&str>) -> Result<()> {
    let chosen: Vec<&ClientProgram> =
        ALL.iter().filter(|client| only.is_none_or(|part| client.name.contains(part))).collect();
    if chosen.is_empty() {
        let names: Vec<&str> = ALL.iter().map(|client| client.name).collect();
        bail!("no client matches; available: {}", names.join(", "));
    }
    chosen.iter().try_for_each(|client| (client.require)().with_context(|| format!("the client {}", client.name)))?;
    let bin = Profile::Dev.programs(&["etcd", "etcdutl", "compat-cluster"])?;
    let ours = Server { name: "Quorate", program: bin.join("etcd"), is_generated: false };
    let generated = Server { name: "Quorate", program: bin.join("etcd"), is_generated: true };
    let (mut passed, mut failed) = (0, Vec::new());
    for client in chosen {
        let real = if V2.contains(&client.name) {
            Server { name: "etcd 3.5.1", program: real_etcd::fetch_3_5()?.join("etcd"), is_generated: false }
        } else {
            Server { name: "etcd 3.7", program: real_etcd::build_3_7()?.join("etcd"), is_generated: false }
        };
        let started = Instant::now();
        let program = (client.prepare)(&prepare::cache())
            .with_context(|| format!("cannot prepare the client {}", client.name))?;
        let prepared = started.elapsed();

        let is_reconnect = client.name.starts_with(RECONNECT);
        let servers = if is_reconnect || ONLY_OURS.contains(&client.name) { &[&ours][..] } else { &[&ours, &real] };
        let mut errors = run_against_all(&bin, client.name, &program, servers)?;
        if !is_reconnect {
            errors.extend(run_against_all(&bin, client.name, &program, &[&generated])?);
        }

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
    println!("third-party clients: {passed} passed, {} failed", failed.len());
    if !failed.is_empty() {
        bail!("third-party clients failed: {}", failed.join(", "));
    }
    Ok(())
}

/// Runs one program against all servers concurrently, and returns the errors. Quorate must be the first server. An
/// inconclusive run is repeated alone.
fn run_against_all(bin: &Path, name: &str, program: &Command, servers: &[&Server]) -> Result<Vec<String>> {
    let outcomes: Vec<Result<Outcome>> = thread::scope(|scope| {
        let start = |server| scope.spawn(move || run_against(bin, name, server, program));
        let running: Vec<_> = servers.iter().map(|&server| start(server)).collect();
        running.into_iter().map(|client| client.join().expect("a runner does not panic")).collect()
    });
    let mut errors = Vec::new();
    for (&server, outcome) in servers.iter().zip(outcomes) {
        let what = server.title(name);
        if let Err(error) = rerun_if_inconclusive(&what, outcome?, || run_against(bin, name, server, program)) {
            errors.push(format!("  {error:#}"));
            if server.name != servers[0].name {
                errors.push("  it fails with the real etcd: look at the program first".to_owned());
            }
        }
    }
    Ok(errors)
}

/// Runs the program against a new cluster.
fn run_against(bin: &Path, name: &str, server: &Server, program: &Command) -> Result<Outcome> {
    let directory = shell::target().join("clients").join(server.title(name).replace(' ', "-"));
    if directory.exists() {
        fs::remove_dir_all(&directory)?;
    }
    let mut cluster = Command::new(bin.join("compat-cluster"));
    cluster.arg("--etcd").arg(&server.program).arg("--directory").arg(directory);
    if server.is_generated {
        cluster.arg("--generated");
    } else if name.starts_with(RECONNECT) {
        cluster.arg("--proxy");
    } else if !PLAIN.contains(&name) {
        cluster.arg("--tls");
    }
    if V2.contains(&name) {
        cluster.arg("--enable-v2");
    }
    cluster.env("COMPAT_SERVER", server.name);
    cluster.arg("--").arg(program.get_program()).args(program.get_args());
    cluster.envs(program.get_envs().filter_map(|(name, value)| Some((name, value?))));
    let output = cluster.output().with_context(|| format!("cannot start {cluster:?}"))?;
    let report = [output.stdout, output.stderr].concat();
    Ok(Outcome::of_code(output.status.code(), String::from_utf8_lossy(&report).trim_end().to_owned()))
}
