//! Every metric family of etcd has the same name, type, help, labels and buckets here, or a reason for its absence.

use super::page::Page;
use super::rules;
use proto::etcdserverpb::AlarmRequest;
use std::collections::{BTreeMap, BTreeSet};
use testkit::{Cluster, get_request, http1, put_request};

/// The families observed in etcd 3.7.
const OBSERVED: &str = include_str!("families.txt");

/// One line of `families.txt`.
struct Observed<'a> {
    name: &'a str,
    kind: &'a str,
    labels: BTreeSet<&'a str>,
    /// The bucket bounds, in the file's notation.
    bounds: &'a str,
    /// `measured` or `absent`.
    status: &'a str,
    /// The help text or a reason.
    text: &'a str,
}

fn observed() -> impl Iterator<Item = Observed<'static>> {
    OBSERVED.lines().filter(|line| !line.starts_with('#')).map(|line| {
        let mut parts = line.splitn(5, ' ');
        let mut part = || parts.next().unwrap_or_else(|| panic!("five parts: {line}"));
        let (name, kind, labels, bounds) = (part(), part(), part(), part());
        let (status, text) = part().split_once(": ").unwrap_or_else(|| panic!("no status: {line}"));
        assert!(["measured", "absent"].contains(&status), "{line}");
        let labels = labels.split(',').filter(|label| *label != "-").collect();
        Observed { name, kind, labels, bounds, status, text }
    })
}

/// `first..last/count`, or `-`.
fn shown(bounds: &[f64]) -> String {
    match bounds {
        [] => "-".to_owned(),
        [first, .., last] => format!("{first}..{last}/{}", bounds.len()),
        [_] => panic!("one bound"),
    }
}

/// Three members that have handled various requests. One has caught up from a snapshot.
async fn busy() -> Cluster {
    let flags = ["--metrics", "extensive", "--snapshot-count", "100", "--snapshot-catchup-entries", "10"];
    let mut cluster = Cluster::start("metrics-families", 3, &flags).await;
    let away = cluster.others(cluster.leader().await)[0];
    let leader = cluster.kill_for_snapshot(away).await;
    let client = cluster.members[leader].client();
    for number in 0..400 {
        let put = put_request(format!("k{number}"), "v");
        client.put(put).await.expect("two of three are a majority");
    }
    client.range(get_request("k1")).await.expect("a range");
    cluster.members[away].start();
    cluster.leader().await;
    cluster.members[away].logged("applied snapshot").await;
    cluster.wait_until_consistent().await;
    let alarm = AlarmRequest { action: 1, member_id: cluster.id(leader).await, alarm: 1 };
    client.alarm(alarm).await.expect("an alarm is raised");
    assert_eq!(http1::post(cluster.members[leader].peer_port, "/members/promote/1", "").await.status, 404);
    for path in ["/livez", "/readyz"] {
        assert_eq!(http1::get(cluster.members[leader].client_port, path).await.status, 200, "{path}");
    }
    cluster
}

/// The merged metrics of all members.
async fn pages(cluster: &Cluster) -> Page {
    let mut all = Page::default();
    for member in &cluster.members {
        all.join(Page::of(member).await.expect("the process is running"));
    }
    all
}

/// How a family differs from etcd's, if it does.
fn differences(page: &Page, observed: &Observed) -> Option<String> {
    let Some(family) = page.0.get(observed.name) else {
        return (observed.status != "absent").then(|| "is missing".to_owned());
    };
    let (labels, bounds) = (family.labels(), shown(&family.bounds()));
    if observed.status == "absent" {
        Some("exists, but is listed as absent".to_owned())
    } else if family.kind != observed.kind {
        Some(format!("is a {}, not a {}", family.kind, observed.kind))
    } else if family.help != observed.text {
        Some(format!("has the help text {:?}", family.help))
    } else if labels != observed.labels {
        Some(format!("has the labels {labels:?}"))
    } else if bounds != observed.bounds {
        Some(format!("has the buckets {bounds}"))
    } else {
        None
    }
}

#[tokio::test]
async fn etcds_families_exist_or_are_listed_as_absent() {
    let cluster = busy().await;
    let mut page = Page::default();
    // Some families appear with their first value, such as after a probe or at the end of a snapshot transfer.
    for family in observed().filter(|family| family.status != "absent") {
        let exists = async || {
            if !page.0.contains_key(family.name) {
                page = pages(&cluster).await;
            }
            page.0.contains_key(family.name).then_some(())
        };
        testkit::until(&format!("{} exists", family.name), exists).await;
    }
    let wrong: BTreeMap<&str, String> =
        observed().filter_map(|observed| Some((observed.name, differences(&page, &observed)?))).collect();
    assert!(wrong.is_empty(), "{wrong:#?}");
    let known: BTreeSet<&str> = observed().map(|observed| observed.name).collect();
    let new: Vec<&String> = page.0.keys().filter(|name| !known.contains(name.as_str())).collect();
    assert_eq!(
        new,
        [
            "quorate_archiver_failing",
            "quorate_build_info",
            "quorate_delayed_requests_total",
            "quorate_index_memory_bytes",
            "quorate_kept_copies_bytes",
            "quorate_last_repair_timestamp_seconds",
            "quorate_leader_transfers_total",
            "quorate_log_lines_dropped_total",
            "quorate_member_stalled",
            "quorate_memory_limit_bytes",
            "quorate_peer_other_histories",
            "quorate_recorded_repairs"
        ],
        "the families that etcd lacks"
    );
    rules::expect_all_match(&page);
}
