//! The pages below `/debug/`, and the reporting of slow requests.

use flate2::read::GzDecoder;
use http::StatusCode;
use rustix::process::Signal;
use serde_json::{Value, json};
use std::io::Read;
use testkit::http1::get;
use testkit::{Cluster, Member, get_request, put_request, until};

#[tokio::test]
async fn the_variables_are_those_of_this_process() {
    let cluster = Cluster::start("debug-vars", 1, &["--discovery-password=secret"]).await;
    let member = &cluster.members[0];
    let id = format!("{:x}", cluster.id(0).await);
    let page = get(member.client_port, "/debug/vars").await;
    assert_eq!((page.status, page.header("content-type")), (StatusCode::OK, "application/json; charset=utf-8"));
    let vars = page.json();
    let names: Vec<&str> = vars.as_object().expect("an object").keys().map(String::as_str).collect();
    assert_eq!(names, ["cmdline", "file_descriptor_limit", "memstats", "raft.status"]);
    let arguments = vars["cmdline"].as_array().expect("a list");
    assert!(
        arguments.contains(&json!("--data-dir")) && arguments.contains(&json!("--discovery-password=<hidden>")),
        "{arguments:?}"
    );
    assert!(vars["memstats"]["Alloc"].as_u64() > Some(1 << 20));
    let raft = &vars["raft.status"];
    assert_eq!((&raft["id"], &raft["lead"], &raft["raftState"]), (&json!(id), &json!(id), &json!("StateLeader")));
    assert_eq!(raft["progress"][&id]["state"], "StateReplicate");
    for port in [member.peer_port, member.client_port] {
        let hidden = get(port, "/debug/pprof/").await;
        assert_eq!(hidden.status, StatusCode::NOT_FOUND, "profiling is off by default");
    }
}

#[tokio::test]
async fn a_profile_names_functions() {
    let cluster = Cluster::start("debug-profile", 1, &["--enable-pprof"]).await;
    let member = &cluster.members[0];
    let port = member.client_port;
    assert!(get(port, "/debug/pprof/").await.text().contains("profile?seconds=30"));
    assert!(get(port, "/debug/pprof/cmdline").await.text().contains("\0--enable-pprof"));
    let heap = get(port, "/debug/pprof/heap").await;
    assert_eq!((heap.status, heap.header("x-go-pprof")), (StatusCode::NOT_FOUND, "1"));
    assert!(heap.text().contains("not written in Go"), "{}", heap.text());
    assert_eq!(get(port, "/debug/pprof/profile?seconds=301").await.status, StatusCode::BAD_REQUEST);

    let client = member.client();
    let load = async {
        loop {
            let range = get_request("a");
            client.range(range).await.expect("a range");
        }
    };
    let profiles = async {
        // The requests overlap, so one of them is refused.
        tokio::join!(get(port, "/debug/pprof/profile?seconds=4"), get(port, "/debug/pprof/profile?seconds=4"))
    };
    let (one, other) = tokio::select! {
        () = load => unreachable!("the load never finishes"),
        profiles = profiles => profiles,
    };
    let (taken, refused) = if one.status.is_success() { (one, other) } else { (other, one) };
    assert_eq!(refused.status, StatusCode::INTERNAL_SERVER_ERROR);
    assert_eq!(refused.text(), "Could not enable CPU profiling: cpu profiling already in use\n");
    let mut profile = Vec::new();
    GzDecoder::new(&taken.body[..]).read_to_end(&mut profile).expect("it is compressed");
    let profile = String::from_utf8_lossy(&profile);
    assert!(profile.contains("nanoseconds") && profile.contains("api::"), "{} bytes", profile.len());
    // Afterwards another profile can be taken.
    assert!(get(port, "/debug/pprof/profile?seconds=1").await.status.is_success());
}

/// Waits for the first record with this message and this value in a field.
async fn record(member: &Member, message: &str, field: &str, value: &str) -> Value {
    let line = member.log.line_where(message, |line| {
        serde_json::from_str::<Value>(line).is_ok_and(|record| record["msg"] == message && record[field] == value)
    });
    serde_json::from_str(&line.await).expect("a record")
}

#[tokio::test]
async fn slow_requests_are_logged_without_values() {
    let flags = ["--warning-unary-request-duration=1ns", "--warning-apply-duration=1ns"];
    let mut cluster = Cluster::start("slow-requests", 1, &flags).await;
    let member = &cluster.members[0];
    let client = member.client();
    let put = put_request("name", "secret");
    client.put(put).await.expect("a put");
    client.range(get_request("name")).await.expect("a range");
    let stats = record(member, "request stats", "response type", "/etcdserverpb.KV/Put").await;
    assert_eq!(stats["level"], "warn");
    assert_eq!((&stats["request count"], &stats["response count"]), (&json!(1), &json!(0)));
    assert_eq!(stats["request content"], "key:\"name\" value_size:6");
    assert!(stats["remote"].as_str().is_some_and(|remote| remote.starts_with("127.0.0.1:")), "{stats}");
    for field in ["start time", "time spent", "request size", "response size"] {
        assert!(!stats[field].is_null(), "{field}: {stats}");
    }
    let applied = record(member, "apply request took too long", "prefix", "read-only range ").await;
    assert_eq!(applied["expected-duration"], "1ns");
    assert_eq!(applied["request"], "key:\"name\"");
    assert!(applied["response"].as_str().is_some_and(|text| text.starts_with("range_response_count:1 size:")));

    // These pages exist only at log level debug.
    let requests = async || get(member.client_port, "/debug/requests").await;
    assert_eq!(requests().await.status, StatusCode::NOT_FOUND);
    member.signal(Signal::USR1);
    let page =
        until("the page is there", async || Some(requests().await).filter(|page| page.status.is_success())).await;
    let page = page.text();
    assert!(page.contains("/etcdserverpb.KV/Put:\n") && page.contains("request: key:\"name\" value_size:6"), "{page}");
    let events = get(member.client_port, "/debug/events").await.text();
    assert!(events.contains("request stats"), "{events}");
    member.signal(Signal::USR2);
    until("the page is gone", async || (requests().await.status == StatusCode::NOT_FOUND).then_some(())).await;
    for output in [page, events, cluster.members[0].terminate().await.log] {
        assert!(!output.contains("secret"), "{output}");
    }
}
