//! `etcdctl doctor`, `top`, `du`, `history`, `diff` and `revert`, and the server side of the console.

mod activity;
mod console;
mod doctor;
mod faults;
mod handover;
mod keys;
pub mod relays;
mod support;
mod terminal;
