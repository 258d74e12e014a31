//! Runs one program of `compat/clients` against a new cluster of three members.
//!
//! compat/clients/README.md describes the program's variables, output and exit codes. After a failure, the output is
//! printed and the directory is kept.

mod certificates;
mod generated;

use anyhow::{Context, Result, bail, ensure};
use clap::Parser;
use proto::etcdserverpb::RangeRequest;
use quorate_client::Tls;
use std::ffi::OsString;
use std::fs;
use std::path::PathBuf;
use std::process::{Command, ExitCode};
use std::time::{Duration, Instant};
use testkit::certificates::client_tls;
use testkit::{Member, POLL, Ports, Process, TIMEOUT, command};

const MEMBERS: usize = 3;
/// A program that runs longer is considered hung.
const PROGRAM_TIMEOUT: Duration = Duration::from_secs(300);
/// The exit code of a program whose failures are all timeouts: EX_TEMPFAIL of sysexits.h. It is passed on.
const INCONCLUSIVE: u8 = 75;

/// The programs wait for elections and leases, so these are quick.
const FLAGS: [&str; 4] =
    ["--heartbeat-interval=50", "--election-timeout=500", "--bcrypt-cost=4", "--initial-cluster-token=foreign-clients"];
/// Only programs for API version 3 wait for progress notifications. etcd 3.5 does not have this flag.
const PROGRESS_FLAG: &str = "--watch-progress-notify-interval=500ms";

#[derive(Parser)]
#[command(name = "compat-cluster", about = "Runs a program against three new members", disable_version_flag = true)]
struct Arguments {
    /// The server program: Quorate or etcd
    #[arg(long)]
    etcd: PathBuf,
    /// Directory for data, logs and certificates; it must not exist
    #[arg(long)]
    directory: PathBuf,
    /// Use mutual TLS on all ports
    #[arg(long)]
    tls: bool,
    /// Use the folders of `etcdutl cluster init`
    #[arg(long)]
    generated: bool,
    /// Serve API version 2
    #[arg(long)]
    enable_v2: bool,
    /// Add the gRPC proxy as a further endpoint
    #[arg(long, conflicts_with_all = ["tls", "generated"])]
    proxy: bool,
    /// The program and its arguments
    #[arg(last = true, required = true)]
    command: Vec<OsString>,
}

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<ExitCode> {
    let arguments = Arguments::parse();
    let directory = &arguments.directory;
    ensure!(!directory.exists(), "{} already exists", directory.display());
    fs::create_dir_all(directory).with_context(|| format!("cannot create {}", directory.display()))?;
    let ports = Ports::reserve();
    let mut members = plan(&arguments, &ports)?;
    members.iter_mut().try_for_each(Member::try_start)?;
    wait_until_serving(&mut members).await.with_context(|| format!("logs: {}", directory.display()))?;
    let output = directory.join("program.log");
    let status = Process::spawn_logged(&mut program(&arguments.command, &members), &output)?.wait_for(PROGRAM_TIMEOUT);
    members.iter_mut().for_each(Member::crash);

    let output = String::from_utf8_lossy(&fs::read(output)?).into_owned();
    let panic = members.iter().flat_map(|member| member.log.panics()).next();
    let (code, reason) = match (panic, status) {
        (Some(panic), _) => (ExitCode::FAILURE, format!("a member panicked: {panic}")),
        (None, None) => (ExitCode::FAILURE, format!("the program has not exited after {PROGRAM_TIMEOUT:?}")),
        (None, Some(status)) if status.code() == Some(INCONCLUSIVE.into()) => {
            (ExitCode::from(INCONCLUSIVE), "parts of the program timed out".to_owned())
        }
        (None, Some(status)) if !status.success() => (ExitCode::FAILURE, format!("the program exited with {status}")),
        _ if !output.lines().any(|line| line.starts_with("ok ")) => {
            (ExitCode::FAILURE, "the program reported no passing part".to_owned())
        }
        _ => {
            fs::remove_dir_all(directory)?;
            return Ok(ExitCode::SUCCESS);
        }
    };
    println!("{reason}; output:");
    output.lines().for_each(|line| println!("    {line}"));
    println!("members' logs: {}", directory.display());
    Ok(code)
}

fn plan(arguments: &Arguments, ports: &Ports) -> Result<Vec<Member>> {
    let version = if arguments.enable_v2 { "--enable-v2=true" } else { PROGRESS_FLAG };
    let flags = [&FLAGS[..], &["--unsafe-no-fsync=true", version]].concat();
    if arguments.generated {
        return generated::plan(&arguments.etcd, &arguments.directory, ports, &flags);
    }

    let files = arguments.tls.then(|| certificates::make(&arguments.directory)).transpose()?;
    let tls = files.as_ref().map(|files| client_tls(&files.authority, &files.client));
    let mut members =
        Member::initial_members(vec![arguments.etcd.clone(); MEMBERS], &arguments.directory, ports, tls.as_ref());
    for member in &mut members {
        member.flags(&flags);
        if let Some(files) = &files {
            member.add_mutual_tls_flags(&files.authority, &files.member);
        }
    }

    if arguments.proxy {
        let port = ports.port(2 * MEMBERS as u16);
        let endpoints = [members[0].endpoint()];
        members.push(Member::proxy("grpc-proxy", arguments.etcd.clone(), &arguments.directory, port, &endpoints));
    }
    Ok(members)
}

/// Waits until each member answers a linearizable read.
async fn wait_until_serving(members: &mut [Member]) -> Result<()> {
    let deadline = Instant::now() + TIMEOUT;
    for number in 0..members.len() {
        let client = members[number].client().with_timeout(Some(Duration::from_secs(2)));
        while let Err(error) = client.range(RangeRequest { key: "k".into(), ..RangeRequest::default() }).await {
            if let Some(exit) = members.iter_mut().find_map(Member::describe_exit) {
                bail!(exit);
            }
            ensure!(Instant::now() < deadline, "{} is not serving after {TIMEOUT:?}: {error}", members[number].name);
            tokio::time::sleep(POLL).await;
        }
    }
    Ok(())
}

/// The program with its variables. It kills members, which are reaped only after it exits, so no pid is reused.
fn program(words: &[OsString], members: &[Member]) -> Command {
    let list = |item: fn(&Member) -> String| members.iter().map(item).collect::<Vec<_>>().join(",");
    let mut program = command::new(&words[0]);
    program.args(&words[1..]).env("COMPAT_PIDS", list(|member| member.pid().to_string()));
    if let Some(Tls { authorities: Some(authority), pair: Some(pair), .. }) = &members[0].tls {
        program.env("COMPAT_ENDPOINTS", list(Member::client_url));
        program.envs([("COMPAT_CACERT", authority), ("COMPAT_CERT", &pair.certificate), ("COMPAT_KEY", &pair.key)]);
    } else {
        program.env("COMPAT_ENDPOINTS", list(Member::endpoint));
    }
    program
}
