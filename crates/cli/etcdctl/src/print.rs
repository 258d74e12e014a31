//! Output formatting.
//!
//! An [`Answer`] is the result of a command, and a [`Style`] selects its format. Each format is a pure function from
//! answer to bytes. If a format does not support an answer, the command fails with etcdctl's message, after its request
//! has taken effect.

mod answer;
mod auth;
mod fields;
pub mod joining;
mod json;
pub mod keys;
mod names;
pub mod object;
mod outline;
mod protobuf;
mod rows;
mod simple;
mod style;
pub mod survey;

pub use answer::{Answer, Health};
pub use auth::AuthChange;
pub use style::Style;

use cmdline::fail::Result;
use cmdline::format::Format;
use cmdline::out;

impl Style {
    /// Writes the answer to standard output.
    pub fn show(&self, answer: &Answer) -> Result<()> {
        // The other formats quote names.
        let is_plain = matches!(self.format, Format::Simple | Format::Table);
        let escaped = if is_plain && out::is_terminal() { names::escaped(answer) } else { None };
        let answer = escaped.as_ref().unwrap_or(answer);
        let bytes = match self.format {
            Format::Simple => {
                for line in simple::error_lines(answer) {
                    out::error_line(format_args!("{line}"));
                }
                simple::bytes(answer, self)
            }
            Format::Fields => fields::text(answer, self.hex)?.into_bytes(),
            Format::Json => json::line(answer, self.hex).into_bytes(),
            Format::Protobuf => protobuf::bytes(answer)?,
            Format::Table => rows::table(answer)?.into_bytes(),
        };
        out::write(&bytes)
    }
}
