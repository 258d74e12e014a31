//! Showing what a command has learned.
//!
//! An [`Answer`] is what came back; a [`Style`] says how it is wished for. One
//! file here is one format, a function from answer to bytes that neither asks
//! nor decides anything else. Not every format can show every answer: then the
//! command fails with etcdctl's words, after the fact.

mod answer;
mod fields;
pub mod joining;
mod json;
mod object;
mod protobuf;
mod rows;
mod simple;
mod style;
mod table;

pub use answer::{Answer, Health};
pub use style::{Format, Style};

use crate::fail::Result;
use crate::out;

impl Style {
    /// Writes the answer to standard output.
    pub fn show(&self, answer: &Answer) -> Result<()> {
        let bytes = match self.format {
            Format::Simple => {
                for line in simple::complaints(answer) {
                    out::complain(format_args!("{line}"));
                }
                simple::bytes(answer, self)
            }
            Format::Fields => fields::text(answer, self.hex)?.into_bytes(),
            Format::Json => json::line(answer, self.hex).into_bytes(),
            Format::Protobuf => protobuf::bytes(answer)?,
            Format::Table => table::text(answer)?.into_bytes(),
        };
        out::write(&bytes)
    }
}
