//! Watch metrics: Hub's statistics and the time to send responses.

use super::totals::{Counted, add};
use member::hub::Response;
use prometheus::{IntCounter, IntGauge};
use std::sync::{Arc, LazyLock};
use std::time::Duration;
use telemetry::metrics::{Histogram, REGISTRY, Registry};

pub(super) static WATCHES: LazyLock<Watches> = LazyLock::new(|| Watches::new(&REGISTRY));

pub(super) struct Watches {
    events: IntCounter,
    pending_events: IntGauge,
    slow_watchers: IntGauge,
    watchers: IntGauge,
    streams: IntGauge,
    send_events: Arc<Histogram>,
    send_per_event: Arc<Histogram>,
    send_control: Arc<Histogram>,
    send_progress: Arc<Histogram>,
}

impl Watches {
    fn new(registry: &Registry) -> Watches {
        Watches {
            events: registry.counter("etcd_debugging_mvcc_events_total", "Total number of events sent by this member."),
            pending_events: registry
                .gauge("etcd_debugging_mvcc_pending_events_total", "Total number of pending events to be sent."),
            slow_watchers: registry
                .gauge("etcd_debugging_mvcc_slow_watcher_total", "Total number of unsynced slow watchers."),
            watchers: registry.gauge("etcd_debugging_mvcc_watcher_total", "Total number of watchers."),
            streams: registry.gauge("etcd_debugging_mvcc_watch_stream_total", "Total number of watch streams."),
            send_events: registry.seconds(
                "etcd_debugging_server_watch_send_loop_watch_stream_duration_seconds",
                "The total duration in seconds of running through the send loop watch stream response all events.",
                0.001,
                14,
            ),
            send_per_event: registry.seconds(
                "etcd_debugging_server_watch_send_loop_watch_stream_duration_per_event_seconds",
                "The average duration in seconds of running through the send loop watch stream response, per event.",
                0.001,
                14,
            ),
            send_control: registry.seconds(
                "etcd_debugging_server_watch_send_loop_control_stream_duration_seconds",
                "The total duration in seconds of running through the send loop control stream response.",
                0.001,
                14,
            ),
            send_progress: registry.seconds(
                "etcd_debugging_server_watch_send_loop_progress_duration_seconds",
                "The total duration in seconds of running through the progress loop control stream response.",
                0.001,
                14,
            ),
        }
    }
}

/// Records Hub's current statistics.
pub fn hub(stats: member::hub::Stats, counted: &mut Counted) {
    let watches = &*WATCHES;
    watches.streams.set(stats.streams as i64);
    watches.watchers.set(stats.watchers as i64);
    watches.slow_watchers.set(stats.behind as i64);
    watches.pending_events.set(stats.pending as i64);
    add(counted, [(&watches.events, stats.events)]);
}

/// Records the time to send a watch response.
pub fn watch_response_sent(took: Duration, response: &Response) {
    if !response.events.is_empty() {
        watch_events_sent(took, response.events.len());
    } else if response.created || response.canceled {
        WATCHES.send_control.observe(took);
    } else {
        WATCHES.send_progress.observe(took);
    }
}

/// Records the time to send a watch response with this many events.
pub fn watch_events_sent(took: Duration, events: usize) {
    WATCHES.send_events.observe(took);
    WATCHES.send_per_event.observe(took / events.clamp(1, u32::MAX as usize) as u32);
}
