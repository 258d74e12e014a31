//! Examines and installs programs. One file acts as `etcd`, `etcdctl` and `etcdutl`, by the name that it is given.

use std::fs::{self, File};
use std::io::{self, Read};
use std::os::unix::fs::{MetadataExt, PermissionsExt, symlink};
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::Command;

use memchr::memmem;
use tempfile::TempDir;

use super::work::run;
use crate::error::{Error, Result, failed};
use crate::files;
use crate::wire::{self, Offer, Program};

/// The beginning of a line of `etcd --version`.
const VERSION: &str = "Quorate Version: ";
/// Temporary copies go here, because the usual places often allow no programs.
const SCRATCH: &str = "/usr/local/lib";
const PIECE_BYTES: u64 = 1 << 16;

/// A program or a package that is ready for installation.
pub struct Offered {
    pub offer: Offer,
    path: PathBuf,
    _directory: Option<TempDir>,
}

/// This program, also after its file was replaced.
fn own_path() -> PathBuf {
    format!("/proc/{}/exe", std::process::id()).into()
}

impl Offered {
    /// This program, if it has the digest.
    pub fn own(digest: &str) -> Result<Option<Offered>> {
        let program =
            Some(examine(&own_path(), &mut Command::new(own_path()))?).filter(|program| program.digest == digest);
        Ok(program.map(|program| Offered {
            offer: Offer { program, is_package: false, knows_replicas: true },
            path: own_path(),
            _directory: None,
        }))
    }

    pub fn receive(content: &mut dyn Read, bytes: u64) -> Result<Offered> {
        let scratch = Path::new(SCRATCH);
        let directory = TempDir::with_prefix_in("quorate.", scratch).map_err(failed("write in", scratch))?;
        let path = directory.path().join("offered");
        let write = |mut file: File| {
            wire::copy(content, &mut file, bytes)?;
            file.set_permissions(fs::Permissions::from_mode(0o755))
        };
        File::create(&path).and_then(write).map_err(failed("write", &path))?;

        let is_package = run(Command::new("dpkg-deb").arg("--extract").arg(&path).arg(directory.path())).is_ok();
        let server = if is_package { directory.path().join("usr/bin/etcd") } else { path.clone() };
        let program = examine(&server, &mut Command::new(&server))?;
        let help = run(Command::new(&server).arg0("etcdctl").args(["member", "add", "--help"]));
        let knows_replicas = help.is_ok_and(|help| help.contains("--replica"));
        Ok(Offered { offer: Offer { program, is_package, knows_replicas }, path, _directory: Some(directory) })
    }

    /// Installs the package, or else puts the program at `target`.
    pub fn install(&self, target: &Path) -> Result<()> {
        if self.offer.is_package {
            let mut dpkg = Command::new("dpkg");
            dpkg.args(["--force-confold", "--install"]).arg(&self.path).env("DEBIAN_FRONTEND", "noninteractive");
            return run(&mut dpkg).map(drop);
        }

        let directory = target.parent().unwrap_or(target);
        fs::create_dir_all(directory).map_err(failed("create", directory))?;

        // The links come first, because only the program shows a later run that this step is done.
        let name = target.file_name().unwrap_or_default();
        for link in ["etcdctl", "etcdutl"].map(|name| target.with_file_name(name)) {
            // A tool of etcd stays. It works with Quorate too.
            if link.exists() && !is_quorate(&link) {
                continue;
            }
            let staged = link.with_added_extension("new");
            let _ = fs::remove_file(&staged);
            symlink(name, &staged).and_then(|()| fs::rename(&staged, &link)).map_err(failed("write", &link))?;
        }
        copy(&self.path, target)
    }
}

/// Replaces a program in one durable step. A process that runs the old one continues.
pub fn copy(source: &Path, target: &Path) -> Result<()> {
    let staged = target.with_added_extension("new");
    let replace = || {
        fs::copy(source, &staged)?;
        fs::set_permissions(&staged, fs::Permissions::from_mode(0o755))?;
        File::open(&staged)?.sync_all()?;
        fs::rename(&staged, target)?;
        File::open(target.parent().unwrap_or(target))?.sync_all()
    };
    replace().map_err(failed("write", target))
}

/// Where the program at `path` is kept during an upgrade.
pub fn previous(path: &Path) -> PathBuf {
    path.with_added_extension("previous")
}

/// Tells that from the content of the file, because a foreign program must never be run.
pub fn is_quorate(path: &Path) -> bool {
    path.is_file() && File::open(path).and_then(|mut file| has_banner(&mut file)).unwrap_or(false)
}

/// Reads in pieces, because a program has tens of megabytes.
fn has_banner(program: &mut dyn Read) -> io::Result<bool> {
    let mut window = Vec::with_capacity(VERSION.len() + PIECE_BYTES as usize);
    program.take(PIECE_BYTES).read_to_end(&mut window)?;
    if !window.starts_with(b"\x7fELF") {
        return Ok(false);
    }

    while memmem::find(&window, VERSION.as_bytes()).is_none() {
        window.drain(..window.len().saturating_sub(VERSION.len()));
        if program.take(PIECE_BYTES).read_to_end(&mut window)? == 0 {
            return Ok(false);
        }
    }
    Ok(true)
}

/// Examines a file that was on the host before. It runs only if it is Quorate, and with no more rights than its owner.
pub fn examine_installed(path: &Path) -> Result<Program> {
    if !is_quorate(path) {
        return Ok(Program { digest: files::digest(path)?, ..Program::default() });
    }

    let found = path.metadata().map_err(failed("read", path))?;
    examine(path, Command::new(path).uid(found.uid()).gid(found.gid()))
}

fn examine(path: &Path, command: &mut Command) -> Result<Program> {
    let banner = run(command.arg0("etcd").arg("--version")).unwrap_or_default();
    let field = |name: &str| banner.lines().find_map(|line| line.strip_prefix(name)).map(str::to_owned);
    Ok(Program {
        digest: files::digest(path)?,
        version: field(VERSION),
        commit: field("Git SHA: ").unwrap_or_default(),
    })
}

/// Whether a program can read the data of a stopped member.
pub fn opens(program: &Path, data: &Path) -> bool {
    run(Command::new(program).arg0("etcdutl").args(["snapshot", "status"]).arg(data)).is_ok()
}

/// Whether Quorate's Debian package is installed, also if that was interrupted.
pub fn has_package() -> bool {
    let status = run(Command::new("dpkg-query").args(["--show", "--showformat=${db:Status-Status}", "quorate"]));
    status.is_ok_and(|status| !["not-installed", "config-files"].contains(&status.as_str()))
}

/// The error for an installation without an offer.
pub fn none_offered() -> Error {
    Error::Failed("no program was offered".to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_banner_is_found_anywhere_in_a_program() {
        let piece = PIECE_BYTES as usize;
        for gap in [0, piece - 10, piece, 3 * piece - 5] {
            let program = [b"\x7fELF", &vec![0; gap][..], VERSION.as_bytes()].concat();

            assert!(has_banner(&mut &program[..]).unwrap());
            assert!(!has_banner(&mut &program[1..]).unwrap());
            assert!(!has_banner(&mut &program[..program.len() - 1]).unwrap());
        }
    }
}
