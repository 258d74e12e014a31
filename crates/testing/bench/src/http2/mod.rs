//! A minimal HTTP/2 client (RFC 9113) without I/O.
//!
//! The load generator shares its cores with the servers, so its CPU time reduces theirs. A general client needs several
//! microseconds per request. This one supports only one path per connection, small request bodies and no request
//! trailers. It must never use a socket or a clock.

pub mod connection;
mod frame;
pub mod hpack;
