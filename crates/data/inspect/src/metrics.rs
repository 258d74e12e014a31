//! Builds the observation of a member from its status and its metrics, in Prometheus' text format.

use proto::etcdserverpb::{AlarmMember, AlarmType, StatusResponse};
use proto::quoratepb::{Certificate, Counters, Histogram, Observation, OtherHistory, Repair};

use crate::histogram::add_bucket;
use crate::histories::UNIDENTIFIED;

/// What is known from the metrics, which may be empty, and from the status. The metrics need no user. `time` is the
/// member's clock, in seconds since 1970.
pub fn observe(metrics: &str, status: Option<&StatusResponse>, time: f64) -> Observation {
    let mut observation = Observation { program: crate::ETCD.to_owned(), ..Observation::default() };
    let mut counters = Counters { time, ..Counters::default() };
    let mut renewals = Vec::new();
    for sample in metrics.lines().filter_map(Sample::parse) {
        read_state(&mut observation, &sample);
        read_counter(&mut counters, &sample);
        if sample.name == "quorate_tls_certificate_renewal_due_seconds" {
            renewals.push((sample.label("file"), sample.value as i64));
        }
    }
    for certificate in &mut observation.certificates {
        certificate.renewal_due = renewals.iter().find(|(file, _)| *file == certificate.source).map_or(0, |it| it.1);
    }
    if let Some(status) = status {
        read_status(&mut observation, status);
    }
    observation.links.remove(&observation.id);
    Observation { counters: (!metrics.is_empty()).then_some(counters), ..observation }
}

/// Sets the offset of the member's clock, which showed `time` between `sent` and `received` on the observer's clock.
/// `time` is rounded down to `resolution`. All are in seconds.
pub fn measure_clock(observation: &mut Observation, time: Option<f64>, [sent, received]: [f64; 2], resolution: f64) {
    if let Some(time) = time {
        observation.clock_offset = time + resolution / 2.0 - sent.midpoint(received);
        observation.clock_error = ((received - sent).abs() + resolution).max(f64::EPSILON) / 2.0;
    }
}

/// What to add to a time of the member to get the observer's. It is 0 unless the clocks clearly differ.
pub(crate) fn clock_correction(observation: &Observation) -> f64 {
    let is_clear = observation.clock_offset.abs() > 2.0 * observation.clock_error;
    if is_clear { -observation.clock_offset } else { 0.0 }
}

fn read_status(observation: &mut Observation, status: &StatusResponse) {
    let header = status.header.unwrap_or_default();
    observation.id = header.member_id;
    observation.revision = header.revision;
    observation.leader = status.leader;
    observation.has_leader = status.leader != 0;
    observation.is_leader = status.leader == header.member_id;
    observation.term = status.raft_term;
    observation.committed = status.raft_index;
    observation.applied = status.raft_applied_index;
    observation.size_bytes = status.db_size.try_into().unwrap_or(0);
    observation.size_in_use_bytes = status.db_size_in_use.try_into().unwrap_or(0);
    observation.quota_bytes = observation.quota_bytes.max(status.db_size_quota.try_into().unwrap_or(0));
    observation.is_disk_full = status.errors.iter().any(|error| error == proto::status::DISK_FULL);
    observation.alarms = status.errors.iter().filter_map(|error| alarm(error)).collect();
    if observation.version.is_empty() {
        observation.version.clone_from(&status.version);
    }
}

/// Parses `memberID:1 alarm:NOSPACE`. Go varies the spaces, and omits an id of 0.
fn alarm(error: &str) -> Option<AlarmMember> {
    let field = |name| error.split_whitespace().find_map(|word| word.strip_prefix(name));
    let member_id = field("memberID:").and_then(|id| id.parse().ok()).unwrap_or(0);
    Some(AlarmMember { member_id, alarm: AlarmType::from_str_name(field("alarm:")?)?.into() })
}

fn read_state(observation: &mut Observation, sample: &Sample<'_>) {
    let value = sample.value;
    match sample.name {
        "etcd_server_id" => observation.id = sample.id("server_id"),
        "etcd_server_version" if observation.version.is_empty() => observation.version = sample.label("server_version"),
        "quorate_build_info" => {
            observation.program = crate::QUORATE.to_owned();
            observation.version = sample.label("version");
        }
        "quorate_member_stalled" if value > 0.0 => observation.stall = sample.label("cause"),
        "etcd_server_has_leader" => observation.has_leader = value > 0.0,
        "etcd_server_is_leader" => observation.is_leader = value > 0.0,
        "etcd_server_proposals_committed_total" => observation.committed = value as u64,
        "etcd_server_proposals_applied_total" => observation.applied = value as u64,
        "etcd_server_proposals_pending" => observation.pending = value as u64,
        "etcd_debugging_mvcc_current_revision" => observation.revision = value as i64,
        "etcd_debugging_mvcc_compact_revision" => observation.compacted = (value as i64).max(0),
        "etcd_debugging_mvcc_db_compaction_last" => observation.compacted_at = value,
        "etcd_debugging_mvcc_keys_total" => observation.keys = value as u64,
        "etcd_debugging_mvcc_watcher_total" => observation.watchers = value as u64,
        "etcd_mvcc_db_total_size_in_bytes" => observation.size_bytes = value as u64,
        "etcd_mvcc_db_total_size_in_use_in_bytes" => observation.size_in_use_bytes = value as u64,
        "etcd_server_quota_backend_bytes" => observation.quota_bytes = value as u64,
        "quorate_memory_limit_bytes" => observation.memory_limit_bytes = value as u64,
        "quorate_index_memory_bytes" => observation.index_bytes = value as u64,
        "etcd_debugging_server_alarms" if value > 0.0 => {
            let kind = AlarmType::from_str_name(&sample.label("alarm_type"));
            let member_id = sample.id("server_id");
            observation.alarms.extend(kind.map(|kind| AlarmMember { member_id, alarm: kind.into() }));
        }
        "etcd_network_known_peers" if value > 0.0 => _ = observation.links.entry(sample.id("Remote")).or_default(),
        "etcd_network_active_peers" if value > 0.0 => _ = observation.links.insert(sample.id("Remote"), true),
        "quorate_peer_other_histories" if value > 0.0 => {
            observation.other_histories = vec![OtherHistory { id: UNIDENTIFIED, ..OtherHistory::default() }];
        }
        "quorate_recorded_repairs" => {
            observation.recorded_repairs = observation.recorded_repairs.saturating_add(value as u64)
        }
        "quorate_last_repair_timestamp_seconds" if value > 0.0 => {
            observation.repairs.push(Repair { kind: sample.label("kind"), time: value, files: sample.label("files") });
        }
        "quorate_awaited_voters" if value > 0.0 => {
            observation.awaited_voters.push(sample.label("voter"));
            observation.data_dir = sample.label("data_dir");
        }
        "quorate_tls_rotation_in_progress" => observation.is_rotating |= value > 0.0,
        "quorate_tls_certificate_not_after_seconds" => observation.certificates.push(Certificate {
            source: sample.label("file"),
            subject: sample.label("subject"),
            not_after: value as i64,
            renewal_due: 0,
        }),
        _ => {}
    }
}

fn read_counter(counters: &mut Counters, sample: &Sample<'_>) {
    let value = sample.value;
    match (sample.name, sample.name.rsplit_once('_').unwrap_or_default()) {
        ("process_start_time_seconds", _) => counters.started = value,
        ("etcd_debugging_mvcc_events_total", _) => counters.events = value,
        ("etcd_server_leader_changes_seen_total", _) => counters.leader_changes = value,
        ("quorate_leader_transfers_total", _) if value > 0.0 => {
            _ = counters.transfers.insert(sample.label("reason"), value)
        }
        ("etcd_network_peer_received_bytes_total", _) => _ = counters.received.insert(sample.id("From"), value),
        ("grpc_server_started_total", _) => match sample.label("grpc_method").as_str() {
            "Range" | "RangeStream" => counters.reads += value,
            "Put" | "DeleteRange" | "Txn" => counters.writes += value,
            _ => {}
        },
        (_, ("etcd_server_request_duration_seconds", part)) => {
            add(counters.requests.get_or_insert_default(), part, sample)
        }
        (_, ("etcd_disk_wal_fsync_duration_seconds", part)) => {
            add(counters.syncs.get_or_insert_default(), part, sample)
        }
        (_, ("etcd_network_peer_round_trip_time_seconds", part)) => {
            add(counters.round_trips.entry(sample.id("To")).or_default(), part, sample);
        }
        _ => {}
    }
}

fn add(histogram: &mut Histogram, part: &str, sample: &Sample<'_>) {
    match (part, sample.label("le").parse::<f64>()) {
        ("bucket", Ok(bound)) if bound.is_finite() => add_bucket(histogram, bound, sample.value),
        ("count", _) => histogram.count += sample.value,
        ("sum", _) => histogram.sum += sample.value,
        _ => {}
    }
}

/// One line, such as `name{a="b"} 1`. etcd writes no time stamps.
struct Sample<'a> {
    name: &'a str,
    labels: &'a str,
    value: f64,
}

impl Sample<'_> {
    fn parse(line: &str) -> Option<Sample<'_>> {
        let (series, value) = line.rsplit_once(' ')?;
        if line.starts_with('#') {
            return None;
        }
        let (name, labels) = series.split_once('{').unwrap_or((series, ""));
        Some(Sample { name, labels, value: value.parse().ok().filter(|value: &f64| value.is_finite())? })
    }

    /// The value of a label. Empty if it is missing.
    fn label(&self, wanted: &str) -> String {
        let mut rest = self.labels;
        while let Some((name, quoted)) = rest.trim_start_matches(',').split_once('=')
            && let Some((value, after)) = syntax::go::quote::unquote_prefix(quoted.as_bytes())
        {
            if name == wanted {
                return String::from_utf8_lossy(&value).into_owned();
            }
            rest = &quoted[quoted.len() - after.len()..];
        }
        String::new()
    }

    fn id(&self, label: &str) -> u64 {
        u64::from_str_radix(&self.label(label), 16).unwrap_or(0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn metrics_alone_describe_a_member() {
        let text = r#"
# HELP etcd_server_id Server or member ID. 1
etcd_server_id{server_id="a"} 1
etcd_network_active_peers{Local="a",Remote="b"} 1
etcd_network_active_peers{Local="a",Remote="c"} 0
etcd_network_known_peers{Local="a",Remote="a"} 1
etcd_network_known_peers{Local="a",Remote="b"} 1
etcd_network_known_peers{Local="a",Remote="c"} 1
etcd_server_quota_backend_bytes 2.147483648e+09
etcd_server_request_duration_seconds_bucket{type="Put",le="0.001"} 2
etcd_server_request_duration_seconds_bucket{type="Put",le="+Inf"} 9
etcd_server_request_duration_seconds_bucket{type="Txn",le="0.001"} 3
quorate_tls_certificate_not_after_seconds{file="a \"b\",subject=",subject="CN=c,O=d"} 7
etcd_debugging_mvcc_keys_total NaN
"#;
        let found = observe(text, None, 1.0);
        assert_eq!((found.id, found.quota_bytes, found.keys), (10, 1 << 31, 0));
        assert_eq!(found.links, [(11, true), (12, false)].into());
        let Certificate { source, subject, not_after, .. } = &found.certificates[0];
        assert_eq!((source.as_str(), subject.as_str(), *not_after), ("a \"b\",subject=", "CN=c,O=d", 7));
        assert_eq!(found.counters.unwrap().requests.unwrap().counts, [5.0]);
    }

    #[test]
    fn alarms_are_read_in_the_spelling_of_each_version() {
        for text in ["memberID:5 alarm:NOSPACE ", "memberID:5  alarm:NOSPACE"] {
            assert_eq!(alarm(text), Some(AlarmMember { member_id: 5, alarm: 1 }));
        }
        assert_eq!(alarm("alarm:CORRUPT"), Some(AlarmMember { member_id: 0, alarm: 2 }));
        assert_eq!(alarm("etcdserver: no leader"), None);
    }
}
