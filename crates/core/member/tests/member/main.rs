//! Tests of a member's parts, on simulated disks and without a network.

mod boot;
mod core;
mod keepers;
mod log;
mod rejoin;
mod salvage;
