//! The log records of startup and shutdown, with the messages and fields that tools and etcd's tests wait for.

use serde_json::Value;
use testkit::Cluster;

/// The startup and shutdown records in order, each with its expected fields.
const RECORDS: [(&str, &str); 15] = [
    ("Running: ", "args"),
    ("configuring peer listeners", "listen-peer-urls"),
    ("configuring client listeners", "listen-client-urls"),
    ("Initialize and start etcd server", "data-dir dir-type"),
    ("starting an etcd server", START),
    ("starting local member", "local-member-id cluster-id"),
    ("serving peer traffic", "address"),
    ("starting etcd server", "local-member-id local-server-version cluster-version"),
    (
        "now serving peer/client/metrics",
        "local-member-id initial-advertise-peer-urls listen-peer-urls advertise-client-urls listen-client-urls \
         listen-metrics-urls",
    ),
    ("published local member to cluster through raft", "local-member-id"),
    ("serving client traffic insecurely; this is strongly discouraged!", "traffic address"),
    ("successfully notified init daemon", ""),
    ("received signal; shutting down", "signal"),
    ("closing etcd server", "name data-dir advertise-peer-urls advertise-client-urls"),
    ("closed etcd server", "name data-dir advertise-peer-urls advertise-client-urls"),
];

/// The fields of etcd 3.7's startup record.
const START: &str = "etcd-version git-sha go-version go-os go-arch max-cpu-set max-cpu-available member-initialized name \
    data-dir wal-dir wal-dir-dedicated member-dir force-new-cluster heartbeat-interval election-timeout \
    initial-election-tick-advance snapshot-count max-wals max-snapshots snapshot-catchup-entries \
    initial-advertise-peer-urls listen-peer-urls advertise-client-urls listen-client-urls listen-metrics-urls local-address \
    cors host-whitelist initial-cluster initial-cluster-state initial-cluster-token quota-backend-bytes max-request-bytes \
    max-concurrent-streams pre-vote feature-gates initial-corrupt-check corrupt-check-time-interval \
    compact-check-time-interval auto-compaction-mode auto-compaction-retention auto-compaction-interval discovery-token \
    discovery-endpoints discovery-dial-timeout discovery-request-timeout discovery-keepalive-time \
    discovery-keepalive-timeout discovery-insecure-transport discovery-insecure-skip-tls-verify discovery-cert \
    discovery-key discovery-cacert discovery-user downgrade-check-interval max-learners v2-deprecation";

#[tokio::test]
async fn the_log_is_appended_to_all_outputs() {
    let mut cluster = Cluster::plan("log-files", 1, &[]);
    let files = ["one.log", "two.log"].map(|name| cluster.directory.join(name));
    std::fs::write(&files[0], "from before\n").expect("the directory can be written");
    let outputs = format!("stderr,{},{}", files[0].display(), files[1].display());
    cluster.members[0].flags(&["--log-outputs", &outputs]);
    cluster.start_all();
    cluster.leader().await;
    let output = cluster.members[0].terminate().await.log;
    let [one, two] = files.map(|file| std::fs::read_to_string(file).expect("it was written"));
    assert_eq!(one, format!("from before\n{two}"));
    // Records of different threads may reach standard error and the files in a different order.
    let mut lines = [&two, &output].map(|text| text.lines().collect::<Vec<_>>());
    lines.iter_mut().for_each(|lines| lines.sort_unstable());
    assert_eq!(lines[0], lines[1]);
    assert!(two.contains("closed etcd server"), "{two}");

    let mut refused = Cluster::plan("log-nowhere", 1, &["--log-outputs=/dev/null/a.log"]);
    refused.start_all();
    let stopped = refused.members[0].ended().await;
    assert_eq!(stopped.status.code(), Some(1));
    let output = stopped.log;
    assert!(output.contains("open sink") && output.contains("Not a directory"), "{output}");
}

#[tokio::test]
async fn startup_and_shutdown_log_etcds_messages() {
    let flags = [
        "--snapshot-catchup-entries=1000",
        "--max-snapshots=10",
        "--v2-deprecation=write-only-drop-data",
        "--feature-gates=LeaseCheckpoint=true",
        "--feature-gates=CompactHashCheck=true",
        "--bootstrap-defrag-threshold-megabytes=1000",
    ];
    let mut cluster = Cluster::start("records", 1, &flags).await;
    // A member serves before it logs this record.
    cluster.members[0].logged("successfully notified init daemon").await;
    let output = cluster.members[0].terminate().await.log;
    let records: Vec<Value> =
        output.lines().map(|line| serde_json::from_str(line).expect("each line is a record")).collect();
    let mut rest = records.iter();
    for (message, fields) in RECORDS {
        let found = rest.find(|record| record["msg"] == message);
        let record = found.unwrap_or_else(|| panic!("{message:?} is missing or too early: {output}"));
        for field in fields.split_whitespace() {
            assert!(!record[field].is_null(), "{message:?} has no {field}: {record}");
        }
    }
    // etcd's tests wait for exactly these texts.
    for message in [
        "\"snapshot-catchup-entries\":1000",
        "\"v2-deprecation\":\"write-only\"",
        "\"feature-gates\":\"CompactHashCheck=true,LeaseCheckpoint=true\"",
        "--max-snapshots is deprecated in 3.6 and will be decommissioned in 3.8",
        "--v2-deprecation is deprecated and scheduled for removal in v3.8. The default value is enforced, ignoring user input",
        "Skipping defragmentation",
        "ready to serve client requests",
        " became leader at term ",
    ] {
        assert!(output.contains(message), "{message} is missing: {output}");
    }
}
