//! A collector that accepts OTLP over gRPC and keeps the spans.

use bytes::Bytes;
use opentelemetry_proto::tonic::collector::trace::v1::ExportTraceServiceRequest;
use opentelemetry_proto::tonic::common::v1::KeyValue;
use opentelemetry_proto::tonic::common::v1::any_value::Value;
use opentelemetry_proto::tonic::trace::v1::Span;
use std::sync::{Arc, Mutex};
use testkit::http2::{data, frame, messages};
use tokio::net::{TcpListener, TcpStream};

/// Each span with the attributes of its resource.
type Received = Arc<Mutex<Vec<(Span, String)>>>;

pub struct Collector {
    pub address: String,
    received: Received,
}

impl Collector {
    /// Listens on a loopback port until the test ends. With 0, the system chooses the port.
    pub async fn start(port: u16) -> Collector {
        let listener = TcpListener::bind(("127.0.0.1", port)).await.unwrap();
        let collector = Collector { address: listener.local_addr().unwrap().to_string(), received: Arc::default() };
        let received = collector.received.clone();
        tokio::spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                tokio::spawn(serve(stream, received.clone()));
            }
        });
        collector
    }

    /// The spans so far of the trace with this number, by their start.
    pub fn trace(&self, number: u128) -> Vec<Span> {
        self.spans().into_iter().filter(|span| span.trace_id == number.to_be_bytes()).collect()
    }

    /// All spans so far, by their start.
    pub fn spans(&self) -> Vec<Span> {
        let mut spans: Vec<Span> = self.received.lock().unwrap().iter().map(|(span, _)| span.clone()).collect();
        spans.sort_by_key(|span| span.start_time_unix_nano);
        spans
    }

    /// The attributes of the first span's resource.
    pub fn resource(&self) -> String {
        self.received.lock().unwrap()[0].1.clone()
    }
}

async fn serve(stream: TcpStream, received: Received) {
    let mut connection = h2::server::handshake(stream).await.unwrap();
    while let Some(Ok((request, mut respond))) = connection.accept().await {
        let received = received.clone();
        tokio::spawn(async move {
            assert_eq!(request.uri().path(), "/opentelemetry.proto.collector.trace.v1.TraceService/Export");
            let (mut body, mut whole) = (request.into_body(), Vec::new());
            while let Some(piece) = data(&mut body).await {
                whole.extend(piece);
            }
            for batch in messages::<ExportTraceServiceRequest>(&whole).remove(0).resource_spans {
                let resource = attributes(&batch.resource.unwrap().attributes);
                let spans = batch.scope_spans.into_iter().flat_map(|scope| scope.spans);
                received.lock().unwrap().extend(spans.map(|span| (span, resource.clone())));
            }
            let head = http::Response::builder().header("content-type", "application/grpc").body(()).unwrap();
            let mut response = respond.send_response(head, false).unwrap();
            response.send_data(Bytes::from(frame(&[])), false).unwrap();
            let status = ("grpc-status".parse().unwrap(), "0".parse().unwrap());
            response.send_trailers(http::HeaderMap::from_iter([status])).unwrap();
        });
    }
}

/// The attributes as `name=value`, sorted. Those with a value that differs between runs have only their name.
pub fn attributes(attributes: &[KeyValue]) -> String {
    let text = |pair: &KeyValue| match pair.value.clone().and_then(|value| value.value).unwrap() {
        _ if matches!(pair.key.as_str(), "server.port" | "entries") => pair.key.clone(),
        Value::StringValue(value) => format!("{}={value:?}", pair.key),
        Value::IntValue(value) => format!("{}={value}", pair.key),
        Value::BoolValue(value) => format!("{}={value}", pair.key),
        other => panic!("unexpected attribute {other:?}"),
    };
    let mut texts: Vec<String> = attributes.iter().map(text).collect();
    texts.sort();
    texts.join(" ")
}
