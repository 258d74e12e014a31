//! Runs a few hundred seeds, divided among tests that run in parallel. `cargo x sim` runs more.

use sim::{Settings, run};

/// The number of seeds in one test.
const SEEDS: u64 = 64;

/// Runs the seeds from `first` on. Each checker must have had something to check.
fn pass_from(first: u64) {
    let mut total = sim::Totals::default();
    for seed in first..first + SEEDS {
        // The test runner shows this if the seed fails.
        println!("`cargo x sim {seed}` replays seed {seed}");
        total.add(&run(Settings::of(seed)));
    }
    assert!(total.counts.answered > 100 * SEEDS, "{} answers", total.counts.answered);
    assert_eq!(total.never_happened(), [""; 0]);
}

#[test]
fn seeds_from_0_pass() {
    pass_from(0);
}

#[test]
fn seeds_from_64_pass() {
    pass_from(64);
}

#[test]
fn seeds_from_128_pass() {
    pass_from(128);
}

#[test]
fn seeds_from_192_pass() {
    pass_from(192);
}

#[test]
fn the_same_seed_gives_the_same_run() {
    let mut hashes = Vec::new();
    for seed in [1, 7, 42, 1_000_003] {
        let first = run(Settings::of(seed));
        let second = run(Settings::of(seed));
        assert_eq!(first.trace_hash, second.trace_hash, "seed {seed}");
        assert_eq!(first.traced_events, second.traced_events, "seed {seed}");
        assert_eq!(first.counts, second.counts, "seed {seed}");
        hashes.push(first.trace_hash);
    }
    hashes.sort_unstable();
    hashes.dedup();
    assert_eq!(hashes.len(), 4, "different seeds give different runs");
}

#[test]
fn a_repair_ignores_an_image_whose_removal_a_power_loss_has_partly_undone() {
    assert!(run(Settings::of(3068)).counts.repairs.from_peer >= 2);
}

#[test]
fn a_power_loss_does_not_restore_the_marker_of_a_completed_repair() {
    assert!(run(Settings::of(2870)).counts.repairs.interrupted >= 2);
}
