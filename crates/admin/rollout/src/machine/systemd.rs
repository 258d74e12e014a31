//! The unit `etcd.service`, and the one that an adopted member had before.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, Instant};

use serde_json::Value;

use super::program;
use super::work::run;
use crate::error::{Error, Result};
use crate::wire::{UnitState, UnitStatus};

pub const NAME: &str = "etcd.service";
pub const DROP_INS: &str = "/etc/systemd/system/etcd.service.d";
/// systemd kills a member that has not stopped after 90 seconds.
const RESTART_TIMEOUT: Duration = Duration::from_secs(200);
const POLL: Duration = Duration::from_millis(50);

/// Its properties.
pub struct Unit(BTreeMap<String, String>);

impl Unit {
    pub fn read() -> Result<Unit> {
        Unit::named(NAME)
    }

    pub fn named(name: &str) -> Result<Unit> {
        if !Path::new("/run/systemd/system").is_dir() {
            return Err(Error::Failed(
                "the host does not run systemd; start its member with `etcd --config-file`".to_owned(),
            ));
        }

        let names = "--property=ActiveState,SubState,InvocationID,MainPID,ExecStart,LoadState,UnitFileState,WantedBy,\
                     RequiredBy,BoundBy,DynamicUser,Transient";
        let text = systemctl(&["show", names, "--", name])?;
        let pairs = text.lines().filter_map(|line| line.split_once('='));
        Ok(Unit(pairs.map(|(name, value)| (name.to_owned(), value.to_owned())).collect()))
    }

    pub fn get(&self, name: &str) -> &str {
        self.0.get(name).map_or("", String::as_str)
    }

    pub fn status(&self) -> UnitStatus {
        let state = match (self.get("ActiveState"), self.get("SubState")) {
            ("active" | "reloading", _) => UnitState::Ready,
            ("activating", sub) if sub.starts_with("auto-restart") => UnitState::Failing,
            ("activating" | "deactivating", _) => UnitState::Starting,
            _ => UnitState::Stopped,
        };
        UnitStatus { state, invocation: self.get("InvocationID").to_owned(), is_listening: false }
    }

    pub fn is_enabled(&self) -> bool {
        self.get("UnitFileState") == "enabled"
    }

    pub fn command(&self) -> Option<&str> {
        Some(self.get("ExecStart").strip_prefix("{ path=")?.split_once(" ; ")?.0)
    }

    /// Where Quorate's program is, or belongs. The unit may start another one, such as a shell or docker.
    pub fn program(&self) -> PathBuf {
        match self.command() {
            Some(path) if program::is_quorate(Path::new(path)) => path.into(),
            _ if program::has_package() => "/usr/bin/etcd".into(),
            _ => "/usr/local/bin/etcd".into(),
        }
    }

    /// What it starts, unless its command line has the `program`, also behind a wrapper.
    pub fn foreign_command(&self, program: &Path) -> Option<String> {
        let mut words = self.get("ExecStart").split([' ', '=']);
        if words.any(|word| Path::new(word) == program) { None } else { self.command().map(str::to_owned) }
    }

    /// The program of its process, even if that file was replaced since. `None` for a wrapper.
    pub fn running_program(&self) -> Option<PathBuf> {
        Some(format!("/proc/{}/exe", self.get("MainPID")).into()).filter(|path: &PathBuf| program::is_quorate(path))
    }
}

pub fn systemctl(arguments: &[&str]) -> Result<String> {
    run(Command::new("systemctl").args(arguments))
}

pub fn reload() -> Result<()> {
    systemctl(&["daemon-reload"]).map(drop)
}

pub fn enable() -> Result<()> {
    systemctl(&["enable", NAME]).map(drop)
}

pub fn stop() -> Result<()> {
    if_loaded(&["disable", "--now"], NAME)
}

/// Stops the member, and leaves the unit enabled.
pub fn pause() -> Result<()> {
    if_loaded(&["stop"], NAME)
}

/// Runs a command for a unit, unless that has neither a file nor a process.
pub fn if_loaded(command: &[&str], name: &str) -> Result<()> {
    let unit = Unit::named(name)?;
    if unit.get("LoadState") != "not-found" || unit.status().state.has_process() {
        systemctl(&[command, &["--", name]].concat())?;
    }
    Ok(())
}

/// Returns when the new process exists. One job of systemd does both halves, so an interruption leaves no member down.
pub fn restart(name: &str) -> Result<UnitStatus> {
    let before = Unit::named(name)?.status().invocation;
    // This fails for a unit that has never run.
    let _ = systemctl(&["reset-failed", "--", name]);
    systemctl(&["restart", "--no-block", "--", name])?;

    let deadline = Instant::now() + RESTART_TIMEOUT;
    while Instant::now() < deadline {
        let unit_status = Unit::named(name)?.status();
        if !unit_status.invocation.is_empty() && unit_status.invocation != before {
            return Ok(unit_status);
        }
        std::thread::sleep(POLL);
    }
    Err(Error::Failed("systemd does not start the member; see `systemctl status etcd` there".to_owned()))
}

/// The last error or warning of the member's latest start.
pub fn last_error(name: &str) -> Result<String> {
    // The journal may not have the last lines yet.
    let _ = run(Command::new("journalctl").arg("--sync"));
    let invocation = format!("_SYSTEMD_INVOCATION_ID={}", Unit::named(name)?.status().invocation);
    let last = |filters: [&str; 2]| {
        let lines = run(Command::new("journalctl").args(["--quiet", "--output=cat", "--lines=200"]).args(filters));
        lines.ok()?.lines().rev().find_map(complaint)
    };

    let own = last([&invocation, "_TRANSPORT=stdout"]);
    // systemd's own lines explain a process that was killed, or could not be started.
    let other = || last([invocation.trim_start_matches("_SYSTEMD_"), "--priority=warning"]);
    Ok(own.or_else(other).unwrap_or_else(|| "its log has no error".to_owned()))
}

/// The message in a line of the log, unless it is only information. A failed start ends with a plain line.
fn complaint(line: &str) -> Option<String> {
    let Ok(Value::Object(record)) = serde_json::from_str(line) else { return Some(line.to_owned()) };

    let text = |name| record.get(name).and_then(Value::as_str);
    let parts: Vec<&str> = ["msg", "error", "reason"].into_iter().filter_map(text).collect();
    (!matches!(text("level"), Some("info" | "debug"))).then(|| parts.join(": "))
}
