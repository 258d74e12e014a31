//! Asks systemd whether the member's unit will be able to write to a path.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use super::systemd::DROP_INS;
use super::work::run;
use crate::files::{Files, UNIT, UNIT_TEXT};

/// The settings of a unit that hide paths, or make them read-only or writable.
const SETTINGS: [&str; 9] = [
    "ProtectSystem",
    "ProtectHome",
    "PrivateTmp",
    "ReadWritePaths",
    "ReadOnlyPaths",
    "InaccessiblePaths",
    "BindPaths",
    "BindReadOnlyPaths",
    "TemporaryFileSystem",
];

/// The settings with which systemd creates writable directories, and where it does so.
const DIRECTORIES: [(&str, &str); 4] = [
    ("StateDirectory", "/var/lib"),
    ("LogsDirectory", "/var/log"),
    ("CacheDirectory", "/var/cache"),
    ("RuntimeDirectory", "/run"),
];

/// What a unit does to the file system.
pub struct Sandbox {
    /// For `systemd-run`.
    arguments: Vec<String>,
    provided: Vec<PathBuf>,
}

impl Sandbox {
    /// That of the member with these files.
    pub fn of(files: &Files) -> Sandbox {
        let entries = fs::read_dir(DROP_INS).into_iter().flatten().flatten().map(|entry| entry.path());
        let mut drop_ins = Vec::from_iter(entries.filter(|path| path.extension().is_some_and(|it| it == "conf")));
        drop_ins.sort();

        let mut texts = vec![files.get(UNIT).map_or(UNIT_TEXT, String::as_str).to_owned()];
        texts.extend(drop_ins.iter().flat_map(fs::read_to_string));

        let mut sandbox = Sandbox { arguments: Vec::new(), provided: Vec::new() };
        let pairs = texts.iter().flat_map(|text| text.lines()).filter_map(|line| line.split_once('='));
        for (name, value) in pairs.map(|(name, value)| (name.trim(), value.trim())) {
            if SETTINGS.contains(&name) {
                sandbox.arguments.push(format!("--property={name}={value}"));
            } else if let Some((_, parent)) = DIRECTORIES.iter().find(|(setting, _)| *setting == name) {
                sandbox.provided.extend(value.split_whitespace().map(|directory| Path::new(parent).join(directory)));
            }
        }
        sandbox
    }

    /// Whether systemd itself makes this path writable for the member.
    pub fn provides(&self, path: &Path) -> bool {
        self.provided.iter().any(|directory| path.starts_with(directory))
    }

    /// Fails if the directory at or above `path` is writable outside the sandbox, and not within it.
    pub fn check(&self, what: &str, path: &Path) -> Result<(), String> {
        if self.provides(path) {
            return Ok(());
        }
        let Some(directory) = path.ancestors().find(|it| it.is_dir()) else { return Ok(()) };

        // A file server may refuse root, and the user etcd may not have the directory yet.
        let user = ["root", "etcd"].into_iter().find(|user| can_write(directory, user, &[]));
        if user.is_none_or(|user| can_write(directory, user, &self.arguments)) {
            return Ok(());
        }
        // The copied settings may not work yet, as when they name a directory that the installation creates.
        if run(transient("root", &self.arguments).arg("true")).is_err() {
            return Ok(());
        }

        Err(format!(
            "the sandbox of the unit etcd forbids writing to {what} {}. Choose a path below /var, /srv or /mnt, or add \
             this one to ReadWritePaths with `systemctl edit etcd`",
            path.display()
        ))
    }
}

/// systemd would expand variables in a path that is an argument.
fn can_write(directory: &Path, user: &str, sandbox: &[String]) -> bool {
    run(transient(user, sandbox).arg("--working-directory").arg(directory).args(["test", "-w", "."])).is_ok()
}

fn transient(user: &str, sandbox: &[String]) -> Command {
    let mut command = Command::new("systemd-run");
    command.args(["--quiet", "--collect", "--service-type=oneshot", "--uid", user]).args(sandbox);
    command
}
