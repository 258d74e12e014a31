//! `/livez` and `/readyz`: run all checks or a named one. The checks are etcd's, plus one for a full disk.
//!
//! A full disk fails readiness only, which removes the member from load balancing. Failing liveness would cause a
//! restart, and a member cannot start on a full disk.

use super::health;
use crate::metrics;
use bytes::Bytes;
use http::{Response, StatusCode};
use net::page::{error, not_found, text};
use node::{Error, Handle, Unavailable};
use store::AlarmKind;
use syntax::go;

/// A health check.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Check {
    DataCorruption,
    SerializableRead,
    LinearizableRead,
    NonLearner,
    DiskSpace,
}

const LIVE: [Check; 1] = [Check::SerializableRead];
/// The disk check precedes checks that may block on the disk, so its metric is updated even if the probe times out.
const READY: [Check; 5] =
    [Check::DataCorruption, Check::SerializableRead, Check::DiskSpace, Check::LinearizableRead, Check::NonLearner];

impl Check {
    fn name(self) -> &'static str {
        match self {
            Check::DataCorruption => "data_corruption",
            Check::SerializableRead => "serializable_read",
            Check::LinearizableRead => "linearizable_read",
            Check::NonLearner => "non_learner",
            Check::DiskSpace => "disk_space",
        }
    }

    async fn run(self, handle: &Handle) -> Result<(), String> {
        match self {
            Check::DataCorruption if handle.view().alarms().any(AlarmKind::CORRUPT) => {
                Err("alarm activated: CORRUPT".to_owned())
            }
            Check::NonLearner if handle.status().refuses_clients() => Err("not supported for learner".to_owned()),
            Check::DiskSpace if handle.is_full() => Err(proto::status::DISK_FULL.to_owned()),
            Check::LinearizableRead => match handle.wait() {
                Some(wait) => Err(format!("{}; {wait}", Error::from(Unavailable::Starting).message())),
                None => health::read(handle).await.map_err(|error| error.message().into_owned()),
            },
            // A serializable read only needs a View, which is always available.
            Check::DataCorruption | Check::NonLearner | Check::DiskSpace | Check::SerializableRead => Ok(()),
        }
    }
}

/// The checks for a path, or `None` if the path is unknown. `/livez/<check>` selects a single check.
fn checks_for(path: &str) -> Option<(&'static str, Vec<Check>)> {
    let (kind, rest, all) = match (path.strip_prefix("/livez"), path.strip_prefix("/readyz")) {
        (Some(rest), _) => ("livez", rest, &LIVE[..]),
        (_, Some(rest)) => ("readyz", rest, &READY[..]),
        (None, None) => return None,
    };
    if rest.is_empty() {
        return Some((kind, all.to_vec()));
    }
    let name = rest.strip_prefix('/')?;
    let check = all.iter().find(|check| check.name() == name)?;
    Some((kind, vec![*check]))
}

pub(super) async fn answer(handle: &Handle, path: &str, query: &str) -> Response<Bytes> {
    let Some((kind, mut checks)) = checks_for(path) else { return not_found() };
    let excluded: Vec<String> = go::query::values(query, "exclude").collect();
    checks.retain(|check| !excluded.iter().any(|name| name == check.name()));
    let is_verbose = go::query::values(query, "verbose").next().is_some();
    let mut lines = String::new();
    let mut is_healthy = true;
    for check in checks {
        let outcome = check.run(handle).await;
        let name = check.name();
        metrics::health_check(kind, name, outcome.is_ok());
        match outcome {
            Ok(()) => lines.push_str(&format!("[+]{name} ok\n")),
            Err(reason) => {
                is_healthy = false;
                lines.push_str(&format!("[-]{name} failed: {reason}\n"));
            }
        }
    }
    match (is_healthy, is_verbose) {
        (true, true) => text(lines + "ok\n"),
        (true, false) => text("ok\n".to_owned()),
        (false, _) => error(StatusCode::SERVICE_UNAVAILABLE, &lines),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn paths_choose_checks() {
        assert_eq!(checks_for("/livez"), Some(("livez", vec![Check::SerializableRead])));
        assert_eq!(checks_for("/readyz").unwrap().1.len(), 5);
        assert_eq!(checks_for("/readyz/non_learner"), Some(("readyz", vec![Check::NonLearner])));
        assert_eq!(checks_for("/livez/non_learner"), None);
        assert_eq!(checks_for("/livez/disk_space"), None, "a restart would not free space");
        assert_eq!(checks_for("/readyz/"), None);
        assert_eq!(checks_for("/livezz"), None);
    }
}
