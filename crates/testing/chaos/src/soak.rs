//! `chaos soak` runs three members under a steady load, and fails unless their use of resources stays flat.
//!
//! ```text
//!   plan, keys            the rate, the intervals, the keys and values
//!   cluster               the members, their users and their restarts
//!   objects               guarded txns, and the final comparison with the acknowledged ones
//!   informer              lists and watches, checked against each other
//!   load                  leases, compactions, backups and short-lived clients
//!   samples ─▶ verdict    memory, descriptors, threads and disk use
//! ```
//!
//! A failed request is no failure of the soak, because members restart and the machine may stall.

mod cluster;
mod informer;
mod keys;
mod load;
mod objects;
mod plan;
mod progress;
mod samples;
mod verdict;

use anyhow::{Context, Result, bail, ensure};
use cluster::Cluster;
use plan::Plan;
use std::path::PathBuf;
use std::rc::Rc;
use tokio::task::{JoinSet, LocalSet};

/// QUORATE_BIN names the directory of the server; without it, the server is built.
#[derive(clap::Args)]
pub struct Arguments {
    /// The duration of the load
    #[arg(long, default_value_t = 60, value_parser = clap::value_parser!(u32).range(2..=10_080))]
    minutes: u32,
    /// Txns per second
    #[arg(long, default_value_t = 100, value_parser = clap::value_parser!(u32).range(10..=10_000))]
    rate: u32,
    /// A new directory for samples, logs and data [default: one in target/tmp]
    #[arg(long)]
    directory: Option<PathBuf>,
}

#[tokio::main(flavor = "current_thread")]
pub async fn run(Arguments { minutes, rate, directory }: Arguments) -> Result<()> {
    let program = testkit::our_program();
    let directory = match directory {
        Some(path) => {
            std::fs::create_dir(&path).with_context(|| format!("cannot create the directory {}", path.display()))?;
            path
        }
        None => testkit::new_directory("soak"),
    };
    println!("{minutes} minutes at {rate} txns/s with {}", program.display());
    println!("samples.tsv and the logs are in {}", directory.display());

    let interruption = crate::retry::interruption()?;
    let cluster = Rc::new(Cluster::new(&program, directory, Plan::new(minutes, rate))?);
    // The members are killed when the tasks and the cluster are dropped.
    let tasks = LocalSet::new();
    tokio::select! {
        biased;
        () = interruption => bail!("interrupted"),
        result = tasks.run_until(soak(&cluster)) => result?,
    }
    cluster.remove_data()?;
    println!("passed");
    Ok(())
}

async fn soak(cluster: &Rc<Cluster>) -> Result<()> {
    cluster.start().await?;
    let mut background = JoinSet::new();
    informer::spawn(cluster, &mut background);
    load::spawn(cluster, &mut background);
    let mut samples = samples::Samples::default();
    let work = async { tokio::try_join!(samples.collect(cluster), objects::write(cluster), cluster.restart_in_turn()) };
    let result = tokio::select! {
        result = work => result,
        Some(error) = first_failure(&mut background) => Err(error),
    };
    background.shutdown().await;
    println!("{}", cluster.progress);
    let grown = samples.report(&cluster.plan);
    let ((), acknowledged, ()) = result?;
    objects::compare(cluster, &acknowledged).await?;
    cluster.compare_hashes().await?;
    cluster.progress.check()?;
    ensure!(grown.is_empty(), "not flat: {}", grown.join(", "));
    Ok(())
}

/// Waits until a task fails. Returns `None` if all have succeeded.
async fn first_failure(tasks: &mut JoinSet<Result<()>>) -> Option<anyhow::Error> {
    loop {
        if let Err(error) = tasks.join_next().await?.unwrap_or_else(|panic| Err(panic.into())) {
            return Some(error);
        }
    }
}
