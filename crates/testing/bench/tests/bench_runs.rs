//! Short runs of the benchmarks that need further programs, with Quorate and the real etcd. They check the benchmark, not the speed.

use std::process::Command;

/// The number of figures in a row of a table.
fn figures(row: &str) -> usize {
    row.split('|').filter_map(|cell| cell.trim_matches([' ', '*']).replace(',', "").parse::<f64>().ok()).count()
}

#[test]
fn the_model_runs_on_both_programs() {
    let directory = tempfile::tempdir().unwrap();
    let mut bench = Command::new(env!("CARGO_BIN_EXE_bench"));
    bench.args(["kubernetes", "--nodes=600", "--warm-up=1", "--seconds=4", "--dir"]).arg(directory.path());
    bench.arg("--ours").arg(testkit::our_program()).arg("--real").arg(testkit::etcd_3_7("etcd"));
    let output = bench.output().unwrap();
    let (report, errors) = (String::from_utf8_lossy(&output.stdout), String::from_utf8_lossy(&output.stderr));

    assert_eq!(errors, "", "{report}");
    assert_eq!(output.status.success(), report.contains("Ours, 600 nodes, 4,615 pods: passed"), "{report}");
    assert!(report.contains("not a Kubernetes cluster") && report.contains("estimated ceiling"), "{report}");
    // 60 leases, 2 nodes, 23 writes of pods and 9 events a second, each for three watchers.
    for (name, expected) in [("  writes", 94.0), ("  watch events", 283.0)] {
        let rate = |line: &str| line.strip_prefix(name)?.split_whitespace().next()?.parse::<f64>().ok();
        let rates: Vec<f64> = report.lines().filter_map(rate).collect();
        assert_eq!(rates.len(), 2, "{report}");
        assert!(rates.iter().all(|rate| (0.5..1.5).contains(&(rate / expected))), "{report}");
    }
    assert_eq!(std::fs::read_dir(directory.path()).unwrap().count(), 0, "the data is removed");
}

#[test]
fn the_api_server_runs_on_both_programs() {
    let directory = tempfile::tempdir().unwrap();
    let mut bench = Command::new(env!("CARGO_BIN_EXE_bench"));
    bench.args(["apiserver", "--rounds=1", "--seconds=1", "--objects=1000", "--dir"]).arg(directory.path());
    bench.arg("--ours").arg(testkit::our_program()).arg("--real").arg(testkit::etcd_3_7("etcd"));
    bench.arg("--api-server").arg(testkit::project_root().join(".cache/kubernetes/bin/kube-apiserver"));

    let output = bench.output().unwrap();
    let report = String::from_utf8_lossy(&output.stdout);
    assert!(output.status.success(), "{report}{}", String::from_utf8_lossy(&output.stderr));

    assert_eq!(report.lines().filter(|row| figures(row) == 3).count(), 12, "{report}");
    assert_eq!(std::fs::read_dir(directory.path()).unwrap().count(), 0, "the data is removed");
}

#[test]
fn replicas_are_measured_beside_the_proxy_of_etcd() {
    let directory = tempfile::tempdir().unwrap();
    let mut bench = Command::new(env!("CARGO_BIN_EXE_bench"));
    bench.args(["replicas", "--rounds=1", "--seconds=1", "--dir"]).arg(directory.path());
    bench.arg("--ours").arg(testkit::our_program()).arg("--real").arg(testkit::etcd_3_7("etcd"));

    let output = bench.output().unwrap();
    let report = String::from_utf8_lossy(&output.stdout);
    assert!(output.status.success(), "{report}{}", String::from_utf8_lossy(&output.stderr));

    assert_eq!(report.lines().filter(|row| figures(row) == 2).count(), 3 + 4, "{report}");
    assert_eq!(std::fs::read_dir(directory.path()).unwrap().count(), 0, "the data is removed");
}

mod privileged {
    use super::*;

    #[test]
    fn zones_are_measured_on_both_programs_and_nothing_stays_mounted() {
        let directory = tempfile::tempdir().unwrap();
        let mut bench = Command::new(env!("CARGO_BIN_EXE_bench"));
        bench.args(["zones", "--rounds=1", "--seconds=1", "--round-trip-ms=2", "--flush-ms=1", "--dir"]);
        bench.arg(directory.path()).arg("--ours").arg(testkit::our_program());
        bench.arg("--real").arg(testkit::etcd_3_7("etcd"));
        bench.arg("--api-server").arg(testkit::project_root().join(".cache/kubernetes/bin/kube-apiserver"));

        let output = bench.output().unwrap();
        let report = String::from_utf8_lossy(&output.stdout);
        assert!(output.status.success(), "{report}{}", String::from_utf8_lossy(&output.stderr));

        assert_eq!(report.lines().filter(|row| figures(row) >= 3).count(), 15 + 5, "on ext4 and on XFS: {report}");
        assert_eq!(std::fs::read_dir(directory.path()).unwrap().count(), 0, "the disks are removed");
    }
}
