//! The parent process, which runs each round in its own namespaces.
//!
//! For a round, `unshare` starts this program as the first process of new PID, network and mount namespaces. They are
//! anonymous, and the kernel kills all their processes when the first one exits. The round also exits when the parent
//! closes its stdin. Only the directory remains. It is named after the parent's pid, and the next run removes it if
//! that process is gone.

use crate::arguments::Arguments;
use crate::findings::{Findings, INCONCLUSIVE};
use crate::{netns, prerequisites};
use anyhow::{Context, Result};
use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitCode, Stdio};
use std::time::SystemTime;
use testkit::Process;

/// Limits a round, because its history must fit into memory.
const ROUND_MAX_MINUTES: u64 = 5;

/// Exit codes of a round, in addition to [`INCONCLUSIVE`].
pub const SUCCESS: u8 = 0;
const FAILURE: u8 = 1;

/// Checks the prerequisites, and creates the directory of this run.
pub fn prepare(arguments: &Arguments) -> Result<PathBuf> {
    prerequisites::check()?;
    netns::run(unshare().args(["ip", "tuntap", "add", "dev", "tried", "mode", "tun"]))
        .context("cannot create namespaces with a TUN device, which needs CAP_SYS_ADMIN and CAP_NET_ADMIN")?;
    remove_leftovers(&arguments.directory)?;
    let own = arguments.directory.join(std::process::id().to_string());
    fs::create_dir_all(&own).with_context(|| format!("cannot create {}", own.display()))?;
    Ok(own)
}

/// Prints the findings of a table and returns their exit code. The directory `own` is kept if there are any.
pub fn report(arguments: &Arguments, own: &Path, findings: &Findings) -> Result<ExitCode> {
    findings.all().for_each(|message| println!("• {message}"));
    if arguments.keep || findings.all().next().is_some() {
        let kept = arguments.directory.join(format!("table-{}", std::process::id()));
        fs::rename(own, &kept)?;
        println!("logs: {}", kept.display());
    } else {
        fs::remove_dir_all(own)?;
    }
    Ok(findings.code())
}

/// Runs rounds until one fails, and returns its exit code.
pub fn rounds(arguments: &Arguments) -> Result<ExitCode> {
    let own = prepare(arguments)?;
    let first = arguments.seed.unwrap_or_else(seed);
    let is_untimed = arguments.self_test || arguments.leaders.is_some();
    let lengths = if is_untimed { vec![0] } else { lengths(arguments) };
    for (seed, (turn, minutes)) in (first..).zip(lengths.into_iter().enumerate()) {
        let members = arguments.members.unwrap_or(if turn % 2 == 0 { 3 } else { 5 });
        let repeat = format!("cargo x chaos --seed {seed} --members {members} --minutes {minutes}");
        match (arguments.self_test, arguments.leaders) {
            (true, _) => println!("seed {seed}: {members} members, self-test"),
            (_, Some(count)) => println!("seed {seed}: {members} members, {count} leader failures"),
            _ => println!("seed {seed}: {members} members, {minutes} minutes; `{repeat}` repeats this schedule"),
        }
        let directory = own.join(format!("seed-{seed}"));
        fs::create_dir_all(&directory)?;
        let code = round(arguments, &directory, seed, members, minutes * 60)?;
        let passed = code == SUCCESS;
        if !passed || arguments.keep {
            let name = if passed { "kept" } else { "failed" };
            let kept = arguments.directory.join(format!("{name}-{}-{seed}", std::process::id()));
            fs::rename(&directory, &kept)?;
            println!("logs, data and history: {}", kept.display());
        }
        if !passed {
            fs::remove_dir_all(&own)?;
            return Ok(ExitCode::from(code));
        }
    }
    fs::remove_dir_all(&own)?;
    Ok(ExitCode::SUCCESS)
}

/// The lengths of the rounds in whole minutes, so that `--minutes` can repeat each. Without `--members` and `--seed`
/// there are at least two rounds if time allows, to cover both cluster sizes.
fn lengths(arguments: &Arguments) -> Vec<u64> {
    let minutes = arguments.minutes.max(1);
    let least = if arguments.members.is_some() || arguments.seed.is_some() { 1 } else { 2 };
    let rounds = minutes.div_ceil(ROUND_MAX_MINUTES).max(least).min(minutes);
    (0..rounds).map(|round| minutes / rounds + u64::from(round < minutes % rounds)).collect()
}

/// A seed from the clock, short enough to type.
fn seed() -> u64 {
    let now = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default();
    now.as_millis() as u64 % 1_000_000_000
}

/// A command in new namespaces.
fn unshare() -> Command {
    let mut command = Command::new("unshare");
    command.args(["--fork", "--pid", "--kill-child", "--mount", "--mount-proc", "--net", "--"]);
    command
}

/// The command that runs this program in new namespaces, to test `program`.
pub fn child(program: &Path, directory: &Path) -> Result<Command> {
    let mut command = unshare();
    command.arg(std::env::current_exe()?).arg("faults");
    command.arg("--etcd").arg(fs::canonicalize(program).context("cannot find the program under test")?);
    command.arg("--directory").arg(fs::canonicalize(directory)?);
    Ok(command)
}

fn round(arguments: &Arguments, directory: &Path, seed: u64, members: u64, seconds: u64) -> Result<u8> {
    let mut command = child(&arguments.etcd, directory)?;
    command.args([
        "--seed",
        &seed.to_string(),
        "--members",
        &members.to_string(),
        "--round-seconds",
        &seconds.to_string(),
    ]);
    let switches = [
        (arguments.self_test, "--self-test"),
        (arguments.same_members, "--same-members"),
        (arguments.backups, "--backups"),
        (arguments.verbose, "--verbose"),
        (arguments.keep, "--keep"),
    ];
    for (given, flag) in switches {
        if given {
            command.arg(flag);
        }
    }
    if let Some(count) = arguments.leaders {
        command.args(["--leaders", &count.to_string()]);
    }
    for kind in &arguments.required_faults {
        command.args(["--require-fault", kind]);
    }
    wait(&mut command)
}

/// Runs a [`child`], and returns its exit code.
pub fn wait(command: &mut Command) -> Result<u8> {
    // The pipe stays open until this process exits.
    let mut process = Process::spawn(command.stdin(Stdio::piped()))?;
    let stdin = process.child.stdin.take();
    let status = process.child.wait()?;
    drop(stdin);
    Ok(match status.code() {
        Some(0) => SUCCESS,
        Some(code) if code == i32::from(INCONCLUSIVE) => INCONCLUSIVE,
        _ => FAILURE,
    })
}

/// Removes the directories of runs whose process is gone.
fn remove_leftovers(directory: &Path) -> Result<()> {
    let Ok(entries) = fs::read_dir(directory) else { return Ok(()) };
    for entry in entries {
        let path = entry?.path();
        let pid = path.file_name().and_then(|name| name.to_str()).and_then(|name| name.parse::<u32>().ok());
        if pid.is_some_and(|pid| !PathBuf::from(format!("/proc/{pid}")).exists()) {
            println!("removed the directory of a killed run: {}", path.display());
            fs::remove_dir_all(path)?;
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn arguments(args: &str) -> Arguments {
        let fixed = ["chaos", "--etcd", "etcd", "--directory", "d"];
        clap::Parser::parse_from(fixed.into_iter().chain(args.split_whitespace()))
    }

    #[test]
    fn rounds_cover_both_cluster_sizes_and_have_a_bounded_length() {
        assert_eq!(lengths(&arguments("")), [1, 1]);
        assert_eq!(lengths(&arguments("--minutes 1")), [1]);
        assert_eq!(lengths(&arguments("--minutes 13")), [5, 4, 4]);
        assert_eq!(lengths(&arguments("--minutes 2 --seed 4")), [2]);
        assert_eq!(lengths(&arguments("--minutes 4 --members 5")), [4]);
    }

    #[test]
    fn other_cluster_sizes_are_rejected() {
        for count in ["0", "1", "2", "4", "7", "three"] {
            let args = ["chaos", "--etcd", "etcd", "--directory", "d", "--members", count];
            let error = <Arguments as clap::Parser>::try_parse_from(args).unwrap_err().to_string();
            assert!(error.contains("the cluster size must be 3 or 5"), "{error}");
        }
        assert_eq!(arguments("--members 3").members, Some(3));
    }

    #[test]
    fn only_directories_of_dead_processes_are_removed() {
        let directory = testkit::Scratch::new("chaos-leftovers");
        let own = directory.join(std::process::id().to_string());
        // No process id is as large as that.
        let dead = directory.join("4294967295");
        let kept = directory.join("failed-4294967295-1");
        [&own, &dead, &kept].into_iter().for_each(|path| fs::create_dir_all(path).unwrap());
        remove_leftovers(&directory).unwrap();
        assert!(own.is_dir() && kept.is_dir() && !dead.exists());
    }
}
