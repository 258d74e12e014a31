//! Runs the programs that send the loads, and reads their reports.

use std::fs;
use std::path::PathBuf;
use std::process::Command;
use std::time::Duration;
use testkit::Log;

use anyhow::{Context, Result, bail, ensure};
use proto::etcdserverpb::{PutRequest, PutResponse, RangeRequest};
use proto::methods::path;

use super::rows::{Call, Driver, Members, Requests, Row};
use crate::cluster::{Cluster, revision};
use crate::figure::Measurement;
use crate::{grpc, load, started};

const TIMEOUT: Duration = Duration::from_secs(900);

const KEY: &str = "benchkey";
const VALUE_BYTES: usize = 256;

/// With fewer requests, `benchmark` reports no p99.
const REQUESTS_MIN: u32 = 100;

/// The programs, and how much work they do.
pub struct Drivers {
    pub go_load: PathBuf,
    pub benchmark: PathBuf,
    /// Multiplies the operations of every load.
    pub scale: f64,
    /// Further flags for `go_load`.
    pub go_flags: Vec<String>,
}

impl Drivers {
    /// Runs a load on a new cluster.
    pub fn measure(&self, row: &Row, cluster: &Cluster) -> Result<Measurement> {
        match row.driver {
            Driver::Go { busy } => self.go(cluster, row.name, busy),
            Driver::Benchmark(requests, clients) => {
                self.after_warm_up(cluster, requests, |requests| self.benchmark(cluster, requests, clients))
            }
            Driver::H2load(requests) => self.after_warm_up(cluster, requests, |requests| h2load(cluster, requests)),
        }
    }

    fn go(&self, cluster: &Cluster, workload: &str, busy: usize) -> Result<Measurement> {
        let pids: Vec<String> = (0..cluster.commands.len()).map(|index| cluster.pid(index).to_string()).collect();
        let mut command = Command::new(&self.go_load);
        command.args(["-workload", workload]).arg("-endpoints").arg(urls(cluster, Members::All)?);
        command.arg("-pids").arg(pids.join(",")).arg(format!("-scale={}", self.scale)).args(&self.go_flags);
        let mut spin = Command::new("sh");
        // The loop also ends if this process is killed.
        spin.args(["-c", "while kill -0 $PPID; do :; done"]);
        let log = cluster.directory.join("busy.log");
        let spinning = (0..busy).map(|_| started::spawn(&mut spin, &Log::new(&log))).collect::<Result<Vec<_>>>()?;
        let report = output(cluster, command);
        spinning.into_iter().for_each(started::end);
        read_go(&report?)
    }

    /// Adds the warm-up, the CPU time and the count of writes that `benchmark` and `h2load` lack.
    fn after_warm_up(
        &self,
        cluster: &Cluster,
        requests: Requests,
        send: impl Fn(Requests) -> Result<Measurement>,
    ) -> Result<Measurement> {
        let count = REQUESTS_MIN.max((f64::from(requests.count) * self.scale) as u32);
        let member = cluster.endpoint(0);
        let _: PutResponse = load::call(member, path::PUT, &put())?;
        send(Requests { count: REQUESTS_MIN.max(count / 10), ..requests })?;
        let (first, before) = (revision(member)?, cluster.process_seconds());
        let measurement = send(Requests { count, ..requests })?;
        let seconds = cluster.process_seconds() - before;
        let written = revision(member)? - first;
        ensure!(requests.call != Call::Put || written == i64::from(count), "{count} puts made {written} revisions");
        Ok(Measurement { server_us_per_request: seconds * 1e6 / f64::from(count), ..measurement })
    }

    fn benchmark(
        &self,
        cluster: &Cluster,
        requests: Requests,
        (connections, clients): (u32, u32),
    ) -> Result<Measurement> {
        let call = match requests.call {
            Call::Put => format!("put --key-size=8 --sequential-keys --val-size={VALUE_BYTES}"),
            Call::Range => format!("range {KEY} --consistency=l"),
            Call::Serializable => format!("range {KEY} --consistency=s"),
        };
        let line = format!("{call} --precise --conns={connections} --clients={clients} --total={}", requests.count);
        let mut command = Command::new(&self.benchmark);
        command.args(line.split(' ')).arg("--endpoints").arg(urls(cluster, requests.to)?);
        read_benchmark(&output(cluster, command)?)
    }
}

fn h2load(cluster: &Cluster, Requests { call, to, count }: Requests) -> Result<Measurement> {
    let mut body = Vec::new();
    let (method, reply_bytes_min) = if call == Call::Put {
        grpc::frame(&put(), &mut body);
        (path::PUT, 1)
    } else {
        let range = RangeRequest { key: KEY.into(), serializable: call == Call::Serializable, ..Default::default() };
        grpc::frame(&range, &mut body);
        (path::RANGE, VALUE_BYTES)
    };
    let file = cluster.directory.join("request");
    fs::write(&file, body)?;
    let mut command = Command::new("h2load");
    command.args(["-c10", "-m100", "-H", "content-type: application/grpc", "-H", "te: trailers", "-d"]).arg(file);
    command.arg(format!("-n{count}")).arg(urls(cluster, to)? + method);
    read_h2load(&output(cluster, command)?, count, reply_bytes_min)
}

fn put() -> PutRequest {
    PutRequest { key: KEY.into(), value: "v".repeat(VALUE_BYTES).into(), ..Default::default() }
}

fn urls(cluster: &Cluster, to: Members) -> Result<String> {
    let url = |index: usize| cluster.endpoint(index).to_string();
    Ok(match to {
        Members::Leader => url(cluster.leader()?),
        Members::All => (0..cluster.commands.len()).map(url).collect::<Vec<_>>().join(","),
    })
}

/// Runs a program to its end, and returns what it has printed.
fn output(cluster: &Cluster, mut command: Command) -> Result<String> {
    let log = cluster.directory.join("driver.log");
    fs::write(&log, "")?;
    let pid = started::spawn(&mut command, &Log::new(&log))?;
    let status = started::wait_for(pid, TIMEOUT);
    started::end(pid);
    let text = fs::read_to_string(&log)?;
    let Some(status) = status else { bail!("{command:?} did not end within {TIMEOUT:?}") };
    ensure!(status.success(), "{command:?} failed ({status})\n{text}");
    Ok(text)
}

fn read_go(report: &str) -> Result<Measurement> {
    let figures: serde_json::Value = serde_json::from_str(report.lines().last().unwrap_or_default())?;
    let field = |name: &str| figures[name].as_f64().with_context(|| format!("the report lacks {name}: {report}"));
    Ok(Measurement {
        rate: field("operations")? / field("seconds")?,
        p99_us: field("p99_ms")? * 1e3,
        server_us_per_request: field("server_cpu_seconds")? * 1e6 / field("operations")?,
        ..Measurement::default()
    })
}

fn read_benchmark(report: &str) -> Result<Measurement> {
    if let Some((_, errors)) = report.split_once("Error distribution:") {
        bail!("requests failed:{errors}");
    }
    let after = |label: &str| {
        let number = report.split_once(label).and_then(|(_, rest)| rest.split_whitespace().next()?.parse::<f64>().ok());
        number.with_context(|| format!("the report has no number after {label:?}:\n{report}"))
    };
    Ok(Measurement { rate: after("Requests/sec:")?, p99_us: after(" 99% in")? * 1e6, ..Measurement::default() })
}

/// h2load counts a gRPC error as a success. Such a reply has no body, so the bytes are checked too.
fn read_h2load(report: &str, count: u32, reply_bytes_min: usize) -> Result<Measurement> {
    let before = |label: &str| {
        let number = report.split_once(label).and_then(|(rest, _)| rest.rsplit([' ', '(']).next()?.parse::<f64>().ok());
        number.with_context(|| format!("the report has no number before {label:?}:\n{report}"))
    };
    let count = f64::from(count);
    let is_complete = before(" succeeded")? == count && before(") data")? >= count * reply_bytes_min as f64;
    ensure!(is_complete, "requests failed:\n{report}");
    Ok(Measurement { rate: before(" req/s,")?, ..Measurement::default() })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_go_program_reports_totals() {
        let read = read_go(r#"{"operations":1000,"seconds":2,"p99_ms":3.5,"server_cpu_seconds":0.25}"#).unwrap();
        assert_eq!((read.rate, read.p99_us, read.server_us_per_request), (500.0, 3500.0, 250.0));
    }

    #[test]
    fn a_report_of_benchmark_with_errors_is_refused() {
        let report = "  Requests/sec:\t812.5\n\n  99% in 0.25 secs.\n  99.9% in 0.5 secs.\n";
        let read = read_benchmark(report).unwrap();
        assert_eq!((read.rate, read.p99_us), (812.5, 250_000.0));
        assert!(read_benchmark(&format!("{report}\nError distribution:\n  [3]\ttoo many requests\n")).is_err());
    }

    #[test]
    fn a_report_of_h2load_without_bodies_is_refused() {
        let report = "finished in 247.61ms, 8077.28 req/s, 108.18KB/s\n\
                      requests: 2 total, 2 started, 2 done, 2 succeeded, 0 failed\n\
                      traffic: 700B (700) total, 9B (9) headers (space savings 95.35%), 600B (600) data\n";
        assert_eq!(read_h2load(report, 2, 256).unwrap().rate, 8077.28);
        assert!(read_h2load(report, 3, 1).is_err());
        assert!(read_h2load(&report.replace("600", "0"), 2, 256).is_err());
    }
}
