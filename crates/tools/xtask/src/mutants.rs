//! Measures the tests with a seeded sample of the mutants that cargo-mutants lists.
//!
//! It mutates a copy of one commit in `target/mutants`, never the checkout. Each verdict is recorded at once, so the same
//! command continues an interrupted run.

mod sample;
mod trial;

use crate::shell;
use anyhow::{Result, bail};
use sample::{CRATES, Mutant};
use std::fs;
use std::io::Write;
use std::path::Path;
use std::process::Command;
use std::time::Instant;
use trial::Verdict;

/// The options of `cargo x mutants`.
#[derive(clap::Args)]
pub struct Options {
    /// Selects the sample
    #[arg(long)]
    seed: u64,
    /// The size of the sample; a larger one begins with the smaller one
    #[arg(long, default_value_t = 60)]
    count: usize,
    /// The commit to measure
    #[arg(long, default_value = "HEAD")]
    commit: String,
    /// Draw only from the mutants whose name contains this; may be repeated
    #[arg(long, value_name = "TEXT")]
    only: Vec<String>,
}

/// Tries the mutants of the sample that have no verdict yet, and lists the survivors.
pub fn run(Options { seed, count, commit, only }: Options) -> Result<()> {
    let commit = shell::stdout(git(&["rev-parse", "--short=8", "--verify", &format!("{commit}^{{commit}}")]))?;
    let commit = commit.trim();
    let directory = std::path::absolute(shell::target().join("mutants"))?;
    let source = directory.join("source");
    let results = directory.join(commit);
    fs::create_dir_all(&source)?;
    fs::create_dir_all(&results)?;

    let lock = fs::File::create(directory.join("lock"))?;
    if lock.try_lock().is_err() {
        bail!("another `cargo x mutants` is using {}", directory.display());
    }
    check_out(commit, &source)?;

    let mut mutants = sample::shuffled(&source, &results.join("mutants.json"), seed)?;
    mutants.retain(|mutant| only.is_empty() || only.iter().any(|part| mutant.name.contains(part)));
    mutants.truncate(count);
    check_baseline(&source, &results.join("passes"))?;

    let mut verdicts = Vec::new();
    for mutant in &mutants {
        verdicts.push(verdict_of(mutant, &source, &results.join("verdicts.tsv"))?);
    }

    let [caught, unviable, survived] = Verdict::ALL.map(|kind| verdicts.iter().filter(|it| **it == kind).count());
    println!(
        "seed {seed} at {commit}: {} run, {caught} caught, {unviable} unviable, {survived} survived",
        mutants.len()
    );
    for (mutant, _) in mutants.iter().zip(verdicts).filter(|(_, verdict)| *verdict == Verdict::Survived) {
        println!("  {}", mutant.name);
    }
    Ok(())
}

fn git(arguments: &[&str]) -> Command {
    let mut git = Command::new("git");
    git.args(arguments).current_dir(shell::root());
    git
}

/// Rewrites only the files that differ from the commit, including one that an interrupted run has left mutated.
fn check_out(commit: &str, source: &Path) -> Result<()> {
    let mut reset = git(&["read-tree", "--reset", "-u", commit]);
    reset.env("GIT_WORK_TREE", source).env("GIT_INDEX_FILE", source.with_file_name("index"));
    shell::run(reset)
}

/// A test that fails or exceeds its limits without a mutant would catch them all.
fn check_baseline(source: &Path, marker: &Path) -> Result<()> {
    if marker.exists() {
        return Ok(());
    }

    let (verdict, reason) = trial::run(source, &CRATES)?;
    if verdict != Verdict::Survived {
        bail!("the tests fail without a mutant: {reason}");
    }
    Ok(fs::write(marker, "")?)
}

/// Looks the verdict up in `record`, or else tries the mutant and appends a line.
fn verdict_of(mutant: &Mutant, source: &Path, record: &Path) -> Result<Verdict> {
    let mut file = fs::File::options().create(true).append(true).open(record)?;
    let recorded = fs::read_to_string(record)?;
    let start = |verdict: &Verdict| format!("{verdict:?}\t{}\t", mutant.name);
    if let Some(verdict) = Verdict::ALL.into_iter().find(|verdict| recorded.contains(&start(verdict))) {
        return Ok(verdict);
    }

    let began = Instant::now();
    let path = source.join(&mutant.file);
    let original = fs::read_to_string(&path)?;
    fs::write(&path, mutant.apply(&original))?;
    let tried = trial::run(source, &[mutant.crate_name]);
    fs::write(&path, original)?;

    let (verdict, reason) = tried?;
    let line = format!("{}{} s\t{reason}\n", start(&verdict), began.elapsed().as_secs());
    print!("{line}");
    file.write_all(line.as_bytes())?;
    Ok(verdict)
}
