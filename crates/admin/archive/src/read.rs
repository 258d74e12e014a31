//! Reading an archive: what it covers, a state as a snapshot file or as keys, and the versions of keys.
//!
//! ```text
//!   names ──▶ Catalog ── select ──▶ Point ── fetch ──▶ Rows ──▶ merge ──▶ snapshot file, hash
//!                                                           └──▶ keys
//! ```
//!
//! If an object cannot be read, another snapshot or timeline that has the same state is used, with a warning.

mod archive;
mod fetch;
mod listing;
mod merge;
mod read_ahead;
mod restore;
mod roles;
mod rows;
mod select;
mod source;
mod verify;
mod versions;

pub use archive::{Archive, Options, last_revision};
pub use listing::{Listing, Range};
pub use restore::Restored;
pub use select::{Point, Target};
pub use source::Source;
pub use verify::Verified;
pub use versions::{Version, Versions};
