//! Moves the wall clock of one process. libfaketime is preloaded, and adds an offset that it reads from a file on every
//! call. The monotonic clock is unchanged.

use crate::Member;
use std::path::Path;
use std::{fs, io};

/// Where Debian installs the library.
const LIBRARIES: [&str; 2] =
    ["/usr/lib/x86_64-linux-gnu/faketime/libfaketimeMT.so.1", "/usr/lib/aarch64-linux-gnu/faketime/libfaketimeMT.so.1"];

/// The environment of a process that takes its offset from `file`.
pub fn environment(library: &Path, file: &Path) -> [(String, String); 6] {
    [
        ("LD_PRELOAD", &*library.to_string_lossy()),
        ("FAKETIME_TIMESTAMP_FILE", &file.to_string_lossy()),
        ("FAKETIME_NO_CACHE", "1"),
        ("FAKETIME_DONT_FAKE_MONOTONIC", "1"),
        ("DONT_FAKE_MONOTONIC", "1"),
        ("FAKETIME_DONT_RESET", "1"),
    ]
    .map(|(name, value)| (name.to_owned(), value.to_owned()))
}

/// Sets the offset.
///
/// # Errors
/// If the file cannot be written.
pub fn set(file: &Path, seconds: i64) -> io::Result<()> {
    // A rename prevents partial reads.
    let next = file.with_extension("next");
    fs::write(&next, format!("{seconds:+}\n"))?;
    fs::rename(next, file)
}

/// Makes a member take its offset from `file`, from its next start on. The offset is 0 at first.
pub fn attach(member: &mut Member, file: &Path) {
    let library = LIBRARIES.map(Path::new).into_iter().find(|path| path.exists());
    let library = library.expect("libfaketime is missing: run `apt-get install faketime`");
    set(file, 0).expect("the directory can be written");
    member.environment.extend(environment(library, file));
}
