//! Output formats.

use crate::fail::{Exit, Failure, Result};

/// Values of `--write-out`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Format {
    /// Plain text, with keys and values only.
    Simple,
    /// Every field on a line of its own.
    Fields,
    /// One line of JSON.
    Json,
    /// The encoded protobuf message.
    Protobuf,
    /// A table.
    Table,
}

impl Format {
    /// Parses a format name.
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

    /// Refuses the formats that only etcd's own commands have.
    pub fn require_text_or_json(self) -> Result<()> {
        match self {
            Format::Fields => Err(unsupported("fields")),
            Format::Protobuf => Err(unsupported("protobuf")),
            Format::Simple | Format::Json | Format::Table => Ok(()),
        }
    }
}

/// The error for a result that the format does not support.
pub fn unsupported(format: &str) -> Failure {
    let text = format!("{format} not supported as output format");
    Failure::new(Exit::BadFeature, text)
}
