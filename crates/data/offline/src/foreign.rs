//! Recognizes packed backups, and files that are mistaken for a backup.

use std::fs::{self, File};
use std::io::Read;
use std::path::Path;

use crate::{Error, advice};

/// How much of a file is inspected.
const HEAD_BYTES: u64 = 512;
/// The offset and the magic number of a bbolt database.
const DATABASE: (usize, &[u8]) = (16, b"\xed\xda\x0c\xed");
/// The parts of a file name that indicate a database or a backup, which may be packed or encrypted.
const BACKUP_NAMES: [&str; 16] =
    ["db", "snap", "snapshot", "tar", "tgz", "gz", "bz2", "xz", "zst", "lz4", "zip", "7z", "enc", "age", "gpg", "pgp"];

/// The offset and the magic number of a format, its name, and the remedy. In that, `{}` is the file, `{new}` an unused
/// name, and `{tar}` a command that unpacks into a new directory. Unpackers get the file as their input, because they
/// refuse a name without their suffix.
const FORMATS: [(usize, &[u8], &str, &str); 12] = [
    (0, b"\x1f\x8b", "a gzip file", "unpack it with `gunzip < {} > {new}`, or with `{tar}` if it is a .tar.gz"),
    (0, b"\xfd7zXZ\0", "an xz file", "unpack it with `unxz < {} > {new}`, or with `{tar}` if it is a .tar.xz"),
    (
        0,
        b"\x28\xb5\x2f\xfd",
        "a zstd file",
        "unpack it with `unzstd < {} > {new}`, or with `{tar}` if it is a .tar.zst",
    ),
    (0, b"BZh", "a bzip2 file", "unpack it with `bunzip2 < {} > {new}`, or with `{tar}` if it is a .tar.bz2"),
    (0, b"\x04\x22\x4d\x18", "an lz4 file", "unpack it with `unlz4 < {} > {new}`"),
    (0, b"PK\x03\x04", "a zip archive", "unpack it with `unzip {}`"),
    (0, b"7z\xbc\xaf\x27\x1c", "a 7z archive", "unpack it with `7z x {}`"),
    (257, b"ustar", "a tar archive", "unpack it with `{tar}`"),
    (0, b"Salted__", "a file encrypted by OpenSSL", "decrypt it with the cipher and the password that encrypted it"),
    (0, b"age-encryption.org/", "a file encrypted by age", "decrypt it with its identity file or passphrase"),
    (0, b"-----BEGIN PGP MESSAGE", "a file encrypted by PGP", "decrypt it with its key or passphrase"),
    // The header of the first page and the magic number.
    (0, b"AAAAAAAAAAAEAAAAAAAAAO3aDO", "base64 text", "decode it with `base64 -d < {} > {new}`"),
];

/// Appends a line with the kind of file and the remedy, if `path` is evidently not a backup.
pub(crate) fn explain(path: &Path, error: Error) -> Error {
    let extended = |text: String| match inspect(path) {
        Some((kind, remedy)) => {
            let (file, new, dir) = (advice::argument(path), advice::unused(path, "db"), advice::unused(path, "d"));
            let tar = format!("mkdir {dir} && tar -xf {file} -C {dir}");
            let pieces = remedy.split("{}").map(|piece| piece.replace("{new}", &new).replace("{tar}", &tar));
            let remedy = pieces.collect::<Vec<_>>().join(&file);
            format!("{text}\n{} is {kind}, not an etcd snapshot: {remedy}", path.display())
        }
        None => text,
    };
    match error {
        Error::Damaged(text) => Error::Damaged(extended(text)),
        Error::Refused(text) => Error::Refused(extended(text)),
        other => other,
    }
}

fn inspect(path: &Path) -> Option<(&'static str, &'static str)> {
    let metadata = fs::metadata(path).ok().filter(|metadata| !metadata.is_dir())?;
    if !metadata.is_file() {
        return Some(("a pipe or a device", "write the data to a regular file first"));
    }
    identify(&path.file_name()?.to_string_lossy(), &head(path)?)
}

/// Whether `path` is a regular file with the name or the first bytes of a database or of a packed backup.
pub(crate) fn may_be_backup(path: &Path) -> bool {
    let name = path.file_name().unwrap_or_default().to_string_lossy().to_lowercase();
    let mut magics = FORMATS.into_iter().map(|(at, magic, ..)| (at, magic)).chain([DATABASE]);
    path.is_file()
        && (name.split('.').any(|part| BACKUP_NAMES.contains(&part))
            || head(path).is_some_and(|head| magics.any(|magic| has(&head, magic))))
}

/// The first bytes of a regular file. Opening a FIFO would block.
fn head(path: &Path) -> Option<Vec<u8>> {
    let mut head = Vec::new();
    File::open(path).ok()?.take(HEAD_BYTES).read_to_end(&mut head).ok()?;
    Some(head)
}

fn has(head: &[u8], (at, magic): (usize, &[u8])) -> bool {
    head.get(at..).is_some_and(|rest| rest.starts_with(magic))
}

/// The kind of file and the remedy, from the name and the first bytes.
fn identify(name: &str, head: &[u8]) -> Option<(&'static str, &'static str)> {
    if has(head, DATABASE) {
        return None;
    }
    if let Some((_, _, kind, remedy)) = FORMATS.into_iter().find(|(at, magic, ..)| has(head, (*at, magic))) {
        return Some((kind, remedy));
    }
    if is_raft_file(name) {
        return Some(("one of a member's raft files", "give the member's data directory"));
    }
    let is_text = head.iter().all(|byte| !byte.is_ascii_control() || b"\t\n\r\x1b".contains(byte));
    let kind = match syntax::text::without_mark(head).trim_ascii_start() {
        _ if head.is_empty() => "an empty file",
        _ if syntax::text::is_utf_16(head) => "UTF-16 text, as `>` writes it in PowerShell",
        _ if !is_text => return None,
        [b'<', ..] => "an HTML or XML document",
        [b'{', ..] => "JSON text",
        _ => "a text file",
    };
    Some((kind, "check the command that wrote it, and download the backup again or use `etcdctl snapshot save FILE`"))
}

/// Whether the name is that of etcd's `.snap` and `.wal` files: two hexadecimal numbers of 16 digits.
fn is_raft_file(name: &str) -> bool {
    let is_number = |text: &str| text.len() == 16 && text.bytes().all(|byte| byte.is_ascii_hexdigit());
    let stem = name.strip_suffix(".snap").or(name.strip_suffix(".wal"));
    stem.and_then(|stem| stem.split_once('-')).is_some_and(|(first, second)| is_number(first) && is_number(second))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn files_are_identified() {
        let tar = [&b"backup.db"[..], &[0; 248], b"ustar  "].concat();
        let cases: [(&[u8], _); 13] = [
            (b"\x1f\x8b\x08\x08", Some("a gzip file")),
            (b"\xfd\x37\x7a\x58\x5a\x00\x00", Some("an xz file")),
            (b"(\xb5/\xfd\x64", Some("a zstd file")),
            (b"BZh91AY", Some("a bzip2 file")),
            (b"PK\x03\x04\x14", Some("a zip archive")),
            (&tar, Some("a tar archive")),
            (b"", Some("an empty file")),
            (b"\xef\xbb\xbf\r\n<!DOCTYPE html>", Some("an HTML or XML document")),
            (br#"{"error":"Not Found"}"#, Some("JSON text")),
            (b"Snapshot saved at backup.db\n", Some("a text file")),
            (b"\xff\xfeS\0n\0", Some("UTF-16 text, as `>` writes it in PowerShell")),
            (b"\0\0\0\0\0\0\0\0\x04\0\0\0\0\0\0\0\xed\xda\x0c\xed", None),
            (&[0; 512], None),
        ];
        for (head, kind) in cases {
            assert_eq!(identify("backup.snap", head).map(|(kind, _)| kind), kind, "{head:?}");
        }
        let (kind, _) = identify("0000000000000002-00000000000186a1.snap", b"\x08\x01").unwrap();
        assert_eq!(kind, "one of a member's raft files");
    }
}
