//! A follower whose disk stalls while it writes appends.

use futures_util::FutureExt;
use tokio::runtime::{Builder, Handle};

use super::*;

#[tokio::test]
async fn a_stalled_disk_delays_only_appends() {
    let appends = Builder::new_current_thread().enable_all().build().unwrap();
    let runtimes = Runtimes { links: Handle::current(), appends: appends.handle().clone() };
    let (_running, ended) = tokio::sync::oneshot::channel::<()>();
    std::thread::spawn(move || appends.block_on(ended));
    let leader = node(1).await;
    let mut follower = node_on(2, 0, None, test_timeouts(), runtimes.clone()).await;
    leader.set_peers(&[&follower]);
    follower.set_peers(&[&leader]);
    leader.wait_for_streams(&follower).await;
    let (resume, stuck) = std::sync::mpsc::channel();
    *follower.local.stuck.lock().unwrap() = Some(stuck);

    leader.send(append(1, 2, 7, 100));
    assert_eq!(follower.delivered().await, append(1, 2, 7, 100));
    follower.expect(Event::Stuck).await;
    leader.send(append(1, 2, 8, 100));
    // The stall lasts twice as long as the read timeout.
    for index in 101..=108 {
        advance(&runtimes.links, test_timeouts().read / 4);
        advance(&runtimes.appends, test_timeouts().read / 4);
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

/// Moves the clock of a runtime forward, even while its thread is blocked.
fn advance(runtime: &Handle, duration: Duration) {
    let _entered = runtime.enter();
    let before = tokio::time::Instant::now();
    tokio::time::pause();
    // The first poll moves the clock. The rest only yields.
    tokio::time::advance(duration).now_or_never();
    tokio::time::resume();
    assert!(before.elapsed() >= duration);
}
