//! A follower whose disk stalls while it writes appends.

use super::*;

#[test]
fn a_stalled_disk_delays_only_appends() {
    let appends = tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build().unwrap();
    let links = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    links.block_on(scenario(appends.handle().clone()));
}

async fn scenario(appends: tokio::runtime::Handle) {
    let leader = node(1).await;
    let runtimes = Runtimes { links: tokio::runtime::Handle::current(), appends };
    // The stall lasts longer than the read timeout.
    let timeouts = Timeouts { read: Duration::from_millis(400), ..test_timeouts() };
    let mut follower = node_on(2, "127.0.0.1:0", None, timeouts, runtimes).await;
    leader.set_peers(&[&follower]);
    follower.set_peers(&[&leader]);
    leader.wait_for_streams(&follower).await;
    let (resume, stuck) = std::sync::mpsc::channel();
    *follower.local.stuck.lock().unwrap() = Some(stuck);

    leader.send(append(1, 2, 7, 100));
    assert_eq!(follower.delivered().await, append(1, 2, 7, 100));
    follower.expect(Event::Stuck).await;
    leader.send(append(1, 2, 8, 100));
    let began = Instant::now();
    let mut index = 100;
    while began.elapsed() < timeouts.read * 2 {
        index += 1;
        leader.send(message(MessageKind::Heartbeat, 1, 2, index));
        assert_eq!(
            follower.delivered().await,
            message(MessageKind::Heartbeat, 1, 2, index),
            "a heartbeat does not wait"
        );
    }
    resume.send(()).unwrap();
    assert_eq!(follower.delivered().await, append(1, 2, 8, 100), "the append sent during the stall is delivered");
    leader.stop().await;
    follower.stop().await;
}
