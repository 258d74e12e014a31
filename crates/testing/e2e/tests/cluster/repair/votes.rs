//! A member keeps its term and its vote although the last block of its log is lost.

use super::support::{IN_DOUBT, SETTLED, fill, has_key, tear_unacknowledged_write};
use crate::SHORT;
use crate::records::mark;
use rustix::process::Signal;
use testkit::damage::{self, Log};
use testkit::{Cluster, Member, put_eventually, until};

/// Members 1 and 2 have replaced the paused member 0, acknowledged a put and crashed. Member 1 has then lost all that it
/// has written since the pause. Unless it `is_torn`, its log shows no trace of that.
async fn lose_vote_and_put(title: &str, is_torn: bool) -> Cluster {
    let mut cluster = Cluster::start(title, 3, &SHORT).await;
    fill(&cluster).await;
    cluster.make_leader(0).await;
    put_eventually(&cluster.members[0].client(), "before", "").await;
    cluster.wait_until_durable().await;

    // Its vote for another leader cannot be in the copy, because all are paused.
    let image = cluster.directory.join("image");
    cluster.members.iter().for_each(Member::pause);
    damage::copy(&cluster.members[1].data, &image);
    cluster.members[1..].iter().for_each(|member| member.signal(Signal::CONT));
    put_eventually(&cluster.members[2].client(), "last", "").await;
    (1..3).for_each(|number| cluster.members[number].crash());

    let data = &cluster.members[1].data;
    let [old, log] = [&image, data].map(|dir| damage::segments(dir, Log::WriteAhead).pop().expect("a segment"));
    let end = damage::frame_ends(&std::fs::read(old).unwrap()).last().expect("a frame");
    damage::zero(&log, end as u64, 1 << 20);
    if is_torn {
        tear_unacknowledged_write(&cluster.members[1]);
    }
    damage::copy(&image.join("member/store"), &data.join("member/store"));
    std::fs::copy(image.join("member/progress"), data.join("member/progress")).unwrap();
    cluster
}

async fn expect_wait_and_no_loss(cluster: &mut Cluster) {
    cluster.members[1].start();
    cluster.members[0].signal(Signal::CONT);
    cluster.members[1].logged("\"awaited\":\"m3\"").await;
    cluster.members[1].logged("no leader, although enough members are reachable").await;

    cluster.members[2].start();
    for member in &cluster.members {
        assert!(has_key(member, "last").await, "{} lacks the put", member.name);
    }
    cluster.members[1].logged(SETTLED).await;
}

#[tokio::test]
async fn a_deposed_leader_is_neither_followed_nor_elected() {
    for is_torn in [false, true] {
        expect_wait_and_no_loss(&mut lose_vote_and_put(&format!("vote-lost-{is_torn}"), is_torn).await).await;
    }
}

#[tokio::test]
async fn without_the_second_record_a_member_in_doubt_hears_every_voter() {
    let mut cluster = lose_vote_and_put("vote-unrecorded", true).await;
    let member = &mut cluster.members[1];
    std::fs::remove_file(member.data.join("member/vote")).unwrap();

    // The first start truncates the torn tail, and must not record what is left as the vote.
    member.start();
    member.logged(IN_DOUBT).await;
    member.crash();
    member.clear_log();
    expect_wait_and_no_loss(&mut cluster).await;
}

#[tokio::test]
async fn a_missing_damaged_or_older_record_refuses_no_start_and_disturbs_no_leader() {
    let mut cluster = Cluster::start("vote-record", 3, &[]).await;
    cluster.make_leader(2).await;
    let record = cluster.members[1].data.join("member/vote");
    let older = std::fs::read(&record).unwrap();
    cluster.make_leader(0).await;
    put_eventually(&cluster.members[1].client(), "first", "").await;
    let term = cluster.members[0].status().await.expect("a status").raft_term;

    for (contents, is_torn) in
        [None, Some(&b"damaged"[..]), Some(&older)].into_iter().flat_map(|it| [(it, false), (it, true)])
    {
        let member = &mut cluster.members[1];
        member.kill_when_durable().await;
        member.clear_log();
        contents.map_or_else(|| std::fs::remove_file(&record), |bytes| std::fs::write(&record, bytes)).unwrap();
        if is_torn {
            tear_unacknowledged_write(member);
        }

        member.start();
        put_eventually(&member.client(), "later", "").await;
        assert_eq!(mark(member).await.contains(IN_DOUBT), is_torn);
        until("the doubt ends", async || (!member.data.join("member/tail-in-doubt").exists()).then_some(())).await;
        assert!(std::fs::read(&record).is_ok_and(|bytes| Some(&bytes[..]) != contents), "the record is written anew");
    }
    assert_eq!(cluster.members[0].status().await.expect("a status").raft_term, term);
}
