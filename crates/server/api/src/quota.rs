//! Ends a NOSPACE alarm that the history of Kubernetes has caused (docs/decisions/037-kubernetes-quota.md).
//!
//! The API server's compaction begins with a put, which the alarm refuses. The leader therefore compacts the oldest
//! part of the history itself. Each member then disarms its own alarm, and the leader those of members that are down.

use crate::backups::REPORT_LIFETIME;
use crate::inspection::{self, LatestCompaction};
use member::ids::MemberId;
use node::{Error, Handle, tasks};
use prost::Message;
use proto::etcdserverpb::{CompactionRequest, InternalRaftRequest};
use proto::mvccpb::KeyValue;
use proto::quoratepb::{Observation, QuotaCompaction};
use std::time::{Duration, Instant, SystemTime};
use store::AlarmKind;

/// The API server writes the revision here before it compacts.
const COMPACTOR_KEY: &[u8] = b"compact_rev_key";

/// The pause between two looks at an active alarm.
const INTERVAL: Duration = Duration::from_millis(500);
/// The time until the history is searched again, if it had too little.
const SEARCH_INTERVAL: Duration = Duration::from_secs(10);
/// The wait for an archiver that may be moving to another member, or whose failure may concern only its retention.
const DOUBTFUL_ARCHIVER_TIMEOUT: Duration = Duration::from_secs(20);
/// An archiver rounds its age down to a second, and its report takes some time to arrive.
const AGE_ERROR_SECONDS: f64 = 1.5;

/// Why the leader does not compact, although the quota is full.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Obstacle {
    NoCompactor,
    /// etcd would not end its alarm without a defragmentation.
    MayHaveEtcd,
    LiveData,
    Archiver,
    DoubtfulArchiver,
}

impl Obstacle {
    fn reason(self) -> &'static str {
        match self {
            Obstacle::NoCompactor => "the compactor of Kubernetes has not run in this cluster",
            Obstacle::MayHaveEtcd => "a member runs etcd, or has not connected since the start of this one",
            Obstacle::LiveData => "live keys fill the quota, and their history is too small to end the alarm",
            Obstacle::Archiver => "waiting for the archiver to store it",
            Obstacle::DoubtfulArchiver => "waiting briefly for an archiver that may be moving or failing",
        }
    }

    fn advice(self) -> &'static str {
        match self {
            Obstacle::Archiver | Obstacle::DoubtfulArchiver => "wait; writes return by themselves",
            Obstacle::LiveData => "delete keys that `etcdctl du --depth 4` shows, or raise --quota-backend-bytes",
            Obstacle::NoCompactor | Obstacle::MayHaveEtcd => "compact it yourself; `etcdctl doctor` prints the command",
        }
    }
}

/// The result of a search through the history.
#[derive(Clone, Copy)]
struct Search {
    began: Instant,
    /// The compacted revision at that time.
    compacted: i64,
    outcome: Outcome,
}

/// What a compaction can achieve.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Outcome {
    /// This one ends the alarm.
    Compaction { revision: i64, bytes: u64 },
    /// Even without any history, the alarm would stay.
    LiveData,
    /// No history is left, and the alarm ends as it is.
    Freed,
}

/// Runs until the member stops.
pub async fn free_kubernetes_history(handle: Handle) {
    let mut changes = handle.roster_changes();
    let has_alarm = || handle.view().alarms().any(AlarmKind::NO_SPACE);
    let mut matched = None;

    while changes.wait_for(|_| has_alarm()).await.is_ok() && !handle.is_stopping() {
        let mut was_full = false;
        let mut search: Option<Search> = None;
        let mut logged = None;

        while has_alarm() && !handle.is_stopping() {
            let has_compactor = has_compactor(&handle, &mut matched).await;
            was_full |= has_compactor && is_full(&handle);

            match Box::pin(free_history(&handle, has_compactor, &mut search)).await {
                Ok(Some(obstacle)) if logged.replace(obstacle) != Some(obstacle) => {
                    tracing::warn!(
                        reason = obstacle.reason(),
                        advice = obstacle.advice(),
                        "the quota is full; not compacting the history"
                    );
                }
                Ok(_) => {}
                Err(error) => tracing::warn!(%error, "cannot compact the history that fills the quota yet"),
            }

            let is_freed = !is_full(&handle) || search.is_some_and(|it| it.outcome == Outcome::Freed);
            if was_full && is_freed && handle.leads() {
                Box::pin(tasks::disarm_absent_members(&handle)).await;
            }
            tokio::time::sleep(INTERVAL).await;
        }
    }
}

/// Whether the compactor of Kubernetes has compacted this cluster. `matched` is the revision at which its key was last
/// known to show that, because a compaction of our own ends the match.
async fn has_compactor(handle: &Handle, matched: &mut Option<i64>) -> bool {
    let view = handle.view();
    let earlier = *matched;

    *matched = net::blocking(move || {
        let key_at = |revision| KeyValue::decode(view.kv_at(COMPACTOR_KEY, revision).ok()??).ok();
        let names = |kv: &KeyValue| names_compaction(kv, view.compacted());
        let kv = key_at(view.revision())?;

        // The compaction that should have followed the last put may have failed.
        let previous = || key_at(Some(kv.mod_revision - 1).filter(|revision| *revision >= view.compacted())?);
        let is_match = earlier == Some(kv.mod_revision) || names(&kv) || previous().as_ref().is_some_and(names);
        is_match.then_some(kv.mod_revision)
    })
    .await;
    matched.is_some()
}

/// The compactor writes its key once before its first compaction. If it has written it again, a later compaction may be
/// ours, from before a restart.
fn names_compaction(kv: &KeyValue, compacted: i64) -> bool {
    let named = str::from_utf8(&kv.value).ok().and_then(|text| text.parse::<i64>().ok());
    named.is_some_and(|named| named > 0 && (named == compacted || (named < compacted && kv.version > 1)))
}

/// Compacts once if this member leads and the quota is full, unless there is an obstacle.
async fn free_history(
    handle: &Handle,
    has_compactor: bool,
    last_search: &mut Option<Search>,
) -> Result<Option<Obstacle>, Error> {
    if bytes_to_free(handle).is_none() {
        return Ok(None);
    }
    if !has_compactor {
        return Ok(Some(Obstacle::NoCompactor));
    }
    if may_have_etcd(handle) {
        return Ok(Some(Obstacle::MayHaveEtcd));
    }

    let is_current = |search: &Search| {
        search.compacted == handle.view().compacted()
            && match search.outcome {
                Outcome::Compaction { .. } => true,
                Outcome::LiveData => search.began.elapsed() < SEARCH_INTERVAL,
                // The alarm may have ended and returned since.
                Outcome::Freed => false,
            }
    };
    if !last_search.as_ref().is_some_and(is_current) {
        *last_search = search_history(handle).await?;
    }
    let Some(search) = *last_search else { return Ok(None) };
    let (revision, bytes) = match search.outcome {
        Outcome::Compaction { revision, bytes } => (revision, bytes),
        Outcome::LiveData => return Ok(Some(Obstacle::LiveData)),
        Outcome::Freed => return Ok(None),
    };

    let obstacle = awaited_archiver(handle, search.began).await;
    if obstacle.is_none() && bytes_to_free(handle).is_some() && is_current(&search) {
        compact(handle, revision, bytes).await?;
    }
    Ok(obstacle)
}

/// A replica counts only if it is known to run etcd, because it may be down for a long time.
fn may_have_etcd(handle: &Handle) -> bool {
    let peers = handle.peers();
    let replicas: Vec<_> = handle.view().roster().replicas().collect();
    !peers.etcd_members().is_empty()
        || peers.members().iter().any(|id| !peers.runs_quorate(*id) && !replicas.contains(id))
}

/// `None` if nothing needs to be freed after all.
async fn search_history(handle: &Handle) -> Result<Option<Search>, Error> {
    // The size in use includes the records of the last compaction until they are counted.
    handle.linearizable().await?;
    handle.await_compaction(handle.view().compacted()).await?;
    let Some((wanted, quota)) = bytes_to_free(handle).zip(handle.settings().quota_bytes) else { return Ok(None) };

    let view = handle.view();
    let compacted = view.compacted();
    let in_use = view.size_in_use_bytes();
    let began = Instant::now();
    let found = net::blocking(move || view.compaction_that_frees(wanted)).await;

    let freed = found.map_or(0, |(_, bytes)| bytes);
    let ends_alarm = freed >= wanted || in_use.saturating_sub(freed) < handle.size_that_ends_alarms(quota);
    let outcome = match found {
        _ if !ends_alarm => Outcome::LiveData,
        Some((revision, bytes)) => Outcome::Compaction { revision, bytes },
        None => Outcome::Freed,
    };
    Ok(Some(Search { began, compacted, outcome }))
}

/// A quarter of the quota and any excess, if this member leads a cluster that has reached its quota.
fn bytes_to_free(handle: &Handle) -> Option<u64> {
    let quota = handle.settings().quota_bytes?;

    let is_in_charge = handle.leads() && !handle.is_stopping();
    (is_in_charge && is_full(handle)).then(|| quota / 4 + handle.view().size_in_use_bytes().saturating_sub(quota))
}

/// Whether the alarm is active, and too little may be free to disarm it. An operator can raise it too.
fn is_full(handle: &Handle) -> bool {
    let Some(quota) = handle.settings().quota_bytes else { return false };
    let needed = (handle.settings().max_request_bytes as u64).clamp(quota / node::FREE_SHARE, quota / 4);

    let view = handle.view();
    view.alarms().any(AlarmKind::NO_SPACE) && view.size_in_use_bytes() + needed >= quota
}

/// The archiver that has yet to store the writes from before this moment. It reports to any one member, so it may have
/// reported to one that has just stopped answering.
async fn awaited_archiver(handle: &Handle, moment: Instant) -> Option<Obstacle> {
    let waited = moment.elapsed();
    let members = inspection::survey(handle, false, &Default::default()).await;
    let archivers: Vec<_> = members.iter().filter_map(|it| Archiver::of(it.observation.as_ref()?)).collect();

    if archivers.iter().any(|it| it.age_seconds + AGE_ERROR_SECONDS <= waited.as_secs_f64()) {
        return None;
    }
    if archivers.iter().any(|it| it.has_reported) && !archivers.iter().any(|it| it.is_failing) {
        return Some(Obstacle::Archiver);
    }

    let is_long_gone =
        |id| handle.peers().lost_since(MemberId(id)).is_some_and(|lost| lost.elapsed() >= DOUBTFUL_ARCHIVER_TIMEOUT);
    let is_unknown = members.iter().any(|it| it.observation.is_none() && !is_long_gone(it.id));
    let may_be_working = is_unknown || archivers.iter().any(|it| it.has_reported || it.is_configured);
    (may_be_working && waited < DOUBTFUL_ARCHIVER_TIMEOUT).then_some(Obstacle::DoubtfulArchiver)
}

/// What one member knows of archivers.
struct Archiver {
    /// Whether it runs one when that is its turn.
    is_configured: bool,
    /// Whether any has recently reported to it.
    has_reported: bool,
    is_failing: bool,
    /// The age of the newest state in the archive.
    age_seconds: f64,
}

impl Archiver {
    fn of(observation: &Observation) -> Option<Archiver> {
        let now = observation.counters.as_ref()?.time;
        let archiver = observation.archiver.as_ref()?;
        let backups = observation.backups?;

        Some(Archiver {
            is_configured: archiver.is_configured && archiver.failure.is_empty(),
            has_reported: now - backups.report_time < REPORT_LIFETIME.as_secs_f64(),
            is_failing: !archiver.reported_failure.is_empty(),
            age_seconds: now - backups.archive_time,
        })
    }
}

async fn compact(handle: &Handle, revision: i64, bytes: u64) -> Result<(), Error> {
    let compaction = Some(CompactionRequest { revision, physical: false });
    handle.propose(InternalRaftRequest { compaction, ..InternalRaftRequest::default() }).await?;

    tracing::warn!(
        revision,
        "freed-bytes" = bytes,
        advice = "find the busy object with `etcdctl du --depth 4`, or raise --quota-backend-bytes",
        "the history of Kubernetes has filled the quota; compacted its oldest part"
    );

    let mut latest = handle.extension::<LatestCompaction>().0.lock();
    let count = latest.map_or(0, |earlier| earlier.count) + 1;
    let time = inspect::seconds(SystemTime::now());
    *latest = Some(QuotaCompaction { time, revision, count });
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_key_must_name_a_compaction_that_has_happened() {
        for (value, version, compacted, expected) in [
            ("70", 1, 70, true),
            ("70", 2, 90, true),
            ("70", 1, 90, false),
            ("70", 2, 60, false),
            ("70", 2, -1, false),
            ("0", 1, 0, false),
            ("text", 2, 70, false),
        ] {
            let kv = KeyValue { value: value.into(), version, ..KeyValue::default() };
            assert_eq!(names_compaction(&kv, compacted), expected, "{value} in version {version}, {compacted}");
        }
    }
}
