//! The tests of the simulator: seeds, and the mutants that test the checkers.

mod canary;
mod detection;
mod halts;
mod histories;
mod seeds;
mod sizes;
