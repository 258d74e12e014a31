//! The API of the crates `client` and `etcd` in release a493e012, used in the strictest way that a program could.
//!
//! These files compile against that release too. If they stop compiling, restore the API: never change them.

#[macro_use]
mod checks;
mod messages;
mod server;
mod signatures;
mod types;
