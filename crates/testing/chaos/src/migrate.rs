//! `chaos migrate` gives a cluster of the real etcd a random history, and moves it to Quorate and back under load.
//!
//! ```text
//!   plan                            what a seed determines
//!   node, cluster                   the processes, and requests that are repeated
//!   load                            the writers, and the watch that fills the ledger
//!   founding, membership, data      the steps of a history
//!   moment ─▶ switch                imports and exports, and when they are killed
//!   state ─▶ check                  what is compared after each step
//!   run ─▶ tally                    one seed; the counts of the summary
//! ```
//!
//! A failed request is no failure of a run, because members restart and the machine may stall.

mod check;
mod cluster;
mod data;
mod founding;
mod load;
mod membership;
mod moment;
mod node;
mod plan;
mod run;
mod state;
mod switch;
mod tally;

use anyhow::{Result, ensure};
use std::sync::Mutex;
use std::time::Instant;
use tally::Tally;
use testkit::Release;
use tokio::runtime::Runtime;
use tokio::sync::watch;

/// No further run starts after this many failures. Each keeps about a gigabyte, mostly etcd's preallocated logs.
const FAILURES_MAX: usize = 10;

/// QUORATE_BIN names the directory of Quorate's programs; without it, they are built.
#[derive(clap::Args)]
pub struct Arguments {
    /// The number of runs, with consecutive seeds [default: 1 with --seed, else 4]
    #[arg(long, value_parser = clap::value_parser!(u32).range(1..))]
    runs: Option<u32>,
    /// The seed of the first run [default: 0]
    #[arg(long)]
    seed: Option<u32>,
    /// The release of etcd; by default the seed determines it
    #[arg(long)]
    release: Option<Release>,
    /// The number of concurrent runs
    #[arg(long, default_value_t = 2, value_parser = clap::value_parser!(u32).range(1..=64))]
    jobs: u32,
}

pub fn run(Arguments { runs, seed, release, jobs }: Arguments) -> Result<()> {
    let runs = runs.unwrap_or(if seed.is_some() { 1 } else { 4 });
    let first = u64::from(seed.unwrap_or(0));
    println!("{runs} runs from seed {first} with {}", testkit::our_program().display());
    let (runtime, started) = (Runtime::new()?, Instant::now());
    let interrupted = on_signal(&runtime)?;
    let (seeds, failed) = (Mutex::new(first..first + u64::from(runs)), Mutex::new(Vec::new()));
    let next_seed = || {
        let continues = !*interrupted.borrow() && failed.lock().expect("no job panics").len() < FAILURES_MAX;
        if continues { seeds.lock().expect("no job panics").next() } else { None }
    };
    // A job blocks its thread at times. The load continues on the threads of the runtime.
    let job = || {
        let mut tally = Tally::default();
        while let Some(seed) = next_seed() {
            let (release, started) = (release.unwrap_or(Release::of_seed(seed)), Instant::now());
            let result = run::run(&runtime, &interrupted, seed, release, &mut tally);
            let (name, seconds) = (release.name(), started.elapsed().as_secs());
            tally.count(format!("{}: etcd {name}", if result.is_ok() { "passed" } else { "FAILED" }));
            match result {
                Ok(()) => println!("seed {seed}, etcd {name}: passed in {seconds} s"),
                Err(error) => {
                    let command = format!("cargo x migrate --seed {seed} --release {name}");
                    println!("seed {seed}, etcd {name}: FAILED: {error:#}\n  `{command}` repeats it");
                    failed.lock().expect("no job panics").push(seed);
                }
            }
        }
        tally
    };
    let mut tally = Tally::default();
    std::thread::scope(|scope| {
        for thread in (0..jobs).map(|_| scope.spawn(job)).collect::<Vec<_>>() {
            tally.merge(thread.join().expect("no job panics"));
        }
    });
    let mut failed = failed.into_inner().expect("no job panics");
    failed.sort_unstable();
    println!("\nafter {} s; only runs that passed count towards the events:\n{tally}", started.elapsed().as_secs());
    ensure!(!*interrupted.borrow(), "interrupted");
    ensure!(failed.is_empty(), "these seeds failed: {failed:?}");
    Ok(())
}

/// Becomes true at SIGINT or SIGTERM, so that the runs can kill their members.
fn on_signal(runtime: &Runtime) -> Result<watch::Receiver<bool>> {
    let _runtime = runtime.enter();
    let (sender, receiver) = watch::channel(false);
    let interruption = crate::retry::interruption()?;
    runtime.spawn(async move {
        interruption.await;
        sender.send_replace(true);
    });
    Ok(receiver)
}
