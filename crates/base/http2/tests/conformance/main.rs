//! The requirements of RFC 9113 and RFC 7541 for a server, the crate's own limits, and exchanges with the crate `h2`.
//!
//! A test or a row names its section. Sections are those of RFC 9113, except in `hpack`.
//! `QUORATE_HTTP2_SEEDS=100..2000` selects the seeds of `with_h2`.
//!
//! These requirements do not apply:
//! - Server push (6.6, 8.4), priorities (5.3), padding (6.1, 6.2) and extensions (5.5) are never sent.
//! - TLS, ALPN and the closing of the socket (3.2, 5.4.1, 9.1, 9.2) belong to the caller.
//! - So do the fields and the order of a response (8.1, 8.2, 8.3.2), and the joining of cookies (8.2.3).
//! - The crate is no intermediary, cache or tunnel (8.2, 8.3.1, 8.5, 10.3; RFC 7541, 6.2.3 and 7.1.3).
//!
//! These deviations are deliberate, and `deviations` tests them:
//! - The client's first SETTINGS frame may be missing (3.4).
//! - The values of `te`, `content-length`, `:authority` and `:scheme`, the form of `:path`, white space around a value,
//!   and the fields of HTTP/1 connections other than `connection` are not checked (8.1.1, 8.2.1, 8.2.2, 8.3.1).
//! - A PRIORITY frame of the wrong length (6.3) is a connection error, as 5.4.1 allows.
//! - HEADERS on a closed stream has the code for an id that is too low (5.1, 5.1.1).
//! - A client's GOAWAY changes no state (6.8).
//! - An idle stream may depend on itself (RFC 7540, 5.3.1).

mod client;
mod deviations;
mod flow_control;
mod frames;
mod hpack;
mod limits;
mod messages;
mod peer;
mod scheduling;
mod streams;
mod with_h2;
