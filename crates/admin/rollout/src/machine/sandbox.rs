//! Asks systemd whether the member's unit will be able to write to a path.

use std::fs;
use std::path::Path;
use std::process::Command;

use super::work::run;
use crate::files::{Files, UNIT, UNIT_TEXT};

const DROP_INS: &str = "/etc/systemd/system/etcd.service.d";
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

/// Those settings of the unit, as arguments of `systemd-run`.
pub struct Sandbox(Vec<String>);

impl Sandbox {
    /// That of the member with these files.
    pub fn of(files: &Files) -> Sandbox {
        let entries = fs::read_dir(DROP_INS).into_iter().flatten().flatten().map(|entry| entry.path());
        let mut drop_ins = Vec::from_iter(entries.filter(|path| path.extension().is_some_and(|it| it == "conf")));
        drop_ins.sort();

        let mut texts = vec![files.get(UNIT).map_or(UNIT_TEXT, String::as_str).to_owned()];
        texts.extend(drop_ins.iter().flat_map(fs::read_to_string));

        let pairs = texts.iter().flat_map(|text| text.lines()).filter_map(|line| line.split_once('='));
        let own = pairs.filter(|(name, _)| SETTINGS.contains(&name.trim()));
        Sandbox(own.map(|(name, value)| format!("--property={}={}", name.trim(), value.trim())).collect())
    }

    /// Fails if the directory at or above `path` is writable outside the sandbox, and not within it.
    pub fn check(&self, what: &str, path: &Path) -> Result<(), String> {
        // The unit's StateDirectory is always writable.
        if path.starts_with(provision::STATE_DIRECTORY) {
            return Ok(());
        }
        let Some(directory) = path.ancestors().find(|it| it.is_dir()) else { return Ok(()) };

        // A file server may refuse root, and the user etcd may not have the directory yet.
        let user = ["root", "etcd"].into_iter().find(|user| can_write(directory, user, &[]));
        if user.is_none_or(|user| can_write(directory, user, &self.0)) {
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
    let mut command = Command::new("systemd-run");
    command.args(["--quiet", "--collect", "--service-type=oneshot", "--uid", user]).args(sandbox);
    run(command.arg("--working-directory").arg(directory).args(["test", "-w", "."])).is_ok()
}
