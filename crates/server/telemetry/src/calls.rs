//! gRPC call metrics, labelled as by etcd's middleware: service, method, type and status code. `--metrics=extensive`
//! adds latency histograms.

use crate::metrics::{Histogram, Histograms, REGISTRY, Registry, Unit};
use prometheus::proto::MetricFamily;
use prometheus::{DEFAULT_BUCKETS, IntCounter};
use proto::methods::{METHODS, Method, path};
use proto::status::CODE_NAMES;
use std::sync::{Arc, LazyLock, OnceLock};
use tokio::time::Instant;

static CALLS: LazyLock<Calls> = LazyLock::new(|| Calls::new(&REGISTRY));

/// The status codes of calls that a client or its connection ends.
const CANCELED: u8 = 1;
const DEADLINE_EXCEEDED: u8 = 4;
const UNAVAILABLE: u8 = 14;

/// Registers the metrics at startup.
pub fn register() {
    LazyLock::force(&CALLS);
}

/// Also registers the latency histograms.
pub fn register_latency() {
    CALLS.enable_latency();
}

/// The latency histograms, if they are enabled.
pub fn latencies() -> Option<MetricFamily> {
    CALLS.handling.get().map(|handling| handling.family.family())
}

/// One row of counters per method, indexed like [`METHODS`].
struct Calls {
    rows: Vec<Row>,
    /// Latency histograms, indexed the same way. Unset unless enabled.
    handling: OnceLock<Handling>,
    received_bytes: IntCounter,
    sent_bytes: IntCounter,
}

struct Row {
    started: IntCounter,
    received: IntCounter,
    sent: IntCounter,
    /// Indexed by status code.
    handled: [IntCounter; 17],
    /// Stream failures, for the streams where etcd counts them.
    failures: Option<IntCounter>,
}

struct Handling {
    family: Histograms,
    rows: Vec<Arc<Histogram>>,
}

impl Calls {
    fn new(registry: &Registry) -> Calls {
        let of_method = ["grpc_method", "grpc_service", "grpc_type"];
        let started =
            registry.counters("grpc_server_started_total", "Total number of RPCs started on the server.", &of_method);
        let received = registry.counters(
            "grpc_server_msg_received_total",
            "Total number of RPC stream messages received on the server.",
            &of_method,
        );
        let sent = registry.counters(
            "grpc_server_msg_sent_total",
            "Total number of gRPC stream messages sent by the server.",
            &of_method,
        );
        let handled = registry.counters(
            "grpc_server_handled_total",
            "Total number of RPCs completed on the server, regardless of success or failure.",
            &["grpc_code", "grpc_method", "grpc_service", "grpc_type"],
        );
        let stream_failures = registry.counters(
            "etcd_network_server_stream_failures_total",
            "The total number of stream failures from the local server.",
            &["Type", "API"],
        );
        let row = |method: &Method| {
            let labels = [method.name, method.service, kind(method)];
            let stream = match method.path {
                path::WATCH => Some("watch"),
                path::LEASE_KEEP_ALIVE => Some("lease-keepalive"),
                _ => None,
            };
            Row {
                started: started.with_label_values(&labels),
                received: received.with_label_values(&labels),
                sent: sent.with_label_values(&labels),
                handled: CODE_NAMES
                    .map(|code| handled.with_label_values(&[code, method.name, method.service, kind(method)])),
                failures: stream.map(|stream| stream_failures.with_label_values(&["receive", stream])),
            }
        };
        Calls {
            rows: METHODS.iter().map(row).collect(),
            handling: OnceLock::new(),
            received_bytes: registry.counter(
                "etcd_network_client_grpc_received_bytes_total",
                "The total number of bytes received from grpc clients.",
            ),
            sent_bytes: registry.counter(
                "etcd_network_client_grpc_sent_bytes_total",
                "The total number of bytes sent to grpc clients.",
            ),
        }
    }

    /// Enables the latency histograms.
    fn enable_latency(&self) {
        self.handling.get_or_init(|| {
            let family = Histograms::new(
                "grpc_server_handling_seconds",
                "Histogram of response latency (seconds) of gRPC that had been application-level handled by the server.",
                &["grpc_method", "grpc_service", "grpc_type"],
                Unit::Seconds,
                DEFAULT_BUCKETS.to_vec(),
            );
            let row = |method: &Method| family.with(&[method.name, method.service, kind(method)]);
            let rows = METHODS.iter().map(row).collect();
            Handling { family, rows }
        });
    }
}

fn kind(method: &Method) -> &'static str {
    match (method.client_streaming, method.server_streaming) {
        (false, false) => "unary",
        (true, false) => "client_stream",
        (false, true) => "server_stream",
        (true, true) => "bidi_stream",
    }
}

/// Records the metrics of a call in flight. Dropping it without `end` records a cancellation or an exceeded deadline.
pub struct CallMetrics {
    row: &'static Row,
    /// The latency histogram and the start time, if enabled.
    handling: Option<(&'static Histogram, Instant)>,
    deadline: Option<Instant>,
    has_ended: bool,
}

impl CallMetrics {
    /// Records the start of a call of the method at `index` in [`METHODS`].
    pub fn begin(index: usize, deadline: Option<Instant>) -> CallMetrics {
        let row = &CALLS.rows[index];
        row.started.inc();
        let handling = CALLS.handling.get().map(|handling| (&*handling.rows[index], Instant::now()));
        CallMetrics { row, handling, deadline, has_ended: false }
    }

    /// Records a received message.
    pub fn received(&self, bytes: usize) {
        self.row.received.inc();
        CALLS.received_bytes.inc_by(bytes as u64);
    }

    /// Records a sent message.
    pub fn sent(&self, bytes: usize) {
        self.row.sent.inc();
        CALLS.sent_bytes.inc_by(bytes as u64);
    }

    /// Records an error while receiving from a stream. Cancellations, timeouts and disconnects do not count.
    pub fn stream_failed(&self, code: u8) {
        if let Some(failures) = &self.row.failures
            && !matches!(code, CANCELED | DEADLINE_EXCEEDED | UNAVAILABLE)
        {
            failures.inc();
        }
    }

    /// Records the end of the call, with the number of its status code.
    pub fn end(mut self, code: u8) {
        self.count(code);
    }

    fn count(&mut self, code: u8) {
        self.row.handled[usize::from(code)].inc();
        if let Some((row, started)) = self.handling {
            row.observe(started.elapsed());
        }
        self.has_ended = true;
    }
}

impl Drop for CallMetrics {
    fn drop(&mut self) {
        if self.has_ended {
            return;
        }
        let late = self.deadline.is_some_and(|deadline| Instant::now() >= deadline);
        self.count(if late { DEADLINE_EXCEEDED } else { CANCELED });
    }
}
