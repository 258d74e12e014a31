//! Sends batches of spans to the collector, on the thread of the SDK's batch processor. A batch that fails is dropped.

use hyper_util::rt::TokioIo;
use net::Dialer;
use opentelemetry_otlp::{WithExportConfig, WithTonicConfig};
use opentelemetry_sdk::Resource;
use opentelemetry_sdk::error::OTelSdkResult;
use opentelemetry_sdk::trace::{SpanData, SpanExporter};
use parking_lot::Mutex;
use std::io;
use std::task::{Context, Poll};
use std::time::{Duration, Instant};
use syntax::Url;
use telemetry::logging::throttle::Throttle;
use tokio::runtime::Handle;
use tonic::codegen::http::Uri;
use tonic::codegen::{BoxFuture, Service};
use tonic::transport::Endpoint;

/// The time limit for a batch with its retries. It is also the interval and the timeout of pings, which detect a lost
/// connection.
const EXPORT_TIMEOUT: Duration = Duration::from_secs(10);
const WARNING_INTERVAL: Duration = Duration::from_secs(60);

/// OpenTelemetry's exporter, with a runtime, a time limit and warnings.
#[derive(Debug)]
pub(crate) struct Collector {
    exporter: opentelemetry_otlp::SpanExporter,
    runtime: Handle,
    address: Url,
    warnings: Mutex<Throttle>,
}

impl Collector {
    /// The first export opens the connection.
    pub fn new(address: &Url, runtime: Handle) -> Result<Collector, crate::Error> {
        let invalid = |source| crate::Error::Exporter(address.clone(), source);
        let origin = if address.is_unix() { "http://localhost".to_owned() } else { address.to_string() };
        let _entered = runtime.enter();
        let channel = Endpoint::from_shared(origin)
            .map_err(|error| invalid(error.into()))?
            .connect_timeout(EXPORT_TIMEOUT)
            .http2_keep_alive_interval(EXPORT_TIMEOUT)
            .keep_alive_timeout(EXPORT_TIMEOUT)
            .connect_with_connector_lazy(Connector(address.to_string()));
        let exporter = opentelemetry_otlp::SpanExporter::builder().with_tonic().with_channel(channel);
        let exporter = exporter.with_timeout(EXPORT_TIMEOUT).build().map_err(|error| invalid(error.into()))?;
        let warnings = Mutex::new(Throttle::new(WARNING_INTERVAL));
        Ok(Collector { exporter, runtime: runtime.clone(), address: address.clone(), warnings })
    }

    fn warn(&self, error: &str) {
        let due = self.warnings.lock().due("export", Instant::now());
        if let Some(suppressed) = due {
            tracing::warn!(
                address = self.address.authority(),
                error,
                "suppressed-lines" = suppressed,
                "failed to export spans; check the collector at --distributed-tracing-address"
            );
        }
    }
}

impl SpanExporter for Collector {
    async fn export(&self, batch: Vec<SpanData>) -> OTelSdkResult {
        match self.runtime.block_on(async { tokio::time::timeout(EXPORT_TIMEOUT, self.exporter.export(batch)).await }) {
            Ok(Ok(())) => {}
            Ok(Err(error)) => self.warn(&error.to_string()),
            Err(_) => self.warn(&format!("no response within {EXPORT_TIMEOUT:?}")),
        }
        Ok(())
    }

    fn set_resource(&mut self, resource: &Resource) {
        self.exporter.set_resource(resource);
    }
}

/// Connects to this URL. tonic's own connector would bypass the resolver of the crate `os`.
struct Connector(String);

impl Service<Uri> for Connector {
    type Response = TokioIo<tls::Stream>;
    type Error = io::Error;
    type Future = BoxFuture<Self::Response, io::Error>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, _: Uri) -> Self::Future {
        let url = self.0.clone();
        Box::pin(async move { Dialer::default().dial(&url).await.map(TokioIo::new) })
    }
}
