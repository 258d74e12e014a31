//! The alerting rules and the dashboard of `deploy/monitoring`, with a real Prometheus. Grafana is not run.

use crate::release::deployment;
use proto::etcdserverpb::alarm_request::AlarmAction;
use proto::etcdserverpb::{AlarmRequest, AlarmType, LeaseGrantRequest, RangeRequest, WatchCreateRequest};
use quorate_client::{Client, Config};
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::path::PathBuf;
use std::process::Command;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use syntax::go::query::escape_value;
use testkit::certificates::client_tls;
use testkit::{
    Cluster, Member, Process, command, http1, in_time, manual, our_program, ours, project_root, put_request, until,
};
use tls::Pair;
use tokio::task::JoinSet;

/// The name of the scrape job. The rules accept any name that contains `etcd`.
const JOB: &str = "main-etcd";
/// The name of the archiver's scrape job. It contains `etcd` too.
const ARCHIVE_JOB: &str = "main-etcd-archive";
/// The numbers of further ports in the block of a cluster of three.
const PROMETHEUS_PORT: u16 = 6;
const TLS_PORT: u16 = 7;
const ARCHIVE_PORT: u16 = 8;
const REPLICA_PORT: u16 = 9;

#[test]
fn promtool_accepts_the_rules_and_their_tests() {
    manual::require("promtool", "prometheus");
    let promtool = |arguments: &[&str], file| {
        command::succeed(Command::new("promtool").args(arguments).arg(deployment(file)), b"");
    };
    promtool(&["check", "rules", "--lint-fatal"], "monitoring/rules.yaml");
    promtool(&["test", "rules"], "monitoring/rules_test.yaml");
}

#[test]
fn every_alert_is_tested_and_names_a_page_of_the_manual() {
    let (rules, tests) = (read("rules.yaml"), read("rules_test.yaml"));
    let values = |key| rules.lines().filter_map(|line| line.trim().strip_prefix(key)).collect::<Vec<_>>();
    let (alerts, pages) = (values("- alert: "), values("manual: "));
    assert!(!alerts.is_empty());
    assert_eq!(alerts.len(), pages.len());
    for (alert, page) in alerts.into_iter().zip(pages) {
        assert!(tests.contains(&format!("alertname=\"{alert}\"")), "no test fires {alert}");
        let (path, anchor) = page.split_once('#').unwrap_or((page, ""));
        let text = std::fs::read_to_string(project_root().join(path)).expect(path);
        let mut headings = text.lines().filter_map(|line| line.strip_prefix("## "));
        let has_anchor = headings.any(|heading| heading.to_lowercase().replace(' ', "-") == anchor);
        assert!(anchor.is_empty() || has_anchor, "{alert}: {page} does not exist");
    }
}

#[tokio::test]
async fn every_query_of_the_dashboard_returns_data() {
    let cluster = start("dashboard", vec![our_program(); 3]).await;
    let prometheus = Prometheus::start(&cluster, &[]).await;
    let load = Load::start(&cluster).await;

    expect_data_in_dashboard(&prometheus).await;
    assert_eq!(implementations(&prometheus).await, ["Quorate"; 3]);
    load.stop().await;
}

#[tokio::test]
async fn alerts_follow_the_state_of_a_cluster() {
    let mut cluster = start("alerts", vec![our_program(); 3]).await;
    let archiver = start_archiver(&cluster);
    let prometheus = Prometheus::start(&cluster, &[archiver_address(&cluster)]).await;
    let load = Load::start(&cluster).await;

    // Only a replica has a series for its lag. This one never starts.
    let urls = vec![format!("http://127.0.0.1:{}", cluster.ports.port(REPLICA_PORT))];
    let add = async || cluster.client().member_add_as_replica(urls.clone()).await.ok();
    let replica = until("a replica is added", add).await.member.expect("the new member").id;
    prometheus.expect_alerts(&["EtcdReplicaBehind"]).await;

    // All rules have data, but only a raised alarm has a series.
    for rule in prometheus.rules().await {
        for selector in selectors(text(&rule["query"])) {
            if !selector.starts_with("etcd_debugging_server_alarms{") {
                prometheus.expect_data(selector).await;
            }
        }
    }
    prometheus.expect_data("rate(etcd_server_proposals_committed_total[1m]) > 0").await;

    cluster.client().member_remove(replica).await.expect("the replica is removed");
    prometheus.expect_alerts(&[]).await;
    load.stop().await;

    // The alarm names no member, so none disarms it.
    let alarm =
        |action: AlarmAction| AlarmRequest { action: action.into(), member_id: 0, alarm: AlarmType::Nospace.into() };
    cluster.client().alarm(alarm(AlarmAction::Activate)).await.expect("the alarm is raised");
    prometheus.expect_alerts(&["EtcdAlarm"]).await;
    cluster.client().alarm(alarm(AlarmAction::Deactivate)).await.expect("the alarm is disarmed");
    prometheus.expect_alerts(&[]).await;

    drop(archiver);
    prometheus.expect_alerts(&["EtcdArchiverMissing"]).await;

    let leader = cluster.leader().await;
    let followers = cluster.others(leader);
    cluster.members[followers[0]].crash();
    prometheus.expect_alerts(&["EtcdArchiverMissing", "EtcdMemberDown"]).await;

    cluster.members[followers[1]].crash();
    prometheus.expect_alerts(&["EtcdArchiverMissing", "EtcdMemberDown", "EtcdNoLeader", "EtcdQuorumLost"]).await;

    cluster.members[leader].crash();
    prometheus.expect_alerts(&["EtcdArchiverMissing", "EtcdMemberDown", "EtcdQuorumLost"]).await;
}

mod with_etcd {
    use super::*;

    #[tokio::test]
    async fn the_dashboard_and_the_rules_work_in_a_mixed_cluster() {
        let programs = vec![our_program(), testkit::etcd_3_6("etcd"), testkit::etcd_3_7("etcd")];
        let cluster = start("mixed-dashboard", programs).await;
        let prometheus = Prometheus::start(&cluster, &[]).await;
        let load = Load::start(&cluster).await;

        expect_data_in_dashboard(&prometheus).await;
        assert_eq!(implementations(&prometheus).await, ["Quorate", "etcd", "etcd"]);
        prometheus.expect_alerts(&[]).await;
        load.stop().await;
    }
}

/// Starts members that sync their logs. The first has an audit log, and issues a certificate for a second client port.
async fn start(title: &str, programs: Vec<PathBuf>) -> Cluster {
    let mut cluster = Cluster::plan_of(title, programs, &[]);
    for member in &mut cluster.members {
        member.arguments.retain(|argument| argument != "--unsafe-no-fsync");
    }
    let first = &mut cluster.members[0];
    let secure = format!("https://127.0.0.1:{}", cluster.ports.port(TLS_PORT));
    let urls = format!("{},{secure}", first.client_url());
    first.flags(&["--listen-client-urls", &urls]);
    let mut init = command::new(ours("etcdutl"));
    command::succeed(
        init.args(["cluster", "init", "--output=new", "--cert-lifetime=24h", "a=127.0.0.1"])
            .current_dir(&cluster.directory),
        b"",
    );
    first.working_directory = Some(cluster.directory.clone());
    first.flags(&["--issuer-file=new/a/authority/client-issuer.pem", "--cert-file=cert.pem", "--key-file=key.pem"]);
    first.flags(&["--trusted-ca-file=new/a/authority/client-ca.pem", "--client-cert-auth"]);
    // Without the rule's exception for renewed certificates, this lifetime would raise an alert.
    first.flags(&["--issued-cert-lifetime=24h", "--audit-log=audit.log"]);
    cluster.start_all();
    cluster.leader().await;
    // A client's certificate has a series once it has been used.
    let admin = cluster.directory.join("new/admin");
    let pair = Pair { certificate: admin.join("cert.pem"), key: admin.join("key.pem") };
    let tls = client_tls(admin.join("ca.pem"), &pair);
    let client = Client::new(Config::to([secure]).with_tls(tls)).expect("the files are valid");
    until("the secure port answers", async || client.status().await.ok()).await;
    cluster
}

fn archiver_address(cluster: &Cluster) -> String {
    format!("127.0.0.1:{}", cluster.ports.port(ARCHIVE_PORT))
}

fn start_archiver(cluster: &Cluster) -> Process {
    let mut archiver = command::new(ours("etcdctl"));
    archiver.args(["--endpoints", &cluster.members[0].endpoint(), "archive", "run", "archive", "--temp-dir", "."]);
    // With this interval no proposal is in flight at a kill, where it could count as failed.
    archiver.args(["--interval", "1h", "--listen-metrics", &archiver_address(cluster)]).current_dir(&cluster.directory);
    Process::spawn_logged(&mut archiver, &cluster.directory.join("archiver.log")).expect("the archiver starts")
}

/// Requests of several kinds to every member.
struct Load {
    is_stopped: Arc<AtomicBool>,
    tasks: JoinSet<()>,
}

impl Load {
    async fn start(cluster: &Cluster) -> Load {
        let mut load = Load { is_stopped: Arc::default(), tasks: JoinSet::new() };
        for member in &cluster.members {
            // The first probe creates `etcd_server_healthcheck`.
            http1::get(member.client_port, "/readyz").await;
            load.tasks.spawn(send_requests(member.client(), load.is_stopped.clone()));
        }
        load
    }

    /// Waits for the requests in flight, because a cancelled write may count as a failed proposal.
    async fn stop(self) {
        self.is_stopped.store(true, Ordering::Relaxed);
        self.tasks.join_all().await;
    }
}

async fn send_requests(client: Client, is_stopped: Arc<AtomicBool>) {
    let mut watcher = client.watch(WatchCreateRequest { key: "key".into(), start_revision: 1, ..Default::default() });
    while !is_stopped.load(Ordering::Relaxed) {
        let lease = client.lease_grant(LeaseGrantRequest { ttl: 600, id: 0 }).await.expect("a lease").id;
        client.lease_keep_alive_once(lease).await.expect("a renewal");
        client.lease_revoke(lease).await.expect("a revocation");
        client.put(put_request("key", "")).await.expect("a put");
        in_time("a response of the watch", watcher.recv()).await.expect("the watch continues");
        let range = |revision| RangeRequest { key: "key".into(), revision, ..Default::default() };
        client.range(range(0)).await.expect("a range");
        client.range(range(i64::MAX)).await.expect_err("the revision is in the future");
    }
}

/// Runs the queries of all variables and panels.
async fn expect_data_in_dashboard(prometheus: &Prometheus) {
    let dashboard = dashboard();
    for variable in list(&dashboard["templating"]["list"]).iter().filter(|variable| variable["type"] != "datasource") {
        let arguments = text(&variable["query"]).strip_prefix("label_values(").and_then(|rest| rest.strip_suffix(')'));
        let (selector, label) = arguments.and_then(|both| both.rsplit_once(", ")).expect("a selector and a label");
        prometheus.expect_data(selector).await;
        assert_eq!(
            prometheus.get(&format!("label/{label}/values?match[]={}", escape_value(selector.as_bytes()))).await,
            json!([JOB])
        );
    }
    for query in list(&dashboard["panels"]).iter().flat_map(queries) {
        // In a query with `or`, one side could hide a wrong name on the other.
        for selector in selectors(&query) {
            prometheus.expect_data(selector).await;
        }
        prometheus.expect_data(&query).await;
    }
}

/// The column `implementation` of the dashboard's table, sorted.
async fn implementations(prometheus: &Prometheus) -> Vec<String> {
    let dashboard = dashboard();
    let panel = list(&dashboard["panels"]).iter().find(|panel| panel["title"] == "Implementations").expect("the panel");
    let query = &queries(panel)[0];
    let rows =
        until("all members are listed", async || Some(prometheus.query(query).await).filter(|rows| rows.len() >= 3))
            .await;
    assert!(rows.iter().all(|row| row["metric"]["version"].is_string()), "a version is missing: {rows:?}");
    let mut names: Vec<String> = rows.iter().map(|row| text(&row["metric"]["implementation"]).to_owned()).collect();
    names.sort();
    names
}

fn read(name: &str) -> String {
    std::fs::read_to_string(deployment("monitoring").join(name)).expect(name)
}

fn dashboard() -> Value {
    serde_json::from_str(&read("dashboard.json")).expect("the dashboard is JSON")
}

/// The queries of a panel, with values in place of Grafana's variables.
fn queries(panel: &Value) -> Vec<String> {
    let query = |target: &Value| text(&target["expr"]).replace("$job", JOB).replace("$__rate_interval", "1m");
    list(&panel["targets"]).iter().map(query).collect()
}

/// Each `metric{labels}` in a query. All must select a job, or they would mix clusters.
fn selectors(query: &str) -> Vec<&str> {
    let selector = |(brace, _): (usize, &str)| {
        let start = query[..brace].trim_end_matches(|c: char| c.is_ascii_alphanumeric() || c == '_').len();
        &query[start..=brace + query[brace..].find('}').expect("a closing brace")]
    };
    let selectors: Vec<&str> = query.match_indices('{').map(selector).collect();
    assert!(!selectors.is_empty(), "{query} selects no job");
    assert!(selectors.iter().all(|selector| selector.contains("job=")), "a part of {query} selects no job");
    selectors
}

#[track_caller]
fn list(value: &Value) -> &[Value] {
    value.as_array().expect("an array")
}

#[track_caller]
fn text(value: &Value) -> &str {
    value.as_str().expect("a string")
}

/// A Prometheus that scrapes a cluster and its archivers, and evaluates the rules every second.
struct Prometheus {
    port: u16,
    _process: Process,
}

impl Prometheus {
    async fn start(cluster: &Cluster, archivers: &[String]) -> Prometheus {
        manual::require("prometheus", "prometheus");
        let targets: Vec<String> = cluster.members.iter().map(Member::endpoint).collect();
        // JSON is YAML.
        let config = json!({
            "global": { "scrape_interval": "1s", "evaluation_interval": "1s" },
            "rule_files": [deployment("monitoring/rules.yaml")],
            "scrape_configs": [
                { "job_name": JOB, "static_configs": [{ "targets": targets }] },
                { "job_name": ARCHIVE_JOB, "static_configs": [{ "targets": archivers }] },
            ],
        });
        std::fs::write(cluster.directory.join("prometheus.yaml"), config.to_string()).expect("the file is written");
        let port = cluster.ports.port(PROMETHEUS_PORT);
        let mut command = Command::new("prometheus");
        command.current_dir(&cluster.directory);
        command.args(["--config.file=prometheus.yaml", "--storage.tsdb.path=prometheus"]);
        command.arg(format!("--web.listen-address=127.0.0.1:{port}"));
        let log = cluster.directory.join("prometheus.log");
        let process = Process::spawn_logged(&mut command, &log).expect("Prometheus starts");
        let is_ready = async || http1::try_get(port, "/-/ready").await.ok().filter(|answer| answer.status == 200);
        until(&format!("Prometheus is ready (see {})", log.display()), is_ready).await;
        Prometheus { port, _process: process }
    }

    async fn get(&self, path: &str) -> Value {
        let answer = http1::get(self.port, &format!("/api/v1/{path}")).await;
        assert_eq!(answer.status, 200, "{}", answer.text());
        answer.json()["data"].take()
    }

    async fn query(&self, query: &str) -> Vec<Value> {
        list(&self.get(&format!("query?query={}", escape_value(query.as_bytes()))).await["result"]).to_vec()
    }

    async fn rules(&self) -> Vec<Value> {
        let groups = self.get("rules").await;
        list(&groups["groups"]).iter().flat_map(|group| list(&group["rules"])).cloned().collect()
    }

    /// Waits until a query returns at least one series, and only finite values.
    async fn expect_data(&self, query: &str) {
        let is_finite = |series: &Value| text(&series["value"][1]).parse().is_ok_and(f64::is_finite);
        until(&format!("{query} returns data"), async || {
            let result = self.query(query).await;
            (!result.is_empty() && result.iter().all(is_finite)).then_some(())
        })
        .await;
    }

    /// Waits until all rules have been evaluated again, and exactly these alerts are pending or firing. `EtcdDiskSlow`
    /// is ignored, because the disk of a busy machine is slow.
    async fn expect_alerts(&self, expected: &[&str]) {
        let before = self.rules().await;
        let mut printed = BTreeSet::new();
        until(&format!("the alerts are {expected:?}"), async || {
            let rules = self.rules().await;
            if rules.iter().zip(&before).any(|(now, before)| now["lastEvaluation"] == before["lastEvaluation"]) {
                return None;
            }
            for rule in &rules {
                assert_eq!(rule["health"], "ok", "{rule}");
                assert!(!rule["alerts"].to_string().contains("error expanding template"), "{rule}");
            }
            let active = rules.iter().filter(|rule| rule["state"] != "inactive").map(|rule| text(&rule["name"]));
            let active: BTreeSet<&str> = active.filter(|name| *name != "EtcdDiskSlow").collect();
            if printed.insert(format!("{active:?}")) {
                println!("alerts: {active:?}");
            }
            (active == expected.iter().copied().collect()).then_some(())
        })
        .await;
    }
}
