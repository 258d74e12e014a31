//! Output formats and their options.

use crate::fail::{Exit, Failure, Result};

/// How answers are shown.
#[derive(Clone, Copy, Debug)]
pub struct Style {
    /// The format.
    pub format: Format,
    /// Bytes and ids in hexadecimal, where the format has it.
    pub hex: bool,
    /// Values without their keys; simple format only.
    pub value_only: bool,
}

/// Values of `--write-out`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Format {
    /// For people, and for pipes that want keys and values only.
    Simple,
    /// Every field on a line of its own.
    Fields,
    /// One line of JSON.
    Json,
    /// The message as it came.
    Protobuf,
    /// A table.
    Table,
}

impl Format {
    /// The format of this name.
    pub fn parse(name: &str) -> Result<Self> {
        match name {
            "simple" => Ok(Format::Simple),
            "fields" => Ok(Format::Fields),
            "json" => Ok(Format::Json),
            "protobuf" => Ok(Format::Protobuf),
            "table" => Ok(Format::Table),
            _ => Err(Failure::new(Exit::BadFeature, "unsupported output format")),
        }
    }
}

/// The format cannot show this.
pub fn unsupported(format: &str) -> Failure {
    let text = format!("{format} not supported as output format");
    Failure::new(Exit::BadFeature, text)
}
