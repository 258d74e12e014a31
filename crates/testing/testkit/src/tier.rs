//! Keeps tests with further prerequisites out of `cargo x check`.
//!
//! `cargo x check` selects tests by the names of their modules; docs/internals/testing.md lists them.

/// `cargo x check` sets this variable for the tests that run without `--all`.
const BASIC: &str = "QUORATE_BASIC_TIER";

/// Fails a test that runs without `--all`, although it belongs in a module with this name.
#[track_caller]
pub fn require(module: &str) {
    assert!(std::env::var_os(BASIC).is_none(), "this test needs `cargo x check --all`: move it to a module `{module}`");
}
