//! The playground's directory. It is locked while in use, and records the flags that it was created with.

use disk::{DirectoryLock, OsDisk};
use std::fmt;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};

/// The offset between the ports of consecutive members.
pub(super) const PORT_STEP: u16 = 10;

/// The file that records the [`Layout`], as flags.
const LAYOUT_FILE: &str = "made-with";

/// The file with the members' commands.
const COMMANDS: &str = "commands";
/// The symlink that runs this program as `etcdctl`.
const ETCDCTL: &str = "etcdctl";

/// The maximum number of unrelated files that an error lists.
const SHOWN_MAX: usize = 3;

/// The flags that must stay the same for a directory.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) struct Layout {
    /// The number of members.
    pub members: u16,
    /// The client port of the first member.
    pub base_port: u16,
    /// Whether connections are encrypted.
    pub tls: bool,
}

impl Layout {
    /// The layout of the playground in this directory, if there is one.
    pub fn read(directory: &Path) -> Option<Layout> {
        Layout::parse(&std::fs::read_to_string(directory.join(LAYOUT_FILE)).ok()?)
    }

    /// The members' client ports.
    pub fn client_ports(self) -> impl Iterator<Item = u16> {
        (self.base_port..=u16::MAX).step_by(PORT_STEP.into()).take(self.members.into())
    }

    fn parse(text: &str) -> Option<Layout> {
        let mut words: Vec<&str> = text.split_whitespace().collect();
        let tls = words.pop_if(|last| *last == "--tls").is_some();
        let ["--members", members, "--base-port", base_port] = words[..] else { return None };
        Some(Layout { members: members.parse().ok()?, base_port: base_port.parse().ok()?, tls })
    }
}

impl fmt::Display for Layout {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let tls = if self.tls { " --tls" } else { "" };
        write!(out, "--members {} --base-port {}{tls}", self.members, self.base_port)
    }
}

/// A directory that is locked until this value is dropped.
pub(super) struct Workspace {
    _lock: DirectoryLock,
    directory: PathBuf,
    layout: Layout,
}

impl Workspace {
    /// Locks the directory, and creates it if needed. Fails without changes if it is in use or was created with other
    /// flags.
    pub fn open(directory: &Path, layout: Layout) -> Result<Workspace, String> {
        let shown = directory.display();
        let lock = OsDisk::lock(directory).map_err(|error| match error.kind() {
            ErrorKind::ResourceBusy => format!(
                "{shown} is in use by another playground: stop that one, or give another --data-dir and --base-port"
            ),
            _ => format!("cannot use {shown} (--data-dir): {error}"),
        })?;
        let workspace = Workspace { _lock: lock, directory: directory.to_owned(), layout };
        let path = workspace.layout_path();
        let file = path.display();
        match std::fs::read_to_string(&path) {
            Ok(text) => match Layout::parse(&text) {
                Some(before) if before == layout => Ok(workspace),
                Some(before) => Err(format!(
                    "{shown} was created with {before}, not with {layout}: give {before}, or another --data-dir"
                )),
                None => Err(format!(
                    "{file} should contain flags such as \"{layout}\", but contains {text:?}: fix it, or give another --data-dir"
                )),
            },
            Err(error) if error.kind() == ErrorKind::NotFound => {
                let count = members_in(directory)?;
                if count > 0 && count != layout.members {
                    return Err(format!(
                        "{shown} was created with --members {count}, not with --members {}: give --members {count}, or another --data-dir",
                        layout.members
                    ));
                }
                Ok(workspace)
            }
            Err(error) => Err(format!("cannot read {file}: {error}")),
        }
    }

    /// The directory of the certificates for `--tls`.
    pub fn keys(&self) -> Result<PathBuf, String> {
        // The path is absolute, so that the example commands work in any directory.
        std::path::absolute(self.directory.join("tls"))
            .map_err(|error| format!("cannot determine the working directory: {error}"))
    }

    /// Records the layout. Call this after the cluster has formed: only then are the flags known to work, and a start
    /// that failed on a port does not tie the directory to it.
    pub fn save_layout(&self) -> Result<(), String> {
        let file = self.layout_path();
        std::fs::write(&file, format!("{}\n", self.layout))
            .map_err(|error| format!("cannot write {}: {error}", file.display()))
    }

    /// Whether the cluster has formed before.
    pub fn has_saved_layout(&self) -> bool {
        self.layout_path().exists()
    }

    /// Where the members' commands are written.
    pub fn commands(&self) -> PathBuf {
        self.directory.join(COMMANDS)
    }

    /// Creates the `etcdctl` symlink and returns its absolute path. It is recreated at each start, because the program
    /// may have moved.
    pub fn etcdctl(&self) -> Result<PathBuf, String> {
        let link = self.directory.join(ETCDCTL);
        let failed = |error| format!("cannot create the link {}: {error}", link.display());
        if link.is_symlink() {
            std::fs::remove_file(&link).map_err(failed)?;
        }
        let program = std::env::current_exe().map_err(failed)?;
        std::os::unix::fs::symlink(program, &link).map_err(failed)?;
        std::path::absolute(&link).map_err(failed)
    }

    fn layout_path(&self) -> PathBuf {
        self.directory.join(LAYOUT_FILE)
    }
}

/// Counts the member directories. Fails if the directory contains unrelated files.
fn members_in(directory: &Path) -> Result<u16, String> {
    let failed = |error| format!("cannot read {} (--data-dir): {error}", directory.display());
    let (mut count, mut others) = (0, Vec::new());
    for entry in std::fs::read_dir(directory).map_err(failed)? {
        let entry = entry.map_err(failed)?;
        let name = entry.file_name().to_string_lossy().into_owned();
        let is_directory = entry.path().is_dir();
        match name.strip_prefix('m').map(|rest| rest.strip_suffix(".log").unwrap_or(rest).parse::<u16>()) {
            Some(Ok(_)) if is_directory != name.ends_with(".log") => count += u16::from(is_directory),
            _ if name == COMMANDS || member::boot::dirs::is_stray(&name) => {}
            _ if name == ETCDCTL && entry.path().is_symlink() => {}
            _ => others.push(name),
        }
    }
    if others.is_empty() {
        return Ok(count);
    }
    others.sort();
    let more = if others.len() > SHOWN_MAX { ", …" } else { "" };
    others.truncate(SHOWN_MAX);
    Err(format!(
        "{} (--data-dir) is not a playground directory, it contains other files ({}{more}): give a new or an empty directory",
        directory.display(),
        others.join(", ")
    ))
}
