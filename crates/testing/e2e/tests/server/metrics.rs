//! Compares `/metrics` with the recorded output of etcd 3.7, using real processes on loopback.

mod page;

mod alerts;
mod counts;
mod families;
mod rules;
mod streams;
#[cfg(feature = "all")]
mod timed;
