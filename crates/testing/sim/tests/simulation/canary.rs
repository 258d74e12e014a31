//! Tests the checkers: each mutant must be detected within a few seeds.

use sim::detection::{ALL, Detection};

/// The mutants are divided among this many tests, which run in parallel.
const PARTS: usize = 4;

fn are_caught(part: usize) {
    let mut problems = Vec::new();
    for (mutant, detector, within) in ALL.into_iter().skip(part).step_by(PARTS) {
        let detection = detector.detect(mutant, within);
        if !matches!(detection, Detection::Caught(..)) {
            problems.push(format!("{mutant:?} in {}: {detection}", detector.name()));
        }
    }
    assert!(problems.is_empty(), "{}", problems.join("\n"));
}

#[test]
fn every_mutant_is_caught_part_1() {
    are_caught(0);
}

#[test]
fn every_mutant_is_caught_part_2() {
    are_caught(1);
}

#[test]
fn every_mutant_is_caught_part_3() {
    are_caught(2);
}

#[test]
fn every_mutant_is_caught_part_4() {
    are_caught(3);
}

/// A mutant that is missing from the table would never run.
#[test]
fn every_mutant_has_a_detector() {
    let lines = include_str!("../../src/mutant.rs").lines().skip_while(|line| !line.starts_with("pub enum Mutant"));
    let declared: Vec<&str> =
        lines.filter(|line| !line.contains("///")).filter_map(|line| line.trim().strip_suffix(',')).collect();
    assert_eq!(declared, ALL.map(|(mutant, ..)| format!("{mutant:?}")));
}
