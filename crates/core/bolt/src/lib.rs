//! Reads and writes etcd's database file (bbolt) as a stream of buckets, keys and values.
//!
//! etcd uses this format for snapshots sent to peers, for `etcdctl snapshot save` and in its data directory. Such a
//! file is called an image. This crate reads an image ([`Image`]) and writes one sequentially ([`Planner`],
//! [`Writer`]). It is not a database: it never changes anything in place.
//!
//! It must never open a file (input is a [`ReadAt`], output is a function), interpret a key or value, or trust its
//! input. A malformed image results in an [`Error`], never in a panic or a large allocation.
//!
//! ```text
//! page 0   page 1   page 2     3 …                                                    last
//! ┌──────┬────────┬──────────┬──────┬──────┬─────┬────────┬──────┬──────┬────────┬──────┐
//! │ meta │  meta  │ freelist │ leaf │ leaf │  …  │ branch │ leaf │  …   │ branch │ root │   as Writer lays it out
//! └──────┴────────┴──────────┴──────┴──────┴─────┴────────┴──────┴──────┴────────┴──────┘
//!    │ the valid one with the highest transaction id names the root: a leaf (or tree) of buckets,
//!    ▼ each the root of a tree of its own, or, when small, a leaf page inside the root's value
//! ```

mod image;
mod page;
mod shape;
mod writer;

pub use image::{Bucket, Entries, Image, ReadAt};
pub use writer::{Plan, Planner, Writer};

use std::io;

/// The page size that etcd uses on nearly every machine, which is the operating system's page size.
pub const PAGE_BYTES: usize = 4096;

/// The longest key, in bytes (bbolt's `MaxKeySize`). No key is empty.
pub const KEY_BYTES_MAX: usize = 32768;

/// The longest value, in bytes (bbolt's `MaxValueSize`).
pub const VALUE_BYTES_MAX: usize = (1 << 31) - 2;

/// Why an image cannot be read or written.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The source or the sink failed.
    #[error(transparent)]
    Io(#[from] io::Error),
    /// Neither meta page is valid: this is not a bbolt file, or both are corrupt.
    #[error("not a bbolt database: {0}")]
    NotADatabase(String),
    /// The file ends before the last page that its meta page counts.
    #[error(
        "not a bbolt database: it should have {expected} pages of {page_bytes} bytes, but there are {pages}: the file \
         is truncated"
    )]
    Truncated {
        /// The number of pages according to the meta page.
        expected: u64,
        /// The number of whole pages in the file.
        pages: u64,
        /// The size of a page.
        page_bytes: usize,
    },
    /// A page is invalid.
    #[error("malformed bbolt database: page {page}: {what}")]
    Malformed {
        /// The page number. Multiply it by the page size to get the file offset.
        page: u64,
        /// What is wrong with it.
        what: String,
    },
    /// A key, value, bucket or order that a bbolt file cannot have.
    #[error("cannot be written to a bbolt database: {0}")]
    Refused(String),
    /// The input of the second pass differs from that of the first.
    #[error("the second pass differs from the plan: {0}")]
    PlanMismatch(String),
}
