//! Tests the checkers: each mutant must be detected within a few seeds.

use sim::mutant::{ALL, Mutant};

#[test]
fn every_mutant_is_caught() {
    // A detected mutant panics. Silence these messages, which would hide real failures.
    std::panic::set_hook(Box::new(|_| {}));
    let escaped: Vec<Mutant> = ALL
        .into_iter()
        .filter(|&(mutant, detector, within)| !(0..within).any(|seed| detector.catches(mutant, seed).is_some()))
        .map(|(mutant, ..)| mutant)
        .collect();
    drop(std::panic::take_hook());
    assert_eq!(escaped, [], "mutants not detected within their seed limits");
}
