//! Explains a failed command if the cluster has no leader. The error and the exit code stay those of etcd's etcdctl.

use std::sync::atomic::Ordering;

use cmdline::fail::Failure;
use cmdline::log;
use quorate_client::{ErrorKind, Trouble};

use crate::advice;
use crate::global::Session;
use crate::surveyor::Surveyor;

/// Each of the two steps may take this share of `--command-timeout`.
const TIMEOUT_SHARE: u32 = 10;
const LOGIN: &str = "A login with a password needs a quorum. For a snapshot or a serializable read, omit --user and \
                     ETCDCTL_USER, and give a certificate as the user (--cert, --key). Without one, restart the \
                     member, which then accepts the password. ";

/// Whether a missing leader can cause this failure.
pub fn is_unavailable(failure: &Failure) -> bool {
    matches!(failure.kind, Some(ErrorKind::Timeout | ErrorKind::NoLeader))
}

/// Logs the state of the cluster if it has no leader. The endpoints that answer are then removed from `troubles`,
/// because they are not the cause.
pub async fn explain(session: &Session, troubles: &mut Vec<Trouble>) {
    session.reporter.stop();
    let Ok(mut surveyor) = Surveyor::new(session, session.command_timeout / TIMEOUT_SHARE) else { return };
    if surveyor.discover().await.is_err() {
        return;
    }
    let diagnosis = surveyor.survey().await;
    let find = |codes: &[&str]| diagnosis.findings.iter().find(|finding| codes.contains(&finding.code.as_str()));
    let summary = match (find(&["no-quorum", "no-leader"]), find(&["cut-off", "two-histories"])) {
        (Some(_), _) => &diagnosis.summary,
        (None, Some(cut_off)) => &cut_off.summary,
        (None, None) => return,
    };
    troubles.retain(|trouble| surveyor.endpoints.iter().all(|(endpoint, _)| *endpoint != trouble.endpoint));
    let login = if session.has_failed_login.load(Ordering::Relaxed) { LOGIN } else { "" };
    log::line("warn", &format!("{summary}. {login}`{}` has the details", advice::command("etcdctl doctor")), &[]);
}
