//! What members do by themselves.

use super::log::{Log, parse};
use serde_json::json;
use testkit::{Cluster, damage, until};

#[tokio::test]
async fn each_step_of_a_replacement_has_one_line() {
    // Any member may add the successor, so the two that remain share a file.
    let (others, mut lost) = (Log::new(), Log::new());
    std::fs::write(others.path(), "").expect("a file that both append to");
    let mut cluster = Cluster::plan("audit-rejoin", 3, &["--auto-rejoin", "--auto-rejoin-interval=0s"]);
    for (member, log) in cluster.members.iter_mut().zip([&others, &others, &lost]) {
        member.flags(&[&log.flag()]);
    }
    cluster.start_all();
    cluster.leader().await;
    cluster.wait_for_membership().await;
    let old = format!("{:x}", cluster.id(2).await);
    cluster.members[2].terminate().await;
    damage::wipe(&cluster.members[2].data);
    cluster.members[2].start();

    lost.expect(json!({"via": "member", "call": "Data.Repair", "kind": "rejoin", "user": "", "address": ""})).await;
    let is_complete = |text: &String| text.matches('\n').count() >= 3 && text.ends_with('\n');
    let mut lines = parse(&until("three lines", async || Some(others.text()).filter(is_complete)).await);
    lines.sort_by_key(|line| line["call"].to_string());
    let steps: Vec<_> = lines.iter().map(|line| json!([line["via"], line["call"], line["member"]])).collect();
    let new = &lines[2]["successor"];
    let expected = [
        json!(["member", "Cluster.MemberAdd", new]),
        json!(["member", "Cluster.MemberPromote", new]),
        json!(["member", "Cluster.MemberRemove", old]),
    ];
    assert_eq!(steps, expected);

    // A restart does not record the repair again.
    let member = &mut cluster.members[2];
    until("the successor serves", async || member.status().await).await;
    member.terminate().await;
    member.start();
    until("it serves again", async || member.status().await).await;
    lost.finish(member).await;
}
