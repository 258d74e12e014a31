//! The flags `--initial-restore-*`. No file is read here, because a member that has data must start without them.

use super::security;
use crate::flags::Values;
use std::path::PathBuf;

/// The backup with which a new cluster begins.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct InitialRestore {
    /// The location of an archive, or a snapshot file.
    pub source: String,
    /// The time of the state, as it was given. `None` means the newest state.
    pub time: Option<String>,
    /// The beginning of the id of a timeline or a cluster.
    pub timeline: Option<String>,
    /// The secret keys of an encrypted archive.
    pub identity_file: Option<PathBuf>,
}

pub(super) fn settings(values: &Values) -> Result<Option<InitialRestore>, String> {
    let text = |name| Some(values.text(name)).filter(|text| !text.is_empty());
    let (time, timeline) = (text("initial-restore-time"), text("initial-restore-timeline"));
    let identity_file = security::path(values, "initial-restore-identity-file");
    let Some(source) = text("initial-restore-from") else {
        if time.is_some() || timeline.is_some() || identity_file.is_some() {
            return Err("the other flags --initial-restore-* need --initial-restore-from".to_owned());
        }
        return Ok(None);
    };
    let switches = ["strict-first-start", "auto-rejoin", "auto-promote-learners"];
    let missing = switches.into_iter().find(|name| !values.boolean(name));
    match missing.or(text("archive-location").is_none().then_some("archive-location")) {
        Some(flag) => Err(format!("--initial-restore-from needs --{flag}")),
        None => Ok(Some(InitialRestore { source, time, timeline, identity_file })),
    }
}
