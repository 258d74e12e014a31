//! `cargo x chaos`: real processes under real faults.

use crate::outcome::{Outcome, rerun_if_inconclusive};
use crate::{build, debian, shell};
use anyhow::Result;
use std::process::Command;

/// The options of a run.
#[derive(Clone, Copy, Debug, Default)]
pub struct Options {
    /// The total running time of all rounds.
    pub minutes: Option<u64>,
    /// The seed of the first round's schedule.
    pub seed: Option<u64>,
    /// The cluster size, 3 or 5. By default it alternates between rounds.
    pub members: Option<u64>,
    /// Only inject this many leader failures, one after the other.
    pub leaders: Option<u64>,
    /// Kinds of faults that must have an effect in each round.
    pub demand: &'static [&'static str],
}

/// The Debian packages that faults need: for the network, power loss, clock jumps and disabled syncs.
const PACKAGES: [(&str, &[&str]); 5] = [
    ("iproute2", &["/usr/sbin/ip", "/usr/bin/ip", "/sbin/ip", "/bin/ip"]),
    ("e2fsprogs", &["/usr/sbin/mkfs.ext4", "/sbin/mkfs.ext4"]),
    ("xfsprogs", &["/usr/sbin/xfs_io", "/sbin/xfs_io"]),
    (
        "libfaketime",
        &[
            "/usr/lib/x86_64-linux-gnu/faketime/libfaketimeMT.so.1",
            "/usr/lib/aarch64-linux-gnu/faketime/libfaketimeMT.so.1",
        ],
    ),
    ("libeatmydata1", &["/usr/lib/x86_64-linux-gnu/libeatmydata.so", "/usr/lib/aarch64-linux-gnu/libeatmydata.so"]),
];

/// Verifies that the checks detect lost writes (`--guard`), then runs faults and load once for each of `runs`.
pub fn run(runs: &[Options]) -> Result<()> {
    install()?;
    let bin = build::programs(&["etcd", "chaos"])?;
    let command = || {
        let mut command = Command::new(bin.join("chaos"));
        command.arg("--etcd").arg(bin.join("etcd")).arg("--directory").arg(shell::target().join("chaos"));
        debian::extend_paths(&mut command).map(|()| command)
    };
    let guard = || {
        let mut guard = command()?;
        guard.arg("--guard");
        Outcome::of(guard)
    };
    rerun_if_inconclusive("chaos --guard", guard()?, guard)?;
    for run in runs {
        let faults = || Outcome::of(arguments(command()?, run));
        match run.seed {
            Some(seed) => rerun_if_inconclusive(&format!("chaos, seed {seed}"), faults()?, faults)?,
            // Without a fixed seed, a rerun would inject different faults.
            None => faults()?.must_pass("chaos")?,
        }
    }
    Ok(())
}

fn arguments(mut faults: Command, run: &Options) -> Command {
    let numbers =
        [("--minutes", run.minutes), ("--seed", run.seed), ("--members", run.members), ("--leaders", run.leaders)];
    for (name, value) in numbers {
        if let Some(value) = value {
            faults.args([name, &value.to_string()]);
        }
    }
    for kind in run.demand {
        faults.args(["--demand", kind]);
    }
    faults
}

/// Installs missing packages in CI. Elsewhere it unpacks them into `.cache`, or prints how to install them.
pub fn install() -> Result<()> {
    let missing: Vec<&str> = PACKAGES.iter().filter(|(_, files)| !debian::has(files)).map(|(name, _)| *name).collect();
    if missing.is_empty() {
        return Ok(());
    }
    if std::env::var("CI").is_ok_and(|value| value == "true") {
        let apt = |arguments: &[&str]| {
            let mut command = Command::new("apt-get");
            command.args(arguments).env("DEBIAN_FRONTEND", "noninteractive");
            command
        };
        shell::run(apt(&["update", "-qq"]))?;
        let mut install = apt(&["install", "-qq", "--yes", "--no-install-recommends"]);
        install.args(&missing);
        return shell::run(install);
    }
    let names = missing.join(" ");
    println!("unpacking packages for fault injection into .cache/debian, without installing them: {names}");
    if let Err(error) = debian::fetch(&missing) {
        println!("cannot fetch them ({error:#}); for all kinds of faults: apt-get install {names}");
    }
    Ok(())
}
