//! All members are killed at once, a hundred times in a row, while clients write. Every acknowledged write survives
//! every restart.

use std::time::Instant;
use testkit::Cluster;
use testkit::load::{self, Load};

const ROUNDS: usize = 100;
/// Acknowledged writes between two kills.
const WRITES: usize = 30;
/// All acknowledged writes are verified once in this many rounds. Other rounds verify only the writes acknowledged
/// since the last kill.
const ALL_EVERY: usize = 10;

#[tokio::test]
async fn killed_all_at_once_a_hundred_times() {
    // Small numbers, so that segments are released and the two logs cover different entries.
    let mut flags = vec!["--snapshot-count", "100", "--snapshot-catchup-entries", "50"];
    // The election takes half of each round.
    flags.extend(["--heartbeat-interval", "20", "--election-timeout", "150"]);
    let mut cluster = Cluster::start("restarts", 3, &flags).await;
    let load = Load::start(&cluster, "load", 4, &[0, 1, 2]);
    let begun = Instant::now();
    let mut seen = 0;
    for round in 1..=ROUNDS {
        load.wait_for_writes(WRITES).await;
        cluster.crash_all();
        let promised = load.so_far();
        cluster.start_all();
        cluster.leader().await;
        if round % ALL_EVERY == 0 {
            load::expect_all(&cluster.client(), "load", &promised).await;
        } else {
            load::expect_since(&cluster.client(), "load", &promised, seen).await;
        }
        seen = promised.values().max().copied().unwrap_or(0);
    }
    println!("{ROUNDS} rounds in {:?}", begun.elapsed());
    let acknowledged = load.stop().await;
    load::expect_all(&cluster.client(), "load", &acknowledged).await;
    cluster.wait_until_consistent().await;
}
