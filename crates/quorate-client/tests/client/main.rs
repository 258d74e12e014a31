//! Tests of the client against scripted servers on loopback. The client has timeouts even for connecting, so every
//! test that connects starts [`support::clock`].

mod goaway;
mod intermediaries;
mod outcomes;
mod relayed;
mod retries;
mod sessions;
mod silent;
mod sources;
mod streams;
mod support;
mod tls;
mod tokens;
