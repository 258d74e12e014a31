//! `--safe-stop-delay`: keeps a member serving after it was asked to stop, until the other voters can do without it.

use crate::Handle;
use crate::handle::Answer;
use futures_util::future::join_all;
use member::ids::MemberId;
use member::safe_stop::{self, Obstacle, Phase, Report};
use parking_lot::Mutex;
use proto::quoratepb::{Observation, SafeStop};
use std::collections::BTreeSet;
use std::time::{Duration, Instant};
use telemetry::logging::throttle::Throttle;
use tokio::time::timeout;

/// The pause between two rounds of questions, and the time for an answer.
const INTERVAL: Duration = Duration::from_millis(250);
const ANSWER_TIMEOUT: Duration = Duration::from_secs(2);
/// The wait ends when no voter that stays has been ready for this long. A restart of one takes less.
const PATIENCE: Duration = Duration::from_secs(90);
const LOG_INTERVAL: Duration = Duration::from_secs(60);

#[derive(Default)]
struct Progress(Mutex<Option<SafeStop>>);

/// How far [`await_safe_stop`] has come. `None` before it has begun.
pub fn safe_stop_progress(handle: &Handle) -> Option<SafeStop> {
    let progress = handle.extension::<Progress>().0.lock().clone()?;
    Some(SafeStop { callers: handle.peers().callers().iter().map(|id| id.0).collect(), ..progress })
}

/// Resolves after `delay`, as soon as this member is not needed. Resolves at once if `delay` is zero.
pub async fn await_safe_stop(handle: &Handle, delay: Duration) {
    if delay.is_zero() {
        return;
    }

    let announce = |is_closing, obstacle: &str| {
        let progress = SafeStop { is_closing, obstacle: obstacle.to_owned(), ..SafeStop::default() };
        *handle.extension::<Progress>().0.lock() = Some(progress);
    };
    announce(false, "");
    tracing::info!(?delay, "serving on until load balancers have dropped this member (--safe-stop-delay)");

    let began = Instant::now();
    let mut has_had_quorum = false;
    let mut last_useful = began;
    let mut warnings = Throttle::new(LOG_INTERVAL);
    let mut stopping = BTreeSet::new();
    loop {
        let mut others = reports(handle, &mut stopping).await;
        if others.iter().any(|(_, report)| report.stays()) {
            (has_had_quorum, last_useful) = (true, Instant::now());
        } else if !has_had_quorum {
            // The others may reach this member, although it has only their old addresses.
            has_had_quorum = matches!(timeout(ANSWER_TIMEOUT, handle.linearizable()).await, Ok(Ok(())));
        }

        if began.elapsed() >= delay {
            let is_voter = handle.view().voters().contains(&handle.settings().member_id);
            if !is_voter || !has_had_quorum || last_useful.elapsed() >= PATIENCE {
                return announce(true, "");
            }
            if safe_stop::obstacle(&others).is_none() {
                announce(true, "");
                others = reports(handle, &mut stopping).await;
            }
            let Some(obstacle) = safe_stop::obstacle(&others) else { return };

            let obstacle = describe(handle, &obstacle);
            announce(false, &obstacle);
            if warnings.due(&obstacle, Instant::now()).is_some() {
                let advice = "it stops as soon as that is mended; see `etcdctl doctor`";
                tracing::warn!(obstacle, advice, "not stopping yet, because the other members need this one");
            }
        }

        // Members that have both withdrawn their announcement try again at different times.
        let rank = others.iter().filter(|(id, _)| *id < handle.settings().member_id).count();
        tokio::time::sleep(INTERVAL + INTERVAL * rank as u32 / 2).await;
    }
}

/// Asks all other voters. `stopping` remembers those that have said so, because they fall silent before they are down.
async fn reports(handle: &Handle, stopping: &mut BTreeSet<MemberId>) -> Vec<(MemberId, Report)> {
    let others = handle.view().voters().into_iter().filter(|id| *id != handle.settings().member_id);
    let answers = join_all(others.map(async |id| (id, handle.observe(id, ANSWER_TIMEOUT).await))).await;

    // A voter with a new address serves through the streams that it has opened, while the DNS still has its old one.
    let mut callers: BTreeSet<MemberId> = handle.peers().callers().into_iter().collect();
    for (_, answer) in &answers {
        if let Answer::Quorate(observation) = answer {
            callers.extend(observation.safe_stop.iter().flat_map(|it| &it.callers).copied().map(MemberId));
        }
    }

    let mut reports = Vec::new();
    for (id, answer) in answers {
        let is_connected = handle.peers().active_since(id).is_some();
        let report = match answer {
            Answer::Quorate(observation) => answered(&observation),
            Answer::Etcd => assumed(Phase::Running, is_connected),
            Answer::None if stopping.contains(&id) => assumed(Phase::Closing, false),
            Answer::None if is_connected || callers.contains(&id) => Report::Silent,
            Answer::None => Report::Down,
        };

        if report.is_stopping() {
            stopping.insert(id);
        } else {
            stopping.remove(&id);
        }
        reports.push((id, report));
    }
    reports
}

fn answered(observation: &Observation) -> Report {
    let phase = match &observation.safe_stop {
        None => Phase::Running,
        Some(progress) if progress.is_closing => Phase::Closing,
        Some(_) => Phase::Waiting,
    };
    let unreached = observation.links.iter().filter(|(_, is_up)| !**is_up).map(|(id, _)| MemberId(*id)).collect();
    Report::Answered { phase, has_leader: observation.has_leader, serves: !observation.is_unready, unreached }
}

fn assumed(phase: Phase, serves: bool) -> Report {
    Report::Answered { phase, has_leader: serves, serves, unreached: BTreeSet::new() }
}

fn describe(handle: &Handle, obstacle: &Obstacle) -> String {
    match obstacle {
        Obstacle::Unready(ids) => {
            let names: Vec<String> = ids.iter().map(|id| handle.name_of(*id)).collect();
            format!("no quorum would remain without {}", names.join(" or "))
        }
        Obstacle::Apart(from, to) => format!("{} does not reach {}", handle.name_of(*from), handle.name_of(*to)),
    }
}
