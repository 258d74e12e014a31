//! Lists the files of the console, for `src/http/console.rs` to embed.

use std::path::{Path, PathBuf};
use std::{env, fs, io};

/// A link to `console/src` of the repository. `cargo package` copies the files behind it.
const SOURCE: &str = "console";

fn main() -> io::Result<()> {
    println!("cargo::rerun-if-changed={SOURCE}");
    let mut rows = Vec::new();
    list(Path::new(SOURCE), "", &mut rows)?;
    rows.sort();
    let out = PathBuf::from(env::var_os("OUT_DIR").expect("cargo sets OUT_DIR"));
    fs::write(out.join("console.rs"), format!("&[{}]", rows.concat()))
}

fn list(folder: &Path, prefix: &str, rows: &mut Vec<String>) -> io::Result<()> {
    for entry in fs::read_dir(folder)? {
        let entry = entry?;
        let name = format!("{prefix}{}", entry.file_name().to_string_lossy());
        if entry.file_type()?.is_dir() {
            list(&entry.path(), &format!("{name}/"), rows)?;
        } else if [".html", ".js", ".css", ".svg"].iter().any(|ending| name.ends_with(ending)) {
            let path = format!("/{SOURCE}/{name}");
            rows.push(format!("({name:?}, include_bytes!(concat!(env!(\"CARGO_MANIFEST_DIR\"), {path:?}))),\n"));
        }
    }
    Ok(())
}
