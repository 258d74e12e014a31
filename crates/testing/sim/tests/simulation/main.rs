//! The tests of the simulator: seeds, scenarios, and the mutants that test the checkers.

mod canary;
mod detection;
mod halts;
mod histories;
mod scenarios;
mod seeds;
mod sizes;
