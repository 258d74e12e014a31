//! Starts and stops OpenTelemetry's SDK, with etcd's sampler and resource.

use crate::Error;
use crate::collector::Collector;
use opentelemetry::KeyValue;
use opentelemetry::trace::TracerProvider;
use opentelemetry_sdk::Resource;
use opentelemetry_sdk::resource::EnvResourceDetector;
use opentelemetry_sdk::trace::{BatchConfigBuilder, BatchSpanProcessor, Sampler, SdkTracer, SdkTracerProvider};
use std::sync::OnceLock;
use std::time::Duration;
use syntax::Url;
use tokio::runtime::{Builder, Runtime};

/// The sampling rate at which every call is traced.
pub const SAMPLING_RATE_MAX: u32 = 1_000_000;

/// While this many spans wait for their export, further ones are dropped.
const QUEUED_SPANS_MAX: usize = 4_096;
/// A batch of spans with the longest attributes stays below the 4 MiB that collectors accept.
const BATCH_SPANS_MAX: usize = 512;
/// How long a span waits for its batch to fill.
const BATCH_DELAY: Duration = Duration::from_secs(1);
/// How long shutdown waits for the export of the queued spans.
const FLUSH_TIMEOUT: Duration = Duration::from_secs(1);

/// The flags `--distributed-tracing-…`.
#[derive(Clone, Debug, PartialEq)]
pub struct Settings {
    /// The collector, with the scheme `http` or `unix`.
    pub address: Url,
    /// The resource attribute `service.name`.
    pub service_name: String,
    /// The resource attribute `service.instance.id`. It is omitted if it is empty.
    pub instance_id: String,
    /// How many of a million calls without a trace context are traced.
    pub sampling_rate: u32,
}

struct Started {
    provider: SdkTracerProvider,
    tracer: SdkTracer,
    /// Drives the connection. It is never dropped, because that would wait for a name lookup in progress.
    _runtime: Runtime,
}

static STARTED: OnceLock<Started> = OnceLock::new();

/// Enables tracing for the process. The collector need not be reachable. Call this once, outside an async runtime.
///
/// # Errors
/// If the exporter cannot be started.
pub fn start(settings: &Settings) -> Result<(), Error> {
    let runtime = Builder::new_multi_thread().worker_threads(1).thread_name("traces").enable_all().build();
    let runtime = runtime.map_err(Error::Thread)?;
    let collector = Collector::new(&settings.address, runtime.handle().clone())?;
    let batches = BatchConfigBuilder::default()
        .with_max_queue_size(QUEUED_SPANS_MAX)
        .with_max_export_batch_size(BATCH_SPANS_MAX)
        .with_scheduled_delay(BATCH_DELAY);
    let ratio = f64::from(settings.sampling_rate) / f64::from(SAMPLING_RATE_MAX);
    let provider = SdkTracerProvider::builder()
        .with_span_processor(BatchSpanProcessor::new(collector, batches.build()))
        .with_sampler(Sampler::ParentBased(Box::new(Sampler::TraceIdRatioBased(ratio))))
        .with_resource(resource(settings))
        .build();
    STARTED.get_or_init(|| Started { tracer: provider.tracer("quorate"), provider, _runtime: runtime });
    tracing::debug!(
        address = settings.address.authority(),
        service_name = settings.service_name,
        service_instance_id = settings.instance_id,
        sampling_rate = settings.sampling_rate,
        "distributed tracing enabled"
    );
    tracing::info!("distributed tracing setup enabled");
    Ok(())
}

/// The flags override `OTEL_RESOURCE_ATTRIBUTES`, as in etcd.
fn resource(settings: &Settings) -> Resource {
    let instance = Some(settings.instance_id.clone()).filter(|id| !id.is_empty());
    Resource::builder_empty()
        .with_detector(Box::new(EnvResourceDetector::new()))
        .with_service_name(settings.service_name.clone())
        .with_attributes(instance.map(|id| KeyValue::new("service.instance.id", id)))
        .build()
}

/// Exports the queued spans, if tracing is enabled. Blocks for at most a second.
pub fn stop() {
    if let Some(started) = STARTED.get()
        && started.provider.shutdown_with_timeout(FLUSH_TIMEOUT).is_err()
    {
        tracing::warn!(timeout = ?FLUSH_TIMEOUT, "the tracing collector did not accept the last spans in time");
    }
}

/// Whether [`start`] has been called.
#[inline]
pub fn is_enabled() -> bool {
    STARTED.get().is_some()
}

pub(crate) fn tracer() -> Option<&'static SdkTracer> {
    STARTED.get().map(|started| &started.tracer)
}
