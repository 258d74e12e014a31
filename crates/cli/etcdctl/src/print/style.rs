//! The options of the output.

use cmdline::format::Format;

/// Output options.
#[derive(Clone, Copy, Debug)]
pub struct Style {
    /// The format.
    pub format: Format,
    /// Print bytes and ids in hexadecimal, if the format supports it.
    pub hex: bool,
    /// Values without their keys; simple format only.
    pub value_only: bool,
}
