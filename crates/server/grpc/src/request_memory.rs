//! Counts the memory of open calls and unfinished requests, over all connections of the process.
//!
//! Above the limit, connections that hold much are refused more. Small requests on other connections still succeed.

use net::Allowance;

/// The limit for gRPC. Unread responses count too when a call begins.
pub const BYTES_MAX: usize = 512 << 20;
/// The unfinished bytes, the unread bytes and the number of calls that a connection may have even above the limit.
pub const EXEMPT_BYTES: usize = 64 << 10;
pub const EXEMPT_CALLS: usize = 16;
/// The error text of a refusal.
pub const EXHAUSTED: &str = "etcdserver: too much memory is held by open calls and unfinished requests";

/// The memory of gRPC calls.
pub static CALLS: Allowance = Allowance::new(BYTES_MAX);
/// The memory of other requests over HTTP/2. Each takes much more than a call, and they must not displace calls.
pub static PLAIN_REQUESTS: Allowance = Allowance::new(1 << 30);
