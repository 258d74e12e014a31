//! Writes the Debian package with cargo-deb. This crate's `Cargo.toml` lists its fields and files.

use crate::archive::gzip;
use crate::release::{Release, VERSION};
use crate::{manuals, tool};
use anyhow::{Context, Result};
use clap_complete::Shell;
use std::fs;
use std::path::Path;
use std::process::Command;

/// What precedes and follows a program's name in the path of its completions, below `/usr/share`.
const COMPLETIONS: [(Shell, &str, &str); 3] = [
    (Shell::Bash, "bash-completion/completions/", ""),
    (Shell::Fish, "fish/vendor_completions.d/", ".fish"),
    (Shell::Zsh, "zsh/vendor-completions/_", ""),
];

/// The package.
pub fn package(release: &Release, licenses: &str) -> Result<Vec<u8>> {
    // apt installs a file only if its version differs, and many commits have the same version of Quorate.
    let version = format!("{VERSION}+{}", release.time.strftime("%Y%m%d.%H%M%S"));
    let share = release.directory.join("share");
    if share.exists() {
        fs::remove_dir_all(&share)?;
    }
    for program in manuals::programs() {
        for (name, page) in manuals::pages(&program, release)? {
            write(&share.join(format!("man/man1/{name}.1.gz")), &gzip(&page)?)?;
        }
        let name = program.get_name().to_owned();
        let mut program = program.mut_args(|flag| flag.global(true));
        for (shell, prefix, suffix) in COMPLETIONS {
            let mut script = Vec::new();
            clap_complete::generate(shell, &mut program, &name, &mut script);
            write(&share.join(format!("{prefix}{name}{suffix}")), &script)?;
        }
    }
    write(&share.join("doc/quorate/THIRD-PARTY-LICENSES.gz"), &gzip(licenses.as_bytes())?)?;
    write(&share.join("doc/quorate/CHANGELOG.md.gz"), &gzip(include_bytes!("../../../../CHANGELOG.md"))?)?;
    write(&share.join("doc/quorate/changelog.gz"), &gzip(changelog(&version, release).as_bytes())?)?;

    let package = release.directory.join("quorate.deb");
    let mut cargo_deb = Command::new("cargo-deb");
    // Stripping would remove the names of functions, which CPU profiles need.
    cargo_deb.args(["--package", "packager", "--profile", "static", "--no-build", "--no-strip", "--no-dbgsym"]);
    cargo_deb.args(["--deb-version", &version, "--target", &release.target, "--output"]).arg(&package);
    tool::output(cargo_deb.env("SOURCE_DATE_EPOCH", release.time.as_second().to_string()))?;
    Ok(fs::read(package)?)
}

fn changelog(version: &str, release: &Release) -> String {
    format!(
        "quorate ({version}) unstable; urgency=medium\n\n  * CHANGELOG.md lists the changes of this version.\n\n \
         -- Quorate maintainers <maintainers@quorate.invalid>  {}\n",
        release.time.strftime("%a, %d %b %Y %T %z")
    )
}

fn write(path: &Path, content: &[u8]) -> Result<()> {
    let written = fs::create_dir_all(path.with_file_name("")).and_then(|()| fs::write(path, content));
    written.with_context(|| format!("cannot write {}", path.display()))
}
