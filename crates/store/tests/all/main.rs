//! One binary for all tests that need only this crate. The store is generic over its disk, so each test binary would
//! compile it again.

mod auth;
mod auth_storage;
mod chain;
mod crash;
mod full_disk;
mod kept_hashes;
mod keys_model;
mod large_entries;
mod long_range;
mod misplaced;
mod model;
mod paging;
mod stories;
mod support;
