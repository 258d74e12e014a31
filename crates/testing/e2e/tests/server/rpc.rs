//! Tests the gRPC services of a real member over loopback.

mod admission;
mod cors;
mod headers;
mod kv;
mod others;
mod range_stream;
mod reflection;
mod waiters;
mod watch;
