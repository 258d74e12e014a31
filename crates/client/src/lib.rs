//! The client under its first name. New programs should use [`quorate_client`].

pub use quorate_client::*;
