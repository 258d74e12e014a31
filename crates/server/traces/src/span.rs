//! The spans of sampled calls. A call that is not sampled has none.

use crate::provider::{is_enabled, tracer};
use opentelemetry::propagation::TextMapPropagator;
use opentelemetry::trace::{Span as _, SpanBuilder, SpanKind, Status, TraceContextExt};
use opentelemetry::{Context, KeyValue, Value};
use opentelemetry_sdk::propagation::TraceContextPropagator;
use std::collections::HashMap;
use std::sync::Arc;
use std::time::{Instant, SystemTime};

/// Longer texts are truncated, so that the limit on queued spans also bounds their memory.
const TEXT_BYTES_MAX: usize = 1_024;
/// A longer `tracestate` is dropped, because every span has a copy. W3C Trace Context asks for at least this length.
const TRACESTATE_BYTES_MAX: usize = 512;

tokio::task_local! {
    /// The parent of new spans.
    static CURRENT: Arc<Open>;
}

/// A span. It ends when it is dropped. An `Option` of it has the size of a pointer.
pub struct Span(pub(crate) Arc<Open>);

/// The shared part of a span. Dropping a reference to it does not end the span.
pub(crate) struct Open {
    context: Context,
    /// The start of the call on both clocks. All times are derived from it, so that children lie within their parents
    /// even if the system's clock is set.
    origin: (Instant, SystemTime),
}

impl Open {
    fn time(&self, instant: Instant) -> SystemTime {
        self.origin.1 + instant.saturating_duration_since(self.origin.0)
    }

    pub fn add_event(&self, name: &'static str) {
        self.context.span().add_event_with_timestamp(name, self.time(Instant::now()), Vec::new());
    }

    pub fn child(&self, name: &'static str, started: Instant) -> Option<Span> {
        Span::begin(SpanBuilder::from_name(name).with_start_time(self.time(started)), &self.context, self.origin)
    }
}

impl Span {
    /// Begins the span of a call, if it is sampled. The headers of W3C Trace Context are empty if they are absent. A
    /// call without a valid `traceparent` begins a new trace.
    pub fn server(name: &'static str, traceparent: &[u8], tracestate: &[u8]) -> Option<Span> {
        let origin = (Instant::now(), SystemTime::now());
        let builder = SpanBuilder::from_name(name).with_kind(SpanKind::Server).with_start_time(origin.1);
        Span::begin(builder, &remote_parent(traceparent, tracestate), origin)
    }

    /// Begins a child of the span in whose [`Span::scope`] the caller runs, if there is one.
    #[inline]
    pub fn in_scope(name: &'static str) -> Option<Span> {
        if is_enabled() { Span::child_of_current(name) } else { None }
    }

    #[cold]
    fn child_of_current(name: &'static str) -> Option<Span> {
        current()?.child(name, Instant::now())
    }

    /// Begins a child of this span. Returns `None` after [`crate::stop`].
    pub fn child(&self, name: &'static str) -> Option<Span> {
        self.0.child(name, Instant::now())
    }

    fn begin(builder: SpanBuilder, parent: &Context, origin: (Instant, SystemTime)) -> Option<Span> {
        let span = builder.start_with_context(tracer()?, parent);
        span.is_recording().then(|| Span(Arc::new(Open { context: Context::new().with_span(span), origin })))
    }

    /// Makes this span the parent of the spans that `work` begins.
    pub fn scope<F: Future>(&self, work: F) -> impl Future<Output = F::Output> + use<F> {
        CURRENT.scope(self.0.clone(), work)
    }

    /// Adds an attribute: a number, a boolean or a short text.
    pub fn set(&self, name: &'static str, value: impl Into<Value>) {
        self.0.context.span().set_attribute(KeyValue::new(name, value));
    }

    /// Adds an attribute to the span in whose [`Span::scope`] the caller runs, if there is one.
    pub fn set_in_scope(name: &'static str, value: i64) {
        if let Some(current) = is_enabled().then(current).flatten() {
            current.context.span().set_attribute(KeyValue::new(name, value));
        }
    }

    /// Adds an attribute that a client has chosen. It is truncated, and invalid UTF-8 is replaced.
    pub fn set_bytes(&self, name: &'static str, value: &[u8]) {
        self.set(name, text(value));
    }

    /// Marks the span as failed.
    pub fn fail(&self, message: &str) {
        self.0.context.span().set_status(Status::error(text(message.as_bytes())));
    }

    /// Ends the span. Later ends have no effect.
    pub(crate) fn end_at(&self, ended: Instant) {
        self.0.context.span().end_with_timestamp(self.0.time(ended));
    }
}

impl Drop for Span {
    fn drop(&mut self) {
        self.end_at(Instant::now());
    }
}

/// The span in whose scope the caller runs.
pub(crate) fn current() -> Option<Arc<Open>> {
    CURRENT.try_with(Arc::clone).ok()
}

fn remote_parent(traceparent: &[u8], tracestate: &[u8]) -> Context {
    if traceparent.is_empty() {
        return Context::new();
    }
    let tracestate = if tracestate.len() <= TRACESTATE_BYTES_MAX { tracestate } else { &[] };
    let headers = [("traceparent".to_owned(), text(traceparent)), ("tracestate".to_owned(), text(tracestate))];
    TraceContextPropagator::new().extract_with_context(&Context::new(), &HashMap::from(headers))
}

fn text(bytes: &[u8]) -> String {
    let text = String::from_utf8_lossy(&bytes[..bytes.len().min(TEXT_BYTES_MAX)]);
    text[..text.floor_char_boundary(TEXT_BYTES_MAX)].to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    const TRACEPARENT: &[u8] = b"00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01";

    #[test]
    fn texts_are_short_and_valid() {
        assert_eq!(text(b"a\xffb"), "a\u{fffd}b");
        assert_eq!(text(&[b'a'; 5_000]).len(), TEXT_BYTES_MAX);
        assert_eq!(text(&[0xff; 5_000]), "\u{fffd}".repeat(TEXT_BYTES_MAX / 3));
    }

    #[test]
    fn a_long_or_malformed_tracestate_is_dropped_and_the_parent_is_kept() {
        let long = (0..3).map(|n| format!("v{n}={}", "x".repeat(200))).collect::<Vec<_>>().join(",");
        for (given, kept) in [(&b"a=1,b=2"[..], "a=1,b=2"), (long.as_bytes(), ""), (b"\xff", "")] {
            let parent = remote_parent(TRACEPARENT, given).span().span_context().clone();
            assert!(parent.is_sampled());
            assert_eq!(parent.trace_state().header(), kept);
        }
    }
}
