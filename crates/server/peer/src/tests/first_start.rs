//! Which messages a member accepts during its first start.

use super::*;
use member::first_start::{Check, Needs};

/// In the mock's member list, the first member has run before, and the second has only been added.
const HAS_RUN: u64 = 9372538179322589801;
const ADDED: u64 = 2;

#[tokio::test]
async fn a_new_member_accepts_messages_from_checked_peers() {
    let one = node(1).await;
    let mut two = node(ADDED).await;
    two.peers.begin_first_start_check(Check::new(Needs::EachPeer));
    // A pipeline message from an unknown sender that cannot be checked.
    let posted = wire::encode(&message(MessageKind::Heartbeat, 1, ADDED, 4));
    assert_eq!(send_request(&two, "POST /raft", VALID_HEADERS, posted).await.0, 204);
    let snapshot = "\0\0\0\0\0\0\0\x0c\x08\x07\x10\x02\x18\x01\x4a\x04\x12\x02\x10\x07";
    assert_eq!(send_request(&two, "POST /raft/snapshot", VALID_HEADERS, snapshot).await.0, 503);
    two.set_peers(&[&one]);
    one.set_peers(&[&two]);
    until("the peer is checked", async || two.peers.transport.sender_filter.accepts(MemberId(1)).then_some(())).await;
    one.wait_for_streams(&two).await;
    one.send(message(MessageKind::Heartbeat, 1, ADDED, 5));
    assert_eq!(two.delivered().await.index, Index(5), "the earlier messages were dropped");
}

#[tokio::test]
async fn a_member_that_has_run_is_notified_and_drops_messages() {
    let one = node(1).await;
    let mut lost = node(HAS_RUN).await;
    lost.peers.begin_first_start_check(Check::new(Needs::EachPeer));
    lost.set_peers(&[&one]);
    lost.expect(Event::HasRun(one.url.clone())).await;
    for (index, ends_check) in [(5, false), (6, true)] {
        if ends_check {
            lost.peers.end_first_start_check();
        }
        let posted = wire::encode(&message(MessageKind::Heartbeat, 1, HAS_RUN, index));
        assert_eq!(send_request(&lost, "POST /raft", VALID_HEADERS, &posted).await.0, 204);
    }
    assert_eq!(lost.delivered().await.index, Index(6), "the earlier message was dropped");
}

#[tokio::test]
async fn a_restored_member_hears_a_peer_that_has_moved() {
    let moved = node(1).await;
    let summary = member::history::HistorySummary::default().to_string();
    for header in [("x-peerurls", moved.url.as_str()), ("x-quorate-history", &summary)] {
        let restored = node(ADDED).await;
        let closed = Ports::reserve();
        restored.peers.transport.sender_filter.begin_after_restore();
        restored.peers.set_remotes([(MemberId(1), vec![format!("http://127.0.0.1:{}", closed.port(0))])].into());
        let headers = [VALID_HEADERS, &[header]].concat();
        let posted = message(MessageKind::Heartbeat, 1, ADDED, 4);
        assert_eq!(send_request(&restored, "POST /raft", &headers, wire::encode(&posted)).await.0, 204);
        until("the peer is checked", async || {
            restored.peers.transport.sender_filter.accepts(MemberId(1)).then_some(())
        })
        .await;
    }
}

#[tokio::test]
async fn a_peer_is_asked_again_when_its_answer_no_longer_suffices() {
    let voter = node(HAS_RUN).await;
    let two = node(ADDED).await;
    let filter = &two.peers.transport.sender_filter;
    filter.begin(Check::of_strict_join());
    let listed = [HAS_RUN, ADDED].map(|id| store::roster::Member { id: MemberId(id), ..Default::default() });
    filter.record(MemberId(HAS_RUN), MemberId(ADDED), &listed, None, false);
    two.set_peers(&[&voter]);
    for _ in 0..2 {
        assert!(filter.accepts(MemberId(HAS_RUN)));
        filter.record(MemberId(HAS_RUN), MemberId(ADDED), &[], None, false);
        assert!(!filter.accepts(MemberId(HAS_RUN)));
        until("the peer is checked again", async || filter.accepts(MemberId(HAS_RUN)).then_some(())).await;
    }
}
