//! Automatic changes of the membership, while the members that they concern are cut off.

use super::*;
use crate::inspect::support::etcdctl;
use testkit::changes;

/// To the leader, the original looks as lost as the copy claims.
#[tokio::test]
async fn a_copy_of_the_configuration_does_not_replace_a_member_that_is_cut_off() {
    let mut five = Five::start("partitions-copy", &REJOIN).await;
    let (id, before) = (five.id(0).await, roles(&five.members[0]).await);
    five.cut_off(&[0, 1]);
    let load = load_at(&five.members[4]).await;
    let mut copy =
        Member::new("copy", testkit::our_program(), &five.directory, five.ports.port(16), five.ports.port(17));
    copy.arguments.clone_from(&five.members[0].arguments);
    copy.flags(&["--data-dir", &copy.data.display().to_string(), "--listen-peer-urls", &copy.peer_url()]);
    copy.flags(&["--listen-client-urls", &copy.client_url()]);
    copy.start();
    logged(std::slice::from_ref(&copy), "the requester does not answer at the peer URLs").await;
    five.members[0].crash();
    five.run([0]);
    refuse_writes(&five.members[..2]).await;

    five.heal();
    let stopped = copy.ended().await;
    assert_eq!(stopped.status.code(), Some(1));
    assert!(stopped.tail(1).contains("a member is still running at"), "{}", stopped.tail(5));
    expect_load(load, &five.members).await;
    assert_eq!((five.id(0).await, roles(&five.members[4]).await), (id, before));
}

#[tokio::test]
async fn a_member_that_has_missed_a_cancellation_does_not_add_the_successor() {
    const ID: u64 = 0x5acc_e550_0000_0001;
    let mut five = Five::start("partitions-successor", &[UNCHECKED]).await;
    // The spare learner keeps the successor from being added.
    let (spare, old) = (add_learner(&five, spare_url(&five)).await, five.id(4).await);
    let url = five.members.pop().expect("the fifth member").peer_url();
    changes::forward(&five.members[0], spare, changes::removal(old, ID, &url)).await;
    let id = format!("{ID:x}");
    let is_listed = async |member: &Member| {
        let list = etcdctl(member, "member list").await;
        (list.code == 0).then(|| list.stdout.contains(&id) || list.stderr.contains(&id))
    };
    for member in &five.members {
        until("the successor is listed", async || is_listed(member).await.filter(|it| *it)).await;
    }

    five.cut_off(&[0]);
    mark(&five.members[3], "elected").await;
    etcdctl(&five.members[3], &format!("member remove {id}")).await.expect(0, &["removed from cluster"]);
    five.members[3].client().member_remove(spare).await.expect("a removal");
    let (load, before) = (load_at(&five.members[3]).await, roles(&five.members[3]).await);
    refuse_writes(&five.members[..1]).await;

    // m1 gets a snapshot in place of the entry that cancels, and leads for several rounds of its checks.
    five.heal();
    mark(&five.members[0], "returned").await;
    logged(&five.members[..1], "applied snapshot").await;
    five.make_leader(0).await;
    load.wait_for_writes(300).await;
    expect_load(load, &five.members).await;
    for member in &five.members {
        assert_eq!((is_listed(member).await, &roles(member).await), (Some(false), &before));
    }
}
