//! Parsing of numbers and booleans, with the rules and errors of `strconv`.

use super::quote;
use crate::ParseError;

/// Equivalent to `strconv.ParseInt`. Base 0 takes the base from a prefix (`0x`, `0o`, `0b`, `0`) and allows underscores
/// between digits.
pub fn parse_int(text: &[u8], base: u32) -> Result<i64, ParseError> {
    signed(text, base).map_err(|invalid| invalid.for_function("ParseInt", text))
}

/// Equivalent to `strconv.ParseUint`.
pub fn parse_uint(text: &[u8], base: u32) -> Result<u64, ParseError> {
    magnitude(text, base).map_err(|invalid| invalid.for_function("ParseUint", text))
}

/// Parses the value of a signed flag, with the errors of Go's package `flag`.
pub fn parse_flag_int(text: &str) -> Result<i64, Invalid> {
    signed(text.as_bytes(), 0)
}

/// Like [`parse_flag_int`], for an unsigned flag.
pub fn parse_flag_uint(text: &str) -> Result<u64, Invalid> {
    magnitude(text.as_bytes(), 0)
}

/// Equivalent to `strconv.ParseBool`.
pub fn parse_bool(text: &str) -> Result<bool, ParseError> {
    match text {
        "1" | "t" | "T" | "true" | "TRUE" | "True" => Ok(true),
        "0" | "f" | "F" | "false" | "FALSE" | "False" => Ok(false),
        _ => Err(Invalid::Syntax.for_function("ParseBool", text.as_bytes())),
    }
}

/// Why a text is not an integer. The messages are those of Go's package `flag`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Invalid {
    /// It is malformed.
    #[error("parse error")]
    Syntax,
    /// It is too large or too small.
    #[error("value out of range")]
    Range,
}

impl Invalid {
    fn for_function(self, function: &str, text: &[u8]) -> ParseError {
        let why = match self {
            Invalid::Syntax => "invalid syntax",
            Invalid::Range => "value out of range",
        };
        ParseError(format!("strconv.{function}: parsing {}: {why}", quote(text)))
    }
}

fn signed(text: &[u8], base: u32) -> Result<i64, Invalid> {
    let value = match text {
        [b'-', digits @ ..] => 0i64.checked_sub_unsigned(magnitude(digits, base)?),
        [b'+', digits @ ..] | digits => i64::try_from(magnitude(digits, base)?).ok(),
    };
    value.ok_or(Invalid::Range)
}

fn magnitude(digits: &[u8], base: u32) -> Result<u64, Invalid> {
    let text = std::str::from_utf8(digits).map_err(|_| Invalid::Syntax)?;
    let (base, text) = match base {
        0 => prefixed(text)?,
        base => (base, text.to_owned()),
    };
    if text.is_empty() || !text.chars().all(|character| character.is_digit(base)) {
        return Err(Invalid::Syntax);
    }
    u64::from_str_radix(&text, base).map_err(|_| Invalid::Range)
}

/// Returns the base that the prefix selects, and the digits with the prefix and underscores removed.
fn prefixed(text: &str) -> Result<(u32, String), Invalid> {
    let lower = text.to_ascii_lowercase();
    let (base, digits) = match lower.as_bytes() {
        [b'0', b'x', ..] => (16, &lower[2..]),
        [b'0', b'o', ..] => (8, &lower[2..]),
        [b'0', b'b', ..] => (2, &lower[2..]),
        [b'0', _, ..] => (8, &lower[1..]),
        _ => (10, &lower[..]),
    };
    // An underscore must be between digits, or between prefix and digit.
    let doubled = digits.contains("__") || digits.ends_with('_');
    let leading = digits.starts_with('_') && base == 10;
    if doubled || leading {
        return Err(Invalid::Syntax);
    }
    Ok((base, digits.replace('_', "")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn decimal() {
        assert_eq!(parse_int(b"-42", 10), Ok(-42));
        assert_eq!(parse_int(b"+7", 10), Ok(7));
        assert_eq!(parse_int(b"9223372036854775807", 10), Ok(i64::MAX));
        assert_eq!(parse_int(b"-9223372036854775808", 10), Ok(i64::MIN));
        assert_eq!(
            parse_int(b"9223372036854775808", 10).unwrap_err().to_string(),
            "strconv.ParseInt: parsing \"9223372036854775808\": value out of range"
        );
        assert_eq!(parse_int(b"zz", 10).unwrap_err().to_string(), "strconv.ParseInt: parsing \"zz\": invalid syntax");
        assert_eq!(parse_int(b"", 10).unwrap_err().to_string(), "strconv.ParseInt: parsing \"\": invalid syntax");
        assert_eq!(
            parse_int(b"\xff", 10).unwrap_err().to_string(),
            "strconv.ParseInt: parsing \"\\xff\": invalid syntax"
        );
    }

    #[test]
    fn hexadecimal() {
        assert_eq!(parse_int(b"694d77aa9e38260f", 16), Ok(0x694d_77aa_9e38_260f));
        assert_eq!(parse_uint(b"FFFFFFFFFFFFFFFF", 16), Ok(u64::MAX));
        assert_eq!(parse_uint(b"-1", 16).unwrap_err().to_string(), "strconv.ParseUint: parsing \"-1\": invalid syntax");
        assert!(parse_int(b"0x12", 16).is_err());
    }

    #[test]
    fn base_from_prefix() {
        for (text, value) in
            [("0", 0), ("0x1F", 31), ("0b101", 5), ("0o17", 15), ("017", 15), ("1_000", 1000), ("-0x_1", -1)]
        {
            assert_eq!(parse_int(text.as_bytes(), 0), Ok(value), "{text}");
        }
        for text in ["_1", "1__0", "1_", "08", "0x", "x"] {
            assert!(parse_int(text.as_bytes(), 0).is_err(), "{text}");
        }
    }

    #[test]
    fn booleans() {
        assert_eq!(parse_bool("T"), Ok(true));
        assert_eq!(parse_bool("0"), Ok(false));
        assert_eq!(parse_bool("yes").unwrap_err().to_string(), "strconv.ParseBool: parsing \"yes\": invalid syntax");
    }
}
