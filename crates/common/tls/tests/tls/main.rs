//! Tests of TLS connections and of certificate verification.

mod connections;
mod verify;
