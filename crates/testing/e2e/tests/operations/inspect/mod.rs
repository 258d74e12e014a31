//! `etcdctl doctor`, `top`, `du`, `history`, `diff` and `revert`, and the server side of the console.

mod activity;
mod console;
mod doctor;
mod faults;
mod keys;
mod support;
mod terminal;
