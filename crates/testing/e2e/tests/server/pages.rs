//! Compares the HTTP pages of every listener with those of etcd 3.7, and tests the debug pages. Uses real processes
//! on loopback.

mod compared;
mod debugging;
