//! Certificate verification. The expected results come from Go 1.26's `crypto/x509`, except where a test notes a
//! difference.

mod assertions;
mod chains;
mod constraints;
mod der;
mod draft;
mod files;
mod handshakes;
mod hosts;
mod keys;
mod malformed;
mod policies;
