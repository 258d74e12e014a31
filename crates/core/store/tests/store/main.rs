//! Tests of the store on a simulated disk.

mod auth;
mod auth_storage;
mod background;
mod chain;
mod crash;
mod full_disk;
mod index_file;
mod invalid_logs;
mod kept_hashes;
mod keys_model;
mod large_entries;
mod long_range;
mod members;
mod misplaced;
mod model;
mod paging;
mod salvage;
mod scenarios;
mod support;
mod views;
mod work;
