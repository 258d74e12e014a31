//! Tests of listeners that need root or raised limits.

mod handshakes;
mod wildcards;
