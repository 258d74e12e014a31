//! The project's directory, and directories for tests.

use std::ops::Deref;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU32, Ordering};

/// The root of the project.
pub fn project_root() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR")).ancestors().nth(3).expect("the crate is three folders below the root")
}

/// The directory of the profile in which this program was built, such as `target/debug`.
pub(crate) fn profile_directory() -> PathBuf {
    let program = std::env::current_exe().expect("this program has a path");
    let directory = program.parent().expect("a program is in a directory");

    // Cargo puts a test in `build/PACKAGE/HASH/out`, and other programs in the directory itself.
    let depth = if directory.ends_with("out") { 4 } else { 0 };
    directory.ancestors().nth(depth).expect("a test is in cargo's directory").to_owned()
}

/// Creates an empty directory in `target/tmp`. The caller removes it.
pub fn new_directory(title: &str) -> PathBuf {
    static COUNT: AtomicU32 = AtomicU32::new(0);
    let name = format!("{title}-{}-{}", std::process::id(), COUNT.fetch_add(1, Ordering::Relaxed));
    let path = profile_directory().with_file_name("tmp").join(name);
    // A failed test keeps its directory, and process ids are reused.
    let _ = std::fs::remove_dir_all(&path);
    std::fs::create_dir_all(&path).expect("the target directory can be written");
    path
}

/// An empty directory in `target/tmp`. It is removed when dropped, unless the test has failed.
#[derive(Debug)]
pub struct Scratch(PathBuf);

impl Scratch {
    /// Creates the directory. Its name begins with `title`.
    pub fn new(title: &str) -> Scratch {
        Scratch(new_directory(title))
    }
}

impl Deref for Scratch {
    type Target = Path;

    fn deref(&self) -> &Path {
        &self.0
    }
}

impl Drop for Scratch {
    fn drop(&mut self) {
        if !std::thread::panicking() {
            let _ = std::fs::remove_dir_all(&self.0);
        }
    }
}
