//! Tokens and passwords: how a client proves which user it is.
//!
//! The crate `store` decides what a user may do. Nothing here is replicated state. Password hashes and signatures are
//! never computed on the calling thread, because an edge thread may also run Core.

#![deny(clippy::print_stdout, clippy::print_stderr)]

mod bearer;
mod error;
mod failures;
pub mod jwt;
mod local;
mod low_priority;
mod password_hash;
mod passwords;
mod pool;
mod random;
mod remembered;
mod settings;
mod simple;
mod tokens;

pub use bearer::Bearer;
pub use error::Error;
pub use password_hash::PASSWORD_BYTES_MAX;
pub use passwords::Passwords;
pub use settings::{BCRYPT_COST_DEFAULT, BCRYPT_COSTS, Secret, Settings, TOKEN_TTL_DEFAULT, TokenKind};
pub use tokens::Tokens;
