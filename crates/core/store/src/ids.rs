//! Identifiers of entries, terms, requests, leases and members.

pub use ::ids::{Index, MemberId, Term};

/// Pairs a committed entry with the caller that waits for it; 0 if there is none.
pub type RequestId = u64;

/// The id of a lease; 0 is "no lease". May be negative.
pub type LeaseId = i64;
