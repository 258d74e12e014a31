//! `doctor` shows two histories at any endpoint, and its commands keep either one.

use super::support::{PATIENT, ROOT, diagnosed, enable_auth, etcdctl};
use proto::quoratepb::SurveyRequest;
use serde_json::Value;
use testkit::manual::{Page, advised};
use testkit::{Cluster, ELECTIONS, Member, damage, put, until};

const CHOICES: [&str; 3] = [
    "two-histories",
    "keep-history: one choice is to keep the history of m1 and m2",
    "keep-history: one choice is to keep the history of m3",
];

/// Three members that have all run, and have the key `shared`. Returns its revision too.
async fn start(title: &str) -> (Cluster, i64) {
    let cluster =
        Cluster::start(title, 3, &[&ELECTIONS[..], &["--strict-reconfig-check=false", "--bcrypt-cost=4"]].concat())
            .await;
    cluster.wait_for_membership().await;
    let revision = put(&cluster.client(), "shared", "").await;
    cluster.wait_until_consistent().await;
    (cluster, revision)
}

/// Starts m1 and m2, which acknowledge the key `new`, and then m3.
async fn start_without_survivor(cluster: &mut Cluster) {
    cluster.members[..2].iter_mut().for_each(Member::start);
    let client = cluster.client_of(&[0, 1]);
    until("they accept a write", async || client.kv().put("new", "").await.ok()).await;
    cluster.members[2].start();
    // A `doctor` that is refused at first reads only the metrics.
    until("m3 opens its port", async || cluster.members[2].client().metrics().await.ok()).await;
}

/// m1 and m2 have lost their data and have begun again.
async fn second_bootstrap(title: &str) -> Cluster {
    begin_again(start(title).await.0).await
}

async fn begin_again(mut cluster: Cluster) -> Cluster {
    // A member that is killed may not have stored that its last entry is committed.
    cluster.members[2].terminate().await;
    cluster.crash_all();
    cluster.members[..2].iter().for_each(|member| damage::wipe(&member.data));
    start_without_survivor(&mut cluster).await;
    cluster
}

/// Waits until the evidence has this text. Returns the findings, each with its commands between backticks.
async fn findings(member: &Member, flags: &str, evidence: &str) -> [String; 3] {
    let report = until(evidence, async || {
        let report = diagnosed(member, &format!("{flags}{PATIENT}"), &CHOICES).await;
        println!("{}", report["findings"]);
        report["findings"][0]["evidence"].as_str()?.contains(evidence).then_some(report)
    });
    let report = report.await;
    let field = |finding: &Value, name: &str| finding[name].as_str().expect("text").to_owned();
    [0, 1, 2].map(|at| &report["findings"][at]).map(|it| format!("{}: `{}`", field(it, "advice"), field(it, "command")))
}

/// Runs every advised `snapshot save`, and returns the revisions of the files.
async fn save_both(page: &Page, finding: &str) -> Vec<i64> {
    let mut revisions = Vec::new();
    for line in finding.split('`').filter(|line| line.contains("snapshot save")) {
        let saved = page.run(&format!("unset ETCDCTL_COMMAND_TIMEOUT; {line}")).await;
        assert_eq!(saved.contains("may be stale"), saved.contains("Keep it"), "{saved}");
        let file = line.split(' ').find(|word| word.starts_with("history-")).expect("a file");
        let status = page.run(&format!("etcdutl snapshot status -w json {file}")).await;
        revisions.push(serde_json::from_str::<Value>(&status).expect("JSON")["revision"].as_i64().expect("a number"));
    }
    revisions
}

/// Follows the advice that keeps the history of m1 and m2.
async fn replace_survivor(cluster: &mut Cluster, page: &Page, finding: &str) {
    cluster.members[2].crash();
    damage::wipe(&cluster.members[2].data);
    if finding.contains("alarm disarm") {
        page.run(&format!("unset ETCDCTL_COMMAND_TIMEOUT; {}", advised(finding, "alarm disarm"))).await;
    }
    let mut replace = page.begin(&format!("unset ETCDCTL_COMMAND_TIMEOUT; {}", advised(finding, "member replace")));
    replace.until("ETCD_INITIAL_CLUSTER_STATE").await;
    cluster.members[2].flags(&["--initial-cluster-state=existing"]);
    cluster.members[2].start();
    // A learner refuses this read.
    let client = cluster.members[2].client();
    until("the new member votes", async || client.kv().get("new").await.ok()).await.expect("the key");
    put(&client, "later", "").await;
}

#[tokio::test]
async fn a_stopped_new_history_is_shown_at_every_endpoint_and_can_be_kept() {
    let mut cluster = second_bootstrap("doctor-keep-new").await;
    let (new, old) = (&cluster.members[0], &cluster.members[2]);
    let evidence = "which the alarm CORRUPT has stopped; m3 has an older history at revision 2";
    let both = format!("--endpoints={} ", new.client_url());
    let at_old = findings(old, "", evidence).await;
    let (at_new, at_both) = tokio::join!(findings(new, "", evidence), findings(old, &both, evidence));
    assert_eq!(at_old, at_both);
    assert_eq!(at_new[1], at_old[1]);
    assert!(at_new[0].contains("ETCDCTL_ENDPOINTS=URL"), "the new members do not know the client URL of m3");

    // The console gets the diagnosis of its own member.
    for member in [new, old] {
        let diagnosis = member.client().survey(SurveyRequest::default()).await.expect("a survey").diagnosis;
        let findings = diagnosis.expect("a diagnosis").findings;
        assert_eq!(findings[0].code, "two-histories");
        assert!(findings[3..].iter().all(|it| !format!("{it:?}").contains("replace")), "{findings:?}");
    }

    let page = Page::read(&cluster);
    assert_eq!(save_both(&page, &at_old[0]).await, [2, 2]);
    for (member, cause) in [(new, "is stopped by the alarm CORRUPT"), (old, "has another history")] {
        let line = format!("snapshot save {} --allow-stale {PATIENT}", cluster.directory.join("again.db").display());
        etcdctl(member, &line).await.expect(0, &["may be stale", cause, "Keep it"]);
    }
    replace_survivor(&mut cluster, &page, &at_old[1]).await;
}

#[tokio::test]
async fn without_a_user_another_history_is_still_critical() {
    let (cluster, _) = start("doctor-histories-users").await;
    enable_auth(&cluster.members[2]).await;
    let cluster = begin_again(cluster).await;
    let (new, old) = (&cluster.members[0], &cluster.members[2]);
    findings(old, &format!("{ROOT} "), "CORRUPT has stopped").await;

    let expected = ["other-history", "no-quorum", "unreachable", "unreachable", "not-examined"];
    let report = diagnosed(old, "", &expected).await;
    assert!(report["summary"].as_str().is_some_and(|it| it.contains("another history")), "{report}");
    let again = report["findings"][0]["command"].as_str().filter(|line| line.contains("doctor")).expect("a command");
    let again = format!("unset ETCDCTL_COMMAND_TIMEOUT; {}", again.replace("NAME", "root:r"));
    assert!(Page::read(&cluster).try_run(&again).await.expect_err("it is critical").contains("two histories"));

    // Only the endpoints have the client URL of m3, in either order.
    for (first, second) in [(new, old), (old, new)] {
        let all = findings(first, &format!("--endpoints={} ", second.client_url()), "CORRUPT has stopped").await;
        assert!(all[0].contains(&format!("ETCDCTL_ENDPOINTS={} ", old.client_url())), "{all:?}");
        assert!(all[0].contains("add --user") && !all.concat().contains("=URL"), "{all:?}");
    }
}

#[tokio::test]
async fn the_older_history_can_be_kept() {
    let mut cluster = second_bootstrap("doctor-keep-old").await;
    let [.., keep_old] = findings(&cluster.members[0], "", "m3 has an older history").await;
    assert!(keep_old.contains("Stop m1 and m2") && keep_old.contains("Start m3 once"), "{keep_old}");
    cluster.crash_all();
    let survivor = &mut cluster.members[2];
    survivor.flags(&[advised(&keep_old, "FLAGS").trim_start_matches("etcd FLAGS ")]);
    survivor.start();
    testkit::appears(&survivor.client(), "shared").await;

    // The cluster was down for as long as these steps took.
    let report = etcdctl(survivor, &format!("doctor -w json {PATIENT}")).await.expect(0, &[]).json();
    assert!(report["findings"].as_array().expect("a list").iter().all(|it| it["code"] == "outage"), "{report}");
}

#[tokio::test]
async fn a_fork_after_a_rollback_is_shown_with_its_shared_revision() {
    let (mut cluster, shared) = start("doctor-fork").await;
    let image = |member: &Member| member.data.with_extension("image");
    for member in &cluster.members[..2] {
        member.pause();
        damage::copy(&member.data, &image(member));
        member.signal(rustix::process::Signal::CONT);
    }
    for _ in 0..3 {
        put(&cluster.members[2].client(), "lost", "").await;
    }
    cluster.members[2].terminate().await;
    cluster.crash_all();
    cluster.members[..2].iter().for_each(|member| damage::copy(&image(member), &member.data));
    start_without_survivor(&mut cluster).await;

    let evidence = format!("without a leader; they share the writes up to revision {shared},");
    let (at_majority, at_other) =
        tokio::join!(findings(&cluster.members[0], "", &evidence), findings(&cluster.members[2], "", &evidence));
    assert_eq!(at_majority, at_other);
    assert!(!at_majority[1].contains("disarm") && at_majority[2].contains("--force-new-cluster"), "{at_majority:?}");
    let page = Page::read(&cluster);
    assert_eq!(save_both(&page, &at_majority[0]).await, [shared + 1, shared + 3]);
    replace_survivor(&mut cluster, &page, &at_majority[1]).await;
}

#[tokio::test]
async fn a_forgotten_machine_is_a_warning_and_no_replacement_is_advised() {
    let (mut cluster, _) = start("doctor-forgotten").await;
    cluster.kill_all_when_durable().await;
    let [client, peer] = [6, 7].map(|number| cluster.ports.port(number));
    let mut forgotten = Member::new("forgotten", testkit::our_program(), &cluster.directory, client, peer);
    forgotten.add_identity_flags();
    damage::copy(&cluster.members[2].data, &forgotten.data);
    cluster.members.iter().for_each(|member| damage::wipe(&member.data));
    cluster.start_all();
    cluster.make_leader(0).await;
    cluster.wait_for_membership().await;

    // It calls with the id of m3, from another URL.
    cluster.members[2].crash();
    forgotten.start();
    let report = diagnosed(&cluster.members[0], "", &["unreachable: m3", "other-history"]).await;
    let [unreachable, stranger] = [0, 1].map(|at| &report["findings"][at]);
    assert!(stranger["severity"] == "warning" && stranger.to_string().contains(&forgotten.peer_url()), "{stranger}");
    assert!(!report.to_string().contains("replace"), "{report}");
    let again = unreachable["command"].as_str().filter(|line| line.contains("doctor")).expect("a command");
    let output = Page::read(&cluster).try_run(&format!("unset ETCDCTL_COMMAND_TIMEOUT; {again}")).await;
    assert!(output.expect_err("m3 is down").contains("calls this cluster, but has another history"));
}

#[tokio::test]
async fn the_console_shows_for_whom_a_strict_member_waits() {
    let mut cluster = Cluster::plan("doctor-awaited", 3, &ELECTIONS);
    cluster.members[..2].iter_mut().for_each(Member::start);
    let client = cluster.members[0].client();
    until("they accept a write", async || client.kv().put("key", "").await.ok()).await;
    cluster.members[1].crash();
    until("m1 has no leader", async || cluster.members[0].status().await.filter(|it| it.leader == 0)).await;

    cluster.members[2].flags(&["--strict-first-start"]);
    cluster.members[2].start();
    until("m3 waits for m2 alone", async || {
        let findings = client.survey(SurveyRequest::default()).await.ok()?.diagnosis?.findings;
        findings
            .into_iter()
            .find(|it| it.code == "first-start" && it.summary.contains("m3 has no data, and waits for m2 "))
    })
    .await;
}
