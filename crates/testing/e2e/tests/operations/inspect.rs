//! `etcdctl doctor`, `top`, `du`, `history`, `diff` and `revert`, and the server side of the console.

mod activity;
mod added_again;
mod advice;
mod console;
mod decoding;
mod divergence;
mod doctor;
mod events;
mod faults;
mod handover;
mod histories;
mod keys;
mod keys_advice;
mod kinds;
mod messages;
mod operator;
mod peer_tls;
mod production;
mod quota;
pub mod relays;
mod replacement;
pub mod support;
mod terminal;
