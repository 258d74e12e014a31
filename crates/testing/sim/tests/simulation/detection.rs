//! Tests which panics count as the detection of a mutant.

use member::ids::{Index, MemberId, Term};
use sim::check::record::Record;
use sim::check::{self, guarantee};
use sim::detection::{Detection, Detector};
use sim::failure::{Cause, catch};
use sim::mutant::Mutant;
use sim::scenario::{Scenario, Variant};
use sim::{Outcome, World};
use std::hint::black_box;
use std::panic::UnwindSafe;

/// Asserts that `run` panics in `file` for this cause.
#[track_caller]
fn assert_fails<T>(cause: Cause, file: &str, run: impl FnOnce() -> T + UnwindSafe) {
    let failure = catch(run).err().expect("the run panics");
    assert_eq!(failure.cause, cause, "{failure}");
    assert!(failure.location.contains(file), "{failure}");
}

#[test]
fn an_assertion_of_a_checker_is_a_verdict() {
    assert_fails(Cause::Checker, "sim/src/check/lease.rs", || {
        check::lease::renewed(&mut Record::default(), 0, 7, 5, true);
    });
    assert_fails(Cause::Checker, "sim/src/check/record.rs", || {
        let mut record = Record::default();
        record.leads(Term(2), MemberId(1));
        record.leads(Term(2), MemberId(3));
    });
}

#[test]
fn a_violated_guarantee_is_a_verdict_that_names_its_caller() {
    let failure = catch(|| guarantee(false, format_args!("a write is lost"))).expect_err("the run panics");
    assert_eq!(failure.cause, Cause::Checker);
    assert!(failure.message.starts_with(&format!("a write is lost (checked at {}:", file!())), "{failure}");
}

#[test]
fn an_assertion_of_the_product_is_an_invariant() {
    assert_fails(Cause::Invariant, "raft/src", || {
        raft::Raft::new(raft::Config::new(MemberId(1), 0), raft::Restored::default()).compact(Index(1));
    });
}

#[test]
fn an_overflow_or_unwrap_in_a_checker_is_unrelated() {
    assert_fails(Cause::Unrelated, "sim/src/check/raft.rs", || {
        let entry =
            store::Entry { index: Index(0), term: Term(1), kind: store::EntryKind::Normal, data: Default::default() };
        check::raft::applies(&Default::default(), 0, &entry);
    });
    assert_fails(Cause::Unrelated, "sim/src/check/agree.rs", || check::agree::check(&[]));
}

#[test]
fn an_index_out_of_bounds_in_the_simulator_is_unrelated() {
    assert_fails(Cause::Unrelated, "sim/src/world", || World::scripted(Variant::of(0), 1).has_all_committed(1));
}

#[test]
fn an_assertion_about_the_set_up_is_unrelated() {
    assert_fails(Cause::Unrelated, file!(), || assert!(black_box(false), "the fault never happened"));
}

#[test]
fn the_panics_of_other_threads_are_not_caught() {
    let failure = catch(|| {
        let other = std::thread::scope(|scope| scope.spawn(|| panic!("in another thread")).join());
        assert!(other.is_ok(), "in this thread");
    });
    assert_eq!(failure.expect_err("the run panics").message, "in this thread");
}

/// Detects a mutant with three seeds of `scenario`.
fn detect(scenario: Scenario) -> Detection {
    Detector::Scenario(scenario).detect(Mutant::SkipsSync, 3)
}

fn passes_if(holds: bool) -> Outcome {
    guarantee(holds, format_args!("a write is lost"));
    World::scripted(Variant::of(0), 1).end()
}

#[test]
fn a_verdict_catches_a_mutant_within_its_seeds() {
    let detection = detect(|variant| passes_if(variant.mutant.is_none() || variant.seed < 2));
    assert!(matches!(detection, Detection::Caught(2, _)), "{detection}");
    let detection = detect(|variant| passes_if(variant.mutant.is_none() || variant.seed < 3));
    assert!(matches!(detection, Detection::Escaped(3)), "{detection}");
}

#[test]
fn an_unrelated_panic_is_reported_although_a_later_seed_has_a_verdict() {
    let detection = detect(|variant| {
        assert!(variant.mutant.is_none() || variant.seed > 0, "the fault never happened");
        passes_if(variant.mutant.is_none())
    });
    assert!(matches!(detection, Detection::Unrelated(0, _)), "{detection}");
    assert!(detection.to_string().contains("the fault never happened"), "{detection}");
}

#[test]
fn a_seed_that_also_fails_without_the_mutant_catches_nothing() {
    let detection = detect(|variant| passes_if(variant.seed != 1));
    assert!(matches!(detection, Detection::FailsWithoutMutant(1, _)), "{detection}");
}
