//! Warnings about values that are valid, here and in etcd, but probably do not mean what the operator intends. They
//! never change a setting.

use super::{Config, Retention};
use crate::flags::Values;
use crate::flags::table::FLAGS;
use std::time::Duration;
use telemetry::logging::{Level, Record};

/// A longer retention without a unit was probably meant as a number of revisions.
const PERIOD_PLAUSIBLE: Duration = Duration::from_secs(1_000 * 3_600);
/// A smaller quota was probably meant in megabytes or gigabytes.
const QUOTA_BYTES_PLAUSIBLE: u64 = 1 << 16;

/// One warning for each such value.
pub(super) fn warnings(config: &Config, values: &Values) -> Vec<Record> {
    let mut records = Vec::new();
    let mut warn = |flag: &str, reason: &str| {
        let record = Record::new(Level::Warn, "a flag probably does not have the intended effect").with("flag", flag);
        records.push(record.with("value", values.text(flag)).with("reason", reason));
    };
    let has_unit = values.text("auto-compaction-retention").parse::<i64>().is_err();
    match config.retention {
        Some(Retention::Revisions(_)) if has_unit => warn(
            "auto-compaction-retention",
            "with --auto-compaction-mode=revision, the nanoseconds of a duration count as revisions, so history is \
             not compacted; give a number of revisions, or the mode periodic",
        ),
        Some(Retention::Period(period)) if !has_unit && period >= PERIOD_PLAUSIBLE => warn(
            "auto-compaction-retention",
            "the number counts hours; for revisions, add --auto-compaction-mode=revision",
        ),
        _ => {}
    }
    if config.quota_bytes.is_some_and(|quota| quota < QUOTA_BYTES_PLAUSIBLE) {
        warn("quota-backend-bytes", "the number counts bytes, so nearly all writes will be refused");
    }
    if config.auth.initial_root_password.as_ref().is_some_and(|password| password.0.trim() != password.0) {
        warn("initial-root-password-file", "the password in the file begins or ends with spaces, which are part of it");
    }
    if config.max_txn_ops == 0 {
        warn("max-txn-ops", "0 does not mean unlimited: every transaction with an operation will be refused");
    }
    if !matches!(values.text("metrics").as_str(), "" | "basic" | "extensive") {
        warn("metrics", "any value except extensive means basic");
    }
    if config.host_whitelist.iter().any(|host| host.matches(':').count() == 1 || host.contains("]:")) {
        warn("host-whitelist", "an entry with a port or a scheme matches no request; give only the host");
    }
    for flag in ["name", "data-dir", "wal-dir", "initial-cluster-token"] {
        if let Some(reason) = unexpanded(&values.text(flag))
            && values.is_given(flag)
        {
            warn(flag, reason);
        }
    }
    for flag in FLAGS.iter().filter(|flag| !flag.is_secret() && values.is_given(flag.name)) {
        if values.text(flag.name).contains(" #") {
            warn(
                flag.name,
                "the text after # is part of the value; in an environment file, a comment needs its own line",
            );
        }
    }
    let is_file = |output: &str| {
        let is_output = |name: &str| ["stderr", "stdout", "default", "journal", "journald", "syslog"].contains(&name);
        is_output(&output.to_lowercase()) && !["stderr", "stdout", "default"].contains(&output)
    };
    if values.text("log-outputs").split(',').any(is_file) {
        warn("log-outputs", "any value except stderr, stdout, default and systemd/journal is the name of a file");
    }
    records
}

/// Why a text looks like shell syntax that no shell has processed, as in a unit file or a manifest.
fn unexpanded(text: &str) -> Option<&'static str> {
    if text.starts_with('~') || text.contains('$') {
        Some("~ and variables are not expanded here; give the final value")
    } else if text.starts_with(['"', '\'']) || text.trim() != text {
        Some("quotes, spaces and carriage returns around the text are part of the value")
    } else {
        text.starts_with("--").then_some("the value is missing, so the next flag was read in its place")
    }
}
