//! The tests with processes that `cargo test` runs: the rules of the API, and the life of a cluster of each size.

mod lifecycle;
mod scripts;
