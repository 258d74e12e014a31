//! Identifiers of entries, terms, requests, leases and members.
//!
//! They are read from and written to the wire, so they are type aliases rather than newtypes.

/// Position of an entry in the replicated log, from 1.
pub type Index = u64;

/// A term of the consensus protocol.
pub type Term = u64;

/// Pairs a committed entry with the caller that waits for it; 0 if there is none.
pub type RequestId = u64;

/// The id of a lease; 0 is "no lease". May be negative.
pub type LeaseId = i64;

/// The id of a member of the cluster.
pub type MemberId = u64;
