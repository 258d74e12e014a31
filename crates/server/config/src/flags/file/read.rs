//! Reads and decodes the configuration file. Accepts a byte-order mark, UTF-16 and Windows line endings.

use std::io::{Error, ErrorKind, Read as _};

/// A larger file is assumed not to be a configuration file.
const BYTES_MAX: u64 = 1 << 20;
/// The limit for the routing tables, which have one line per route.
const TABLE_BYTES_MAX: u64 = 256 << 20;

/// A file reader such as [`read`]. Tests pass their own.
pub type Read<'a> = &'a dyn Fn(&str) -> Result<Vec<u8>, String>;

/// The content of a configuration file.
///
/// # Errors
/// The reason and a suggested fix, without the path.
pub fn read(path: &str) -> Result<Vec<u8>, String> {
    let bytes_max = if os::is_routing_table(path) { TABLE_BYTES_MAX } else { BYTES_MAX };
    let mut content = Vec::new();
    let file = std::fs::File::open(path).and_then(|file| file.take(bytes_max + 1).read_to_end(&mut content));
    match file {
        Ok(length) if length as u64 > bytes_max => Err(format!(
            "it is larger than {bytes_max} bytes, which is too large for a configuration file; check the path"
        )),
        Ok(_) => Ok(content),
        Err(error) => Err(explain(&error)),
    }
}

fn explain(error: &Error) -> String {
    match error.kind() {
        ErrorKind::NotFound => "there is no such file; check the path, and that its volume is mounted".to_owned(),
        ErrorKind::IsADirectory => "it is a directory; give the path of the file in it".to_owned(),
        ErrorKind::PermissionDenied => {
            format!("{error}; the user that runs etcd must be able to read it and to enter its directories")
        }
        _ => error.to_string(),
    }
}

/// The text of a file in UTF-8 or UTF-16, without a byte-order mark.
///
/// # Errors
/// The number of the line that cannot be decoded, and a message.
pub(crate) fn decode(content: &[u8]) -> Result<String, (usize, String)> {
    let text = match content {
        [0xFF, 0xFE, rest @ ..] => utf16(rest, u16::from_le_bytes),
        [0xFE, 0xFF, rest @ ..] => utf16(rest, u16::from_be_bytes),
        // YAML contains no NUL characters, so a zero byte indicates UTF-16.
        [_, 0, ..] => utf16(content, u16::from_le_bytes),
        [0, _, ..] => utf16(content, u16::from_be_bytes),
        _ => match std::str::from_utf8(content) {
            Ok(text) => Ok(text.to_owned()),
            Err(error) => Err(lines(&content[..error.valid_up_to()])),
        },
    };
    match text {
        Ok(text) => Ok(text.strip_prefix('\u{FEFF}').map(str::to_owned).unwrap_or(text)),
        Err(line) => Err((line, "the text is neither UTF-8 nor UTF-16; save the file as UTF-8".to_owned())),
    }
}

fn utf16(content: &[u8], unit: fn([u8; 2]) -> u16) -> Result<String, usize> {
    let (pairs, rest) = content.as_chunks::<2>();
    let mut text = String::with_capacity(pairs.len());
    for letter in char::decode_utf16(pairs.iter().copied().map(unit)) {
        match letter {
            Ok(letter) => text.push(letter),
            Err(_) => return Err(lines(text.as_bytes())),
        }
    }
    if rest.is_empty() { Ok(text) } else { Err(lines(text.as_bytes())) }
}

/// The number of the line that follows this text.
fn lines(before: &[u8]) -> usize {
    before.iter().filter(|byte| **byte == b'\n').count() + 1
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn read_errors_suggest_a_fix() {
        let directory = env!("CARGO_MANIFEST_DIR");
        assert!(read(&format!("{directory}/Cargo.toml")).unwrap().starts_with(b"[package]"));
        for (path, expected) in [
            (format!("{directory}/none.yml"), "there is no such file; check the path"),
            (directory.to_owned(), "it is a directory; give the path of the file in it"),
            (format!("{directory}/Cargo.toml/etcd.yml"), "Not a directory"),
            ("/dev/zero".to_owned(), "it is larger than 1048576 bytes"),
            ("/proc/self/root/dev/zero".to_owned(), "it is larger than 1048576 bytes"),
        ] {
            let reason = read(&path).unwrap_err();
            assert!(reason.starts_with(expected), "{path}: {reason}");
        }
        let denied = explain(&ErrorKind::PermissionDenied.into());
        assert!(denied.contains("the user that runs etcd must be able to read it"), "{denied}");
    }

    #[test]
    fn text_in_another_encoding_is_refused_with_its_line() {
        assert_eq!(decode(b"a: 1\n# \xFCber\n").unwrap_err().0, 2);
        assert_eq!(decode(b"\xFF\xFEa\0\n\0\x00\xD8").unwrap_err().0, 2, "unpaired surrogate");
        assert_eq!(decode(b"\xFF\xFEa\0\n").unwrap_err().0, 1, "incomplete code unit");
        assert_eq!(decode(b""), Ok(String::new()));
    }
}
