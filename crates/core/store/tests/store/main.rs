//! Tests of the store on a simulated disk.

mod auth;
mod auth_storage;
mod background;
mod chain;
mod crash;
mod full_disk;
mod index_file;
mod kept_hashes;
mod keys_model;
mod large_entries;
mod long_range;
mod misplaced;
mod model;
mod paging;
mod scenarios;
mod support;
mod work;
