//! Parses nulls, booleans and integers by the rules of YAML 1.1, as etcd does.

/// Parses a boolean. YAML has more spellings than the command line.
pub(crate) fn boolean(text: &str) -> Option<bool> {
    match text {
        "y" | "Y" | "yes" | "Yes" | "YES" | "true" | "True" | "TRUE" | "on" | "On" | "ON" => Some(true),
        "n" | "N" | "no" | "No" | "NO" | "false" | "False" | "FALSE" | "off" | "Off" | "OFF" => Some(false),
        _ => None,
    }
}

/// Parses an integer. Accepts other bases (0x10, 010), `_` between digits, and exponents (1e6).
pub(crate) fn integer(text: &str) -> Option<i128> {
    let plain = text.replace('_', "");
    let (sign, digits) = match plain.as_bytes().first()? {
        b'-' => (-1, &plain[1..]),
        b'+' => (1, &plain[1..]),
        _ => (1, plain.as_str()),
    };
    let (digits, radix) = match digits.get(..2).map(str::to_ascii_lowercase).as_deref() {
        Some("0x") => (&digits[2..], 16),
        Some("0o") => (&digits[2..], 8),
        Some("0b") => (&digits[2..], 2),
        _ if digits.len() > 1
            && digits.bytes().all(|digit| matches!(digit, b'0'..=b'7'))
            && digits.starts_with('0') =>
        {
            (&digits[1..], 8)
        }
        _ => (digits, 10),
    };
    if digits.is_empty() || !digits.chars().all(|digit| digit.is_digit(radix)) {
        let number = float(&plain).filter(|number| number.fract() == 0.0 && number.abs() < 1e18)?;
        return Some(number as i128);
    }
    // No flag accepts more than 64 bits.
    u64::from_str_radix(digits, radix).ok().map(|number| sign * i128::from(number))
}

/// Accepts only digits, signs, a point and an exponent. Rust's parser also accepts `inf` and `nan`.
fn float(text: &str) -> Option<f64> {
    let is_number = text.chars().all(|letter| matches!(letter, '0'..='9' | '.' | '+' | '-' | 'e' | 'E'));
    text.parse().ok().filter(|_| is_number)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_are_read_in_each_of_their_forms() {
        for (text, number) in [
            ("0", Some(0)),
            ("10000", Some(10_000)),
            ("10_000", Some(10_000)),
            ("0x10", Some(16)),
            ("010", Some(8)),
            ("0o10", Some(8)),
            ("-5", Some(-5)),
            ("1e4", Some(10_000)),
            ("10000.0", Some(10_000)),
            ("089", Some(89)),
            ("1.5", None),
            ("5s", None),
            ("inf", None),
            ("", None),
            ("-", None),
            ("99999999999999999999999", None),
        ] {
            assert_eq!(integer(text), number, "{text:?}");
        }
    }
}
