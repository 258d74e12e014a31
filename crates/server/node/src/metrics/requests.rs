//! Request metrics by type: total latency, apply latency and failed proposals.

use member::ids::Index;
use prometheus::{IntCounter, IntGauge};
use prost::encoding::{decode_key, skip_field};
use std::sync::{Arc, LazyLock};
use std::time::{Duration, Instant};
use store::{Entry, EntryKind};
use telemetry::metrics::{Histogram, REGISTRY, Registry, Unit};

/// Request types: the field number in `InternalRaftRequest` and etcd's label. The most frequent come first.
const KINDS: [(u32, &str); 32] = [
    (4, "Put"),
    (6, "Txn"),
    (5, "DeleteRange"),
    (3, "Range"),
    (7, "Compaction"),
    (8, "LeaseGrant"),
    (9, "LeaseRevoke"),
    (11, "LeaseCheckpoint"),
    (10, "Alarm"),
    (1000, "AuthEnable"),
    (1011, "AuthDisable"),
    (1012, "Authenticate"),
    (1013, "AuthStatus"),
    (1100, "AuthUserAdd"),
    (1101, "AuthUserDelete"),
    (1102, "AuthUserGet"),
    (1103, "AuthUserChangePassword"),
    (1104, "AuthUserGrantRole"),
    (1105, "AuthUserRevokeRole"),
    (1106, "AuthUserList"),
    (1107, "AuthRoleList"),
    (1200, "AuthRoleAdd"),
    (1201, "AuthRoleDelete"),
    (1202, "AuthRoleGet"),
    (1203, "AuthRoleGrantPermission"),
    (1204, "AuthRoleRevokePermission"),
    (1300, "ClusterVersionSet"),
    (1301, "ClusterMemberAttrSet"),
    (1302, "DowngradeInfoSet"),
    (9900, "DowngradeVersionTest"),
    // A read-only txn, which never appears in the log.
    (u32::MAX, "ReadonlyTxn"),
    // A request type of a newer version.
    (0, "unknown"),
];
const RANGE: usize = 3;
const COMPACTION: usize = 4;
const READONLY_TXN: usize = KINDS.len() - 2;
const UNKNOWN: usize = KINDS.len() - 1;

/// Fields of `InternalRaftRequest` that are not requests: the legacy id, the v2 API, the header.
const NO_REQUEST: [u32; 3] = [1, 2, 100];

/// The index in [`KINDS`] of an encoded request.
fn row_of(data: &[u8]) -> usize {
    let mut rest = data;
    while let Ok((field, wire_type)) = decode_key(&mut rest) {
        if !NO_REQUEST.contains(&field) {
            return KINDS.iter().position(|(known, _)| *known == field).unwrap_or(UNKNOWN);
        }
        if skip_field(wire_type, field, &mut rest, Default::default()).is_err() {
            break;
        }
    }
    UNKNOWN
}

/// For each request type, the histograms of failed and of successful requests.
type Rows = Vec<[Arc<Histogram>; 2]>;

pub(super) static REQUESTS: LazyLock<Requests> = LazyLock::new(|| Requests::new(&REGISTRY));

pub(super) struct Requests {
    seconds: Rows,
    applying: Rows,
    index_compaction: Arc<Histogram>,
    slow: IntCounter,
    pending: IntGauge,
    failed: IntCounter,
}

impl Requests {
    fn new(registry: &Registry) -> Requests {
        let seconds = registry.histograms(
            "etcd_server_request_duration_seconds",
            "Response latency distribution in seconds for each type.",
            &["success", "type"],
            Unit::Seconds,
            0.001,
            14,
        );
        let applying = registry.histograms(
            "etcd_server_apply_duration_seconds",
            "The latency distributions of v2 apply called by backend.",
            &["op", "success", "version"],
            Unit::Seconds,
            0.0001,
            20,
        );
        let both = |row: &dyn Fn(&str) -> Arc<Histogram>| ["false", "true"].map(row);
        let of_kind = |(_, kind): &(u32, &str)| both(&|success| seconds.with(&[success, kind]));
        let of_op = |(_, op): &(u32, &str)| both(&|success| applying.with(&[op, success, "v3"]));
        Requests {
            seconds: KINDS.iter().map(of_kind).collect(),
            applying: KINDS.iter().map(of_op).collect(),
            index_compaction: registry.histogram(
                "etcd_debugging_mvcc_index_compaction_pause_duration_milliseconds",
                "Bucketed histogram of index compaction pause duration.",
                Unit::Milliseconds,
                0.5,
                14,
            ),
            slow: registry.counter(
                "etcd_server_slow_apply_total",
                "The total number of slow apply requests (likely overloaded from slow disk).",
            ),
            pending: registry
                .gauge("etcd_server_proposals_pending", "The current number of pending proposals to commit."),
            failed: registry
                .counter("etcd_server_proposals_failed_total", "The total number of failed proposals seen."),
        }
    }
}

/// A pending proposal. Dropping it without an outcome records a failure, because the client has given up.
pub struct Pending {
    kind: usize,
    started: Instant,
    is_answered: bool,
}

/// The label `success`, as the column of a table of histograms.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Outcome {
    Failure = 0,
    Success = 1,
}

impl Pending {
    /// Records the start of a proposal.
    pub fn begin(request: &[u8]) -> Pending {
        REQUESTS.pending.inc();
        Pending { kind: row_of(request), started: Instant::now(), is_answered: false }
    }

    /// Records that the proposal was applied.
    pub fn applied(mut self) {
        self.is_answered = true;
        self.observe(Outcome::Success);
    }

    /// Records that the request was not proposed, or that the member is stopping. That is no failure.
    pub fn withdrawn(mut self) {
        self.is_answered = true;
    }

    fn observe(&self, outcome: Outcome) {
        REQUESTS.seconds[self.kind][outcome as usize].observe(self.started.elapsed());
    }
}

impl Drop for Pending {
    fn drop(&mut self) {
        REQUESTS.pending.dec();
        if !self.is_answered {
            REQUESTS.failed.inc();
            self.observe(Outcome::Failure);
        }
    }
}

/// Kinds of reads, as etcd labels them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Read {
    /// A range.
    Range,
    /// A txn without writes.
    Txn,
}

/// Records a completed read. `slow` is `--warning-apply-duration`.
pub fn read(kind: Read, since: Instant, success: bool, slow: Duration) {
    let kind = match kind {
        Read::Range => RANGE,
        Read::Txn => READONLY_TXN,
    };
    let took = since.elapsed();
    REQUESTS.seconds[kind][usize::from(success)].observe(took);
    if took > slow {
        REQUESTS.slow.inc();
    }
}

/// Times a read that may wait. Dropping it without `end` records a failure, because the client has given up.
pub struct ReadTimer {
    kind: Read,
    started: Instant,
    success: bool,
    slow: Duration,
}

impl ReadTimer {
    /// Starts the timer.
    pub fn begin(kind: Read, slow: Duration) -> ReadTimer {
        ReadTimer { kind, started: Instant::now(), success: false, slow }
    }

    /// Records the completed read.
    pub fn end(mut self, success: bool) {
        self.success = success;
    }
}

impl Drop for ReadTimer {
    fn drop(&mut self) {
        read(self.kind, self.started, self.success, self.slow);
    }
}

impl Requests {
    /// Records a batch of applied entries, each with its share of the time. `refused` lists, in ascending order, the
    /// indexes of the entries that had no effect.
    pub(super) fn applied(&self, took: Duration, entries: &[Entry], refused: &[Index], slow: Duration) {
        let each = took / u32::try_from(entries.len()).unwrap_or(u32::MAX).max(1);
        let add = |(kind, outcome): (usize, Outcome), times: u64| {
            self.applying[kind][outcome as usize].observe_times(each, times);
            if kind == COMPACTION {
                self.index_compaction.observe_times(each, times);
            }
            if each > slow {
                self.slow.inc_by(times);
            }
        };
        // Adjacent entries usually have the same type, so each run is recorded at once.
        let mut run = None;
        let mut times = 0;
        for entry in entries.iter().filter(|entry| entry.kind == EntryKind::Normal && !entry.data.is_empty()) {
            let outcome = if refused.binary_search(&entry.index).is_ok() { Outcome::Failure } else { Outcome::Success };
            let key = (row_of(&entry.data), outcome);
            if let Some(before) = run.replace(key).filter(|before| *before != key) {
                add(before, std::mem::take(&mut times));
            }
            times += 1;
        }
        if let Some(last) = run {
            add(last, times);
        }
    }

    /// Records failures of proposals that have no [`Pending`].
    pub(super) fn failed(&self, proposals: u64) {
        self.failed.inc_by(proposals);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use member::ids::Term;
    use prost::Message;
    use proto::etcdserverpb::{InternalRaftRequest, PutRequest, RequestHeader};

    #[test]
    fn index_constants_match_the_table() {
        let labels = [RANGE, COMPACTION, READONLY_TXN, UNKNOWN].map(|index| KINDS[index].1);
        assert_eq!(labels, ["Range", "Compaction", "ReadonlyTxn", "unknown"]);
    }

    #[test]
    fn a_request_is_identified_by_its_field() {
        let header = Some(RequestHeader { id: 7, ..RequestHeader::default() });
        let put = Some(PutRequest { key: "k".into(), ..PutRequest::default() });
        let put = InternalRaftRequest { header, put, ..InternalRaftRequest::default() }.encode_to_vec();
        assert_eq!(KINDS[row_of(&put)].1, "Put");
        // A header may come first. Corrupt requests and newer types are unknown.
        let header = [&[0xa2, 0x06, 0x02, 0x08, 0x07][..], &[0x3a, 0x00]].concat();
        assert_eq!(row_of(&header), COMPACTION);
        for odd in [&[][..], &[0xa2, 0x06, 0x7f], &[0xff], &[0xfa, 0xff, 0x01, 0x00]] {
            assert_eq!(row_of(odd), UNKNOWN, "{odd:?}");
        }
    }
    #[test]
    fn entries_share_the_time_of_their_batch() {
        let registry = Registry::default();
        let requests = Requests::new(&registry);
        let entry =
            |index, data: &'static [u8]| Entry { index, term: Term(1), kind: EntryKind::Normal, data: data.into() };
        let (put, compaction) = (&[0x22, 0x00], &[0x3a, 0x00]);
        let entries = [
            entry(Index(1), put),
            entry(Index(2), put),
            entry(Index(3), put),
            entry(Index(4), compaction),
            entry(Index(5), b""),
        ];
        requests.applied(Duration::from_secs(1), &entries, &[Index(2)], Duration::from_millis(100));
        let shown: Vec<_> = registry.families().into_iter().filter(|family| family.name().contains("apply")).collect();
        let count = |label: &str, success: &str| {
            let rows = shown.iter().flat_map(|family| family.get_metric());
            let has =
                |row: &&prometheus::proto::Metric, value| row.get_label().iter().any(|pair| pair.value() == value);
            let mut found = rows.filter(|row| has(row, label) && has(row, success)).map(|row| row.get_histogram());
            found.next().map(|row| (row.get_sample_count(), row.get_sample_sum()))
        };
        assert_eq!(count("Put", "true"), Some((2, 0.4)));
        assert_eq!(count("Put", "false"), Some((1, 0.2)));
        assert_eq!(count("Compaction", "true"), Some((1, 0.2)));
        assert_eq!(requests.slow.get(), 4, "each took longer than 100 ms");
    }
}
