//! This member's observation of itself. It is derived from the status and the metrics, like that of an etcd member.

use super::record;
use crate::{backups, identities, metrics, status};
use member::ids::MemberId;
use node::Handle;
use parking_lot::Mutex;
use proto::quoratepb::{Counters, Observation, PeerRequest, QuotaCompaction, ReplicaLag, Setup};
use std::collections::{BTreeMap, VecDeque};
use std::time::{Duration, SystemTime};

/// The counters are kept at this interval, so that findings cover only the last 15 minutes.
pub(super) const READING_INTERVAL: Duration = Duration::from_secs(180);
const READINGS_MAX: usize = 5;

/// Oldest first.
#[derive(Default)]
struct Readings(Mutex<VecDeque<Counters>>);

/// The observation, with what only Quorate knows about its peers.
pub(super) async fn observe(handle: Handle, request: PeerRequest) -> Observation {
    let (tls_errors, rejections) =
        (by_number(handle.peers().tls_errors()), by_number(handle.peers().rejections().await));
    let comparisons = by_number(handle.comparisons().clone());
    let (other_histories, is_unconfirmed) = (handle.other_histories(), !handle.is_confirmed());
    let awaited = handle.peers().awaited().into_iter().map(|id| id.0).collect();
    let waiting = handle.wait().map(|wait| wait.to_string()).unwrap_or_default();
    let kept = Some(handle.settings().kept.lock().clone());
    let read = net::blocking(move || {
        let state = read(&handle);
        // The record comes second, so that it has the events that have led to the state.
        Observation { record: record::of_member(&handle, &request), ..state }
    });
    let read = read.await;
    Observation { tls_errors, rejections, comparisons, other_histories, is_unconfirmed, awaited, waiting, kept, ..read }
}

/// The latest compaction with which this member has freed its quota.
#[derive(Default)]
pub(crate) struct LatestCompaction(pub Mutex<Option<QuotaCompaction>>);

/// A map with the keys of its protobuf message.
fn by_number<T>(by_member: BTreeMap<MemberId, T>) -> BTreeMap<u64, T> {
    by_member.into_iter().map(|(id, value)| (id.0, value)).collect()
}

/// Takes a few milliseconds.
pub(super) fn read(handle: &Handle) -> Observation {
    // Observations take turns, so that an edge thread waits for at most one when it serves `/metrics`.
    let readings = handle.extension::<Readings>().0.lock();
    let (metrics, status) = (metrics::render(handle), status::with_current_term(handle));
    let now = inspect::observe(&String::from_utf8_lossy(&metrics), Some(&status), inspect::seconds(SystemTime::now()));
    let earlier = readings.front().filter(|_| readings.len() == READINGS_MAX).cloned();
    let setup = Some(Setup { is_auth_enabled: handle.is_auth_enabled(), ..handle.settings().setup.clone() });
    let backups = Some(backups::known(handle));
    let successors = member::rejoin::unfinished(handle.view().roster()).map(Into::into).collect();
    Observation {
        earlier,
        has_auto_compaction: handle.settings().has_auto_compaction,
        setup,
        backups,
        archiver: Some(backups::archiver(handle)),
        identities: Some(identities::observe(handle)),
        successors,
        quota_compaction: *handle.extension::<LatestCompaction>().0.lock(),
        chart_namespace: chart_namespace().unwrap_or_default(),
        playground: playground(),
        is_unready: !handle.serves(),
        safe_stop: node::tasks::safe_stop_progress(handle),
        volume_bytes: rustix::fs::statvfs(&handle.settings().data_dir).map_or(0, |it| it.f_blocks * it.f_frsize),
        knows_replicas: true,
        replica_lags: replica_lags(handle),
        ..now
    }
}

fn replica_lags(handle: &Handle) -> BTreeMap<u64, ReplicaLag> {
    let lags = handle.replica_lags().into_iter();
    lags.map(|(id, lag)| (id.0, ReplicaLag { revisions: lag.revisions, seconds: lag.time.as_secs_f64() })).collect()
}

fn playground() -> Option<proto::quoratepb::Playground> {
    let pid = std::env::var("QUORATE_PLAYGROUND_PID").ok()?.parse().ok()?;
    Some(proto::quoratepb::Playground { pid, directory: std::env::var("QUORATE_PLAYGROUND_DIR").ok()? })
}

/// Only the chart gives its members all three variables.
fn chart_namespace() -> Option<String> {
    let is_from_chart = ["POD_NAME", "MEMBERS"].iter().all(|name| std::env::var_os(name).is_some());
    std::env::var("POD_NAMESPACE").ok().filter(|_| is_from_chart)
}

pub(super) fn keep_reading(handle: &Handle) {
    let counters = read(handle).counters;
    let mut readings = handle.extension::<Readings>().0.lock();
    if readings.len() == READINGS_MAX {
        readings.pop_front();
    }
    readings.extend(counters);
}
