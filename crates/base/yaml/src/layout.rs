//! Where the parts of a document are, for a program that edits its text. All positions are offsets in bytes.

use saphyr_parser::ScalarStyle;
use std::ops::Range;

/// The positions in the first document.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Layout {
    /// The keys of the root in file order, with duplicates and merge keys.
    pub settings: Vec<Setting>,
    /// The content of each scalar. Outside of these, `#` and `,` are always syntax.
    pub scalars: Vec<Range<usize>>,
    /// Whether the root is in braces.
    pub is_flow: bool,
    /// The closing brace of the root, or else the end of the document.
    pub end: usize,
}

/// A key of the root with its value.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Setting {
    /// The decoded key.
    pub name: String,
    /// The key as it is written.
    pub key: Range<usize>,
    /// The value as it is written, without the comment behind it.
    pub value: Range<usize>,
}

/// The part of a scalar's span that has no comments. The span includes those behind a quote or a block's header.
pub(crate) fn content(source: &str, style: ScalarStyle) -> Range<usize> {
    let end = source.trim_ascii_end().len();
    let (quote, escapes) = match style {
        ScalarStyle::SingleQuoted => ('\'', &["''"][..]),
        ScalarStyle::DoubleQuoted => ('"', &["\\\\", "\\\""][..]),
        ScalarStyle::Plain if source.starts_with([',', ']', '}']) => return 0..0,
        ScalarStyle::Plain => return source.rfind(" #").map_or(0, |_| end)..end,
        _ => return source[..end].find(['\r', '\n']).map_or(end, |at| at + 1)..end,
    };
    let start = source.find(quote).map_or(0, |at| at + 1);
    let rest = escapes.iter().fold(source[start..].to_owned(), |rest, escape| rest.replace(escape, "xx"));
    start..rest.find(quote).map_or(end, |at| start + at + 1)
}
