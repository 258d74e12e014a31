//! Periodically logs which members are unreachable, and why, while there is no leader or the leader is unresponsive.
//!
//! A new member that waits for its first quorum serves no requests, so its log is the only source of diagnostics. This
//! module changes no state.

use super::changes::Changes;
use crate::handle::Handle;
use member::ids::MemberId;
use member::start::Wait;
use socket::backoff::Backoff;
use std::time::{Duration, Instant};

/// The number of election timeouts without a leader before the first log line.
const GRACE_TIMEOUTS: u32 = 3;
/// The pause between log lines doubles up to this limit.
const PAUSE_MAX: Duration = Duration::from_secs(60);
/// The time in which members that start together usually answer each other.
const ANSWER_TIME: Duration = Duration::from_millis(300);

/// Says what the start [waits](Handle::wait) for, and again when the awaited members change.
pub async fn report_awaited(handle: Handle) {
    let mut logged = None;
    let mut changes = Changes::of(&handle);
    let mut statuses = handle.status_changes();

    loop {
        // A member that answers in this time is not worth a line.
        tokio::time::sleep(ANSWER_TIME).await;
        let wait = handle.wait();
        let awaited = match &wait {
            Some(Wait::Answers(names) | Wait::Voters { names, .. }) => Some(names.join(",")),
            _ => None,
        };

        match wait {
            Some(wait) if logged != awaited => tracing::warn!(awaited, reason = wait.reason(), "{}", wait.subject()),
            // A member in doubt may lose its leader, or have yet to learn who the voters are.
            None if handle.status().doubt != raft::Doubt::Waiting => return,
            _ => {}
        }
        logged = awaited;

        let is_running = tokio::select! {
            is_running = changes.next() => is_running,
            changed = statuses.changed() => changed.is_ok(),
        };
        if !is_running {
            return;
        }
    }
}

/// Runs until the member stops. `peer_urls` are its advertised peer URLs.
pub async fn report_missing_leader(handle: Handle, peer_urls: Vec<String>) {
    let mut changes = handle.status_changes();
    loop {
        if changes.wait_for(|status| !status.has_live_leader()).await.is_err() {
            return;
        }
        let started = Instant::now();
        for pause in pauses(handle.settings().election_timeout) {
            match tokio::time::timeout(pause, changes.wait_for(|status| status.has_live_leader())).await {
                Ok(Ok(_)) => break,
                Ok(Err(_)) => return,
                Err(_) => log_unreachable(&handle, &peer_urls, started.elapsed()),
            }
        }
    }
}

/// The pause before each log line.
fn pauses(election_timeout: Duration) -> impl Iterator<Item = Duration> {
    let backoff = Backoff { min: election_timeout * GRACE_TIMEOUTS, max: PAUSE_MAX };
    (0..).map(move |number| backoff.nth(number))
}

fn log_unreachable(handle: &Handle, peer_urls: &[String], waited: Duration) {
    let waited = Duration::from_secs(waited.as_secs());
    let leader = handle.status().leader;
    let view = handle.view();
    let voters = &view.voters();
    // A joining member has no configuration until a leader sends one. It knows only the members that it fetched at
    // startup.
    if voters.is_empty() {
        let others = handle.peers().members();
        let unreachable = unreachable_members(handle, &others);
        match leader {
            MemberId::NONE => {
                tracing::warn!(?waited, "peer-urls" = ?peer_urls, lacking = ?unreachable, "no leader has reached this member yet")
            }
            _ => {
                tracing::warn!(?waited, leader = leader.hex(), "peer-urls" = ?peer_urls, lacking = ?unreachable, "the leader reached this member but has been unresponsive since");
            }
        }
        return;
    }
    let needed = voters.len() / 2 + 1;
    let unreachable = unreachable_members(handle, voters);
    let reachable = voters.len() - unreachable.len();
    let problem = match leader {
        MemberId::NONE => "no leader",
        _ => "the leader is unresponsive",
    };
    let message = match reachable >= needed {
        true => format!("{problem}, although enough members are reachable for a quorum"),
        false => format!("{problem}: too few members are reachable for a quorum"),
    };
    let leader = (leader != MemberId::NONE).then(|| handle.name_of(leader));
    let cause = handle.wait().map(|wait| wait.to_string());
    tracing::warn!(?waited, leader, cause, voters = voters.len(), needed, answer = reachable, lacking = ?unreachable, "{message}");
}

/// The name of each unreachable member in `among`, with the reason.
fn unreachable_members(handle: &Handle, among: &[MemberId]) -> Vec<String> {
    let me = handle.settings().member_id;
    let peers = handle.peers();
    let reason = |id| match peers.active_since(id) {
        Some(_) => peers.first_start_error(id),
        None => Some(peers.last_error(id).unwrap_or_else(|| "has not answered yet".to_owned())),
    };
    let others = among.iter().copied().filter(|&id| id != me);
    others.filter_map(|id| reason(id).map(|reason| format!("{}: {reason}", handle.name_of(id)))).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn log_interval_backs_off() {
        let seconds =
            |timeout| pauses(Duration::from_secs(timeout)).take(7).map(|pause| pause.as_secs()).collect::<Vec<_>>();
        assert_eq!(seconds(1), [3, 6, 12, 24, 48, 60, 60]);
        assert_eq!(seconds(50), [60; 7]);
    }
}
