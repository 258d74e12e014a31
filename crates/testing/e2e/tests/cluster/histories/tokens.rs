//! Members that have lost their data, and start with another token.

use super::*;

const WAITING: &str = "waiting to begin an empty cluster";
const NEW_TOKEN: &str = "--initial-cluster-token=another";

/// Two members wait, and the third still runs with three keys.
async fn waiting(title: &str) -> Cluster {
    let mut cluster = start(title, 3, &[]).await;
    write(&cluster.members[0], "old", 3).await;
    cluster.wait_until_consistent().await;

    cluster.members[..2].iter_mut().for_each(wipe);
    for member in &mut cluster.members[..2] {
        member.flags(&[NEW_TOKEN]);
        member.start();
        assert!(member.logged(WAITING).await.contains("--begin-anew"));
    }
    cluster
}

#[tokio::test]
async fn they_wait_and_say_why_until_they_are_told_to_begin_anew() {
    let mut cluster = waiting("tokens-anew").await;
    let ready = http1::get(cluster.members[0].client_port, "/readyz").await;
    assert!(ready.status == 503 && ready.text().contains(WAITING), "{}", ready.text());
    for member in [&cluster.members[0], &cluster.members[2]] {
        let mut doctor = command::new(ours("etcdctl"));
        let output =
            command::run(doctor.args(["--endpoints", &member.client_url(), "--command-timeout=40s", "doctor"]), b"");
        let text = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
        let text = text.split_whitespace().collect::<Vec<_>>().join(" ");
        assert!(text.contains(WAITING), "{text}");
        assert!(!text.contains("no member answers") && !text.contains("It has stopped"), "{text}");
    }

    // A restart of the survivor does not end the wait.
    cluster.members[2].crash();
    for member in &cluster.members[..2] {
        assert!(member.logged("waiting for all initial members").await.contains("--begin-anew"));
    }

    cluster.crash_all();
    cluster.members[..2].iter_mut().for_each(|member| member.flags(&["--begin-anew"]));
    cluster.start_all();
    write(&cluster.members[0], "new", 1).await;
    assert_eq!((stored(&cluster.members[0], "old").await, stored(&cluster.members[2], "old").await), (0, 3));
}

#[tokio::test]
async fn they_begin_by_themselves_when_the_last_member_is_wiped_too() {
    let mut cluster = waiting("tokens-all").await;
    let last = &mut cluster.members[2];
    wipe(last);
    last.flags(&[NEW_TOKEN]);
    last.start();
    write(&cluster.members[0], "new", 1).await;
    assert_eq!(stored(&cluster.members[0], "old").await, 0);
}

#[tokio::test]
async fn begin_anew_does_not_override_a_run_with_the_same_token() {
    let mut cluster = start("tokens-same", 3, &["--begin-anew"]).await;
    write(&cluster.members[0], "old", 3).await;
    cluster.wait_until_consistent().await;

    cluster.members[..2].iter_mut().for_each(wipe);
    for member in &mut cluster.members[..2] {
        member.start();
        assert!(member.ended().await.log.contains("has already been bootstrapped"));
    }

    cluster.members[2].crash();
    for member in &mut cluster.members[..2] {
        member.start();
        member.logged("waiting for all initial members").await;
    }
}
