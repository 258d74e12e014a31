//! `etcdctl watch` warns while its only endpoint is stalled.

use proto::etcdserverpb::CompactionRequest;
use std::process::Stdio;
use std::time::Duration;
use testkit::{Cluster, ELECTIONS, Process, TIMEOUT, command, ours};

#[tokio::test]
async fn etcdctl_warns_once_and_continues() {
    warns_once_and_continues(false).await;
}

/// The member keeps such a watch, so etcdctl sees no error.
#[tokio::test]
async fn it_also_warns_if_the_watch_could_not_resume() {
    warns_once_and_continues(true).await;
}

async fn warns_once_and_continues(is_compacted: bool) {
    let mut cluster = Cluster::plan("watch-stalled", 3, &ELECTIONS);
    let disk = cluster.members[0].slow_disk();
    cluster.start_all();
    cluster.make_leader(1).await;
    let (member, kv) = (&cluster.members[0], cluster.members[1].client().kv());
    let mut etcdctl = command::new(ours("etcdctl"));
    etcdctl.args(["--endpoints", &member.endpoint(), "--command-timeout=1s", "watch", "k", "--rev=1"]);
    let mut etcdctl = Process::spawn(etcdctl.stdout(Stdio::piped()).stderr(Stdio::piped())).unwrap();
    let (output, log) =
        (command::read_lines(etcdctl.child.stdout.take()), command::read_lines(etcdctl.child.stderr.take()));
    let event = || [(); 3].map(|()| output.recv_timeout(TIMEOUT).unwrap());
    kv.put("k", "before").await.unwrap();
    assert_eq!(event(), ["PUT", "k", "before"]);
    if is_compacted {
        for _ in 0..3 {
            kv.put("other", "").await.unwrap();
        }
        member.client().compact(CompactionRequest { revision: 5, physical: true }).await.unwrap();
    }

    disk.hang(&member.data);
    kv.put("k", "meanwhile").await.unwrap();
    let warning = log.recv_timeout(TIMEOUT).unwrap();
    assert!(warning.contains(&member.endpoint()) && warning.contains("stalled"), "{warning}");
    // etcdctl looks at its endpoints three more times.
    assert_eq!(log.recv_timeout(Duration::from_secs(5)).ok(), None);

    disk.release();
    assert_eq!(event(), ["PUT", "k", "meanwhile"]);
}
