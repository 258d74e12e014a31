//! The requests of the clients of the API server.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use futures_util::future::try_join_all;
use http_body_util::BodyExt;
use hyper::body::Incoming;
use proto::etcdserverpb::request_op::Request;
use proto::etcdserverpb::{PutRequest, RangeRequest, RangeResponse, RequestOp, TxnRequest, TxnResponse};
use proto::methods::path;
use serde_json::json;
use testkit::TIMEOUT;
use tokio::time::{Instant, sleep_until, timeout};

use super::server::ApiServer;
use crate::figure::quantile;
use crate::load::{self, endpoint::Endpoint};

const NAMESPACE: &str = "/api/v1/namespaces/default";
const LEASES: &str = "/apis/coordination.k8s.io/v1/namespaces/default/leases";
/// The resources that are listed. None of them is written meanwhile.
const LISTED: [&str; 5] = ["configmaps", "pods", "services", "serviceaccounts", "persistentvolumeclaims"];
const DATA_BYTES: usize = 1_024;
const PUTS_PER_TXN: usize = 100;

/// Lists beside the writes of Secrets.
#[derive(Clone, Copy)]
pub struct Lists {
    readers: usize,
    /// From the start of one list of a reader to that of its next.
    interval: Duration,
    write_interval: Duration,
}

impl Lists {
    /// A rate that every store sustains, because the API server requests progress ten times a second.
    pub fn at_fixed_rate(readers: usize) -> Lists {
        Lists { interval: Duration::from_millis(125), ..Lists::in_a_row(readers) }
    }

    pub fn in_a_row(readers: usize) -> Lists {
        Lists { readers, interval: Duration::ZERO, write_interval: Duration::from_millis(10) }
    }

    /// The load of a small cluster.
    pub fn light() -> Lists {
        Lists { write_interval: Duration::from_millis(100), ..Lists::at_fixed_rate(1) }
    }
}

pub struct Listed {
    pub median_ms: f64,
    pub writes: usize,
}

/// Makes consistent lists while another resource is written.
///
/// A list without a preceding write would not wait. Readers therefore begin their next list only after another write.
pub async fn lists(server: &ApiServer, lists: Lists, measured: Duration) -> Result<Listed> {
    let began = Instant::now();
    let (written, writes) = tokio::sync::watch::channel(0);

    let writer = async move {
        let mut connection = server.connect().await?;
        let secret = json!({"metadata": {"generateName": "s-"}, "stringData": {"data": "x".repeat(DATA_BYTES)}});
        let mut next = began;
        while next < began + measured {
            sleep_until(next).await;
            connection.call("POST", &format!("{NAMESPACE}/secrets"), secret.to_string()).await?;
            written.send_modify(|count| *count += 1);
            next += lists.write_interval;
        }
        anyhow::Ok(())
    };

    let readers = (0..lists.readers).map(async |number| {
        let mut connection = server.connect().await?;
        let mut writes = writes.clone();
        let mut latencies = Vec::new();
        let mut next = began + lists.interval.mul_f64(number as f64 / lists.readers as f64);
        while next < began + measured && writes.changed().await.is_ok() {
            // A timer that has expired would still take up to a millisecond.
            if Instant::now() < next {
                sleep_until(next).await;
            }
            let sent = Instant::now();
            connection.get(&format!("{NAMESPACE}/{}", LISTED[number % LISTED.len()])).await?;
            latencies.push(milliseconds_since(sent));
            next += lists.interval;
        }
        anyhow::Ok(latencies)
    });

    let ((), latencies) = tokio::try_join!(writer, try_join_all(readers))?;
    let writes = *writes.borrow();
    Ok(Listed { median_ms: median(&latencies.concat())?, writes })
}

/// Median latencies.
pub struct Written {
    pub create_ms: f64,
    pub update_ms: f64,
    pub event_ms: f64,
}

/// Creates ConfigMaps one after the other, and then updates each while they are watched.
pub async fn writes(server: &ApiServer, count: usize) -> Result<Written> {
    let mut connection = server.connect().await?;
    let collection = format!("{NAMESPACE}/configmaps");
    let object = |number: usize, data: &str| {
        json!({"metadata": {"name": name(number)}, "data": {"data": data.repeat(DATA_BYTES)}}).to_string()
    };

    let mut creates = Vec::new();
    let mut last = serde_json::Value::Null;
    for number in 0..count {
        let sent = Instant::now();
        let created = connection.call("POST", &collection, object(number, "x")).await?;
        creates.push(milliseconds_since(sent));
        last = serde_json::from_slice(&created)?;
    }

    let version = last["metadata"]["resourceVersion"].as_str().context("an object without a resource version")?;
    let mut watcher = server.connect().await?;
    let mut watch =
        watcher.begin("GET", &format!("{collection}?watch&resourceVersion={version}"), String::new()).await?;

    let mut updates = Vec::new();
    let mut events = Vec::new();
    for number in 0..count {
        let sent = Instant::now();
        let update = async {
            connection.call("PUT", &format!("{collection}/{}", name(number)), object(number, "y")).await?;
            anyhow::Ok(milliseconds_since(sent))
        };
        let event = async { await_event(&mut watch, &name(number)).await.map(|()| milliseconds_since(sent)) };

        let (update, event) = tokio::try_join!(update, event)?;
        updates.push(update);
        events.push(event);
    }
    Ok(Written { create_ms: median(&creates)?, update_ms: median(&updates)?, event_ms: median(&events)? })
}

/// The median time in which the holder of a Lease renews it, as client-go's leader election does.
pub async fn election_updates(server: &ApiServer, count: usize) -> Result<f64> {
    let mut connection = server.connect().await?;
    let lease = json!({"metadata": {"name": "election"}, "spec": {"holderIdentity": "bench"}});
    let mut answer = connection.call("POST", LEASES, lease.to_string()).await?;

    let mut latencies = Vec::new();
    for number in 0..count {
        let mut lease: serde_json::Value = serde_json::from_slice(&answer)?;
        lease["spec"]["renewTime"] = format!("2026-01-01T00:00:00.{number:06}Z").into();

        let sent = Instant::now();
        answer = connection.call("PUT", &format!("{LEASES}/election"), lease.to_string()).await?;
        latencies.push(milliseconds_since(sent));
    }
    median(&latencies)
}

/// The median time of the process `kubectl get` for one object. The first fills kubectl's cache, and is not counted.
pub fn kubectl_gets(server: &ApiServer, count: usize) -> Result<f64> {
    let get = |_| {
        let began = Instant::now();
        let output = server.kubectl().args(["get", "namespace", "default"]).output().context("running kubectl")?;
        ensure!(output.status.success(), "kubectl: {}", String::from_utf8_lossy(&output.stderr));
        Ok(milliseconds_since(began))
    };
    median(&(0..=count).map(get).collect::<Result<Vec<_>>>()?[1..])
}

/// Reads the next event, which must concern this object.
async fn await_event(watch: &mut Incoming, name: &str) -> Result<()> {
    let mut line = Vec::new();
    while !line.ends_with(b"\n") {
        let frame = timeout(TIMEOUT, watch.frame()).await.context("no event")?.context("the watch has ended")??;
        line.extend(frame.into_data().unwrap_or_default());
    }

    let event: serde_json::Value = serde_json::from_slice(&line)?;
    ensure!(event["object"]["metadata"]["name"] == name, "expected an event of {name}: {event}");
    Ok(())
}

/// Stores copies of the first ConfigMap of [`writes`] under other names, until there are `count`. The API server would
/// take minutes for that.
pub fn multiply_objects(endpoint: &Endpoint, count: usize) -> Result<()> {
    let key = |number| format!("/registry/configmaps/default/{}", name(number));
    let first: RangeResponse =
        load::call(endpoint, path::RANGE, &RangeRequest { key: key(0).into(), ..Default::default() })?;
    let value = &first.kvs.first().context("the first ConfigMap is missing")?.value;

    let first_name = name(0);
    let start = value.windows(first_name.len()).position(|it| it == first_name.as_bytes()).context("it has no name")?;
    let copy = |number| {
        let value = [&value[..start], name(number).as_bytes(), &value[start + first_name.len()..]].concat();
        let put = PutRequest { key: key(number).into(), value: value.into(), ..PutRequest::default() };
        RequestOp { request: Some(Request::RequestPut(put)) }
    };

    for from in (0..count).step_by(PUTS_PER_TXN) {
        let success = (from..count.min(from + PUTS_PER_TXN)).map(copy).collect();
        let _: TxnResponse = load::call(endpoint, path::TXN, &TxnRequest { success, ..TxnRequest::default() })?;
    }
    Ok(())
}

/// All names have the same length.
fn name(number: usize) -> String {
    format!("object-{number:010}")
}

fn milliseconds_since(start: Instant) -> f64 {
    start.elapsed().as_secs_f64() * 1e3
}

fn median(latencies: &[f64]) -> Result<f64> {
    quantile(latencies, 0.5).context("no request was answered")
}
