//! The text forms that the server and the tools share: encodings, URLs, versions, ids and Go's literals.
//!
//! Everything here is a pure function. Error messages are those of etcd and Go, because scripts depend on them.

pub mod endpoint;
mod error;
pub mod go;
pub mod member_list;
mod shell;
pub mod text;
pub mod token;
pub mod url;
pub mod version;

pub use error::ParseError;
pub use shell::{shell_bytes, shell_operand, shell_path, shell_word};
pub use url::Url;
pub use version::Version;

/// Formats the id of a member or a cluster as etcd does: lower-case hexadecimal without leading zeros.
pub fn hex(id: u64) -> String {
    format!("{id:x}")
}
