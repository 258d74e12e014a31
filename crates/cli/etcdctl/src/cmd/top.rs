//! `top`: what a cluster does right now. A terminal gets a live screen, and a script gets samples.

mod sample;
mod screen;

use std::io::IsTerminal;

use clap::ArgMatches;
use cmdline::fail::{Failure, Result};
use cmdline::flag::{Flag, Kind};
use cmdline::format::Format;
use cmdline::out;
use cmdline::spec::CommandSpec;
use tokio::time::MissedTickBehavior;

use self::sample::Sample;
use super::doctor;
use super::endpoint::USE_ENDPOINTS;
use crate::global::Session;

const INTERVAL: Flag = Flag::new("interval", Kind::Duration, "1s", "Time between samples, at least 100ms");
const DEPTH: Flag = Flag::new("depth", Kind::Int, "2", "Number of levels of a key that form its prefix");
const COUNT: Flag =
    Flag::new("count", Kind::Int, "1", "Print this many samples instead of the live screen; 0 has no end");

const INTERVAL_MILLISECONDS_MIN: u128 = 100;

/// The command.
pub const COMMAND: CommandSpec = CommandSpec {
    long: "\
Shows the rates, latencies, lag and watchers of each member. For Quorate, it also shows the busiest prefixes and clients
of the last five seconds, and the latest slow requests. Without the role root, you see no clients, and only the keys
that you may read.

On a terminal, q quits, and + and - change the depth. With --count, -w json or a pipe, it prints samples.
",
    ..CommandSpec::new("top [options]", "Shows the load of the cluster, live")
        .flags(&[INTERVAL, DEPTH, COUNT])
        .reading(0, USE_ENDPOINTS)
};

/// Runs the command.
pub async fn run(matches: &ArgMatches) -> Result<()> {
    let interval = INTERVAL.duration(matches).to_std();
    if interval.as_millis() < INTERVAL_MILLISECONDS_MIN {
        return Err(Failure::arguments("--interval must be at least 100ms"));
    }
    let depth = u32::try_from(DEPTH.number(matches)).ok().filter(|depth| *depth > 0);
    let depth = depth.ok_or_else(|| Failure::arguments("--depth must be 1 or more"))?;
    let count = u64::try_from(COUNT.number(matches)).map_err(|_| Failure::arguments("--count must not be negative"))?;
    let session = Session::without_login(matches, &[]).await?;
    let format = session.style.format;
    format.require_text_or_json()?;
    let mut surveyor = doctor::begin(&session).await?;
    let mut ticks = tokio::time::interval(interval);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    if format == Format::Simple && !COUNT.is_given(matches) && out::is_terminal() && std::io::stdin().is_terminal() {
        return screen::run(surveyor, ticks, depth).await;
    }
    // Rates need an earlier survey.
    ticks.tick().await;
    surveyor.survey().await;
    for _ in 0..if count == 0 { u64::MAX } else { count } {
        ticks.tick().await;
        let sample = Sample::take(&mut surveyor, depth).await;
        out::line(&if format == Format::Json { sample.json().to_string() } else { sample.text(format) })?;
    }
    Ok(())
}
