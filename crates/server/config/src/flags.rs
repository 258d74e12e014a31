//! The flags and their sources: arguments and the configuration file.
//!
//! [`table::FLAGS`] has one row per flag: name, kind, default, help group and text, key in the configuration file, and
//! status. Parsing, help, environment variable names and warnings all use this table, so each flag is declared once.
//!
//! The syntax is that of Go's `flag` package, which etcd uses: `-x v`, `--x v`, `-x=v`, `--x=v`. A boolean takes its
//! value only after `=`. The rules fit in one small function ([`args::split`]). A general argument parser would need a
//! translation pass over the same table, and its error messages would differ from etcd's.

pub mod args;
pub(crate) mod arguments;
pub mod file;
pub mod help;
pub mod hint;
pub(crate) mod ignored;
pub mod table;
pub mod value;
mod values;

pub use file::Read;
pub use value::Value;
pub use values::Values;
