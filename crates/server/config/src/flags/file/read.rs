//! Reads the configuration file, and the small files that flags name.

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
}
